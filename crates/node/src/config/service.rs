//! Section `service`: how this node takes part in `cft` groups. Times and sizes have a unit, as in
//! "100ms" and "5MB".

use std::path::PathBuf;

use quorate_ledger::ids::GroupId;
use quorate_replica::cft::api::Settings;
use toml::Value;

use super::{ConfigError, SettingLocation};

/// What a restarted node does with a `cft` group of which it was a member.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Restart {
    /// It continues as the same node, with its log and its vote.
    #[default]
    Resume,
    /// It joins as a new node, with a new key and an empty log. The operator has to retire the old
    /// node.
    Rejoin,
}

/// How this node takes part in `cft` groups.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ServiceConfig {
    /// The settings of each member.
    pub member: Settings,
    /// Directories with committed ledger files, one folder for each group. The node reads them and
    /// never writes there.
    pub read_only_directories: Vec<PathBuf>,
    /// Which old files the node removes.
    pub files_cleanup: FilesCleanup,
    /// What happens after a restart. Default `resume`.
    pub restart: Restart,
    /// Whether a follower answers a write with a redirect (307) instead of forwarding it to the
    /// leader.
    pub redirect: bool,
    /// The group at `/node` and `/app`. Default: the `cft` group of which this node has been a
    /// member longest.
    pub group: Option<GroupId>,
}

/// Which old files the node removes, and how often it looks for them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FilesCleanup {
    /// How often the node looks for old files. Default `30s`.
    pub interval_ms: u64,
    /// How many committed snapshots are kept, the newest ones. Default 2: the latest, and the one
    /// before for nodes that are still fetching it.
    pub max_snapshots: usize,
    /// How many committed ledger files are kept, the newest ones. Older ones are removed only if a
    /// read-only directory has them. Default: all.
    pub max_committed_ledger_chunks: Option<usize>,
}

impl Default for FilesCleanup {
    fn default() -> Self {
        Self { interval_ms: 30_000, max_snapshots: 2, max_committed_ledger_chunks: None }
    }
}

/// The keys of this section, for the list of all keys.
pub(super) const KEYS: [&str; 18] = [
    "service.message_timeout",
    "service.election_timeout",
    "service.max_uncommitted_tx_count",
    "service.signatures.tx_count",
    "service.signatures.delay",
    "service.signatures.adaptive",
    "service.signatures.max_in_flight",
    "service.ledger.chunk_size",
    "service.ledger.read_only_directories",
    "service.snapshots.tx_count",
    "service.snapshots.min_tx_count",
    "service.snapshots.time_interval",
    "service.files_cleanup.interval",
    "service.files_cleanup.max_snapshots",
    "service.files_cleanup.max_committed_ledger_chunks",
    "service.restart",
    "service.redirect",
    "service.group",
];

impl ServiceConfig {
    /// Sets a value. Returns `false` if the section has no such key.
    pub(super) fn set(
        &mut self,
        at: &SettingLocation<'_>,
        value: Value,
    ) -> Result<bool, ConfigError> {
        let Some(key) = at.key.strip_prefix("service.") else { return Ok(false) };
        match key {
            "message_timeout" => self.member.message_timeout_ms = at.millis(value)?,
            "election_timeout" => self.member.election_timeout_ms = at.millis(value)?,
            "max_uncommitted_tx_count" => {
                self.member.max_uncommitted_tx_count = at.number(value)?
            }
            "signatures.tx_count" => self.member.signature_tx_count = at.number(value)?,
            "signatures.delay" => self.member.signature_delay_ms = at.millis(value)?,
            "signatures.adaptive" => self.member.signature_adaptive = at.flag(value)?,
            "signatures.max_in_flight" => self.member.signature_max_in_flight = at.number(value)?,
            "ledger.chunk_size" => self.member.chunk_size = at.size(value)?,
            "ledger.read_only_directories" => {
                self.read_only_directories =
                    at.list("paths", value)?.into_iter().map(PathBuf::from).collect();
            }
            "snapshots.tx_count" => self.member.snapshot_tx_count = at.number(value)?,
            "snapshots.min_tx_count" => self.member.snapshot_min_tx_count = at.number(value)?,
            "snapshots.time_interval" => self.member.snapshot_interval_ms = at.millis(value)?,
            "files_cleanup.interval" => self.files_cleanup.interval_ms = at.millis(value)?,
            "files_cleanup.max_snapshots" => {
                self.files_cleanup.max_snapshots = at.number(value)?;
            }
            "files_cleanup.max_committed_ledger_chunks" => {
                self.files_cleanup.max_committed_ledger_chunks = Some(at.number(value)?);
            }
            "restart" => {
                self.restart = match at.text(value)?.as_str() {
                    "resume" => Restart::Resume,
                    "rejoin" => Restart::Rejoin,
                    other => {
                        let why = format!("must be `resume` or `rejoin`, not `{other}`");
                        return Err(at.wrong(why));
                    }
                }
            }
            "redirect" => self.redirect = at.flag(value)?,
            "group" => self.group = Some(at.parsed(&at.text(value)?)?),
            _ => return Ok(false),
        }
        Ok(true)
    }

    /// The first setting that does not fit the others or is out of its range, and the reason.
    pub(super) fn fault(&self) -> Option<(&'static str, &'static str)> {
        self.member.fault().or_else(|| self.fault_of_cleanup())
    }

    fn fault_of_cleanup(&self) -> Option<(&'static str, &'static str)> {
        let cleanup = &self.files_cleanup;
        if cleanup.interval_ms == 0 {
            return Some(("service.files_cleanup.interval", "must be at least 1ms"));
        }
        if cleanup.max_snapshots == 0 {
            return Some(("service.files_cleanup.max_snapshots", "must be at least 1"));
        }
        let chunks = "service.files_cleanup.max_committed_ledger_chunks";
        match cleanup.max_committed_ledger_chunks {
            Some(0) => Some((chunks, "must be at least 1")),
            Some(_) if self.read_only_directories.is_empty() => {
                let why = "needs `service.ledger.read_only_directories`: a ledger file is removed only \
                           if a copy of it is in one of them";
                Some((chunks, why))
            }
            _ => None,
        }
    }
}

/// Splits a text into a whole number and its unit.
fn quantity(text: &str) -> Option<(u64, &str)> {
    let text = text.trim();
    let digits = text.bytes().take_while(u8::is_ascii_digit).count();
    let (number, unit) = text.split_at(digits);
    Some((number.parse().ok()?, unit.trim_start()))
}

/// The milliseconds of a time with a unit, rounded up.
#[must_use]
pub fn millis(text: &str) -> Option<u64> {
    let (number, unit) = quantity(text)?;
    match unit {
        "us" => Some(number.div_ceil(1000)),
        "ms" => Some(number),
        "s" => number.checked_mul(1000),
        "min" => number.checked_mul(60_000),
        "h" => number.checked_mul(3_600_000),
        _ => None,
    }
}

/// The bytes of a size with a unit. The units are powers of 1024.
pub(super) fn size(text: &str) -> Option<u64> {
    let (number, unit) = quantity(text)?;
    let power = match unit {
        "" | "B" => 0,
        "KB" => 1,
        "MB" => 2,
        "GB" => 3,
        "TB" => 4,
        _ => return None,
    };
    number.checked_mul(1024_u64.pow(power))
}

#[cfg(test)]
mod tests {
    use super::{millis, size};

    #[test]
    fn times_and_sizes_are_spelled_as_in_the_reference() {
        for (text, expected) in [
            ("100ms", Some(100)),
            ("1500us", Some(2)),
            ("5s", Some(5000)),
            ("2 min", Some(120_000)),
            ("1h", Some(3_600_000)),
            ("100", None),
            ("ms", None),
            ("-1ms", None),
            ("1.5s", None),
            ("99999999999999999999h", None),
            ("18446744073709551615h", None),
        ] {
            assert_eq!(millis(text), expected, "{text}");
        }
        for (text, expected) in [
            ("5MB", Some(5 * 1024 * 1024)),
            ("17", Some(17)),
            ("17B", Some(17)),
            ("1TB", Some(1 << 40)),
            ("1kb", None),
            ("18446744073709551615TB", None),
        ] {
            assert_eq!(size(text), expected, "{text}");
        }
    }
}
