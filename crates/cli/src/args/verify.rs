//! Commands that verify files offline.

use std::path::PathBuf;

use clap::{Args, Subcommand};

use super::VerifyHistoryArgs;

/// `quorate verify`.
#[derive(Debug, Subcommand)]
pub enum VerifyCommand {
    /// Check a block written by `block get --bundle`.
    Block(VerifyArgs),
    /// Check a proof of a consensus change written by `consensus proof --out`.
    Proof(VerifyArgs),
    /// Check a receipt written by `trx get --receipt` or `tx receipt`.
    Receipt {
        /// The file and the trust anchor.
        #[command(flatten)]
        args: VerifyArgs,
        /// Certificate of the service (PEM): the trust anchor of a cft receipt.
        #[arg(long, value_name = "FILE")]
        service_cert: Option<PathBuf>,
        /// What the transaction must have written.
        #[command(flatten)]
        written: WrittenArgs,
    },
    /// Check that a key has a value, or has none: a file written by `kv get --prove`.
    Value {
        /// The file and the trust anchor.
        #[command(flatten)]
        args: VerifyArgs,
        /// Certificate of the service (PEM): the trust anchor for a cft group.
        #[arg(long, value_name = "FILE", conflicts_with = "seed")]
        service_cert: Option<PathBuf>,
        /// What the file must prove.
        #[command(flatten)]
        written: WrittenArgs,
    },
    /// Check every entry of a cft ledger directory.
    Ledger {
        /// The directory with the files `ledger_...`, or its parent. Further directories supply
        /// files that it lacks (like the node's service.ledger.read_only_directories).
        #[arg(required = true, value_name = "DIR")]
        dirs: Vec<PathBuf>,
        /// Seed URL of the group: the trust anchor.
        #[arg(long, value_name = "URL")]
        seed: Option<String>,
        /// Certificate that the service must have at the end of the ledger (PEM).
        #[arg(long, value_name = "FILE")]
        service_cert: Option<PathBuf>,
    },
    /// Check that a height of a parallel chain is final: a file written by `para proof --out`.
    Final {
        /// The file and the trust anchor.
        #[command(flatten)]
        args: VerifyArgs,
        /// Certificate of the service (PEM), if the main group is of kind cft.
        #[arg(long, value_name = "FILE")]
        service_cert: Option<PathBuf>,
    },
    /// Check a whole state: a file written by `group checkpoint`, or `GROUP/states/*.proof` of an archive.
    State {
        /// The file.
        file: PathBuf,
        /// Seed URL of the group: the trust anchor.
        #[arg(long, value_name = "URL")]
        seed: String,
    },
    /// Check a view chain: the whole history of committees.
    Chain(VerifyArgs),
    /// Check a group's ledger against the records that a witness has of it.
    History(VerifyHistoryArgs),
    /// Check a proof that a group has two histories, written by `witness fork` or `verify history`.
    Fork {
        /// The file.
        file: PathBuf,
        /// Seed URL of the group: the trust anchor.
        #[arg(long, value_name = "URL")]
        seed: String,
        /// Certificate of a cft group (PEM), if a recovery has cut it off from its seed.
        #[arg(long, value_name = "FILE")]
        service_cert: Option<PathBuf>,
    },
}

/// The key and value that a file is to prove.
#[derive(Args, Clone, Debug, Default)]
pub struct WrittenArgs {
    /// The expected map.
    #[arg(long, requires = "key")]
    pub map: Option<String>,
    /// The expected key.
    #[arg(long, requires = "map")]
    pub key: Option<String>,
    /// The expected value. Without it, the command prints the value. Write binary data as
    /// `base64:...`, also in --key.
    #[arg(long, requires = "map")]
    pub value: Option<String>,
}

/// Flags of `verify`.
#[derive(Args, Clone, Debug)]
pub struct VerifyArgs {
    /// The file.
    pub file: PathBuf,
    /// Seed URL of the group: the trust anchor. Without it, the command prints the file's own
    /// genesis for you to compare.
    #[arg(long, value_name = "URL")]
    pub seed: Option<String>,
}
