//! How members replace their leader: rules SYN-1 to SYN-8 of the protocol text.

use std::collections::{BTreeMap, BTreeSet};

use quorate_crypto::keygen::KeyGeneration;
use quorate_crypto::threshold::NodeIndex;
use quorate_crypto::view::ViewSignature;
use quorate_ledger::encoding::ids::Epoch;
use quorate_ledger::mutants::{Mutant, mutated};

use super::ballot::Ballot;
use super::dismissal::Dismissal;
use super::message::{Body, Collect, ModSmartMessage, Proof, Regency, Signatures};
use super::notes::Note;
use super::predicates::{Choice, choose, normalised};
use super::signatures::{sign_collect, sign_stop, stop_epoch};
use super::{ModSmart, OwnStep};
use crate::core::{Backlog, Target, Time};
use crate::image::Image;
use crate::limits::STOP_EPOCHS;

/// Decisions after which a leader is replaced if it leaves out a trx (PCM-5). With a full pool it
/// may need as many to reach the trx.
pub(super) const GRACE_DECISIONS: u32 = 8;

/// The first epoch in which the leader of a regency may propose.
#[derive(Clone, Copy, Debug, Image)]
pub(super) struct Opening {
    /// The first epoch.
    pub at: Epoch,
    /// What it may propose there. In later epochs it may propose anything.
    pub choice: Choice,
}

/// A member's request for another leader.
#[derive(Image)]
pub(super) struct Stop {
    /// The latest epoch in which the member misses progress.
    epoch: Epoch,
    regency: Regency,
    /// Its signatures for this regency by the epoch that they cover, at most [`STOP_EPOCHS`]. Under a leader that
    /// decides and leaves a trx out, the members complain in each epoch, and are seldom all in the same one.
    signatures: BTreeMap<Option<Epoch>, ViewSignature>,
}

impl Stop {
    pub(super) const fn epoch(&self) -> Epoch {
        self.epoch
    }
}

/// The regency in force, and what leads to the next one.
#[derive(Default, Image)]
pub(super) struct RegencyState {
    pub regency: Regency,
    /// `None` while the members synchronize.
    pub opening: Option<Opening>,
    /// The message that proves the regency to members that have missed it: its certificate, then
    /// its SYNC.
    pub warrant: Option<ModSmartMessage>,
    /// Requests for later regencies, this member's included.
    pub stops: BTreeMap<NodeIndex, Stop>,
    /// Reports to this member as leader of the regency in force or a later one.
    pub collects: BTreeMap<NodeIndex, Collect>,
    /// The last decision that others have proven, if it is later than the own ones.
    pub proof: Option<Proof>,
    /// Decisions in this regency.
    pub decisions: u32,
    /// The epoch and regency of the last own report that a note says of.
    pub reported: Option<(Epoch, Regency)>,
    pub dismissal: Dismissal,
}

impl<G: KeyGeneration> ModSmart<G> {
    /// Whether this member leads.
    pub(super) fn leads(&self) -> bool {
        self.reign.regency.leader(self.place.committee) == self.place.me
    }

    /// SYN-7: what the leader may propose in the epoch in progress. `None` if nothing yet.
    pub(super) fn choice(&self) -> Option<Choice> {
        let Opening { at, choice } = self.reign.opening?;
        match self.epoch.cmp(&at) {
            std::cmp::Ordering::Less => None,
            std::cmp::Ordering::Equal => Some(choice),
            std::cmp::Ordering::Greater => Some(Choice::Free),
        }
    }

    /// PCM-1: whether this member waits for a decision.
    pub(super) fn is_owed(&self) -> bool {
        self.backlog != Backlog::Empty || self.reign.opening.is_none()
    }

    /// SYN-1: asks for the next leader.
    pub(super) fn complain(&mut self, why: &'static str, step: &mut OwnStep) {
        if self.place.committee.size() == 1 {
            return;
        }
        let next = self.reign.regency.next();
        let wished = self.reign.stops.get(&self.place.me).map_or(next, |own| own.regency.max(next));
        self.trace(step, "SYN-1", move || format!("STOP for regency {wished}: {why}"));
        self.say_stop(wished, step);
    }

    /// PCM-5: a leader that decides but leaves a trx out.
    pub(super) fn judge_fairness(&mut self, step: &mut OwnStep) {
        let overdue = self.backlog == Backlog::Overdue;
        if overdue && !self.leads() && self.reign.decisions >= GRACE_DECISIONS {
            self.complain("a trx is left out", step);
        }
    }

    /// This member's STOP, as long as it is valid.
    pub(super) fn own_stop(&self) -> Option<Body> {
        let Stop { regency, signatures, .. } = self.reign.stops.get(&self.place.me)?;
        Some(Body::Stop { regency: *regency, signature: *signatures.values().next_back()? })
    }

    /// Keeps a member's STOP. The latest counts, even for an earlier regency than the one before: see RST-5.
    fn keep_stop(
        &mut self,
        from: NodeIndex,
        epoch: Epoch,
        regency: Regency,
        signature: ViewSignature,
    ) {
        let new = || Stop { epoch, regency, signatures: BTreeMap::new() };
        let stop = self.reign.stops.entry(from).or_insert_with(new);
        if stop.regency != regency {
            if epoch < stop.epoch {
                return;
            }
            *stop = new();
        }
        stop.epoch = stop.epoch.max(epoch);
        stop.signatures.insert(stop_epoch(&self.place.view, epoch), signature);
        if stop.signatures.len() > STOP_EPOCHS {
            stop.signatures.pop_first();
        }
    }

    fn say_stop(&mut self, regency: Regency, step: &mut OwnStep) {
        let signature = sign_stop(&self.place.key, &self.place.view, self.epoch, regency);
        self.keep_stop(self.place.me, self.epoch, regency, signature);
        self.say(Target::All, Body::Stop { regency, signature }, step);
    }

    pub(super) fn on_stop(
        &mut self,
        now: Time,
        from: NodeIndex,
        stop: (Epoch, Regency, ViewSignature),
        step: &mut OwnStep,
    ) {
        let (epoch, regency, signature) = stop;
        let known = regency <= self.reign.regency;
        if epoch < self.epoch || known {
            // What the member asks for has happened. The certificate of a regency that has just
            // begun is under way.
            let missed = !known || regency < self.reign.regency || self.reign.opening.is_some();
            // RST-5.
            let unproven = known && self.reign.warrant.is_none();
            if (missed || unproven) && self.may_answer(now, from) {
                if unproven {
                    let signature =
                        sign_stop(&self.place.key, &self.place.view, self.epoch, regency);
                    self.say(Target::One(from), Body::Stop { regency, signature }, step);
                }
                if missed {
                    self.repeat(Target::One(from), epoch, step);
                }
            }
            return;
        }
        self.keep_stop(from, epoch, regency, signature);
        self.note_resignation(from, epoch, regency);
    }

    /// SYN-2, SYN-3: joins others, and installs a regency that enough ask for.
    pub(super) fn tally_stops(&mut self, now: Time, step: &mut OwnStep) -> bool {
        let committee = self.place.committee;
        let own =
            self.reign.stops.get(&self.place.me).map_or(self.reign.regency, |own| own.regency);
        let mut later: Vec<Regency> =
            self.reign.stops.values().map(|stop| stop.regency).filter(|r| *r > own).collect();
        later.sort_unstable();
        if let Some(place) = later.len().checked_sub(committee.one_correct()) {
            let regency = later[place];
            self.trace(step, "SYN-2", move || format!("joins the STOP for regency {regency}"));
            self.say_stop(regency, step);
            return true;
        }
        let wished: BTreeSet<Regency> =
            self.reign.stops.values().map(|stop| stop.regency).collect();
        let epoch = stop_epoch(&self.place.view, self.epoch);
        for regency in wished {
            let same = self.reign.stops.iter().filter(|(_, stop)| stop.regency == regency);
            let stops: Signatures = same
                .filter_map(|(member, stop)| Some((*member, *stop.signatures.get(&epoch)?)))
                .collect();
            if regency > self.reign.regency && stops.len() >= committee.correct() {
                let body = Body::Installed { regency, stops };
                self.say(Target::All, body.clone(), step);
                self.on_installed(now, ModSmartMessage { epoch: self.epoch, body }, step);
                return true;
            }
        }
        false
    }

    /// SYN-3: a certificate of a regency.
    pub(super) fn on_installed(
        &mut self,
        now: Time,
        certificate: ModSmartMessage,
        step: &mut OwnStep,
    ) {
        let Body::Installed { regency, .. } = certificate.body else { return };
        if regency > self.reign.regency {
            self.install(now, regency, step);
            self.reign.warrant = Some(certificate);
            self.report(Target::All, step);
        }
    }

    /// Puts a regency in force. The caller has its certificate or another proof.
    pub(super) fn install(&mut self, now: Time, regency: Regency, step: &mut OwnStep) {
        let before = std::mem::replace(&mut self.reign.regency, regency);
        for ballot in self.ballots.values_mut() {
            ballot.begin(before, regency);
        }
        if let Some((at, hash)) = self.ballots.get_mut(&self.epoch).and_then(Ballot::make_room) {
            // The note stays without the bytes, because a restarted member counts its statements.
            self.note(self.epoch, &Note::Write(at, hash, None), step);
        }
        if self.ends_in_order() {
            self.pacemaker.arm(now);
        } else {
            self.pacemaker.changed(now);
        }
        self.reign.dismissal = Dismissal::default();
        self.reign.opening = None;
        self.reign.warrant = None;
        self.reign.decisions = 0;
        self.reign.stops.retain(|_, stop| stop.regency > regency);
        self.reign.collects.retain(|_, collect| collect.regency >= regency);
        self.trace(step, "SYN-3", move || format!("regency {regency} is in force"));
    }

    /// The proof of the last decision that this member knows of.
    fn last_proof(&self) -> Option<&Proof> {
        let own = self.decided.values().next_back().map(|(proof, _)| proof);
        own.into_iter().chain(&self.reign.proof).max_by_key(|proof| proof.epoch)
    }

    /// SYN-4: reports its votes, and promises to vote in no earlier regency.
    pub(super) fn report(&mut self, to: Target, step: &mut OwnStep) {
        let (epoch, regency) = (self.epoch, self.reign.regency);
        let votes = self.ballot().own.earlier.clone();
        let collect = sign_collect(&self.place.key, &self.place.view, epoch, regency, votes);
        let proof = self.last_proof().cloned();
        if self.reign.reported != Some((epoch, regency)) {
            self.reign.reported = Some((epoch, regency));
            self.note(epoch, &Note::Report(regency), step);
            self.trace(step, "SYN-4", move || format!("STOPDATA for regency {regency}"));
        }
        if self.leads() {
            self.reign.collects.insert(self.place.me, collect.clone());
        }
        self.say(to, Body::StopData { collect, proof }, step);
    }

    pub(super) fn on_stop_data(
        &mut self,
        now: Time,
        from: NodeIndex,
        (collect, proof): (Collect, Option<Proof>),
        step: &mut OwnStep,
    ) {
        if let Some(proof) = proof {
            self.learn_proof(proof);
        }
        let leader = collect.regency.leader(self.place.committee);
        let stale = collect.regency < self.reign.regency;
        let open = collect.regency == self.reign.regency && self.reign.opening.is_some();
        if stale || open {
            // The leader tells everybody; if it has lost what it knew, everybody tells the leader.
            if stale || leader == self.place.me || leader == from {
                self.answer(now, from, collect.epoch, step);
            }
            return;
        }
        let last = self.reign.collects.get(&from).map(|last| (last.regency, last.epoch));
        if leader == self.place.me && last < Some((collect.regency, collect.epoch)) {
            self.reign.collects.insert(from, collect);
        }
    }

    /// Keeps the proof of a decision that this member has not reached.
    fn learn_proof(&mut self, proof: Proof) {
        if self.is_near(proof.epoch) {
            self.ballots.entry(proof.epoch).or_default().proof.get_or_insert(proof.clone());
        }
        if self.last_proof().is_none_or(|last| last.epoch < proof.epoch) {
            self.reign.proof = Some(proof);
        }
    }

    /// Who has reported to this member as leader of the regency in force.
    pub(super) fn reporters(&self) -> impl Iterator<Item = NodeIndex> {
        let said = self.reign.collects.iter();
        said.filter(|(_, said)| said.regency == self.reign.regency).map(|(member, _)| *member)
    }

    /// SYN-5: the leader opens its regency as soon as the reports allow it.
    pub(super) fn synchronize(&mut self, now: Time, step: &mut OwnStep) -> bool {
        let (regency, committee) = (self.reign.regency, self.place.committee);
        if !self.leads() || self.reign.opening.is_some() {
            return false;
        }
        let mut proof = self.last_proof().cloned();
        let start = self.place.view.start_epoch;
        let mut epoch = proof.as_ref().map_or(start, |proof| proof.epoch.next());
        let mut collects = self.reign.collects.clone();
        collects.retain(|_, said| said.regency == regency);
        if committee.faulty() == 0 {
            let latest = collects.values().map(|said| said.epoch).max().unwrap_or(epoch);
            if latest > epoch {
                (epoch, proof) = (latest, None);
            }
        }
        if epoch < self.epoch {
            // Another member has the proof that the epochs between are over, and sends it.
            return false;
        }
        collects.retain(|_, said| said.epoch <= epoch || mutated(Mutant::BftLaterReportIsEmpty));
        let reports = normalised(epoch, collects.values()).unwrap_or_default();
        if choose(committee, &reports).is_none() {
            return false;
        }
        let sync = ModSmartMessage { epoch, body: Body::Sync { regency, proof, collects } };
        step.send(Target::All, sync.clone());
        // Reports that are still under way need no answer.
        self.answered.extend(committee.members().map(|member| (member, now)));
        self.on_sync(now, sync, step);
        true
    }

    /// SYN-6: a regency opens. The message has been verified.
    pub(super) fn on_sync(&mut self, now: Time, sync: ModSmartMessage, step: &mut OwnStep) {
        let Body::Sync { regency, proof, collects } = &sync.body else { return };
        let (regency, at) = (*regency, sync.epoch);
        let known = self.reign.opening.is_some() && regency == self.reign.regency;
        if regency < self.reign.regency || known {
            return;
        }
        let reports = normalised(at, collects.values()).unwrap_or_default();
        let Some(choice) = choose(self.place.committee, &reports) else { return };
        if let Some(proof) = proof.clone() {
            self.learn_proof(proof);
        }
        if regency > self.reign.regency {
            self.install(now, regency, step);
        }
        self.reign.opening = Some(Opening { at, choice });
        self.reign.warrant = Some(sync);
        self.reign.collects.clear();
        let owed = self.is_owed();
        self.pacemaker.expect(now, owed);
        self.trace(step, "SYN-6", move || format!("regency {regency} opens at {at}: {choice:?}"));
    }
}
