//! The log on a member's disk, as the member uses it.

use std::sync::Arc;

use quorate_ledger::state::KeptState;
use quorate_ledger::state::blob::Blob;
use quorate_ledger::state::file::StateFiles;

use super::{LogRecord, NodeId, Seqno, View};
use crate::core::Durable;
use crate::image::Image;

/// What was on the disk when the member was opened.
#[derive(Clone, Debug, Default, Image)]
pub struct Recovered {
    /// The last view written.
    pub view: View,
    /// The vote in it.
    pub voted_for: Option<NodeId>,
    /// The highest commit index stored; it may be lower than it was.
    pub commit_idx: Seqno,
    /// The snapshot that the log begins after, if it does not begin with entry 1.
    pub snapshot: Option<SnapshotFile>,
    /// A later snapshot of the log. A member can begin with it and execute only the entries after it.
    pub later: Option<SnapshotFile>,
    /// The committed state in its file, if the log has its last entry. A member begins with it rather than a snapshot.
    #[unsaved]
    pub kept: Option<Kept>,
    /// Last entry in the log (the snapshot's if it has none; 0 if there is nothing).
    pub last_idx: Seqno,
    /// View and sequence number of the last committed entry in the copy of the ledger files, if
    /// that copy is longer than the log.
    pub beyond: Option<(View, Seqno)>,
}

/// A committed state in its file. Unlike a snapshot, it need not end a ledger file.
#[derive(Clone, Debug)]
pub struct Kept {
    /// The state, after a signature.
    pub state: KeptState,
    /// The entries of that signature's ledger file, up to the signature.
    pub chunk: Vec<Arc<[u8]>>,
}

/// A committed snapshot in the format of CCF's files.
#[derive(Clone, PartialEq, Debug)]
pub struct SnapshotFile {
    /// The last transaction it stands for.
    pub seqno: Seqno,
    /// The transaction that has its digest.
    pub evidence: Seqno,
    /// The whole file.
    pub bytes: Blob,
}

/// The log of one `cft` group. Records are written through [`Durable`], and entries can be read
/// back. After each append, when all messages have left and before the next one, the driver calls
/// [`Log::settle`].
pub trait Log: Durable<LogRecord> {
    /// Bytes of the entries `from..=to` in order, as many as fit `max_bytes` but at least one;
    /// empty if `from` is not in the log.
    ///
    /// # Errors
    /// The disk's, or corruption.
    fn entries(
        &self,
        from: Seqno,
        to: Seqno,
        max_bytes: usize,
    ) -> Result<Vec<Arc<[u8]>>, Self::Error>;

    /// The files for states and snapshots that outgrow their memory.
    fn files(&self) -> Option<Arc<dyn StateFiles>> {
        None
    }

    /// Whether an error means that durable data are damaged. Other errors of the disk may pass.
    fn is_damage(error: &Self::Error) -> bool;

    /// Everything up to `seqno` is committed. Needs no sync of its own: after a crash a lower index
    /// may be found.
    ///
    /// # Errors
    /// The disk's.
    fn commit(&mut self, seqno: Seqno) -> Result<(), Self::Error>;

    /// Does work of the last append that nobody waits for. Returns whether it is done; if not, call
    /// it again later.
    fn settle(&mut self) -> bool;

    /// Whether [`Log::settle`] would wait for a sync.
    fn settles_slowly(&self) -> bool;

    /// Stores a committed snapshot.
    ///
    /// # Errors
    /// The disk's.
    fn store_snapshot(&mut self, snapshot: &Arc<SnapshotFile>) -> Result<(), Self::Error>;

    /// The latest snapshot stored, if any.
    ///
    /// # Errors
    /// The disk's, or corruption.
    fn snapshot(&self) -> Result<Option<SnapshotFile>, Self::Error>;

    /// Makes the log begin after a snapshot, which holds everything that was committed in it. View
    /// and vote stay.
    ///
    /// # Errors
    /// The disk's; it is tried again before anything else is written.
    fn install(&mut self, snapshot: &SnapshotFile) -> Result<(), Self::Error>;
}
