//! How far the epochs run ahead of the ledger. Rules AHD-1 and AHD-2 of the protocol text.

use quorate_crypto::keygen::KeyGeneration;
use quorate_ledger::mutants::{Mutant, mutated};

use super::message::{Body, ModSmartMessage, Value};
use super::notes::Note;
use super::{ModSmart, OwnStep};
use crate::core::Target;

impl<G: KeyGeneration> ModSmart<G> {
    /// AHD-1: whether this member's ACCEPT waits for the replica.
    pub(super) fn awaits_ledger(&self) -> bool {
        self.applied.is_some_and(|applied| applied < self.epoch)
            && !mutated(Mutant::BftAcceptsBeforeCertificate)
    }

    /// AHD-2: whether this member may propose a value for the next epoch now.
    pub(super) fn may_propose_ahead(&self) -> bool {
        let next = self.ballots.get(&self.epoch.next());
        self.leads()
            && !self.reign.dismissal.has_resigned
            && self.ballots.get(&self.epoch).is_some_and(|ballot| ballot.own.accepted.is_some())
            && next.is_none_or(|ballot| !ballot.proposals.contains_key(&self.reign.regency))
    }

    /// AHD-2: proposes a value for the next epoch. The leader's WRITE follows when that epoch begins.
    pub(super) fn propose_ahead(&mut self, value: Value, step: &mut OwnStep) {
        let (regency, next) = (self.reign.regency, self.epoch.next());
        let accepted = self.ballot().own.accepted.expect("the leader has said ACCEPT");
        self.note(self.epoch, &Note::Accept(regency, accepted, Some(value.clone())), step);
        let length = value.batch().len();
        self.ballots.entry(next).or_default().proposals.insert(regency, value);
        self.say_ahead(Target::All, step);
        self.trace(step, "AHD-2", move || format!("proposes {length} bytes for the next epoch"));
    }

    /// AHD-2, FWD-4: sends this leader's proposal for the next epoch, if it has one.
    pub(super) fn say_ahead(&self, to: Target, step: &mut OwnStep) {
        let (regency, epoch) = (self.reign.regency, self.epoch.next());
        let proposed = self.ballots.get(&epoch).and_then(|ballot| ballot.proposals.get(&regency));
        if let Some(value) = proposed.filter(|_| self.leads()).cloned() {
            step.send(to, ModSmartMessage { epoch, body: Body::Propose { regency, value } });
        }
    }
}
