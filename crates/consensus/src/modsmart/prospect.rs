//! Tells the replica which messages bring a value that no correct member may have judged yet.
//!
//! A replica that judges proposals by its clock holds such a message back, so that judgement and WRITE are one step.

use quorate_crypto::keygen::KeyGeneration;

use super::ModSmart;
use super::message::{Body, ModSmartMessage, Value};
use super::predicates::Choice;
use crate::core::Prospect;

impl<G: KeyGeneration> ModSmart<G> {
    /// See [`Core::prospect`](crate::core::Core::prospect).
    pub(super) fn prospect_of<'a>(&self, message: &'a ModSmartMessage) -> Prospect<'a> {
        let now = (self.epoch, self.reign.regency);
        match &message.body {
            Body::Propose { regency, .. } if message.epoch < now.0 || *regency < now.1 => {
                Prospect::NoVote
            }
            Body::Propose { regency, value } => match self.choice() {
                Some(choice) if (message.epoch, *regency) == now => self.vote_on(choice, value),
                _ => Prospect::Later,
            },
            // A leader writes the value that binds it as soon as it has the bytes.
            Body::Value(value) if message.epoch == now.0 && self.leads() => match self.choice() {
                Some(choice @ Choice::Bound(_)) => self.vote_on(choice, value),
                _ => Prospect::NoVote,
            },
            _ => Prospect::NoVote,
        }
    }

    fn vote_on<'a>(&self, choice: Choice, value: &'a Value) -> Prospect<'a> {
        let (hash, regency, ballot) =
            (value.hash(), self.reign.regency, self.ballots.get(&self.epoch));
        let is_new = match choice {
            Choice::Free => value.origin() == regency,
            // `f + 1` members have written a value that binds. With `f = 0` that can be the word of one liar, while a
            // true quorum includes this member.
            Choice::Bound(bound) => bound == hash && self.place.committee.faulty() == 0,
        };
        let has_voted =
            ballot.is_some_and(|it| it.own.written.is_some() || it.own.has_written(hash));
        if !is_new || has_voted {
            return Prospect::NoVote;
        }
        let votes = ballot.map_or(0, |it| it.writers(regency, hash).count());
        Prospect::Vote { batch: value.batch(), votes }
    }
}
