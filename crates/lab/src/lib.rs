//! The commands that simulate and measure. `quorate` starts the program `quorate-lab` for them, so
//! that a node in production contains none of this code. Their flags are in [`quorate_cli::args`].
//!
//! | module | command |
//! |---|---|
//! | `sim` | `quorate sim` |
//! | `plan` | `quorate sim plan` |
//! | `scenario` | `quorate scenario` |
//! | [`mod@bench`] | `quorate bench` |
pub mod bench;
mod plan;
pub mod scenario;
mod sim;

use std::process::ExitCode;

use quorate_cli::args::{Cli, Command, SimCommand};
use quorate_cli::error::{CliError, Result};
use quorate_cli::output::Report;

/// Runs the command line of this process.
pub fn main() -> ExitCode {
    quorate_cli::main_with(run)
}

async fn run(cli: Cli) -> Result<Option<Report>> {
    let report = match cli.command {
        Command::Sim(args) => match &args.command {
            Some(SimCommand::Plan(plan)) => plan::run(plan).await?,
            None => sim::run(&args)?,
        },
        Command::Scenario(args) => scenario::run(&args)?,
        Command::Bench(command) => bench::run(command).await?,
        _ => {
            return Err(CliError::usage("quorate-lab runs only sim, scenario and bench")
                .hint("run this command with quorate"));
        }
    };
    Ok(Some(report))
}
