//! Reads and writes the maps of a group, and verifies each answer from the group's seed.
//!
//! The client takes nothing on the node's word. Where no proof exists it fails with
//! [`Error::Unverifiable`]; [`KvApi`](crate::KvApi) makes the same calls without checks.

mod blocks;
mod cft;
mod error;
mod position;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use percent_encoding::{NON_ALPHANUMERIC, percent_encode};
use quorate_crypto::hash::Digest;
use quorate_ledger::ccf::entry::PUBLIC;
use quorate_ledger::group::{Encryption, GroupDescriptor};
use quorate_ledger::sealed;
use quorate_ledger::seed::Seed;
use reqwest::Method;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

pub use self::error::Error;
use self::error::require;
pub use self::position::Position;
use crate::answers::kv::{ProvedValue, Written};
use crate::http::if_found;
use crate::{Api, ApiError};

/// A write to one key.
#[derive(Clone, Debug)]
pub struct Write {
    map: String,
    key: Vec<u8>,
    /// `None` deletes the key.
    value: Option<Vec<u8>>,
    /// The condition. An inner `None` demands that the key has no value.
    expected: Option<Option<Vec<u8>>>,
}

impl Write {
    /// Gives a key a value.
    #[must_use]
    pub fn put(map: &str, key: impl AsRef<[u8]>, value: impl AsRef<[u8]>) -> Self {
        Self { value: Some(value.as_ref().to_vec()), ..Self::delete(map, key) }
    }

    /// Removes a key.
    #[must_use]
    pub fn delete(map: &str, key: impl AsRef<[u8]>) -> Self {
        Self { map: map.to_owned(), key: key.as_ref().to_vec(), value: None, expected: None }
    }

    /// Lets the whole batch fail unless the key has this value, or for `None` has none.
    #[must_use]
    pub fn expecting(self, value: Option<&[u8]>) -> Self {
        Self { expected: Some(value.map(<[u8]>::to_vec)), ..self }
    }

    fn to_json(&self) -> Value {
        let name = match (&self.expected, &self.value) {
            (Some(_), _) => "cas",
            (None, Some(_)) => "put",
            (None, None) => "delete",
        };
        let mut op = json!({ "op": name, "map": self.map, "key": STANDARD.encode(&self.key) });
        let expected = self.expected.as_ref().and_then(Option::as_ref);
        for (field, bytes) in [("value", self.value.as_ref()), ("expected", expected)] {
            if let Some(bytes) = bytes {
                op[field] = STANDARD.encode(bytes).into();
            }
        }
        op
    }
}

/// A verified value.
#[derive(Clone, Debug)]
pub struct Proved {
    /// The value; `None` if the key has none.
    pub value: Option<Vec<u8>>,
    /// The block after which the key has it. In a `cft` group, the transaction that has written it.
    pub position: Position,
    /// The file that proves it to others: a `ValueFile` or `WriteFile` of [`quorate_ledger::proofs`].
    pub proof: Value,
}

/// A write that is final, as a receipt proves.
#[derive(Clone, Debug)]
pub struct Committed {
    /// Its transaction.
    pub transaction_id: String,
    /// Its block or entry.
    pub position: Position,
}

/// A verifying client of one group on one node.
#[derive(Debug)]
pub struct Group {
    api: Api,
    descriptor: GroupDescriptor,
    seen: Option<Position>,
    /// A position of an earlier run, or from before a recovery, that the client has yet to find on this node.
    unmatched: Option<Position>,
    blocks: blocks::Known,
    cft: cft::Known,
}

impl Group {
    /// A client of the group with this seed URL. `seen` is what [`Self::seen`] has last returned in
    /// an earlier run. It sends no request.
    pub fn new(api: Api, seed: &str, seen: Option<Position>) -> Result<Self, Error> {
        let descriptor = Seed::parse_verified(seed.trim())?.group;
        let (blocks, cft) = (blocks::Known::default(), cft::Known::after(seen));
        Ok(Self { api, descriptor, seen, unmatched: seen, blocks, cft })
    }

    /// The newest verified block or entry.
    #[must_use]
    pub const fn seen(&self) -> Option<Position> {
        self.seen
    }

    /// Reads a key.
    pub async fn get(&mut self, map: &str, key: impl AsRef<[u8]>) -> Result<Proved, Error> {
        self.require_readable(map)?;
        if self.descriptor.consensus.is_service() {
            self.latest_write(map, key.as_ref()).await
        } else {
            self.value_in_state(map, key.as_ref()).await
        }
    }

    /// Gives a key a value.
    pub async fn put(
        &mut self,
        map: &str,
        key: impl AsRef<[u8]>,
        value: impl AsRef<[u8]>,
    ) -> Result<Committed, Error> {
        self.batch(&[Write::put(map, key, value)], None).await
    }

    /// Removes a key.
    pub async fn delete(&mut self, map: &str, key: impl AsRef<[u8]>) -> Result<Committed, Error> {
        self.batch(&[Write::delete(map, key)], None).await
    }

    /// Writes all keys or none, and returns when a receipt proves exactly this request. The client
    /// sends it once. A caller that repeats it passes the same `idempotency_key`.
    ///
    /// # Errors
    /// [`Error`]. After [`Error::Node`] or [`Error::NotFinal`] the write may still take effect.
    pub async fn batch(
        &mut self,
        writes: &[Write],
        idempotency_key: Option<&str>,
    ) -> Result<Committed, Error> {
        writes.iter().try_for_each(|write| self.require_readable(&write.map))?;
        // The key tells the receipt of this request from that of an earlier one with the same writes.
        let key =
            idempotency_key.map_or_else(|| hex::encode(rand::random::<[u8; 16]>()), str::to_owned);
        if self.descriptor.consensus.is_service() {
            self.write_entry(writes, &key).await
        } else {
            self.write_trx(writes, &key).await
        }
    }

    /// Refuses a map that nodes encrypt with a key that the seed lacks.
    fn require_readable(&self, map: &str) -> Result<(), Error> {
        let is_hidden = if self.descriptor.consensus.is_service() {
            !map.starts_with(PUBLIC)
        } else {
            self.descriptor.encryption == Encryption::Private && sealed::is_encrypted(map)
        };
        let why = "only nodes can decrypt this map; use one whose name begins with `public:`";
        if is_hidden { Err(Error::Unverifiable(why)) } else { Ok(()) }
    }

    fn path(&self, rest: &str) -> String {
        format!("/api/v1/group/{}/{rest}", self.descriptor.id)
    }

    async fn ask<T: DeserializeOwned>(&self, rest: &str) -> Result<T, ApiError> {
        self.api.get(&self.path(rest)).await
    }

    /// The proof file that the node offers for a key.
    async fn ask_proof<T: DeserializeOwned>(
        &self,
        (map, key): (&str, &[u8]),
        headers: &[(&str, &str)],
    ) -> Result<T, Error> {
        let [map, key] = [map.as_bytes(), key].map(|name| percent_encode(name, NON_ALPHANUMERIC));
        let path = self.path(&format!("app/kv?map={map}&key={key}&prove=true"));
        let answer = self.api.call(Method::GET, &path, Vec::new(), headers).await?;
        serde_json::from_slice(&answer.body)
            .and_then(|answer: ProvedValue| T::deserialize(answer.proof))
            .map_err(|_| Error::False("the answer has no proof"))
    }

    /// Sends writes, and returns the node's answer after their commit or its timeout.
    async fn send(&mut self, writes: &[Write], key: &str) -> Result<Option<Written>, Error> {
        self.match_seen().await?;
        let ops = Vec::from_iter(writes.iter().map(Write::to_json));
        let body = json!({ "ops": ops, "encoding": "base64" }).to_string().into();
        let path = self.path("app/batch?wait=committed");
        let answer = self.api.call(Method::POST, &path, body, &[("idempotency-key", key)]).await?;
        Ok(serde_json::from_slice(&answer.body).ok())
    }

    /// Compares a verified position with the newest one so far, and keeps the newer. `previous` is
    /// the hash of the block before it.
    async fn note(&mut self, found: Position, previous: Option<Digest>) -> Result<(), Error> {
        if self.unmatched.is_some_and(|old| found.block > old.block) {
            self.match_seen().await?;
        }
        require(self.seen.is_none_or(|seen| found.fits(seen, previous)), OTHER_HISTORY)?;
        if self.seen.is_none_or(|seen| found.block >= seen.block) {
            (self.seen, self.unmatched) = (Some(found), None);
        }
        Ok(())
    }

    /// Compares the unmatched position with the node's. A node that lacks it passes, because it may
    /// be behind or have pruned it.
    async fn match_seen(&mut self) -> Result<(), Error> {
        let Some(old) = self.unmatched else { return Ok(()) };
        let found = if self.descriptor.consensus.is_service() {
            self.entry_at(old.block).await?
        } else {
            self.block_at(old.block).await?
        };
        if let Some(found) = found {
            require(found == old, OTHER_HISTORY)?;
            self.unmatched = None;
        }
        Ok(())
    }
}

const OTHER_HISTORY: &str = "the node has another history than the one that was verified before";
const OTHER_KEY: &str = "the proof is of another key";
const OTHER_REQUEST: &str = "the receipt is of another request than the client has sent";
