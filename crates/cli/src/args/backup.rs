//! Backup and restore.

use std::path::PathBuf;

use clap::{Args, ValueEnum};

/// Which ledgers a backup has.
#[derive(Clone, Copy, PartialEq, Eq, Debug, ValueEnum)]
pub enum BackupLedgers {
    /// Of groups whose only producer the node is: perhaps nobody else has them.
    Needed,
    /// Of all groups that producers order.
    All,
    /// None: other members have them.
    None,
}

/// `quorate backup`.
///
/// The password of the keystore opens the file. It has the keys, the groups, the peers and the settings.
#[derive(Args, Clone, Debug)]
pub struct BackupArgs {
    /// The file to write, which must not exist; `-` for standard output.
    pub file: PathBuf,
    /// Data directory of a node that does not run; otherwise the running node at --api is asked.
    #[arg(long, value_name = "DIR")]
    pub data_dir: Option<PathBuf>,
    /// Configuration file of a node that does not run (TOML).
    #[arg(long, value_name = "FILE", requires = "data_dir")]
    pub config: Option<PathBuf>,
    /// File with the password; otherwise QUORATE_KEYSTORE_PASSWORD is read. A running node needs none.
    #[arg(long, value_name = "FILE", requires = "data_dir")]
    pub password_file: Option<PathBuf>,
    /// Which ledgers are in it.
    #[arg(long, value_enum, default_value_t = BackupLedgers::Needed)]
    pub ledgers: BackupLedgers,
}

impl BackupArgs {
    /// Whether the backup goes to standard output.
    #[must_use]
    pub fn is_piped(&self) -> bool {
        self.file.as_os_str() == "-"
    }
}

/// `quorate restore`.
#[derive(Args, Clone, Debug)]
pub struct RestoreArgs {
    /// The backup; `-` for standard input.
    #[arg(required_unless_present_any = ["resume", "from_archive"], conflicts_with = "resume")]
    pub file: Option<PathBuf>,
    /// The archive in which the node was saved: a directory or s3://BUCKET/PATH. The restored node
    /// goes on using it there.
    #[arg(long, value_name = "TO", conflicts_with_all = ["file", "resume"])]
    pub from_archive: Option<String>,
    /// The node to restore, by the beginning of its id, if the archive has several.
    #[arg(long, value_name = "ID", requires = "from_archive")]
    pub node: Option<String>,
    /// The data directory to make; there must be none, or an empty one.
    #[arg(long, value_name = "DIR", required_unless_present = "resume")]
    pub data_dir: Option<PathBuf>,
    /// File with the password; otherwise QUORATE_KEYSTORE_PASSWORD is read.
    #[arg(long, value_name = "FILE")]
    pub password_file: Option<PathBuf>,
    /// Let the running node, the only producer of this group, order again after it was restored. Say
    /// so only if its old disk is gone for good and every member that may have newer blocks is
    /// connected: blocks that only an absent member has are made a second time, with other contents.
    #[arg(long, value_name = "GROUP")]
    pub resume: Option<String>,
}
