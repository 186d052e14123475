//! Finds out which participants of a running change do not answer.

use std::collections::BTreeMap;

use quorate_consensus::core::Time;
use quorate_consensus::image::Image;
use quorate_crypto::keygen::KeyGeneration;

use super::super::limits::{ASK_PAUSE, ASK_PAUSE_PER_PARTICIPANT, MAX_ASK_PAUSE};
use super::{Phase, Round};

/// A participant counts as silent when this node has not heard it for so many milliseconds. While a change
/// runs, each participant sends something to each other one at least every [`MAX_ASK_PAUSE`] (CHG-11).
const SILENT_AFTER: u64 = 2 * MAX_ASK_PAUSE + 1_000;

/// When each other participant was last heard.
#[derive(Clone, Debug, Image)]
pub(in super::super) struct Heard {
    /// When this process began to listen.
    since: Time,
    at: BTreeMap<usize, Time>,
}

impl Heard {
    pub(in super::super) const fn new(now: Time) -> Self {
        Self { since: now, at: BTreeMap::new() }
    }

    pub(in super::super) fn insert(&mut self, from: usize, now: Time) {
        self.at.insert(from, now);
    }

    pub(in super::super) fn contains(&self, from: &usize) -> bool {
        self.at.contains_key(from)
    }
}

impl<G: KeyGeneration> Round<G> {
    /// Participants that do not answer, each with the time since when. `None` if this process has not
    /// listened for long enough to tell.
    pub(in super::super) fn silent(&self, now: Time) -> Option<Vec<(usize, Time)>> {
        let Heard { since, at } = &self.heard;
        if now < since.after(SILENT_AFTER) {
            return None;
        }
        let silent = self.others().into_iter().filter(|member| !self.answers(*member, now));
        Some(silent.map(|member| (member, at.get(&member).copied().unwrap_or(*since))).collect())
    }

    /// Whether this process has lately heard every other participant.
    pub(super) fn all_answer(&self, now: Time) -> bool {
        self.others().into_iter().all(|member| self.answers(member, now))
    }

    fn answers(&self, member: usize, now: Time) -> bool {
        // If a tick is shorter than the first pause, participants never ask each other again. Then
        // it is enough that a participant was heard once.
        let pause = ASK_PAUSE + ASK_PAUSE_PER_PARTICIPANT * self.participants.len() as u64;
        let asks = pause < self.request.agreement_tick_len_in_ms;
        self.heard.at.get(&member).is_some_and(|last| !asks || now < last.after(SILENT_AFTER))
    }

    /// When the change began. After a restart this is an estimate from the attempt in progress.
    pub(in super::super) fn began(&self) -> Time {
        let earlier = self.tick.attempt.saturating_mul(self.request.agreement_tick_len_in_ms);
        Time(self.tick.began.0.saturating_sub(earlier)).min(self.heard.since)
    }

    pub(in super::super) fn is_running(&self) -> bool {
        self.phase == Phase::Running
    }
}
