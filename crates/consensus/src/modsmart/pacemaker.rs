//! How long a member waits for its leader. Rules PCM-1 to PCM-5 of the protocol text.
//!
//! The time is an argument, and nothing else is read. A member has one [`Pacemaker`] and tells it
//! when trxs wait, when an epoch is decided, and when a regency begins.

use quorate_ledger::mutants::{Mutant, mutated};

use crate::core::Time;
use crate::image::Image;
pub use crate::limits::MAX_TIMEOUT_MS;

/// Shortest timeout, in milliseconds. It is longer than a slow sync of a disk, which is no reason
/// to change the leader.
pub const MIN_TIMEOUT_MS: u64 = 500;

/// Decisions without a change of regency after which a member reduces its back-off. One fast
/// decision may be luck; with many, the next dead leader would still meet a long timeout.
pub const DECAY_DECISIONS: u32 = 4;

/// Doublings after which even the shortest timeout is the longest.
const MAX_BACKOFF: u32 = (MAX_TIMEOUT_MS / MIN_TIMEOUT_MS).next_power_of_two().ilog2();

/// Expected duration of an epoch before the first one is measured, in microseconds.
const FIRST_MEAN_US: u64 = 100_000;

/// The one progress timer of a member.
#[derive(Clone, Debug, Image)]
pub struct Pacemaker {
    /// Smoothed duration of an epoch, and its smoothed deviation, in microseconds.
    mean_us: u64,
    deviation_us: u64,
    backoff: u32,
    /// Decisions since the back-off was last set, and the duration of the slowest in milliseconds.
    steady: u32,
    slowest_ms: u64,
    /// Since when a decision is due. `None` while nothing waits.
    since: Option<Time>,
    due: Option<Time>,
}

impl Default for Pacemaker {
    fn default() -> Self {
        Self {
            mean_us: FIRST_MEAN_US,
            deviation_us: FIRST_MEAN_US / 2,
            backoff: 0,
            steady: 0,
            slowest_ms: 0,
            since: None,
            due: None,
        }
    }
}

impl Pacemaker {
    /// Timeout without back-off, in milliseconds: twice what an epoch takes at worst. A longer one
    /// lets clients wait longer for the next leader when a leader dies under load.
    fn base(&self) -> u64 {
        let base = 2 * (self.mean_us + 4 * self.deviation_us) / 1_000;
        base.clamp(MIN_TIMEOUT_MS, MAX_TIMEOUT_MS)
    }

    /// PCM-2, PCM-3: how long the leader has for the next decision, in milliseconds.
    #[must_use]
    pub fn timeout(&self) -> u64 {
        (self.base() << self.backoff).min(MAX_TIMEOUT_MS)
    }

    /// How often the timeout is doubled.
    #[must_use]
    pub const fn backoff(&self) -> u32 {
        self.backoff
    }

    /// When the timer is due; `None` while it is off.
    #[must_use]
    pub const fn due(&self) -> Option<Time> {
        self.due
    }

    /// PCM-1: sets whether a decision is due. A timer that runs goes on.
    pub fn expect(&mut self, now: Time, owed: bool) {
        if !owed {
            (self.since, self.due) = (None, None);
        } else if self.since.is_none() {
            self.arm(now);
        }
    }

    /// An epoch is decided. `owed` says whether trxs wait for the next one.
    pub fn decided(&mut self, now: Time, owed: bool) {
        if let Some(since) = self.since {
            self.learn(now.0.saturating_sub(since.0).saturating_mul(1_000));
        }
        self.passed(now, owed);
    }

    /// Epochs are over. If this member has not decided them itself, their duration does not enter
    /// the mean. They reduce the back-off all the same: a member may always get the block first.
    pub fn passed(&mut self, now: Time, owed: bool) {
        let took_ms = self.since.map_or(0, |since| now.0.saturating_sub(since.0));
        self.slowest_ms = self.slowest_ms.max(took_ms);
        self.steady += 1;
        if self.steady == DECAY_DECISIONS && !mutated(Mutant::BftBackoffStays) {
            self.steady = 0;
            let needed_ms = std::mem::take(&mut self.slowest_ms).saturating_mul(2);
            let enough = (0..self.backoff).find(|backoff| self.base() << backoff >= needed_ms);
            self.backoff = enough.unwrap_or(self.backoff);
        }
        self.since = None;
        self.expect(now, owed);
    }

    /// PCM-3: a regency begins, and with it a synchronization.
    pub fn changed(&mut self, now: Time) {
        self.backoff = (self.backoff + 1).min(MAX_BACKOFF);
        (self.steady, self.slowest_ms) = (0, 0);
        self.arm(now);
    }

    /// Whether the timer is due. If so it runs again, until the member repeats its STOP.
    pub fn expired(&mut self, now: Time) -> bool {
        let expired = self.due.is_some_and(|due| due <= now);
        if expired {
            self.due = Some(now.after(self.base()));
        }
        expired
    }

    /// Starts the timer anew.
    pub(super) fn arm(&mut self, now: Time) {
        self.since = Some(now);
        self.due = Some(now.after(self.timeout()));
    }

    /// PCM-2: gain 1/8. A sample counts as three times the mean at most, so the mean grows by a
    /// quarter at most with each decision.
    fn learn(&mut self, sample_us: u64) {
        let sample = sample_us.min(3 * self.mean_us);
        let error = sample.abs_diff(self.mean_us);
        self.mean_us = (7 * self.mean_us + sample) / 8;
        // Never zero: a mean of zero could not grow again.
        self.mean_us = self.mean_us.max(1_000);
        self.deviation_us = (7 * self.deviation_us + error) / 8;
    }
}
