//! What a turn learns from outside its member: the answers of disk, keys and main group.
//!
//! While a turn is observed, its thread has a tape. The code that asks wraps each question in [`answer`]. A recorded
//! turn writes the answers to the tape, and a replayed turn takes them from it. The tape belongs to the thread because
//! the keys, the log and the author that ask are deep inside a member, and other threads use some of them, too.

use std::cell::RefCell;
use std::sync::Arc;

use quorate_consensus::core::TileId;
use quorate_consensus::image::{Image, Loader, Saver};
use quorate_ledger::encoding::ids::BlockId;

use super::outline::Tally;

/// What a turn asks, with the arguments that select the answer.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Image)]
#[expect(missing_docs, reason = "each has the name of the method that answers it")]
pub enum Question {
    // The disk of any member.
    Append,
    // A journal.
    Block(BlockId),
    Certificate(BlockId),
    Writes(BlockId),
    FindTrx([u8; 16]),
    TrxIds(BlockId, BlockId),
    MissingIds,
    Checkpoints,
    Segment(BlockId, usize),
    Tile(TileId),
    // An author.
    Stamp,
    // The log of a `cft` member.
    Entries(u64, u64),
    Commit,
    Settle,
    StoreSnapshot,
    Snapshot,
    Install,
    // Its keys.
    Signature,
    Endorsement,
    Proof,
    // The main group of a parallel chain.
    Ends,
    Hash(u64),
    Blocks(u64),
    Standing(u64, usize),
}

/// Bytes that a member's ledger files keep, with the id by which they can be read there.
pub type Filed = (u64, Arc<[u8]>);

/// The questions of one turn, and what it has given to disk and network on the way.
#[derive(Default)]
pub(crate) struct Tape {
    /// How many questions the turn has asked.
    pub(super) questions: u64,
    /// For each answer: the number of questions before it, its question, and the answer.
    pub(super) answers: Saver,
    /// In a replay: the recorded answers.
    given: Vec<u8>,
    /// How many bytes of them the turn has taken.
    taken: usize,
    /// The records that the turn has tried to write.
    pub(crate) stored: Vec<Tally>,
    /// The packets that have left before the write.
    pub(crate) sent: Vec<Tally>,
    /// What the turn has added to the ledger files.
    pub(super) filed: Vec<Filed>,
}

thread_local! {
    static TAPE: RefCell<Option<Tape>> = const { RefCell::new(None) };
}

impl Tape {
    /// A tape that gives these answers.
    pub(super) fn playing(given: Vec<u8>) -> Self {
        Self { given, ..Self::default() }
    }

    /// Runs `turn` with this tape. It must not panic.
    pub(super) fn during<T>(self, turn: impl FnOnce() -> T) -> (T, Self) {
        let outer = TAPE.replace(Some(self));
        let result = turn();
        (result, TAPE.replace(outer).unwrap_or_default())
    }

    /// The recorded answer to the next question, if the recorded turn has asked the same.
    fn take<T: Image>(&mut self, question: &Question) -> Option<T> {
        let (asked, rest) = Loader::first::<(u64, Question)>(&self.given[self.taken..]).ok()?;
        let (answer, rest) =
            (asked == (self.questions, *question)).then(|| Loader::first(rest))?.ok()?;
        self.taken = self.given.len() - rest.len();
        Some(answer)
    }
}

/// Keeps the tape from its thread while a question is answered, also if that panics. A main group may take a turn of
/// its own on the thread of a chain that asks it.
struct Lifted(Option<Tape>);

impl Drop for Lifted {
    fn drop(&mut self) {
        TAPE.set(self.0.take());
    }
}

/// Returns what `ask` returns. A recorded turn keeps the result, and a replay returns the kept one. A replay calls
/// `ask` only if its recording has no answer.
pub fn answer<T: Image>(question: &Question, ask: impl FnOnce() -> T) -> T {
    answer_unless(question, ask, |_| false)
}

/// As [`answer`], but a recording leaves out the answers for which `is_empty` holds. These must be the answers of the
/// empty disk that a replay has. Most answers are such: a write has succeeded, or a new trx is in no block.
pub(crate) fn answer_unless<T: Image>(
    question: &Question,
    ask: impl FnOnce() -> T,
    is_empty: impl FnOnce(&T) -> bool,
) -> T {
    let mut lifted = Lifted(TAPE.take());
    let Some(tape) = &mut lifted.0 else { return ask() };
    let answer = tape.take(question).unwrap_or_else(ask);
    if !is_empty(&answer) {
        (tape.questions, *question).save(&mut tape.answers);
        answer.save(&mut tape.answers);
    }
    tape.questions += 1;
    answer
}

/// Calls `note` with the tape, if this turn has one.
pub(crate) fn with_tape(note: impl FnOnce(&mut Tape)) {
    TAPE.with_borrow_mut(|tape| tape.as_mut().map(note));
}

/// Tells the sink of a recorded turn that the ledger files now have these bytes, so that it need not copy them.
pub(crate) fn filed(id: u64, bytes: &Arc<[u8]>) {
    with_tape(|tape| tape.filed.push((id, Arc::clone(bytes))));
}
