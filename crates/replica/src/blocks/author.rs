//! Makes trxs of this node's member, on any thread.
//!
//! Encrypting and signing a trx takes longer than accepting it, and only the group's thread can
//! order. So the node makes its clients' posts with the group's [`Author`] on other threads, and
//! gives them to the group's thread with [`Command::SubmitChecked`](crate::blocks::api::Command::SubmitChecked).

mod batches;

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicI64, Ordering};
use std::sync::{PoisonError, RwLock};

use quorate_consensus::image::Image;
use quorate_crypto::member::MemberKey;
use quorate_crypto::recipient::{self, EncryptPublicKey, RecipientError};
use quorate_ledger::chain::generation::{Generation, Generations as _};
use quorate_ledger::chain::group::{Encryption, GroupDescriptor};
use quorate_ledger::chain::keyring::KeyRing;
use quorate_ledger::chain::trx::{self, MAX_TRX_DATA, TrxError, TrxType, shared_signature};
use quorate_ledger::encoding::ids::{BlockId, Day, TrxId};
use quorate_ledger::encoding::proto::Trx;
use rand_core::CryptoRng;

use crate::blocks::admission::Admission;
use crate::blocks::api::{CommandError, GroupConfig};
use crate::executor::{CheckedTrx, Refusal};
use crate::limits::{DATING_NS, ID_DAYS};

/// An encrypted trx that lacks only its signature.
#[derive(Debug)]
pub struct Draft(Trx);

impl Draft {
    /// The same draft with another id.
    #[must_use]
    pub fn with_id(self, id: TrxId) -> Self {
        Self(Trx { trx_id: id.to_string(), ..self.0 })
    }

    /// The same draft with another expiry, in nanoseconds since the Unix epoch.
    pub(crate) fn with_expiry(self, expired: i64) -> Self {
        Self(Trx { expired, ..self.0 })
    }
}

/// Makes trxs of one member of one group.
#[derive(Debug, Image)]
pub struct Author {
    descriptor: GroupDescriptor,
    member: MemberKey,
    encrypt: EncryptPublicKey,
    /// TimeStamp of the last trx that was made, in nanoseconds since the Unix epoch.
    #[unsaved]
    last_stamp: AtomicI64,
    /// Trxs that are made before this time get dated ids.
    dates_until: AtomicI64,
    /// The ring of the replica's ledger. Only the replica writes it.
    #[unsaved]
    keys: RwLock<KeyRing>,
    /// The block that had removed this member when the ring last changed.
    #[unsaved]
    removal: RwLock<Option<BlockId>>,
}

impl Author {
    pub(crate) fn new(config: &GroupConfig) -> Self {
        Self {
            descriptor: config.descriptor.clone(),
            member: config.member.clone(),
            encrypt: config.encrypt.public(),
            last_stamp: AtomicI64::new(0),
            dates_until: AtomicI64::new(0),
            keys: RwLock::new(config.key_ring(&[])),
            removal: RwLock::default(),
        }
    }

    /// The group's keys. They are at least as new as any block that the replica has reported.
    #[must_use]
    pub fn key_ring(&self) -> KeyRing {
        self.keys.read().unwrap_or_else(PoisonError::into_inner).clone()
    }

    pub(crate) fn set_key_ring(&self, keys: KeyRing, removal: Option<BlockId>) {
        *self.removal.write().unwrap_or_else(PoisonError::into_inner) = removal;
        *self.keys.write().unwrap_or_else(PoisonError::into_inner) = keys;
    }

    /// The error for a missing key. A removed member never gets it, so its callers must not try again.
    fn lack_of(&self, generation: Generation) -> CommandError {
        match *self.removal.read().unwrap_or_else(PoisonError::into_inner) {
            Some(block) => CommandError::Forbidden(Admission::Removed(block).to_string()),
            None => Refusal::NoKey(generation).into(),
        }
    }

    /// Opens the payload of a trx on the calling thread, with the key in force.
    pub fn prepare(&self, trx: &CheckedTrx) {
        trx.prepare(&self.descriptor, &self.key_ring());
    }

    /// The TimeStamp of the next trx: `now_ns`, or just after that of the last trx if that is
    /// later, so that a sender's trxs keep their order in a block.
    pub(crate) fn stamp(&self, now_ns: i64) -> i64 {
        let next = |last: i64| now_ns.max(last.saturating_add(1));
        let update = |last| Some(next(last));
        let last = self.last_stamp.try_update(Ordering::Relaxed, Ordering::Relaxed, update);
        next(last.unwrap_or_else(|last| last))
    }

    /// Notes the time of a block. No later trx gets an earlier TimeStamp, because the client may
    /// have read the block before it sent the trx.
    pub(crate) fn note_block(&self, time_ns: i64) {
        self.last_stamp.fetch_max(time_ns.saturating_sub(1), Ordering::Relaxed);
    }

    /// Notes the time of the last block of a group whose format lets ids expire.
    pub(crate) fn date_ids(&self, block_ns: i64) {
        self.dates_until.store(block_ns.saturating_add(DATING_NS), Ordering::Relaxed);
    }

    /// A random id. It is dated while the group makes blocks, so that later producers need not know it for ever.
    pub fn fresh_id(&self, rng: &mut impl CryptoRng, now_ns: i64) -> TrxId {
        let mut bytes = [0; 16];
        rng.fill_bytes(&mut bytes);
        self.last_day(now_ns).map_or(TrxId::from_random(bytes), |last| TrxId::dated(bytes, last))
    }

    /// The id of the single trx with this idempotency key. It is the same at all nodes.
    #[must_use]
    pub fn keyed_id(&self, key: &[u8]) -> TrxId {
        TrxId::of_key(&self.descriptor.cipher_key, key)
    }

    /// The last day of an id that is made now, if it gets one.
    fn last_day(&self, now_ns: i64) -> Option<Day> {
        let until = self.dates_until.load(Ordering::Relaxed);
        // The days count from the time of the blocks, because this machine's clock may be behind.
        (now_ns < until).then(|| Day(Day::of(until).0.saturating_add(ID_DAYS)))
    }

    /// Encrypts a payload to this member and to these readers.
    fn encrypt_to(&self, readers: &[String], payload: &[u8]) -> Result<Vec<u8>, CommandError> {
        let invalid = |error: &dyn ToString| CommandError::Invalid(error.to_string());
        // A set, because this member is usually one of the readers.
        let mut keys = BTreeSet::from([self.encrypt]);
        for reader in readers {
            keys.insert(reader.parse().map_err(|error: RecipientError| invalid(&error))?);
        }
        let keys: Vec<EncryptPublicKey> = keys.into_iter().collect();
        let data = recipient::encrypt_to(&keys, payload).map_err(|error| invalid(&error))?;
        let limit = MAX_TRX_DATA;
        if data.len() > limit {
            return Err(CommandError::Invalid(format!(
                "the post has {} bytes when it is encrypted to {} members; the limit is {limit}",
                data.len(),
                keys.len()
            )));
        }
        Ok(data)
    }

    /// Whether trxs of this type can be read only by the group's users.
    #[must_use]
    pub fn is_private(&self, kind: TrxType) -> bool {
        kind == TrxType::Post && self.descriptor.encryption == Encryption::Private
    }

    /// Encrypts a payload and makes a trx of it. `readers` are the encryption keys of the
    /// members who can read it besides its sender, needed only if [they alone
    /// can](Author::is_private).
    ///
    /// # Errors
    /// [`CommandError::Invalid`] if no ledger holds this type, or if the payload is too long or cannot
    /// be encrypted to the users. [`CommandError::Stalled`] while this node lacks the key in force, and
    /// [`CommandError::Forbidden`] if it lacks that key because its member is removed.
    pub fn draft(
        &self,
        rng: &mut impl CryptoRng,
        now_ns: i64,
        kind: TrxType,
        payload: &[u8],
        readers: &[String],
    ) -> Result<Draft, CommandError> {
        self.draft_at(rng, || self.stamp(now_ns), kind, payload, readers)
    }

    /// As [`Self::draft`], with the TimeStamp that `stamp` returns.
    pub(crate) fn draft_at(
        &self,
        rng: &mut impl CryptoRng,
        stamp: impl FnOnce() -> i64,
        kind: TrxType,
        payload: &[u8],
        readers: &[String],
    ) -> Result<Draft, CommandError> {
        let data = if self.is_private(kind) {
            self.encrypt_to(readers, payload)?
        } else {
            let keys = self.key_ring();
            let key = keys.key_in_force().ok_or_else(|| self.lack_of(keys.in_force()))?;
            trx::encrypt_payload(key, rng, payload)
        };
        let (length, limit) = (data.len(), MAX_TRX_DATA);
        if length > limit {
            return Err(CommandError::Invalid(TrxError::Oversize { length, limit }.to_string()));
        }
        let now = stamp();
        let id = self.fresh_id(rng, now);
        let (sender, times) = (self.member.public(), (now, trx::expiry(now)));
        let trx = trx::unsigned(&sender, self.descriptor.id, kind, data, id, times);
        match trx.trx_type() {
            Some(_) => Ok(Draft(trx)),
            None => Err(CommandError::Invalid(TrxError::Type(trx.r#type).to_string())),
        }
    }

    /// Gives a draft a signature of its own.
    #[must_use]
    pub fn sign(&self, draft: Draft) -> CheckedTrx {
        self.sign_together(vec![draft]).remove(0)
    }

    /// Signs drafts as a batch, and keeps their order. The group must have block format 4 or later.
    #[must_use]
    pub fn sign_together(&self, drafts: Vec<Draft>) -> Vec<CheckedTrx> {
        let mut trxs: Vec<Trx> = drafts.into_iter().map(|draft| draft.0).collect();
        shared_signature::sign(&self.member, &mut trxs);
        let trxs = trxs.into_iter().map(CheckedTrx::assume);
        trxs.inspect(|trx| self.prepare(trx)).collect()
    }
}

#[cfg(test)]
mod tests;
