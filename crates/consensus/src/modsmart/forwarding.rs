//! How members ask for what they have missed. Rules FWD-1 to FWD-4 of the protocol text.

use std::collections::BTreeSet;

use quorate_crypto::hash::Digest;
use quorate_crypto::keygen::KeyGeneration;
use quorate_crypto::threshold::NodeIndex;
use quorate_ledger::encoding::ids::Epoch;

use super::message::{Body, ModSmartMessage, Proof, Value};
use super::predicates::Choice;
use super::{ModSmart, OwnStep};
use crate::core::{Target, Time};
use crate::image::Image;
use crate::limits::REPEAT_INTERVAL_MS;

/// How long a member waits before it asks for what it lacks, in milliseconds. Usually the message
/// is already under way.
const ASK_AFTER_MS: u64 = 200;

/// What a member lacks, a value or the decision of the current epoch, and who has it.
struct MissingValue {
    hash: Option<Digest>,
    holders: BTreeSet<NodeIndex>,
}

/// An open question.
#[derive(Image)]
pub(super) struct PendingFetch {
    /// When somebody is asked next.
    at: Time,
    /// How many have been asked.
    asked: usize,
}

impl<G: KeyGeneration> ModSmart<G> {
    /// FWD-1.
    fn lack(&self) -> Option<MissingValue> {
        let (epoch, committee) = (self.epoch, self.place.committee);
        if let Some(ballot) = self.ballots.get(&epoch) {
            if let Some(proof) = ballot.proof(epoch, committee) {
                let holders = proof.accepts.into_keys().collect();
                return Some(MissingValue { hash: Some(proof.hash), holders });
            }
            if let Some(Choice::Bound(hash)) = self.choice()
                && self.leads()
                && ballot.value(hash).is_none()
                && let Some(Body::Sync { collects, .. }) =
                    self.reign.warrant.as_ref().map(|w| &w.body)
            {
                let wrote = collects.iter().filter(|(_, c)| c.report.write_set.contains_key(&hash));
                let holders = wrote.map(|(member, _)| *member).collect();
                return Some(MissingValue { hash: Some(hash), holders });
            }
        }
        let later = self.ballots.range(epoch.next()..).flat_map(|(_, ballot)| ballot.voters());
        let proven = self.reign.proof.as_ref().filter(|proof| proof.epoch > epoch);
        let proven = proven.into_iter().flat_map(|proof| proof.accepts.keys().copied());
        let holders: BTreeSet<NodeIndex> = later.chain(proven).collect();
        (holders.len() >= committee.one_correct()).then_some(MissingValue { hash: None, holders })
    }

    /// FWD-1: asks one member after the other for what this one lacks.
    pub(super) fn enquire(&mut self, now: Time, step: &mut OwnStep) {
        let Some(MissingValue { hash, mut holders }) = self.lack() else {
            self.enquiry = None;
            return;
        };
        holders.remove(&self.place.me);
        let first = PendingFetch { at: now.after(ASK_AFTER_MS), asked: 0 };
        let enquiry = self.enquiry.get_or_insert(first);
        if enquiry.at <= now {
            let holder = holders.iter().nth(enquiry.asked % holders.len().max(1)).copied();
            enquiry.asked += 1;
            enquiry.at = now.after(REPEAT_INTERVAL_MS);
            if let Some(holder) = holder {
                self.say(Target::One(holder), Body::Ask { hash }, step);
                self.trace(step, "FWD-1", move || format!("asks member {holder}"));
            }
        }
        if let Some(enquiry) = &self.enquiry {
            step.wake_at(enquiry.at);
        }
    }

    /// FWD-2.
    pub(super) fn on_ask(
        &mut self,
        now: Time,
        from: NodeIndex,
        epoch: Epoch,
        hash: Option<Digest>,
        step: &mut OwnStep,
    ) {
        if epoch < self.epoch {
            self.answer(now, from, epoch, step);
            return;
        }
        let value = self.ballots.get(&epoch).and_then(|ballot| ballot.value(hash?)).cloned();
        if let Some(value) = value
            && self.may_answer(now, from)
        {
            step.send(Target::One(from), ModSmartMessage { epoch, body: Body::Value(value) });
        }
    }

    /// FWD-2: a value that this member asked for.
    pub(super) fn on_value(&mut self, epoch: Epoch, value: Value) {
        let asked = self.lack().is_some_and(|lack| lack.hash == Some(value.hash()));
        if epoch == self.epoch && asked {
            self.ballot().values.insert(value.hash(), value);
        }
    }

    /// FWD-3: a decision with its proof.
    pub(super) fn on_decided(&mut self, proof: Proof, value: Value) {
        if self.is_near(proof.epoch) {
            let ballot = self.ballots.entry(proof.epoch).or_default();
            ballot.values.insert(value.hash(), value);
            ballot.proof = Some(proof);
        }
    }

    /// Whether a member may be sent something large. The limit keeps a faulty member from having it
    /// sent again and again.
    pub(super) fn may_answer(&mut self, now: Time, to: NodeIndex) -> bool {
        let last = self.answered.get(&to);
        let due = last.is_none_or(|last| now >= last.after(REPEAT_INTERVAL_MS));
        if due {
            self.answered.insert(to, now);
        }
        due
    }

    /// FWD-2: tells a member that is behind what it has missed.
    pub(super) fn answer(&mut self, now: Time, to: NodeIndex, from: Epoch, step: &mut OwnStep) {
        if self.may_answer(now, to) {
            self.repeat(Target::One(to), from, step);
        }
    }

    /// FWD-4: the decisions since an epoch, the proof of the regency, and the own votes.
    pub(super) fn repeat(&mut self, to: Target, from: Epoch, step: &mut OwnStep) {
        for (epoch, (proof, value)) in self.decided.range(from..) {
            let body = Body::Decided { proof: proof.clone(), value: value.clone() };
            step.send(to, ModSmartMessage { epoch: *epoch, body });
        }
        if let Some(warrant) = &self.reign.warrant {
            step.send(to, warrant.clone());
        }
        self.repeat_votes(to, step);
    }

    /// FWD-4: what this member has said in the epoch in progress, as far as it still counts.
    pub(super) fn repeat_votes(&mut self, to: Target, step: &mut OwnStep) {
        let (regency, me, epoch) = (self.reign.regency, self.place.me, self.epoch);
        let mut said = Vec::new();
        if let Some(ballot) = self.ballots.get(&epoch) {
            let written = ballot.own.written;
            if let Some(value) = written.and_then(|hash| ballot.value(hash))
                && self.leads()
            {
                said.push(Body::Propose { regency, value: value.clone() });
            }
            said.extend(written.map(|hash| Body::Write { regency, hash }));
            let accept = ballot.accept_of(me);
            said.extend(accept.map(|(regency, hash, signature)| Body::Accept {
                regency,
                hash,
                signature,
            }));
        }
        said.extend(self.own_stop());
        for body in said {
            self.say(to, body, step);
        }
        self.say_ahead(to, step);
        if self.reign.opening.is_none() {
            self.report(to, step);
        }
    }
}
