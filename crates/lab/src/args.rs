//! The command line of `quorate-lab`, as clap parses it.

mod bench;
mod simulate;

use clap::{Parser, Subcommand};
use quorate_cli::args::Format;

pub use self::bench::*;
pub use self::simulate::{PlanArgs, ScenarioArgs, SimArgs, SimCommand};

/// Simulate and measure quorate.
#[derive(Debug, Parser)]
#[command(name = "quorate-lab", version = quorate_node::release::version_line(), max_term_width = 100)]
#[command(
    after_help = "Benchmarks run the quorate binary that QUORATE_BIN names, or else the one beside this program."
)]
pub struct Cli {
    /// Print the result as `human` or `json`.
    #[arg(long, global = true, value_enum, value_name = "FORM", env = "QUORATE_OUTPUT")]
    #[arg(default_value_t = Format::Human, display_order = 900)]
    pub output: Format,
    /// What to do.
    #[command(subcommand)]
    pub command: Command,
}

/// The commands.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Run the protocol in a simulated network with faults.
    Sim(SimArgs),
    /// Run signed-Raft scenarios: scripts of events in a small group, with the expected results.
    Scenario(ScenarioArgs),
    /// Run benchmarks on this machine.
    #[command(subcommand)]
    Bench(BenchCommand),
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;

    #[test]
    fn the_parser_is_consistent() {
        super::Cli::command().debug_assert();
    }
}
