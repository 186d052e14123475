//! Snapshots: the state after a signature, as a file that can be verified offline.
//!
//! A snapshot is an entry of type 1 whose view has its highest bit set. Its public part is
//! `[u8 1][i64 seqno][i64 0]`, `[u64 32][leaf of the signature]`, `[u64 length][u64 first seqno of each
//! view]`, then the public maps: `[u64 length][name][u64 seqno][u64 length]` and for each entry
//! `[u64 length][key][padding]`, `[u64 8 + length][u64 seqno][value][padding]`, padded to 8 bytes.
//! The private maps follow encrypted, as in transactions.
//!
//! The leader writes SHA-256 of the snapshot into [`SNAPSHOT_EVIDENCE`] and uses it as the claims
//! digest of that transaction. The file ends with that transaction's receipt, which authenticates
//! the snapshot.

use quorate_crypto::cipher::TAG;
use quorate_crypto::hash::{Digest, sha256};

use super::entry::{EntryError, EntryReader, HEAD, HEADER, Head, PUBLIC, VERSION, array};
use super::maps::{SINGLE, SNAPSHOT_EVIDENCE, SnapshotEvidence, TREE, row};
use super::receipt::{Proven, Receipt, ReceiptError};
use super::secret::LedgerSecret;
use super::tree::{Tree, TreeError};
use super::txid::TxId;
pub use crate::limits::{MAX_SNAPSHOT, MAX_VIEWS};
use crate::state::{State, WriteError, WriteSet, check_write};

/// The bit of the view that marks an entry as a snapshot.
const MARK: u32 = 1 << 31;
/// Entry type of a snapshot.
const KIND: u8 = 1;

/// The state after a signature, with the data that a node needs to continue the ledger from there.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Snapshot {
    /// The id of the signature transaction.
    pub id: TxId,
    /// The Merkle leaf of that transaction. The state contains the tree of the earlier entries.
    pub leaf: Digest,
    /// First seqno of each view, from view 1 on. A view without entries has the next view's first
    /// seqno.
    pub views: Vec<u64>,
    /// The state, with all built-in maps.
    pub state: State,
}

/// Why a snapshot is malformed or fails verification.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum SnapshotError {
    /// The entry is malformed.
    #[error("snapshot: {0}")]
    Entry(#[from] EntryError),
    /// The Merkle tree is missing or wrong.
    #[error("snapshot: {0}")]
    Tree(#[from] TreeError),
    /// The state has no tree, or the tree of another signature.
    #[error("snapshot: the state does not hold the Merkle tree of the signature")]
    OtherTree,
    /// The receipt at the end of the file is invalid.
    #[error("snapshot: {0}")]
    Receipt(#[from] ReceiptError),
    /// The receipt does not belong to this snapshot.
    #[error("snapshot: the receipt is not that of this snapshot")]
    OtherSnapshot,
}

impl From<WriteError> for SnapshotError {
    fn from(error: WriteError) -> Self {
        Self::Entry(error.into())
    }
}

impl Snapshot {
    /// Encodes the snapshot. Every node produces the same bytes.
    ///
    /// # Errors
    /// [`SnapshotError::Entry`] if it is too long or its id is invalid.
    pub fn encode(&self, secret: &LedgerSecret) -> Result<Vec<u8>, SnapshotError> {
        if !self.id.is_valid() || self.views.len() > MAX_VIEWS {
            return Err(EntryError::Invalid("transaction id or view history").into());
        }
        let seqno = self.id.seqno;
        // `State::size` overestimates the encoded rows, so the buffer of a large snapshot is not
        // reallocated.
        let mut out = Vec::with_capacity(usize::try_from(self.state.size()).unwrap_or_default());
        out.extend_from_slice(&[VERSION, 0]);
        out.resize(HEADER + TAG, 0);
        out.extend_from_slice(&seqno.to_le_bytes());
        let view = u32::try_from(self.id.view).expect("a valid id") | MARK;
        out.extend_from_slice(&view.to_le_bytes());
        out.extend_from_slice(&[0; 8]);
        out.push(KIND);
        number(&mut out, seqno);
        number(&mut out, 0);
        number(&mut out, 32);
        out.extend_from_slice(&self.leaf.0);
        number(&mut out, 8 * self.views.len() as u64);
        self.views.iter().for_each(|first| number(&mut out, *first));
        self.maps(&mut out, true);
        let public = out.len() - HEAD;
        self.maps(&mut out, false);
        if out.len() > MAX_SNAPSHOT {
            return Err(EntryError::TooLong(out.len() as u64).into());
        }
        let size = (out.len() - HEADER) as u64;
        out[2..HEADER].copy_from_slice(&size.to_le_bytes()[..6]);
        out[HEAD - 8..HEAD].copy_from_slice(&(public as u64).to_le_bytes());
        let (front, private) = out.split_at_mut(HEAD + public);
        if !private.is_empty() {
            let tag = secret.seal_snapshot(self.id, &front[HEAD..], private);
            front[HEADER..HEADER + TAG].copy_from_slice(&tag);
        }
        Ok(out)
    }

    fn maps(&self, out: &mut Vec<u8>, public: bool) {
        for map in self.state.maps().filter(|map| map.starts_with(PUBLIC) == public) {
            number(out, map.len() as u64);
            out.extend_from_slice(map.as_bytes());
            number(out, self.id.seqno);
            let length = out.len();
            number(out, 0);
            for (key, value) in self.state.iter(map) {
                number(out, key.len() as u64);
                out.extend_from_slice(&key);
                pad(out, key.len());
                number(out, 8 + value.len() as u64);
                number(out, self.id.seqno);
                out.extend_from_slice(&value);
                pad(out, value.len());
            }
            let size = (out.len() - length - 8) as u64;
            out[length..length + 8].copy_from_slice(&size.to_le_bytes());
        }
    }

    /// Reads a snapshot.
    ///
    /// # Errors
    /// [`SnapshotError`] if the snapshot is malformed or `secret` does not decrypt it.
    pub fn decode(bytes: &[u8], secret: &LedgerSecret) -> Result<Self, SnapshotError> {
        Self::read(bytes, Some(secret))
    }

    /// Reads the public maps of a snapshot.
    ///
    /// # Errors
    /// [`SnapshotError`] if the snapshot is malformed.
    pub fn decode_public(bytes: &[u8]) -> Result<Self, SnapshotError> {
        Self::read(bytes, None)
    }

    fn read(bytes: &[u8], secret: Option<&LedgerSecret>) -> Result<Self, SnapshotError> {
        let head = Head::read_within(bytes, MAX_SNAPSHOT, MARK)?;
        if bytes.len() < head.length {
            return Err(EntryError::Truncated.into());
        }
        if bytes.len() > head.length {
            return Err(EntryError::Trailing(bytes.len() - head.length).into());
        }
        let (public, private) = bytes[HEAD..].split_at(head.public);
        let tag: [u8; TAG] = array(&bytes[HEADER..]);
        if head.flags != super::Flags::NONE || (private.is_empty() && tag != [0; TAG]) {
            return Err(EntryError::Invalid("flags or tag").into());
        }
        let mut input = EntryReader(public);
        if input.array()? != [KIND] {
            return Err(EntryError::Invalid("type").into());
        }
        if input.number()? != head.id.seqno || input.number()? != 0 {
            return Err(EntryError::Invalid("seqno").into());
        }
        let leaf = Digest::from_slice(input.string()?).ok_or(EntryError::Invalid("leaf"))?;
        let views = read_views(input.string()?)?;
        let mut state = State::new();
        read_maps(&mut input, &mut state, head.id.seqno, true)?;
        if let Some(secret) = secret.filter(|_| !private.is_empty()) {
            let clear = secret.open_snapshot(head.id, public, private, &tag);
            let clear = clear.map_err(|_| EntryError::Sealed)?;
            read_maps(&mut EntryReader(&clear), &mut state, head.id.seqno, false)?;
        }
        Ok(Self { id: head.id, leaf, views, state })
    }

    /// The Merkle tree after the signature: the tree in the state plus the signature's leaf.
    ///
    /// # Errors
    /// [`SnapshotError::OtherTree`] or [`SnapshotError::Tree`].
    pub fn tree(&self) -> Result<Tree, SnapshotError> {
        let row = self.state.get(TREE, &SINGLE).ok_or(SnapshotError::OtherTree)?;
        let mut tree = Tree::deserialise(&row)?;
        if tree.size() != self.id.seqno {
            return Err(SnapshotError::OtherTree);
        }
        tree.append(self.leaf);
        Ok(tree)
    }
}

/// The writes and the claims digest of a snapshot's evidence transaction.
///
/// # Errors
/// [`WriteError`]: never, the row is small.
pub fn evidence(snapshot: &[u8], seqno: u64) -> Result<(WriteSet, Digest), WriteError> {
    evidence_of(sha256(snapshot), seqno)
}

/// As [`evidence`], for a snapshot whose SHA-256 is known.
///
/// # Errors
/// As [`evidence`].
pub fn evidence_of(hash: Digest, seqno: u64) -> Result<(WriteSet, Digest), WriteError> {
    let mut writes = WriteSet::new();
    writes.put(SNAPSHOT_EVIDENCE, SINGLE, row(&SnapshotEvidence { hash, version: seqno }))?;
    Ok((writes, hash))
}

/// Splits a file into the snapshot and its receipt. The receipt is empty until the evidence is
/// committed.
///
/// # Errors
/// [`SnapshotError::Entry`] if the head is malformed or the file is truncated.
pub fn split(file: &[u8]) -> Result<(&[u8], &[u8]), SnapshotError> {
    let head = Head::read_within(file, MAX_SNAPSHOT, MARK)?;
    Ok(file.split_at_checked(head.length).ok_or(EntryError::Truncated)?)
}

/// Verifies that the service with the certificate `service` (PEM) has recorded the snapshot's
/// digest in its ledger. Returns the snapshot's bytes and what the receipt proves.
///
/// # Errors
/// [`SnapshotError`] if the file is malformed, or its receipt is invalid or proves something else.
pub fn verify<'a>(file: &'a [u8], service: &str) -> Result<(&'a [u8], Proven), SnapshotError> {
    let (snapshot, receipt) = split(file)?;
    let proven = Receipt::from_json(receipt)?.verify(service)?;
    let seqno = Head::read_within(snapshot, MAX_SNAPSHOT, MARK)?.id.seqno;
    let later = proven.id.is_some_and(|id| id.seqno > seqno);
    if proven.claims == sha256(snapshot) && later {
        Ok((snapshot, proven))
    } else {
        Err(SnapshotError::OtherSnapshot)
    }
}

fn number(out: &mut Vec<u8>, number: u64) {
    out.extend_from_slice(&number.to_le_bytes());
}

const fn padding(length: usize) -> usize {
    length.wrapping_neg() % 8
}

fn pad(out: &mut Vec<u8>, length: usize) {
    out.resize(out.len() + padding(length), 0);
}

/// Decodes the view history, whose seqnos must not decrease.
fn read_views(bytes: &[u8]) -> Result<Vec<u64>, EntryError> {
    let (views, rest) = bytes.as_chunks::<8>();
    if !rest.is_empty() || views.len() > MAX_VIEWS {
        return Err(EntryError::Invalid("view history"));
    }
    let views: Vec<u64> = views.iter().map(|first| u64::from_le_bytes(*first)).collect();
    if views.is_sorted() { Ok(views) } else { Err(EntryError::Invalid("view history")) }
}

fn read_maps(
    input: &mut EntryReader<'_>,
    state: &mut State,
    seqno: u64,
    public: bool,
) -> Result<(), SnapshotError> {
    let mut last: Option<&str> = None;
    while !input.0.is_empty() {
        let name = input.string()?;
        let name = std::str::from_utf8(name).map_err(|_| EntryError::Invalid("map name"))?;
        let ordered = last.is_none_or(|last| last < name);
        if !ordered || name.starts_with(PUBLIC) != public || input.number()? != seqno {
            return Err(EntryError::Invalid("map").into());
        }
        last = Some(name);
        let mut rows = EntryReader(input.string()?);
        let mut last_key = None;
        while !rows.0.is_empty() {
            let key = padded(&mut rows)?;
            let value = padded(&mut rows)?;
            let mut value = EntryReader(value);
            if value.number()? != seqno || last_key.replace(key).is_some_and(|last| last >= key) {
                return Err(EntryError::Invalid("row").into());
            }
            check_write(name, key, value.0)?;
            state.set_value(name, key, Some(value.0.into()));
        }
        if last_key.is_none() {
            return Err(EntryError::Invalid("empty map").into());
        }
    }
    Ok(())
}

fn padded<'a>(input: &mut EntryReader<'a>) -> Result<&'a [u8], EntryError> {
    let string = input.string()?;
    let padding = padding(string.len());
    let (zeros, rest) = input.0.split_at_checked(padding).ok_or(EntryError::Truncated)?;
    if zeros.iter().any(|byte| *byte != 0) {
        return Err(EntryError::Invalid("padding"));
    }
    input.0 = rest;
    Ok(string)
}

#[cfg(test)]
mod tests;
