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
use quorate_cli::output::{Report, print_note};
use quorate_cli::programs::product;
use quorate_node::release::{IS_QUICK_BUILD, QUICK_BUILD};

/// Whether this program, which makes the load, or the program of the nodes is a quick build.
fn is_quick_build() -> bool {
    let version = |program| std::process::Command::new(program).arg("--version").output().ok();
    let of_nodes = || product().ok().and_then(version);
    IS_QUICK_BUILD
        || of_nodes().is_some_and(|of| String::from_utf8_lossy(&of.stdout).contains(QUICK_BUILD))
}

/// Runs a benchmark.
pub async fn run(command: BenchCommand) -> Result<Report> {
    if is_quick_build() {
        print_note(&format!("warning: these figures come from {QUICK_BUILD}"));
    }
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
