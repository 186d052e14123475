//! The entries that leaders have created, each decoded once.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::Arc;

use quorate_consensus::raft::{NodeId, Seqno, View};
use quorate_crypto::hash::{Digest, sha256};
use quorate_ledger::service::ccf::maps::{self, NodeStatus, SERVICE_ENDORSEMENTS};
use quorate_ledger::service::ccf::{Head, LedgerSecret, Transaction, signature};
use quorate_ledger::state::WriteSet;

/// A decoded entry.
#[derive(Clone, Debug)]
pub struct DecodedEntry {
    /// The view encoded in the entry.
    pub view: View,
    /// The seqno encoded in the entry.
    pub seqno: Seqno,
    /// View of the previous entry; 0 for the first entry.
    pub after: View,
    /// SHA-256 of its bytes.
    pub digest: Digest,
    /// Its bytes.
    pub bytes: Arc<[u8]>,
    /// Whether it is a signature.
    pub signature: bool,
    /// Rows of nodes that it writes: their status, and whether their retirement is committed.
    pub nodes: Vec<(NodeId, Option<(NodeStatus, bool)>)>,
    /// Whether it records a disaster recovery.
    pub recovers: bool,
    /// Everything it writes.
    pub writes: WriteSet,
}

impl DecodedEntry {
    /// Reads an entry that follows one of view `after`.
    ///
    /// # Errors
    /// Why the entry is malformed.
    pub fn read(bytes: &Arc<[u8]>, after: View, secret: &LedgerSecret) -> Result<Self, String> {
        let transaction = Transaction::decode(bytes, secret).map_err(|error| error.to_string())?;
        let rows = maps::nodes_written(&transaction.writes).map_err(|error| error.to_string())?;
        let nodes = rows.into_iter().map(|(node, row)| {
            (NodeId(node.0), row.map(|row| (row.status, row.retired_committed)))
        });
        let recovers = transaction.writes.iter().any(|(map, ..)| map == SERVICE_ENDORSEMENTS);
        Ok(Self {
            view: transaction.id.view,
            seqno: transaction.id.seqno,
            after,
            digest: sha256(bytes),
            bytes: Arc::clone(bytes),
            signature: signature::is_signature(&transaction.writes),
            nodes: nodes.collect(),
            recovers,
            writes: transaction.writes,
        })
    }

    /// The trusted members after this entry; `None` if it does not change them.
    #[must_use]
    pub fn members(&self, before: &Members) -> Option<Members> {
        let mut after = before.clone();
        for (node, row) in &self.nodes {
            match row {
                Some((NodeStatus::Trusted, _)) => after.insert(*node, ()),
                _ => after.remove(node),
            };
        }
        (after != *before).then_some(after)
    }
}

/// A set of nodes.
pub type Members = BTreeMap<NodeId, ()>;

/// All entries ever created, by view and seqno. That key is unique, because a view has one leader,
/// which assigns each seqno once.
#[derive(Debug, Default)]
pub struct EntryRegistry {
    entries: BTreeMap<(View, Seqno), Rc<DecodedEntry>>,
    /// The ids of entries that a recovery has dropped. No leader may use them again.
    lost: BTreeSet<(View, Seqno)>,
}

impl EntryRegistry {
    /// Keeps the entries that survive a recovery, and marks the others as lost.
    pub fn keep(&mut self, is_left: impl Fn(&DecodedEntry) -> bool) {
        self.entries.retain(|id, made| {
            let left = is_left(made);
            if !left {
                self.lost.insert(*id);
            }
            left
        });
    }

    /// Whether a leader has created an entry with these bytes.
    #[must_use]
    pub fn knows(&self, bytes: &Arc<[u8]>) -> bool {
        let Ok(head) = Head::read(bytes) else { return false };
        let known = self.entries.get(&(head.id.view, head.id.seqno));
        known.is_some_and(|made| made.bytes == *bytes)
    }

    /// The configurations that the entries above `seqno` would establish, on any branch of the log.
    /// `members` is the configuration at `seqno`.
    pub fn changes_after<'a>(
        &'a self,
        seqno: Seqno,
        members: &'a Members,
    ) -> impl Iterator<Item = Members> + 'a {
        let changes = self.entries.values().filter(move |m| m.seqno > seqno && !m.nodes.is_empty());
        changes.map(move |made| {
            let mut way = vec![made];
            while let Some(before) = way.last().filter(|made| made.seqno > seqno + 1)
                && let Some(before) = self.entries.get(&(before.after, before.seqno - 1))
            {
                way.push(before);
            }
            way.into_iter()
                .rev()
                .fold(members.clone(), |members, made| made.members(&members).unwrap_or(members))
        })
    }

    /// Registers an entry that follows one of view `after`. Returns it decoded, and whether it is
    /// new.
    ///
    /// # Errors
    /// If it is malformed, or conflicts with a known or lost entry of the same id.
    pub fn meet(
        &mut self,
        bytes: &Arc<[u8]>,
        id: (View, Seqno),
        after: View,
        secret: &LedgerSecret,
    ) -> Result<(Rc<DecodedEntry>, bool), String> {
        if let Some(known) = self.entries.get(&id) {
            let same = Arc::ptr_eq(&known.bytes, bytes) || known.bytes == *bytes;
            if !same {
                return Err(format!("there are two entries {}.{}", id.0, id.1));
            }
            if known.after != after {
                let (one, other) = (known.after, after);
                let (view, seqno) = id;
                return Err(format!("entry {view}.{seqno} follows views {one} and {other}"));
            }
            return Ok((Rc::clone(known), false));
        }
        if self.lost.contains(&id) {
            return Err(format!("entry {}.{} was lost, and is made again", id.0, id.1));
        }
        let made = DecodedEntry::read(bytes, after, secret)?;
        if (made.view, made.seqno) != id {
            let (view, seqno) = id;
            return Err(format!("entry {view}.{seqno} says it is {}.{}", made.view, made.seqno));
        }
        let made = Rc::new(made);
        self.entries.insert(id, Rc::clone(&made));
        Ok((made, true))
    }
}
