//! Makes the leader's own entries, signatures among them.

use quorate_consensus::core::Env;
use quorate_consensus::raft::{EntryKind, Event, NewEntry};
use quorate_crypto::hash::Digest;
use quorate_ledger::service::ccf::TxId;
use quorate_ledger::service::ccf::maps::ENDORSED_CERTIFICATES;
use quorate_ledger::service::stamp::{Caller, Stamp};
use quorate_ledger::state::WriteSet;

use super::{Member, refused, row_key};
use crate::cft::keys::Keys;
use crate::kv::{Code, Error};

impl<K: Keys> Member<K> {
    /// Appends a transaction of the leader itself.
    pub(super) fn append(&mut self, env: &mut Env, writes: WriteSet) -> Result<TxId, Error> {
        let stamp = Stamp::new(env.now.0, &self.raft.me().0, Caller::Unknown);
        self.append_stamped(env, writes, &stamp, false)
    }

    pub(super) fn append_stamped(
        &mut self,
        env: &mut Env,
        mut writes: WriteSet,
        stamp: &Stamp,
        user: bool,
    ) -> Result<TxId, Error> {
        let claims = stamp.to_claims(&mut writes);
        let claims = claims.map_err(|e| Error::new(Code::RequestBodyTooLarge, e.to_string()))?;
        self.append_claiming(env, writes, claims, user)
    }

    pub(super) fn append_claiming(
        &mut self,
        env: &mut Env,
        writes: WriteSet,
        claims: Digest,
        user: bool,
    ) -> Result<TxId, Error> {
        let kind = self.log.nodes().kind_of(&writes, false);
        let kind = kind.map_err(|e| Error::new(Code::InternalError, e.to_string()))?;
        let id = TxId::new(self.raft.view(), self.raft.last_idx() + 1);
        let encoded = self.log.chain().encode(id, writes, claims);
        let (bytes, writes) =
            encoded.map_err(|e| Error::new(Code::RequestBodyTooLarge, e.to_string()))?;
        let weight = bytes.len() as u64;
        let entry = NewEntry { kind, bytes, weight, user };
        self.raft.admits(&entry).map_err(refused)?;
        self.feed_entry(env, Event::Append(entry), writes);
        if self.log.chain().unsigned() >= self.config.settings.signature_tx_count {
            self.sign(env);
        }
        Ok(id)
    }

    /// Signs if a signature is due. This runs at the end of a turn, which has taken all waiting
    /// requests, and the entries become durable together with their signature. So a leader that
    /// signs at once delays nobody.
    pub(super) fn sign_if_due(&mut self, env: &mut Env) {
        let unsigned = self.log.chain().unsigned();
        let config = &self.config;
        let adaptive = config.settings.signature_adaptive && !self.is_signing();
        let age = self.log.chain().unsigned_since().map(|at| env.now.0.saturating_sub(at.0));
        let old = age.is_some_and(|age| age >= config.settings.signature_delay_ms);
        let due =
            unsigned > 0 && (adaptive || old || unsigned >= config.settings.signature_tx_count);
        if due || self.raft.should_sign() {
            self.sign(env);
        }
    }

    /// Whether as many adaptive signatures wait for their commit as allowed.
    pub(super) fn is_signing(&self) -> bool {
        let in_flight = self.raft.uncommitted_signatures() as u64;
        self.config.settings.signature_adaptive
            && in_flight >= self.config.settings.signature_max_in_flight
    }

    pub(super) fn sign(&mut self, env: &mut Env) {
        let cut = self.cuts_for_snapshot();
        // A node that was added again has a later certificate in the ledger than it was given.
        // Readers of the log use the one in the ledger.
        let row = self.log.store().head(ENDORSED_CERTIFICATES, &row_key(&self.raft.me()));
        let certificate = row.as_ref().and_then(|pem| std::str::from_utf8(pem).ok());
        let certificate = certificate.unwrap_or_else(|| self.keys.certificate());
        let by = (&self.keys, certificate);
        let signed = self.log.chain().sign(self.raft.view(), env.now, by, cut);
        let (bytes, writes) = match signed {
            Ok(signed) => signed,
            Err(error) => return self.stop(format!("cannot sign: {error}")),
        };
        let weight = bytes.len() as u64;
        let entry = NewEntry { kind: EntryKind::Signature, bytes, weight, user: false };
        if self.raft.admits(&entry).is_err() {
            return;
        }
        self.feed_entry(env, Event::Append(entry), writes);
    }
}
