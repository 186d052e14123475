//! `quorate-lab bench`: benchmarks that run real nodes on this machine. Each is a preset of one load
//! generator.
//!
//! | module | what it is |
//! |---|---|
//! | `subject` | the servers: a network of quorate nodes, of this or an earlier program, or etcd |
//! | `lines` | the delays and speeds between the servers |
//! | `workload` | the requests, and how their answers are judged |
//! | `generator` | the clients, which send a workload at a pace for a window of time |
//! | `measured` | the result of a load: rate, latencies, errors and processor time |
//! | `report` | figures as tables, as JSON and in the file of `--write` |
//! | `presets` | the commands, which choose the above and add their kills, starts and joins |

mod audit;
mod generator;
pub mod lines;
mod measured;
mod per_post;
mod presets {
    pub mod consortium;
    pub mod detached;
    pub mod indexes;
    pub mod kv;
    pub mod ledger;
    pub mod memory;
    pub mod posts;
    pub mod purchasing;
    pub mod rules;
    pub mod source;
}
pub(crate) mod process_usage;
mod report;
pub mod signed;
mod subject;
mod traffic;
mod wire;
mod workload;

pub(crate) use per_post::per_post;
use quorate_cli::error::{CliError, Result};
use quorate_cli::output::{Report, print_note};
use quorate_node::release::{IS_QUICK_BUILD, QUICK_BUILD};

use crate::args::BenchCommand;
use crate::product::product;

/// Whether this program, which makes the load, or the program of the nodes is a quick build.
fn is_quick_build() -> bool {
    let version = |program| std::process::Command::new(program).arg("--version").output().ok();
    let of_nodes = || product().ok().and_then(version);
    IS_QUICK_BUILD
        || of_nodes().is_some_and(|of| String::from_utf8_lossy(&of.stdout).contains(QUICK_BUILD))
}

/// Runs a benchmark.
///
/// # Errors
/// If a server does not start or refuses a request, or if a check of its answers or its ledger fails.
pub async fn run(command: BenchCommand) -> Result<Report> {
    if is_quick_build() {
        print_note(&format!("warning: these figures come from {QUICK_BUILD}"));
    }
    match command {
        BenchCommand::Consortium(args) => presets::consortium::run(&args).await,
        BenchCommand::Purchasing(args) => presets::purchasing::run(&args).await,
        BenchCommand::Far(args) => presets::consortium::far::run(&args).await,
        BenchCommand::Indexes(args) => presets::indexes::run(&args).await,
        BenchCommand::Detached(args) => presets::detached::run(&args).await,
        BenchCommand::Posts(args) => presets::posts::run(&args).await,
        BenchCommand::Kv(args) => presets::kv::run(&args).await,
        BenchCommand::Memory(args) => presets::memory::run(&args).await,
        BenchCommand::Rules(args) => presets::rules::run(&args).await,
        BenchCommand::Source(args) => presets::source::run(&args).await,
        BenchCommand::Ledger(args) => presets::ledger::run(&args).await,
    }
}

/// Any error as the failure of a benchmark.
fn failed(error: impl std::fmt::Display) -> CliError {
    CliError::failed(error.to_string())
}
