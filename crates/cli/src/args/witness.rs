//! `quorate witness` and `quorate verify history`.

use std::path::PathBuf;

use clap::{Args, Subcommand};

/// A group and its witness.
#[derive(Args, Clone, Debug)]
pub struct WitnessPair {
    /// Id of the group whose heads are recorded.
    pub group: String,
    /// Id of the group that gets the records.
    #[arg(long = "in", value_name = "OTHER")]
    pub witness: String,
}

/// `quorate witness`.
#[derive(Debug, Subcommand)]
pub enum WitnessCommand {
    /// Record the heads of a group in another group of this node, or change the interval.
    Add {
        /// Which groups.
        #[command(flatten)]
        pair: WitnessPair,
        /// Shortest time between two records, such as 10s, 5min or 1h.
        #[arg(long, value_name = "DURATION", default_value = "1min", value_parser = milliseconds)]
        every: u64,
    },
    /// Show what this node records, how old each last record is, and why one fails.
    List,
    /// Stop recording. The records stay in the other group.
    Remove(WitnessPair),
    /// Save a proof of a fork that the node has found.
    Fork {
        /// Group id.
        group: String,
        /// The number of the proof in `quorate group status`.
        #[arg(long, default_value_t = 1)]
        number: usize,
        /// The file for `quorate verify fork`.
        #[arg(long, value_name = "FILE")]
        out: PathBuf,
    },
}

fn milliseconds(text: &str) -> Result<u64, &'static str> {
    quorate_node::config::millis(text).ok_or("expected a whole number with ms, s, min or h")
}

/// `quorate verify history`.
#[derive(Args, Clone, Debug)]
pub struct VerifyHistoryArgs {
    /// Seed URL of the witnessed group, or a file with it: the trust anchor. With the group's id, the
    /// command takes the seed from the data directory.
    pub group: String,
    /// The same for the group that has the records.
    #[arg(long, value_name = "OTHER")]
    pub witness: String,
    /// Where the group's ledger is: a node's data directory, its directory of the group, or an archive.
    #[arg(long, value_name = "DIR")]
    pub dir: PathBuf,
    /// The same for the witness's ledger. Default: --dir.
    #[arg(long, value_name = "DIR")]
    pub witness_dir: Option<PathBuf>,
    /// Present certificate of a cft group (PEM), if a recovery has cut it off from its seed.
    #[arg(long, value_name = "FILE")]
    pub service_cert: Option<PathBuf>,
    /// The same for the witness.
    #[arg(long, value_name = "FILE")]
    pub witness_service_cert: Option<PathBuf>,
    /// File with the keystore's password, which opens the seed of a poa or bft group that is named by its id.
    #[arg(long, value_name = "FILE")]
    pub password_file: Option<PathBuf>,
    /// Where to write the proof of a fork. Default: fork-GROUP-HEIGHT.json.
    #[arg(long, value_name = "FILE")]
    pub out: Option<PathBuf>,
}
