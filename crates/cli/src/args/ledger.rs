//! `quorate ledger`.

use std::path::PathBuf;

use clap::{Args, Subcommand};

/// `quorate ledger`.
#[derive(Debug, Subcommand)]
pub enum LedgerCommand {
    /// Print blocks with their contents; in a cft group, transactions.
    Show(ShowArgs),
    /// Print the writes, erasures and proposals in the blocks that `restore --resume --anchor` has dropped on this
    /// machine.
    Dropped(DroppedArgs),
}

/// `quorate ledger dropped`.
#[derive(Args, Clone, Debug)]
pub struct DroppedArgs {
    /// The directory with the evidence: DATA_DIR/dropped/GROUP_NUMBER.
    pub dir: PathBuf,
    /// The node's data directory, if the evidence is no longer stored in it.
    #[arg(long, value_name = "DIR")]
    pub data_dir: Option<PathBuf>,
    /// Configuration file of the node (TOML).
    #[arg(long, value_name = "FILE")]
    pub config: Option<PathBuf>,
    /// File with the keystore's password; otherwise QUORATE_KEYSTORE_PASSWORD is read.
    #[arg(long, value_name = "FILE")]
    pub password_file: Option<PathBuf>,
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
