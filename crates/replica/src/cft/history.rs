//! Examines the entries that a member has not executed.
//!
//! A member that resumes takes the state from the latest snapshot of its log and executes only the
//! entries after it. So it is ready after a time that depends on the state and not on the history.
//! The log still has the earlier entries, for clients and for members that are behind. Another
//! thread reads them and compares their Merkle root with that of the snapshot. Until it has done so,
//! the member gives none of them away. If the roots differ, the disk has changed an entry, and the
//! member stops.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::sync::Arc;

use quorate_consensus::image::Image;
use quorate_consensus::raft::durable::SnapshotFile;
use quorate_consensus::raft::{EntryKind, Seqno};
use quorate_crypto::hash::Digest;
use quorate_ledger::ccf::entry::leaf_of;
use quorate_ledger::ccf::maps::NODES_INFO;
use quorate_ledger::ccf::snapshot::{self, Snapshot};
use quorate_ledger::ccf::{Head, LedgerSecret, Transaction, Tree};

use super::kv::Store;
use super::nodes::Nodes;

/// Entries that are in the log and were not executed.
#[derive(Clone, Debug)]
pub struct History {
    /// The snapshot that the log begins after, if it does not begin with entry 1.
    pub(super) before: Option<SnapshotFile>,
    /// The last entry.
    pub(super) last: Seqno,
    /// The root of the Merkle tree after the last entry, according to the snapshot there.
    pub(super) root: Digest,
    pub(super) secret: LedgerSecret,
}

/// The result of [`History::examine`].
#[derive(Clone, Debug, Image)]
pub struct Examined {
    /// The log has entries from the one after this one on.
    pub(super) base: Seqno,
    /// What entries mean to the protocol if they change the members, or why the entries are not
    /// what was written.
    pub(super) result: Result<BTreeMap<Seqno, EntryKind>, String>,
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
        Examined { base, result: self.kinds(read) }
    }

    fn kinds<E: Display>(
        &self,
        mut read: impl FnMut(Seqno) -> Result<Vec<Arc<[u8]>>, E>,
    ) -> Result<BTreeMap<Seqno, EntryKind>, String> {
        let (mut tree, mut nodes) = self.beginning()?;
        let mut kinds = BTreeMap::new();
        while tree.size() <= self.last {
            let entries = read(tree.size()).map_err(|error| error.to_string())?;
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
        let (bytes, _) = snapshot::split(&file.bytes).map_err(|e| e.to_string())?;
        let snapshot = Snapshot::decode(bytes, &self.secret).map_err(|e| e.to_string())?;
        let tree = snapshot.tree().map_err(|e| e.to_string())?;
        let mut nodes = Nodes::default();
        let store = Store::from_snapshot(snapshot.state, file.seqno);
        nodes.reload(&store).map_err(|e| e.to_string())?;
        Ok((tree, nodes))
    }
}

/// Whether an entry may write rows of nodes: it has the name of their map somewhere. Decoding every
/// entry would take ten times as long.
fn names_nodes(entry: &[u8]) -> bool {
    memchr::memmem::find(entry, NODES_INFO.as_bytes()).is_some()
}
