//! Changes of the leader that need no timeout. Rules DIS-1 to DIS-4 of the protocol text.

use quorate_crypto::keygen::KeyGeneration;
use quorate_crypto::threshold::NodeIndex;
use quorate_ledger::encoding::ids::Epoch;
use quorate_ledger::mutants::{Mutant, mutated};

use super::message::Regency;
use super::{ModSmart, OwnStep};
use crate::core::Backlog;
use crate::image::Image;

/// A member's wish to end the regency in force.
#[derive(Default, Image)]
pub(super) struct Dismissal {
    /// DIS-2: whether this member leads and has resigned.
    pub has_resigned: bool,
    /// DIS-1, DIS-3: the epoch in which this follower says STOP.
    due: Option<Epoch>,
    /// The last epoch in which these rules have made the member say STOP.
    said: Option<Epoch>,
}

impl<G: KeyGeneration> ModSmart<G> {
    /// DIS-1, DIS-2: takes the replica's wish for another leader.
    pub(super) fn on_dismiss(&mut self) {
        if self.leads() {
            self.reign.dismissal.has_resigned = self.place.committee.size() > 1;
        } else {
            self.reign.dismissal.due = Some(self.epoch);
        }
    }

    /// DIS-3: notes a STOP if it is the leader's resignation.
    pub(super) fn note_resignation(&mut self, from: NodeIndex, epoch: Epoch, wished: Regency) {
        let regency = self.reign.regency;
        let has_proposed = self.ballots.get(&epoch).is_some_and(|it| it.has_write(from, regency));
        if from == regency.leader(self.place.committee)
            && wished == regency.next()
            && self.reign.opening.is_some()
            && self.is_near(epoch)
            && !has_proposed
            && !mutated(Mutant::ResignationIgnored)
        {
            self.reign.dismissal.due = Some(epoch);
        }
    }

    /// DIS-1 to DIS-3: says STOP, once in an epoch.
    pub(super) fn dismiss(&mut self, step: &mut OwnStep) -> bool {
        let Dismissal { has_resigned, due, said } = self.reign.dismissal;
        let is_due = if has_resigned { self.is_free_to_propose() } else { due == Some(self.epoch) };
        if !is_due || said == Some(self.epoch) {
            return false;
        }
        self.reign.dismissal.said = Some(self.epoch);
        self.complain("the leader has resigned or is slow", step);
        true
    }

    /// DIS-4: whether the end of the regency in force gives no reason for a longer timeout.
    pub(super) fn ends_in_order(&self) -> bool {
        self.reign.dismissal.said.is_some()
            && (self.reign.decisions > 0 || self.backlog == Backlog::Empty)
    }
}
