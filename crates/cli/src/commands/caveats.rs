//! What the commands say about conditions that may miss entries which a reader expects.

use quorate_ledger::state::index::{Condition, Filter};
use serde::Serialize;

use crate::output::{Report, print_note};

/// The note on an empty list. A condition without a caveat can still miss values, as `price=30` misses 30.0.
const WHAT_MATCHES: &str = "note: a condition matches exact strings, whole numbers, true and false; no number with a \
                            fraction such as 17.0, and nothing within a list or a detached value";

/// The field `caveats` of a list's report.
#[derive(Serialize)]
pub struct Caveats {
    #[serde(skip_serializing_if = "Vec::is_empty")]
    caveats: Vec<String>,
    /// The same for people, or else the note on an empty list.
    #[serde(skip)]
    pub lines: Vec<String>,
}

impl Caveats {
    /// Those of a list with so many entries.
    pub fn of(conditions: &[Condition], entries: usize) -> Self {
        let caveats = Filter { conditions: conditions.to_vec(), ..Filter::default() }.caveats();
        let mut lines = Vec::from_iter(caveats.iter().map(|caveat| format!("warning: {caveat}")));
        let has_field = conditions.iter().any(|condition| condition.field.name().is_some());
        if lines.is_empty() && entries == 0 && has_field {
            lines.push(WHAT_MATCHES.to_owned());
        }
        Self { caveats, lines }
    }

    /// Prints the lines on standard error, and adds the field to a report.
    pub fn note(&self, report: Report) -> Report {
        self.lines.iter().for_each(|line| print_note(line));
        report.with(self)
    }
}
