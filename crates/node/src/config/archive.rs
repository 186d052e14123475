//! Settings of the archive.

use toml::Value;

use super::{ConfigError, SettingLocation};

/// Where a node sends copies of its ledgers.
#[derive(Clone, Debug, PartialEq)]
pub struct ArchiveConfig {
    /// A directory, or `s3://BUCKET/PATH`. Default: the node has no archive.
    pub to: Option<String>,
    /// Time between two runs, in milliseconds. Default: one hour.
    pub interval_ms: u64,
}

/// All keys of the section.
pub(super) const KEYS: [&str; 2] = ["archive.to", "archive.interval"];

impl Default for ArchiveConfig {
    fn default() -> Self {
        Self { to: None, interval_ms: 60 * 60 * 1000 }
    }
}

impl ArchiveConfig {
    /// Sets a key. Returns `false` if the section has no such key.
    pub(super) fn set(
        &mut self,
        at: &SettingLocation<'_>,
        value: &Value,
    ) -> Result<bool, ConfigError> {
        match at.key {
            "archive.to" => {
                let to = at.text(value.clone())?.trim().to_owned();
                self.to = (!to.is_empty()).then_some(to);
            }
            "archive.interval" => {
                self.interval_ms = at.millis(value.clone())?;
                if self.interval_ms < 1000 {
                    return Err(at.wrong("must be at least `1s`"));
                }
            }
            _ => return Ok(false),
        }
        Ok(true)
    }
}
