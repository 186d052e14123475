//! Reads about consensus changes that no block has yet.

use std::collections::BTreeMap;
use std::fmt::Display;

use quorate_consensus::core::{Core, Journal};
use quorate_crypto::hash::Digest;
use quorate_crypto::member::MemberPublicKey;
use quorate_ledger::chain::certificate::{Takeover, TakeoverDraft};
use quorate_ledger::encoding::ids::BlockId;
use quorate_ledger::governance::Record;

use super::BlockLedger;
use crate::api::QueryError;

/// How far the takeover of one block is at this node.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct TakeoverStanding {
    /// The block.
    pub block: BlockId,
    /// Its hash.
    pub hash: Digest,
    /// The producers that must consent before an owner signs, and have not.
    pub awaited: Vec<MemberPublicKey>,
    /// The producers that have voted for another block with this id.
    pub dissenters: Vec<MemberPublicKey>,
    /// Whether a later block may have a certificate, so that no owner signs unasked. False while a consent is awaited.
    pub may_lose_writes: bool,
    /// The owners, and their signatures so far.
    pub takeover: Takeover,
    /// What an owner without a node signs. Only a member that has consented has it, when none is awaited.
    pub draft: Option<TakeoverDraft>,
}

impl<C: Core, J: Journal<Error: Display>> BlockLedger<'_, C, J> {
    /// By their ids, the proposals that wait in this node's pool or have votes there. Each has these votes and the
    /// stored ones.
    pub fn waiting_proposals(&self) -> Result<BTreeMap<Digest, Record>, QueryError> {
        Ok(self.replica.waiting_proposals(self.chain()?))
    }

    /// The takeover in which this node takes part. While the disk refuses a turn it has none, because its signatures
    /// may not be durable.
    pub fn takeover(&self) -> Result<Option<TakeoverStanding>, QueryError> {
        self.chain()?;
        Ok(self.replica.takeover_standing(self.journal).filter(|_| !self.stalled))
    }
}
