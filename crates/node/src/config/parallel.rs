//! Settings of parallel chains.

use quorate_replica::parallel::commits::Settings;
use toml::Value;

use super::{ConfigError, SettingLocation};

/// How this node follows parallel chains.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ParallelConfig {
    /// Whether this node deliberately computes wrong results, to show what happens with a faulty
    /// member. Default no.
    pub wrong_results: bool,
    /// How this node commits the results of its chains. The default times suit a main group with a
    /// block every few seconds.
    pub settings: Settings,
}

/// All keys of the section.
pub(super) const KEYS: [&str; 9] = [
    "parallel.wrong_results",
    "parallel.batch",
    "parallel.send_interval",
    "parallel.query_interval",
    "parallel.prune_interval",
    "parallel.retry_interval",
    "parallel.resend_after",
    "parallel.halt_after",
    "parallel.fetch",
];

impl ParallelConfig {
    /// Sets a key. Returns `false` if the section has no such key.
    pub(super) fn set(
        &mut self,
        at: &SettingLocation<'_>,
        value: &Value,
    ) -> Result<bool, ConfigError> {
        let (settings, value) = (&mut self.settings, value.clone());
        match at.key {
            "parallel.wrong_results" => self.wrong_results = at.flag(value)?,
            "parallel.batch" => settings.batch = at.number(value)?,
            "parallel.send_interval" => settings.send_ms = at.millis(value)?,
            "parallel.query_interval" => settings.query_ms = at.millis(value)?,
            "parallel.prune_interval" => settings.prune_ms = at.millis(value)?,
            "parallel.retry_interval" => settings.retry_ms = at.millis(value)?,
            "parallel.resend_after" => settings.resend_after = at.number(value)?,
            "parallel.halt_after" => settings.halt_after = at.number(value)?,
            "parallel.fetch" => settings.fetch = at.number(value)?,
            _ => return Ok(false),
        }
        Ok(true)
    }

    /// A key whose value is out of its range, and the range.
    pub(super) fn fault(&self) -> Option<(&'static str, &'static str)> {
        let Settings {
            batch,
            send_ms,
            query_ms,
            prune_ms,
            retry_ms,
            resend_after,
            halt_after,
            fetch,
        } = self.settings;
        [
            ("parallel.batch", (1..=20).contains(&batch), "must be 1 to 20"),
            ("parallel.send_interval", send_ms > 0, "must be at least `1ms`"),
            ("parallel.query_interval", query_ms > 0, "must be at least `1ms`"),
            ("parallel.prune_interval", prune_ms > 0, "must be at least `1ms`"),
            ("parallel.retry_interval", retry_ms > 0, "must be at least `1ms`"),
            ("parallel.resend_after", resend_after >= 2, "must be at least 2"),
            ("parallel.halt_after", halt_after > 0, "must be at least 1"),
            ("parallel.fetch", (1..=1000).contains(&fetch), "must be 1 to 1000"),
        ]
        .into_iter()
        .find_map(|(key, fits, range)| (!fits).then_some((key, range)))
    }
}
