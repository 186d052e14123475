//! The program `quorate-lab`, which simulates and measures. A node in production contains none of
//! this code.
//!
//! | module | what it is |
//! |---|---|
//! | [`args`] | the command line |
//! | `sim` | `quorate-lab sim` |
//! | `plan` | `quorate-lab sim plan` |
//! | [`scenario`] | `quorate-lab scenario` |
//! | [`mod@bench`] | `quorate-lab bench` |
//! | `product` | the `quorate` binary that runs the nodes |
pub mod args;
pub mod bench;
mod plan;
mod product;
pub mod scenario;
mod sim;

use std::process::ExitCode;

use clap::Parser as _;
use quorate_cli::error::Result;
use quorate_cli::output::Report;

use crate::args::{Cli, Command, SimCommand};

/// Runs the command line of this process.
pub fn main() -> ExitCode {
    let cli = Cli::parse();
    quorate_cli::execute(run(cli.command), cli.output)
}

async fn run(command: Command) -> Result<Option<Report>> {
    let report = match command {
        Command::Sim(args) => match &args.command {
            Some(SimCommand::Plan(plan)) => plan::run(plan).await?,
            None => sim::run(&args)?,
        },
        Command::Scenario(args) => scenario::run(&args)?,
        Command::Bench(command) => bench::run(command).await?,
    };
    Ok(Some(report))
}
