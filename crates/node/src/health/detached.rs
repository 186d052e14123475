//! The findings and the gauges about detached values.

use std::fmt::Write as _;

use quorate_client::answers::own::Finding;
use quorate_client::answers::own::Level::Warning;
use quorate_ledger::governance::{self, detached, quoted};

use super::judge::{NEEDS_ATTENTION, finding};
use crate::groups::Hosted;
use crate::groups::blocks::Group;

/// What keeps this node from holding all detached values of which its member is a reader.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Shortage {
    /// How many it lacks, and the map, the key and the writer of one, once that has lasted.
    pub missing: Option<(usize, [String; 3])>,
    /// Why it cannot use their files.
    pub failure: Option<String>,
}

impl Shortage {
    pub(super) fn of(group: &Group) -> Self {
        let (count, overdue) = group.detached.shortage();
        let missing = overdue.zip(group.permissions()).and_then(|((series, version), known)| {
            let entry = series.entry(known.state(), version)?;
            let writer = governance::name_of(known.state(), &series.writer)?;
            Some((count, [entry.map, String::from_utf8_lossy(&entry.key).into_owned(), writer]))
        });
        Self { missing, failure: group.detached.failure.lock().as_ref().map(ToString::to_string) }
    }

    pub(super) fn findings(&self) -> impl Iterator<Item = Finding> {
        let failure = self.failure.as_ref().map(|why| {
            finding("detached_failing", Warning, NEEDS_ATTENTION, why)
                .remedy("make room on the disk of the data directory, or mend it; the node then goes on by itself")
        });
        let missing = self.missing.as_ref().map(|(count, [map, key, writer])| {
            let (map, key) = (quoted(map), quoted(key));
            let message = format!(
                "this node lacks {count} of its detached values, such as that of {writer} for key {key} of map {map}"
            );
            finding("detached_missing", Warning, NEEDS_ATTENTION, &message).remedy(
                "the node fetches them from the other readers: `quorate kv copies MAP KEY` shows which hold a value. If \
                 none does, restore a backup that was made with --detached, or give the value up: `quorate kv erase MAP KEY`",
            )
        });
        [failure, missing].into_iter().flatten()
    }
}

const GAUGES: [&str; 6] = [
    "quorate_detached_values",
    "quorate_detached_bytes",
    "quorate_detached_missing",
    "quorate_detached_unnamed_bytes",
    "quorate_detached_usage_bytes",
    "quorate_detached_quota_bytes",
];

/// The values of [`GAUGES`]; `None` for a group without detached values.
fn read(group: &Group) -> Option<[u64; GAUGES.len()]> {
    let known = group.permissions().filter(|_| group.detached.ready.initialized())?;
    let (state, totals) = (known.state(), group.detached.totals());
    let account = governance::account(state, &group.keys().member.public().address());
    let (usage, quota) = (detached::usage(state, &account), detached::quota(state, &account));
    let missing = group.detached.shortage().0 as u64;
    Some([totals.values, totals.bytes, missing, totals.unnamed_bytes, usage, quota])
}

/// The gauges in the text format of Prometheus.
pub(super) fn gauges(groups: &[Hosted]) -> String {
    let series =
        Vec::from_iter(groups.iter().filter_map(|it| Some((it.id(), read(it.blocks()?)?))));
    let mut text = String::new();
    for (at, name) in GAUGES.iter().enumerate() {
        writeln!(text, "# TYPE {name} gauge").expect("a text takes everything");
        for (id, values) in &series {
            writeln!(text, "{name}{{group=\"{id}\"}} {}", values[at])
                .expect("a text takes everything");
        }
    }
    text
}
