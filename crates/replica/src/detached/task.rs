//! What the keeper needs from its driver.

use std::time::Duration;

use quorate_ledger::encoding::ids::Address;
use quorate_ledger::governance::detached::{BlobId, BlobIndex};

use super::wire::Row;

/// The pause before the keeper repeats a task that has failed.
const RETRY: Duration = Duration::from_secs(1);

/// The store and the clocks at the moment of a call.
pub struct Env<'a> {
    /// The index of the group's blob store.
    pub blobs: &'a dyn BlobIndex,
    /// The time since any fixed moment. It never goes back.
    pub now: Duration,
    /// This machine's clock, in seconds since the Unix epoch. Nothing is destroyed by it.
    pub clock: i64,
}

/// Work for the driver. Tasks may run at the same time and end in any order, and the driver must
/// [finish](super::Keeper::finish) each of them.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Task {
    /// Record durably that a write has named these blobs.
    Name(Vec<BlobId>),
    /// Destroy these blobs durably. The store may lack some of them.
    Destroy(Vec<BlobId>),
    /// Read a blob, so that the index has its true condition. The driver rests between reads, which leaves the disk to
    /// others.
    Check(BlobId),
    /// Send one [`Request::Fetch`](super::wire::Request::Fetch), and store what the keeper
    /// [admits](super::Keeper::admit_fetched) of the reply.
    Fetch {
        /// The account whose node the driver asks.
        peer: Address,
        /// Empty if the keeper only wants to know whether that node answers again.
        rows: Vec<Row>,
    },
    /// Ask for the pieces that a large blob lacks, store those that arrive, and complete the blob if all do.
    Pull {
        /// The account whose node the driver asks.
        peer: Address,
        /// The entry that names the blob.
        row: Row,
        /// The blob, whose header the store has.
        id: BlobId,
    },
    /// Get all blocks that are final by now, and let the keeper [follow](super::Keeper::follow) them before the task ends.
    CatchUp,
    /// Remove the store's mark of a restore.
    EndRestore,
    /// Confirm the erasures up to this number on the ledger, and wait for the block. The driver first lets the store sweep
    /// the slots that it could not identify. If that [finds](super::Keeper::found) a blob, the task fails. It then records
    /// the [confirmation](super::Keeper::confirmation) in the store, and sends it unless the ledger has that number already.
    Confirm(u64),
    /// Make the group order any block, so that the ledger's time passes.
    MakeBlock,
}

/// Why a task has failed.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Failure {
    /// The peer did not answer, has refused, or has sent wrong bytes.
    Peer,
    /// Any other cause, such as this node's disk.
    Local,
}

/// Lets one task of a kind run at a time, with a pause after each.
#[derive(Default)]
pub(super) struct Pacer {
    is_running: bool,
    not_before: Duration,
}

impl Pacer {
    /// When the next task may begin; `None` while one runs.
    pub fn free_at(&self) -> Option<Duration> {
        (!self.is_running).then_some(self.not_before)
    }

    pub const fn begin(&mut self) {
        self.is_running = true;
    }

    /// The next task waits for `pause`, and after a failure for at least [`RETRY`].
    pub fn end(&mut self, now: Duration, result: Result<(), Failure>, pause: Duration) {
        self.is_running = false;
        self.not_before = now + if result.is_ok() { pause } else { pause.max(RETRY) };
    }
}

/// What one [poll](super::Keeper::poll) of the keeper gives.
#[derive(Default)]
#[must_use]
pub struct Agenda {
    /// The tasks that the driver begins now.
    pub tasks: Vec<Task>,
    /// The [time](Env::now) of the next poll, unless another call of the keeper comes first.
    pub wake_at: Option<Duration>,
}

impl Agenda {
    /// Whether a time has come. For a later one the driver is woken.
    pub(super) fn is_due(&mut self, now: Duration, time: Option<Duration>) -> bool {
        let Some(time) = time else { return false };
        if time > now {
            self.wake_at = Some(self.wake_at.map_or(time, |other| other.min(time)));
        }
        time <= now
    }
}
