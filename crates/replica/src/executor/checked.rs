//! A trx together with everything that follows from its bytes alone.
//!
//! The thread that receives a trx decodes, hashes, checks and decrypts it. Pool, proposal and block
//! then share the result by reference.

use std::ops::Deref;
use std::sync::{Arc, OnceLock};

use prost::Message as _;
use quorate_consensus::image::{Image, ImageError, Loader, Saver};
use quorate_crypto::hash::Digest;
use quorate_ledger::codec::decode_message;
use quorate_ledger::format::Format;
use quorate_ledger::group::GroupDescriptor;
use quorate_ledger::ids::{GroupId, TrxId};
use quorate_ledger::keyring::{Generation, Generations};
use quorate_ledger::merkle::leaf_hash;
use quorate_ledger::proto::Trx;
use quorate_ledger::trx::{self, MAX_TRX, Sender, TrxError, TrxType};

use crate::executor::{self, Admitted, Refusal};

/// A trx keeps its decoded payload only if it has this many bytes for each write. A decoded write takes
/// over 100 bytes, and the limits of the pool count encoded ones.
const BYTES_PER_WRITE: usize = 32;

/// A trx that has passed TRX-1. Clones share their contents.
#[derive(Clone, Debug)]
pub struct CheckedTrx(Arc<DecodedTrx>);

/// The contents of a [`CheckedTrx`].
#[derive(Debug)]
pub struct DecodedTrx {
    /// The trx.
    pub trx: Trx,
    /// Its canonical encoding, which blocks and proposals contain.
    pub bytes: Arc<[u8]>,
    /// The hash of that encoding as a leaf of a block's Merkle tree.
    pub leaf: Digest,
    /// Its id.
    pub id: TrxId,
    /// Its type.
    pub kind: TrxType,
    /// Its sender.
    pub sender: Sender,
    /// The payload under one generation. Data can be made to open under two, so it says nothing about another.
    opened: OnceLock<(Generation, Arc<Admitted>)>,
}

impl Deref for CheckedTrx {
    type Target = DecodedTrx;

    fn deref(&self) -> &DecodedTrx {
        &self.0
    }
}

impl PartialEq for CheckedTrx {
    fn eq(&self, other: &Self) -> bool {
        self.leaf == other.leaf
    }
}

impl CheckedTrx {
    /// Checks a trx by TRX-1.
    pub fn new(trx: Trx, group: GroupId) -> Result<Self, TrxError> {
        trx::check(&trx, group)?;
        Ok(Self::assume(trx))
    }

    /// Decodes a trx and checks it by TRX-1, unless `known` says that a trx with this leaf has passed before.
    pub(crate) fn decode(
        bytes: &[u8],
        group: GroupId,
        known: impl FnOnce(&Digest) -> bool,
    ) -> Result<Self, Refusal> {
        let trx: Trx = decode_message("trx", bytes, MAX_TRX).map_err(|_| Refusal::Malformed)?;
        let leaf = leaf_hash(bytes);
        if !known(&leaf) {
            trx::check(&trx, group)?;
        }
        Self::of(trx, bytes.into(), leaf).ok_or(Refusal::Malformed)
    }

    /// Decodes a trx that this node has checked and stored.
    pub(crate) fn stored(bytes: &Arc<[u8]>) -> Option<Self> {
        Self::of(decode_message("trx", bytes, MAX_TRX).ok()?, Arc::clone(bytes), leaf_hash(bytes))
    }

    /// Takes a trx that this node has made or checked.
    pub(crate) fn assume(trx: Trx) -> Self {
        let bytes: Arc<[u8]> = trx.encode_to_vec().into();
        let leaf = leaf_hash(&bytes);
        Self::of(trx, bytes, leaf).expect("the trx has passed TRX-1")
    }

    fn of(trx: Trx, bytes: Arc<[u8]>, leaf: Digest) -> Option<Self> {
        let (id, kind, sender) = (trx.id()?, trx.trx_type()?, trx.sender()?);
        let opened = OnceLock::new();
        Some(Self(Arc::new(DecodedTrx { trx, bytes, leaf, id, kind, sender, opened })))
    }

    /// TRX-6 and TRX-7: decrypts, decodes and checks the payload, or returns the result of an earlier call.
    pub(crate) fn open(
        &self,
        group: &GroupDescriptor,
        keys: &dyn Generations,
    ) -> Result<Arc<Admitted>, Refusal> {
        let in_force = keys.in_force();
        // Whoever shares the trx must get what it would get alone, also if it lacks the key.
        let opened = self.opened.get().filter(|_| keys.key(in_force).is_some());
        if let Some((_, admitted)) = opened.filter(|(under, _)| *under == in_force) {
            return Ok(Arc::clone(admitted));
        }
        let admitted = Arc::new(executor::open(group, keys, self)?);
        if admitted.payload.writes(Format::FIRST) * BYTES_PER_WRITE <= self.bytes.len() {
            self.opened.get_or_init(|| (in_force, Arc::clone(&admitted)));
        }
        Ok(admitted)
    }

    /// Opens the payload on the calling thread, so that the group's thread need not. The replica reports
    /// a wrong payload when it gets the trx.
    pub fn prepare(&self, group: &GroupDescriptor, keys: &dyn Generations) {
        let _ = self.open(group, keys);
    }
}

impl AsRef<[u8]> for CheckedTrx {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

impl Image for CheckedTrx {
    fn save(&self, to: &mut Saver) {
        self.bytes.save(to);
    }

    fn load(from: &mut Loader<'_>) -> Result<Self, ImageError> {
        from.decoded(|bytes| Self::stored(&bytes.into()))
    }
}
