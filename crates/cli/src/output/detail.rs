//! The single fields that commands add to a result or to an error.

use std::path::Path;

use serde::Serialize;
use serde_json::Value;

use super::{Report, to_json};
use crate::error::CliError;

/// One field of the JSON output, named as its variant.
#[derive(Clone, Copy, Debug, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Detail<'a> {
    /// The block or height after which the command has read.
    At(u64),
    /// The file that the command has written.
    File(&'a Path),
    /// The key with which the user can repeat a write.
    IdempotencyKey(&'a str),
    /// The line of the input at which the command has stopped.
    Line(u64),
    /// How many posts the node has accepted.
    Posts(usize),
    /// A code that tells scripts why the command has failed.
    Reason(&'a str),
    /// How a consensus change has ended.
    Result(&'a str),
    /// The HTTP status of the node's refusal.
    Status(u16),
    /// The trx that the command has sent or sought.
    TrxId(&'a str),
}

impl Detail<'_> {
    /// Whether an error has this field with this value.
    #[must_use]
    pub fn is_in(self, error: &CliError) -> bool {
        self.is_among(|name| error.partial.get(name))
    }

    /// Whether a report has this field with this value.
    #[must_use]
    pub fn is_in_report(self, report: &Report) -> bool {
        self.is_among(|name| report.value.get(name))
    }

    fn is_among<'v>(self, field: impl Fn(&str) -> Option<&'v Value>) -> bool {
        let detail = to_json(&self);
        let mut fields = detail.as_object().into_iter().flatten();
        fields.all(|(name, value)| field(name) == Some(value))
    }
}
