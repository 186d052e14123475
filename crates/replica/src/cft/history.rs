//! Examines the entries that a member has not executed.
//!
//! A member that resumes takes the state from its file or from the latest snapshot, and executes
//! only the entries after it. So the time until it is ready does not depend on the history.
//! The log still has the earlier entries, for clients and for members that are behind. Another
//! thread reads them and compares their Merkle root with that of the state. Until it has done so,
//! the member gives none of them away. If the roots differ, the disk has changed an entry, and the
//! member stops.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::sync::Arc;

use quorate_consensus::image::Image;
use quorate_consensus::raft::durable::SnapshotFile;
use quorate_consensus::raft::{EntryKind, Seqno};
use quorate_crypto::hash::Digest;
use quorate_ledger::service::ccf::entry::leaf_of;
use quorate_ledger::service::ccf::maps::NODES_INFO;
use quorate_ledger::service::ccf::snapshot::{self, Snapshot, SnapshotError};
use quorate_ledger::service::ccf::{Head, Transaction, Tree};

use super::kv::Store;
use super::nodes::Nodes;

/// Entries that are in the log and were not executed.
#[derive(Clone, Debug)]
pub struct History {
    /// The snapshot that the log begins after, if it does not begin with entry 1.
    pub(super) before: Option<SnapshotFile>,
    /// The last entry.
    pub(super) last: Seqno,
    /// The last entries, if their file may be open. Another thread can read only complete files.
    pub(super) tail: Vec<Arc<[u8]>>,
    /// The root of the Merkle tree after the last entry, according to the state there.
    pub(super) root: Digest,
    /// The latest snapshot with the digest that it must have, if the member has not read it.
    pub(super) unread: Option<(SnapshotFile, Digest)>,
}

/// The result of [`History::examine`].
#[derive(Clone, Debug, Image)]
pub struct Examined {
    /// The log has entries from the one after this one on.
    pub(super) base: Seqno,
    /// What entries mean to the protocol if they change the members, or why the entries are not
    /// what was written.
    pub(super) result: Result<BTreeMap<Seqno, EntryKind>, String>,
    /// The transaction of a snapshot that is damaged.
    pub(super) damaged_snapshot: Option<Seqno>,
}

impl Examined {
    /// What is wrong with the entries, if anything is.
    #[must_use]
    pub fn damage(&self) -> Option<&str> {
        self.result.as_ref().err().map(String::as_str)
    }
}

impl History {
    /// Reads the entries and checks them. `read` returns entries from the given one on, at least
    /// one. Takes long if there are many.
    pub fn examine<E: Display>(
        &self,
        read: impl FnMut(Seqno) -> Result<Vec<Arc<[u8]>>, E>,
    ) -> Examined {
        let base = self.before.as_ref().map_or(0, |file| file.seqno);
        let is_damaged = |(file, digest): &&(SnapshotFile, Digest)| {
            patiently(|| snapshot::digest(&file.bytes)) != Ok(*digest)
        };
        let damaged_snapshot = self.unread.as_ref().filter(is_damaged).map(|(file, _)| file.seqno);
        Examined { base, result: self.kinds(read), damaged_snapshot }
    }

    fn kinds<E: Display>(
        &self,
        mut read: impl FnMut(Seqno) -> Result<Vec<Arc<[u8]>>, E>,
    ) -> Result<BTreeMap<Seqno, EntryKind>, String> {
        let (mut tree, mut nodes) = self.beginning()?;
        let mut kinds = BTreeMap::new();
        while tree.size() <= self.last {
            let left = (self.last + 1 - tree.size()) as usize;
            let entries = match self.tail.len().checked_sub(left) {
                Some(done) => self.tail[done..].to_vec(),
                None => read(tree.size()).map_err(|error| error.to_string())?,
            };
            if entries.is_empty() {
                return Err(format!("entry {} is missing", tree.size()));
            }
            for bytes in entries {
                let seqno = tree.size();
                if seqno > self.last {
                    break;
                }
                let wrong = |what: String| format!("entry {seqno}: {what}");
                if Head::read(&bytes).map_err(|e| wrong(e.to_string()))?.id.seqno != seqno {
                    return Err(wrong("it is another entry".to_owned()));
                }
                tree.append(leaf_of(&bytes).map_err(|e| wrong(e.to_string()))?);
                if names_nodes(&bytes) {
                    let writes = Transaction::decode_public(&bytes);
                    let writes = writes.map_err(|e| wrong(e.to_string()))?.writes;
                    let kind = nodes.kind_of(&writes, false).map_err(|e| wrong(e.to_string()))?;
                    nodes.append(&writes).map_err(|e| wrong(e.to_string()))?;
                    if matches!(kind, EntryKind::Configuration(_) | EntryKind::Retired(_)) {
                        kinds.insert(seqno, kind);
                    }
                }
            }
            tree.flush(tree.size() - 1);
        }
        if tree.root() == self.root {
            Ok(kinds)
        } else {
            Err(format!("one of the entries up to {} has changed on the disk", self.last))
        }
    }

    /// The Merkle tree and the nodes before the first entry.
    fn beginning(&self) -> Result<(Tree, Nodes), String> {
        let Some(file) = &self.before else { return Ok((Tree::new(), Nodes::default())) };
        let snapshot = patiently(|| Snapshot::decode_builtin(&file.bytes, None));
        let snapshot = snapshot.map_err(|e| e.to_string())?;
        let tree = snapshot.tree().map_err(|e| e.to_string())?;
        let mut nodes = Nodes::default();
        let store = Store::from_snapshot(snapshot.state, file.seqno);
        nodes.reload(&store).map_err(|e| e.to_string())?;
        Ok((tree, nodes))
    }
}

/// Repeats a read after an error of the disk, which may pass.
fn patiently<T>(read: impl Fn() -> Result<T, SnapshotError>) -> Result<T, SnapshotError> {
    const READS: usize = 20;
    let mut reads = (1..READS).map(|_| read());
    reads.find(|result| !matches!(result, Err(SnapshotError::Disk(_)))).unwrap_or_else(&read)
}

/// Whether an entry may write rows of nodes: it has the name of their map somewhere. Decoding every
/// entry would take ten times as long.
fn names_nodes(entry: &[u8]) -> bool {
    memchr::memmem::find(entry, NODES_INFO.as_bytes()).is_some()
}
