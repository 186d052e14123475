//! `quorate bench`: benchmarks that run real nodes on this machine.

mod document;
mod figures;
mod kv;
mod ledger;
pub mod lines;
mod load;
mod memory;
mod per_post;
mod posts;
pub(crate) mod process_usage;
mod rules;
pub mod signed;
mod source;
mod state;
mod traffic;
mod wire;

pub(crate) use per_post::per_post;
use quorate_cli::args::BenchCommand;
use quorate_cli::error::Result;
use quorate_cli::output::Report;

/// Runs a benchmark.
pub async fn run(command: BenchCommand) -> Result<Report> {
    match command {
        BenchCommand::Load(args) => load::run(&args).await,
        BenchCommand::Posts(args) => posts::run(&args).await,
        BenchCommand::Kv(args) => kv::run(&args).await,
        BenchCommand::State(args) => state::run(&args).await,
        BenchCommand::Memory(args) => memory::run(&args).await,
        BenchCommand::Rules(args) => rules::run(&args).await,
        BenchCommand::Source(args) => source::run(&args).await,
        BenchCommand::Ledger(args) => ledger::run(&args).await,
    }
}
