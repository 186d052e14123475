//! The log of a recorded member, and that of a replay.

use std::fmt::{self, Display};
use std::sync::Arc;

use quorate_consensus::core::Durable;
use quorate_consensus::image::Image;
use quorate_consensus::raft::durable::{Log, SnapshotFile};
use quorate_consensus::raft::{LogRecord, Seqno};
use quorate_ledger::state::file::StateFiles;

use crate::incident::Question;
use crate::incident::journal::EmptyDisk;
use crate::incident::outline::count;
use crate::incident::tape::{answer_unless, with_tape};

/// Puts the answers of a log on the tape of a recorded turn.
#[derive(Debug)]
pub(super) struct TapedLog<L>(pub(super) L);

/// What a member learns from an error of its log.
#[derive(Debug, Image)]
pub(super) struct LogError {
    message: String,
    is_damage: bool,
}

impl Display for LogError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

/// Asks a log. A recording leaves out the default of `T`, which an [`EmptyDisk`] answers, too.
fn ask<L: Log<Error: Display>, T: Image + Default + PartialEq>(
    question: Question,
    ask: impl FnOnce() -> Result<T, L::Error>,
) -> Result<T, LogError> {
    let error = |error| LogError { is_damage: L::is_damage(&error), message: error.to_string() };
    let is_empty = |answer: &Result<T, _>| answer.as_ref().is_ok_and(|it| *it == T::default());
    answer_unless(&question, || ask().map_err(error), is_empty)
}

impl<L: Log<Error: Display>> Durable<LogRecord> for TapedLog<L> {
    type Error = LogError;

    fn append(&mut self, records: &[LogRecord]) -> Result<(), LogError> {
        with_tape(|tape| {
            for record in records {
                let (name, contents, number): (_, &[u8], _) = match record {
                    LogRecord::Append(entry) => ("entry", &entry.bytes, None),
                    LogRecord::Vote { view, .. } => ("vote", &[], Some(view)),
                    LogRecord::Truncate { after } => ("removal of entries", &[], Some(after)),
                    LogRecord::Commit(seqno) => ("commit index", &[], Some(seqno)),
                };
                let number = number.map(|number| number.to_le_bytes());
                count(&mut tape.stored, (name, None), contents, number.as_slice().as_flattened());
            }
        });
        ask::<L, _>(Question::Append, || self.0.append(records))
    }
}

impl<L: Log<Error: Display>> Log for TapedLog<L> {
    fn entries(
        &self,
        from: Seqno,
        to: Seqno,
        max_bytes: usize,
    ) -> Result<Vec<Arc<[u8]>>, LogError> {
        ask::<L, _>(Question::Entries(from, to), || self.0.entries(from, to, max_bytes))
    }

    fn files(&self) -> Option<Arc<dyn StateFiles>> {
        self.0.files()
    }

    fn is_damage(error: &LogError) -> bool {
        error.is_damage
    }

    fn commit(&mut self, seqno: Seqno) -> Result<(), LogError> {
        ask::<L, _>(Question::Commit, || self.0.commit(seqno))
    }

    fn settle(&mut self) -> bool {
        answer_unless(&Question::Settle, || self.0.settle(), |is_done| *is_done)
    }

    /// Only the caller of the driver asks this, between turns.
    fn settles_slowly(&self) -> bool {
        self.0.settles_slowly()
    }

    fn store_snapshot(&mut self, snapshot: &Arc<SnapshotFile>) -> Result<(), LogError> {
        ask::<L, _>(Question::StoreSnapshot, || self.0.store_snapshot(snapshot))
    }

    fn snapshot(&self) -> Result<Option<SnapshotFile>, LogError> {
        ask::<L, _>(Question::Snapshot, || self.0.snapshot())
    }

    fn install(&mut self, snapshot: &SnapshotFile) -> Result<(), LogError> {
        ask::<L, _>(Question::Install, || self.0.install(snapshot))
    }
}

impl Log for EmptyDisk {
    fn entries(&self, _: Seqno, _: Seqno, _: usize) -> Result<Vec<Arc<[u8]>>, String> {
        Ok(Vec::new())
    }

    fn is_damage(_: &String) -> bool {
        false
    }

    fn commit(&mut self, _: Seqno) -> Result<(), String> {
        Ok(())
    }

    fn settle(&mut self) -> bool {
        true
    }

    fn settles_slowly(&self) -> bool {
        false
    }

    fn store_snapshot(&mut self, _: &Arc<SnapshotFile>) -> Result<(), String> {
        Ok(())
    }

    fn snapshot(&self) -> Result<Option<SnapshotFile>, String> {
        Ok(None)
    }

    fn install(&mut self, _: &SnapshotFile) -> Result<(), String> {
        Ok(())
    }
}
