//! Settings of the ring in which a node records its groups' turns.

use toml::Value;

use super::{ConfigError, SettingLocation};
use crate::limits::SMALLEST_RING;

/// How much the node records for `quorate incident`.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct IncidentConfig {
    /// Size of the recordings of all groups together, in bytes. 0: the node records nothing. Default 512 MiB.
    pub max_size: u64,
    /// How long the running node keeps a recording, in milliseconds. Default: one hour.
    pub keep_ms: u64,
}

/// All keys of the section.
pub(super) const KEYS: [&str; 2] = ["incident.max_size", "incident.keep"];

impl Default for IncidentConfig {
    fn default() -> Self {
        Self { max_size: 512 << 20, keep_ms: 60 * 60 * 1000 }
    }
}

impl IncidentConfig {
    /// Sets a key. Returns `false` if the section has no such key.
    pub(super) fn set(
        &mut self,
        at: &SettingLocation<'_>,
        value: &Value,
    ) -> Result<bool, ConfigError> {
        match at.key {
            "incident.max_size" => {
                self.max_size = match value {
                    Value::Integer(0) => 0,
                    other => at.size(other.clone())?,
                };
                if (1..SMALLEST_RING).contains(&self.max_size) {
                    return Err(at.wrong("must be at least `1MB`, or 0 to record nothing"));
                }
            }
            "incident.keep" => {
                self.keep_ms = at.millis(value.clone())?;
                if self.keep_ms < 1000 {
                    return Err(at.wrong("must be at least `1s`"));
                }
            }
            _ => return Ok(false),
        }
        Ok(true)
    }
}
