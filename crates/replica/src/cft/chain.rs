//! A member's view of the ledger: the entries and their bytes, the Merkle tree over them, where
//! chunk files end, and what is not signed yet.

use std::collections::VecDeque;
use std::sync::Arc;

use quorate_consensus::core::Time;
use quorate_consensus::image::Image;
use quorate_consensus::raft::Seqno;
use quorate_crypto::hash::Digest;
use quorate_ledger::service::ccf::entry::{EntryError, leaf_of};
use quorate_ledger::service::ccf::signature::{self, SignatureError};
use quorate_ledger::service::ccf::{Flags, Head, LedgerSecret, Notary, Transaction, Tree, TxId};
use quorate_ledger::state::WriteSet;

/// The Merkle tree, the signatures and the open chunk of one log.
#[derive(Debug, Image)]
pub struct Chain {
    secret: LedgerSecret,
    tree: Tree,
    chunk_size: u64,
    /// Signatures in the log. The first one is the last that is committed, or 0 if none is.
    signatures: VecDeque<Seqno>,
    /// The size of the open chunk before each entry that is not committed, in order.
    before: VecDeque<u64>,
    /// The size of the open chunk in bytes.
    chunk: u64,
    /// When this node appended the oldest entry that has no signature after it.
    unsigned_since: Option<Time>,
}

impl Chain {
    /// The chain of an empty log.
    pub fn new(secret: LedgerSecret, chunk_size: u64) -> Self {
        Self {
            secret,
            tree: Tree::new(),
            chunk_size,
            signatures: VecDeque::from([0]),
            before: VecDeque::new(),
            chunk: 0,
            unsigned_since: None,
        }
    }

    /// The chain of a log that begins after the snapshot at the signature `seqno`.
    pub fn after_snapshot(secret: LedgerSecret, chunk_size: u64, tree: Tree, seqno: Seqno) -> Self {
        let signatures = VecDeque::from([seqno]);
        Self { tree, signatures, ..Self::new(secret, chunk_size) }
    }

    /// The ledger secret.
    pub const fn secret(&self) -> &LedgerSecret {
        &self.secret
    }

    /// The tree over all entries.
    pub const fn tree(&self) -> &Tree {
        &self.tree
    }

    /// The last entry.
    pub fn last_idx(&self) -> Seqno {
        self.tree.size() - 1
    }

    /// The last signature in the log; 0 if there is none.
    pub fn last_signature(&self) -> Seqno {
        self.signatures.back().copied().unwrap_or_default()
    }

    /// The last committed signature; 0 if there is none.
    pub fn committed_signature(&self) -> Seqno {
        self.signatures.front().copied().unwrap_or_default()
    }

    /// How many entries follow the last signature.
    pub fn unsigned(&self) -> u64 {
        self.last_idx() - self.last_signature()
    }

    /// When this node appended the oldest entry that has no signature after it.
    pub const fn unsigned_since(&self) -> Option<Time> {
        self.unsigned_since
    }

    /// The encoding of the transaction `id`, whose claims digest is `claims` (zero: none). Returns
    /// the writes, too.
    ///
    /// # Errors
    /// If the transaction is too large for an entry.
    pub fn encode(
        &self,
        id: TxId,
        writes: WriteSet,
        claims: Digest,
    ) -> Result<(Arc<[u8]>, WriteSet), EntryError> {
        let transaction = Transaction { claims, ..Transaction::new(id, writes, &self.secret) };
        let bytes = transaction.encode(Flags::NONE, &self.secret)?;
        Ok((bytes, transaction.writes))
    }

    /// The next entry, as a signature by this node, whose certificate the ledger has. The chunk
    /// ends with it if the chunk is long enough or if `cut` is set.
    ///
    /// # Errors
    /// [`SignatureError`] if too many entries are unsigned, which would be a mistake in this
    /// program.
    pub fn sign(
        &self,
        view: u64,
        now: Time,
        (keys, certificate): (&impl Notary, &str),
        cut: bool,
    ) -> Result<(Arc<[u8]>, WriteSet), SignatureError> {
        let id = TxId::new(view, self.last_idx() + 1);
        let signer = (keys, certificate);
        let writes = signature::make(&self.tree, self.last_signature(), id, now.0, signer)?;
        let transaction = Transaction::new(id, writes, &self.secret);
        let too_long = |_| SignatureError::Missing("an entry that holds the tree");
        let mut bytes = transaction.encode(Flags::NONE, &self.secret).map_err(too_long)?;
        if cut || self.chunk + bytes.len() as u64 >= self.chunk_size {
            bytes = transaction.encode(Flags::ENDS_CHUNK, &self.secret).map_err(too_long)?;
        }
        Ok((bytes, transaction.writes))
    }

    /// Notes that an entry was appended.
    ///
    /// # Errors
    /// If the bytes are no entry.
    pub fn append(
        &mut self,
        bytes: &[u8],
        is_signature: bool,
        now: Time,
    ) -> Result<(), EntryError> {
        Head::read(bytes)?;
        self.tree.append(leaf_of(bytes)?);
        self.before.push_back(self.chunk);
        self.count_in_chunk(bytes);
        if is_signature {
            self.signatures.push_back(self.last_idx());
            self.unsigned_since = None;
        } else if self.unsigned_since.is_none() {
            self.unsigned_since = Some(now);
        }
        Ok(())
    }

    /// Adds an entry to the size of the open chunk, or ends that.
    pub(super) fn count_in_chunk(&mut self, bytes: &[u8]) {
        let ends = Head::read(bytes).is_ok_and(|head| head.flags.ends_chunk());
        self.chunk = if ends { 0 } else { self.chunk + bytes.len() as u64 };
    }

    /// Notes that everything up to the signature `seqno` is committed.
    pub fn commit(&mut self, seqno: Seqno) {
        while self.signatures.get(1).is_some_and(|next| *next <= seqno) {
            self.signatures.pop_front();
        }
        self.tree.flush(self.committed_signature());
        let uncommitted = usize::try_from(self.last_idx() - seqno).unwrap_or(usize::MAX);
        let committed = self.before.len().saturating_sub(uncommitted);
        self.before.drain(..committed);
    }

    /// Removes everything after `after`.
    ///
    /// # Panics
    /// If any of that is committed, which would be a mistake in this program.
    pub fn roll_back(&mut self, after: Seqno, now: Time) {
        let gone = usize::try_from(self.last_idx().saturating_sub(after)).unwrap_or(usize::MAX);
        if gone == 0 {
            return;
        }
        let kept = self.before.len().checked_sub(gone).expect("only what is not committed");
        self.chunk = self.before[kept];
        self.before.truncate(kept);
        self.tree.retract(after + 1).expect("the tree holds what is not committed");
        while self.signatures.len() > 1 && self.signatures.back().is_some_and(|at| *at > after) {
            self.signatures.pop_back();
        }
        self.unsigned_since = (self.unsigned() > 0).then_some(now);
    }
}
