//! The messages that a real core has received and sent, as the model's [`Knowledge`].
//!
//! A crash removes none of them: in the model a message that was once sent can arrive at any later time. The signatures
//! in them were verified before the core got them, so this file only counts the signers.

use std::collections::{BTreeMap, BTreeSet};

use quorate_consensus::core::Decision;
use quorate_consensus::modsmart::message::{Body, Proof, Value};
use quorate_consensus::modsmart::{ModSmartMessage, Regency};
use quorate_crypto::hash::Digest;
use quorate_crypto::threshold::NodeIndex;
use quorate_ledger::chain::view::View;
use quorate_ledger::encoding::ids::Epoch;

use super::{Ballot, Knowledge, Opening, Quorums};

type Senders<K> = BTreeMap<K, BTreeSet<NodeIndex>>;

pub(super) struct Heard {
    pub(super) me: NodeIndex,
    members: usize,
    first_epoch: Epoch,
    /// AHD-1: the last epoch that the replica has named, in a view where it must.
    pub(super) applied: Option<Epoch>,
    proposals: BTreeSet<Ballot<Digest>>,
    writes: Senders<Ballot<Digest>>,
    accepts: Senders<Ballot<Digest>>,
    /// The members that have asked for each regency, or have reported to its leader.
    electors: Senders<Regency>,
    openings: BTreeMap<Regency, Vec<Opening>>,
    /// The first epoch that each regency has decided.
    first_decided: BTreeMap<Regency, Epoch>,
}

impl Heard {
    pub(super) fn new(view: &View, me: NodeIndex) -> Self {
        Self {
            me,
            members: view.producers.len(),
            first_epoch: view.start_epoch,
            applied: None,
            proposals: BTreeSet::new(),
            writes: Senders::new(),
            accepts: Senders::new(),
            electors: Senders::new(),
            openings: BTreeMap::new(),
            first_decided: BTreeMap::new(),
        }
    }

    const fn leader(&self, regency: Regency) -> NodeIndex {
        NodeIndex((regency.0 % self.members as u64) as u16)
    }

    pub(super) fn tolerates_faults(&self) -> bool {
        self.quorums().full < self.members
    }

    pub(super) fn add(&mut self, from: NodeIndex, message: &ModSmartMessage) {
        let epoch = message.epoch;
        let ballot = |regency: &Regency, value: Digest| Ballot { epoch, regency: *regency, value };
        match &message.body {
            Body::Propose { regency, value } if from == self.leader(*regency) => {
                self.proposals.insert(ballot(regency, value.hash()));
            }
            Body::Write { regency, hash } => {
                self.writes.entry(ballot(regency, *hash)).or_default().insert(from);
            }
            Body::Accept { regency, hash, .. } => self.add_accept(from, ballot(regency, *hash)),
            Body::Stop { regency, .. } => {
                self.electors.entry(*regency).or_default().insert(from);
            }
            Body::Installed { regency, stops } => {
                self.electors.entry(*regency).or_default().extend(stops.keys());
            }
            Body::StopData { proof: Some(proof), .. } | Body::Decided { proof, .. } => {
                self.add_proof(from, proof);
            }
            Body::Sync { regency, proof, collects } => {
                if let Some(proof) = proof {
                    self.add_proof(from, proof);
                }
                let collects = || collects.iter().filter(|(_, it)| it.regency == *regency);
                self.electors.entry(*regency).or_default().extend(collects().map(|(by, _)| *by));
                let reports = collects().map(|(_, it)| (it.epoch, it.report.clone())).collect();
                self.add_opening(*regency, Opening { current: epoch, reports });
            }
            _ => {}
        }
    }

    fn add_accept(&mut self, from: NodeIndex, ballot: Ballot<Digest>) {
        self.accepts.entry(ballot).or_default().insert(from);
        if self.accepts(ballot) >= self.quorums().full {
            let first = self.first_decided.entry(ballot.regency).or_insert(ballot.epoch);
            *first = ballot.epoch.min(*first);
        }
    }

    /// A proof that the core itself sends is only its own claim.
    fn add_proof(&mut self, from: NodeIndex, proof: &Proof) {
        if from != self.me {
            let ballot = Ballot { epoch: proof.epoch, regency: proof.regency, value: proof.hash };
            proof.accepts.keys().for_each(|signer| self.add_accept(*signer, ballot));
        }
    }

    /// SYN-6: a SYNC counts if the epoch before it is decided. With `f = 0` epochs can end undecided.
    fn add_opening(&mut self, regency: Regency, opening: Opening) {
        let before = Epoch(opening.current.0.saturating_sub(1));
        let is_proven = opening.current == self.first_epoch
            || !self.tolerates_faults()
            || self.decisions(before).next().is_some();
        let known = self.openings.entry(regency).or_default();
        if is_proven && !known.contains(&opening) {
            known.push(opening);
        }
    }

    /// The ballots of an epoch that a quorum has accepted.
    fn decisions(&self, epoch: Epoch) -> impl Iterator<Item = Ballot<Digest>> {
        let first = Ballot { epoch, regency: Regency(0), value: Digest([0; 32]) };
        let quorum = self.quorums().full;
        let accepted = self.accepts.range(first..).take_while(move |(it, _)| it.epoch == epoch);
        accepted.filter(move |(_, senders)| senders.len() >= quorum).map(|(ballot, _)| *ballot)
    }

    /// The accepted ballot whose value is this decision. A decision names the value's first leader, and not its regency.
    pub(super) fn ballot_of(&self, decision: &Decision) -> Option<Ballot<Digest>> {
        let (proposer, batch) = decision.batches.first_key_value()?;
        self.decisions(decision.epoch).find(|ballot| {
            let origins = (0..=ballot.regency.0).rev().map(Regency);
            let mut origins = origins.filter(|origin| self.leader(*origin) == *proposer);
            origins.any(|origin| Value::new(origin, batch.as_slice().into()).hash() == ballot.value)
        })
    }
}

impl Knowledge<Digest> for Heard {
    fn quorums(&self) -> Quorums {
        Quorums::of(self.members)
    }

    fn leads(&self, regency: Regency) -> bool {
        self.leader(regency) == self.me
    }

    fn is_elected(&self, regency: Regency) -> bool {
        self.electors.get(&regency).is_some_and(|electors| electors.len() >= self.quorums().full)
            || self.first_decided.contains_key(&regency)
    }

    fn is_proposed(&self, ballot: Ballot<Digest>) -> bool {
        self.proposals.contains(&ballot)
    }

    fn writes(&self, ballot: Ballot<Digest>) -> usize {
        self.writes.get(&ballot).map_or(0, BTreeSet::len)
    }

    fn accepts(&self, ballot: Ballot<Digest>) -> usize {
        self.accepts.get(&ballot).map_or(0, BTreeSet::len)
    }

    fn has_decision_before(&self, epoch: Epoch, regency: Regency) -> bool {
        self.first_decided.get(&regency).is_some_and(|first| *first < epoch)
    }

    fn has_sync_for(&self, ballot: Ballot<Digest>) -> bool {
        let mut openings = self.openings.get(&ballot.regency).into_iter().flatten();
        openings.any(|opening| opening.allows(self.quorums(), ballot.epoch, ballot.value))
    }

    fn has_applied_before(&self, epoch: Epoch) -> bool {
        self.applied.is_none_or(|applied| applied >= epoch)
    }
}
