//! Puts entries into the messages that announce them, from memory or read from the log.

use std::ops::RangeInclusive;
use std::sync::Arc;

use quorate_consensus::raft::message::AppendEntries;
use quorate_consensus::raft::{Entry, Seqno, View};
use quorate_ledger::service::ccf::Head;

use crate::cft::keys::Keys;
use crate::cft::member::Member;
use quorate_consensus::raft::durable::Log;

/// Why a message does not get the entries that it announces.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Withheld {
    /// Enough was read for its receiver in this turn. The rest follows in later turns.
    Later,
    /// They are being examined since this member was opened. They follow when that is done.
    Examined,
    /// The log has been rolled back since, and no longer has them. The message counts as lost.
    RolledBack,
    /// The log begins after them.
    Gone,
    /// They are damaged on this node's disk.
    Damaged,
    /// The disk cannot be read now.
    Failed,
}

/// Puts the entries into a message. `read_back` is how many bytes may still be read from the log.
/// If that is not enough, the message gets fewer entries than it announces.
///
/// A message is filled after its turn. In the same turn the node may have begun to follow a later
/// leader, and then has that leader's entries in the same places, in memory before they are on the
/// disk. So only entries of the view that the message names are used.
pub(super) fn fill<K: Keys, L: Log>(
    member: &Member<K>,
    log: &L,
    mut append: AppendEntries,
    read_back: &mut usize,
) -> Result<AppendEntries, Withheld> {
    let (first, view) = (append.prev_idx + 1, append.term_of_idx);
    let is_whole = if append.idx <= append.prev_idx {
        append.fill([])
    } else if member.recent().get(first).is_some() {
        let recent = (first..=append.idx).map_while(|at| member.recent().get(at));
        append.fill(recent.take_while(|entry| entry.view == view).cloned())
    } else if first <= member.knows_after() {
        return Err(if member.is_examining() { Withheld::Examined } else { Withheld::Gone });
    } else {
        let mut bytes = read_back_of(log, first..=append.idx, read_back)?;
        let found = !bytes.is_empty();
        bytes.truncate(bytes.iter().take_while(|entry| is_of(entry, view)).count());
        if bytes.is_empty() {
            let raft = member.raft_state();
            let is_damaged = found && raft.view_at(first) == view;
            return Err(if is_damaged { Withheld::Damaged } else { Withheld::RolledBack });
        }
        append.idx = append.prev_idx + bytes.len() as u64;
        let entries = (first..).zip(bytes).map(|(seqno, bytes)| {
            let kind = member.kind_at(seqno, &bytes);
            Entry { view, seqno, kind, bytes }
        });
        append.fill(entries)
    };
    if is_whole { Ok(append) } else { Err(Withheld::RolledBack) }
}

/// Reads entries from the log, as many as `read_back` permits.
fn read_back_of<L: Log>(
    log: &L,
    wanted: RangeInclusive<Seqno>,
    read_back: &mut usize,
) -> Result<Vec<Arc<[u8]>>, Withheld> {
    if *read_back == 0 {
        return Err(Withheld::Later);
    }
    let found = log.entries(*wanted.start(), *wanted.end(), *read_back);
    let found = found
        .map_err(|error| if L::is_damage(&error) { Withheld::Damaged } else { Withheld::Failed })?;
    *read_back = read_back.saturating_sub(found.iter().map(|entry| entry.len()).sum());
    Ok(found)
}

fn is_of(entry: &[u8], view: View) -> bool {
    Head::read(entry).is_ok_and(|head| head.id.view == view)
}
