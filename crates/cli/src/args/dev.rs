//! The arguments of `quorate dev`.

use std::path::PathBuf;

use clap::Args;
use clap::builder::PossibleValuesParser;

use crate::dev::recipes;
use crate::input::time;

/// `quorate dev`.
#[derive(Args, Clone, Debug)]
pub struct DevArgs {
    /// Demonstrate four firms that share purchase orders, instead of the tour of a protocol.
    #[arg(long, conflicts_with_all = ["protocol", "nodes", "no_consortium", "interval"])]
    pub consortium: bool,
    /// Instead of a demo, start an empty consortium with the firms, applications and rules from this rules file.
    /// Whenever you save the file, its examples run and the firms agree on the new rules.
    #[arg(long, value_name = "FILE", requires = "consortium", conflicts_with_all = ["protocol", "nodes", "no_consortium", "interval"])]
    pub rules: Option<PathBuf>,
    /// Write this built-in recipe to the file of --rules first, unless that file exists.
    #[arg(long, value_name = "NAME", requires = "rules", value_parser = PossibleValuesParser::new(recipes::names()))]
    #[arg(conflicts_with_all = ["protocol", "nodes", "no_consortium", "interval"])]
    pub recipe: Option<String>,
    /// The ordering protocol. `para` is a poa group with a parallel chain of four members, one of
    /// which is faulty.
    #[arg(long, default_value = "poa", value_parser = ["poa", "bft", "cft", "para"])]
    pub protocol: String,
    /// Producers (poa, bft; always 4 in para), or nodes of the service (cft; try 3).
    #[arg(long, default_value_t = 4, value_parser = clap::value_parser!(u16).range(1..=16))]
    pub nodes: u16,
    /// Skip the last steps of the poa and bft tours, in which three of the nodes create a consortium.
    #[arg(long)]
    pub no_consortium: bool,
    /// Exit after the last step, with status 0 only if every step has succeeded.
    #[arg(long)]
    pub exit: bool,
    /// Keep all data here instead of in a temporary directory. With --rules, the next run resumes the network with the
    /// same data, ports, tokens and anchor. The secrets in this directory are for development only.
    #[arg(long, value_name = "DIR")]
    pub keep: Option<PathBuf>,
    /// Epoch interval after the demo's consensus change, in milliseconds.
    #[arg(long, default_value_t = 500, value_parser = time::milliseconds(500..=60_000))]
    pub interval: u64,
    /// What the nodes log, for example `info` or `quorate_replica=debug`.
    #[arg(long, value_name = "FILTER", default_value = "info")]
    pub log: String,
}
