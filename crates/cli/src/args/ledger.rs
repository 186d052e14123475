//! `quorate ledger`.

use clap::{Args, Subcommand};

/// `quorate ledger`.
#[derive(Debug, Subcommand)]
pub enum LedgerCommand {
    /// Print blocks with their contents; in a cft group, transactions.
    Show(ShowArgs),
}

/// `quorate ledger show`.
#[derive(Args, Clone, Debug)]
pub struct ShowArgs {
    /// Id or name of the group.
    pub group: String,
    /// Number of the first block; in a cft group, the sequence number of the first transaction.
    #[arg(default_value_t = 1)]
    pub first: u64,
    /// Number of blocks or transactions.
    #[arg(long, default_value_t = 20, value_parser = clap::value_parser!(u64).range(1..))]
    pub count: u64,
}
