//! Decides from a follower's measurements whether its leader is slow. [`super::judging`] measures, and acts.
//!
//! | line | rule |
//! |---|---|
//! | JDG-3 | A *window* has at least [`WINDOW_BLOCKS`] measured blocks and lasts at least [`WINDOW_MS`]. Each block weighs as much as it has taken, so quick blocks hide no pauses. The worst block is forgiven [`STALL_MS`]. The follower doubts the leader if its mean share exceeds both the mean time of the votes and [`LEAST_SHARE_MS`]. |
//! | JDG-4 | It then asks all producers for their statuses. The window is *slow* if the share also exceeds one and a half round trips to `n - f - 1` of them. So a distant follower does not blame the leader for its own distance. |
//! | JDG-5 | The first slow window only makes the follower drop its samples and forward each new one, until [`FORWARDING_WINDOWS`] windows in a row were not slow. So a member that keeps trxs from the leader cannot make it look slow. |
//! | JDG-6 | Each further slow window costs the leader [`SLOW_POINTS`] points, and any other window returns one. A leader with [`POINTS`] points is slow. |
//! | JDG-7 | Each leader that is replaced with more than half of these points doubles them for its successors, [`DOUBLINGS`] times at most. [`CALM_WINDOWS`] windows in a row that were not slow undo one doubling. So changes become rare where every leader looks slow. |

use std::collections::BTreeSet;

use quorate_consensus::committee::Committee;
use quorate_consensus::core::Time;
use quorate_consensus::image::Image;
use quorate_consensus::modsmart::pacemaker::MAX_TIMEOUT_MS;
use quorate_crypto::threshold::NodeIndex;
use quorate_ledger::mutants::{Mutant, mutated};

use crate::limits::STATUS_ANSWER_MS;

/// One block beside the worst. More would put off the verdict on a leader whose blocks take seconds.
const WINDOW_BLOCKS: u32 = 2;
/// A verdict needs four windows, so a leader outlasts a disturbance of some seconds.
const WINDOW_MS: u64 = 3_000;
/// The pause that a commit of the state's file or a slow sync causes now and then, in milliseconds.
const STALL_MS: u64 = 500;
/// A busy machine delays a thread by so many milliseconds, and the next leader's machine would do the same.
const LEAST_SHARE_MS: u64 = 50;
/// About a minute: a leader that dawdles only while followers do not forward gains one window in so many.
const FORWARDING_WINDOWS: u32 = 20;
/// The points add up if more than a fifth of the windows are slow.
const SLOW_POINTS: u32 = 4;
/// Three slow windows in a row.
const POINTS: u32 = 3 * SLOW_POINTS;
/// A slow leader then stays for about ten minutes.
const DOUBLINGS: u32 = 6;
/// About two minutes.
const CALM_WINDOWS: u32 = 40;
/// A producer answers one status in [`STATUS_ANSWER_MS`], so it may ignore the first question.
const ASK_AGAIN_MS: u64 = STATUS_ANSWER_MS + 100;

/// The two parts of a block's latency, or their means over a window, in milliseconds.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug, Image)]
pub(super) struct Timing {
    /// How long trxs have waited for the leader alone (JDG-2).
    pub share_ms: u64,
    /// The time from the proposal to the certificate.
    pub votes_ms: u64,
}

#[derive(Default, Image)]
struct Window {
    began: Time,
    blocks: u32,
    /// The block with the largest share, which the sums leave out.
    worst: Timing,
    weighted: Timing,
    weights: u64,
}

impl Window {
    fn add(&mut self, mut block: Timing) {
        self.blocks += 1;
        if block.share_ms > self.worst.share_ms {
            std::mem::swap(&mut block, &mut self.worst);
        }
        self.weigh(block);
    }

    fn weigh(&mut self, block: Timing) {
        // A clock can jump by years, which would overflow the sums.
        let share_ms = block.share_ms.min(MAX_TIMEOUT_MS);
        let votes_ms = block.votes_ms.min(MAX_TIMEOUT_MS);
        let weight = share_ms + votes_ms;
        self.weighted.share_ms += weight * share_ms;
        self.weighted.votes_ms += weight * votes_ms;
        self.weights += weight;
    }

    fn mean(mut self) -> Timing {
        self.weigh(Timing { share_ms: self.worst.share_ms.saturating_sub(STALL_MS), ..self.worst });
        let weights = self.weights.max(1);
        Timing {
            share_ms: self.weighted.share_ms / weights,
            votes_ms: self.weighted.votes_ms / weights,
        }
    }
}

/// JDG-4: a window that waits for the round trips.
#[derive(Image)]
struct Doubt {
    mean: Timing,
    since: Time,
    ask_at: Option<Time>,
    /// The producers whose round trips are too short to explain the share.
    near: BTreeSet<NodeIndex>,
}

/// A follower's account of its leader.
#[derive(Default, Image)]
pub(super) struct Tenure {
    window: Window,
    doubt: Option<Doubt>,
    /// The means of this leader's last slow window.
    last_slow: Option<Timing>,
    /// The windows since then, or since this leader began.
    calm_windows: u32,
    points: u32,
    doublings: u32,
}

impl Tenure {
    /// JDG-3: takes a measured block.
    pub(super) fn note_block(&mut self, now: Time, block: Timing) {
        if self.window.blocks == 0 {
            self.window.began = now;
        }
        self.window.add(block);
        if self.window.blocks < WINDOW_BLOCKS || now < self.window.began.after(WINDOW_MS) {
            return;
        }
        if self.doubt.take().is_some() {
            self.note_calm_window();
        }
        let mean = std::mem::take(&mut self.window).mean();
        if mean.share_ms > mean.votes_ms.max(LEAST_SHARE_MS) {
            self.doubt = Some(Doubt { mean, since: now, ask_at: Some(now), near: BTreeSet::new() });
        } else {
            self.note_calm_window();
        }
    }

    fn note_calm_window(&mut self) {
        self.points = self.points.saturating_sub(1);
        self.calm_windows = self.calm_windows.saturating_add(1);
        if self.calm_windows.is_multiple_of(CALM_WINDOWS) {
            self.doublings = self.doublings.saturating_sub(1);
        }
    }

    /// JDG-4: when the follower asks for statuses.
    pub(super) fn question_due(&self) -> Option<Time> {
        self.doubt.as_ref()?.ask_at
    }

    /// JDG-4: whether the follower must ask for statuses now.
    pub(super) fn take_question(&mut self, now: Time) -> bool {
        let Some(doubt) = &mut self.doubt else { return false };
        let Some(due) = doubt.ask_at.filter(|due| *due <= now) else { return false };
        doubt.ask_at = (due == doubt.since).then(|| now.after(ASK_AGAIN_MS));
        true
    }

    /// JDG-4 to JDG-6: takes a producer's answer to the question of the time `asked`.
    pub(super) fn note_answer(
        &mut self,
        now: Time,
        asked: Time,
        from: NodeIndex,
        committee: Committee,
    ) {
        let Some(doubt) = self.doubt.as_mut().filter(|it| (it.since..=now).contains(&asked)) else {
            return;
        };
        if now.0 - asked.0 < doubt.mean.share_ms * 2 / 3 || mutated(Mutant::OwnDistanceIgnored) {
            doubt.near.insert(from);
        }
        if let Some(doubt) = self.doubt.take_if(|it| it.near.len() + 1 >= committee.correct()) {
            if self.forwards() {
                self.points = (self.points + SLOW_POINTS).min(self.limit());
            }
            self.last_slow = Some(doubt.mean);
            self.calm_windows = 0;
        }
    }

    const fn limit(&self) -> u32 {
        POINTS << self.doublings
    }

    /// JDG-5: whether the follower forwards the trxs that it measures.
    pub(super) const fn forwards(&self) -> bool {
        self.last_slow.is_some() && self.calm_windows < FORWARDING_WINDOWS
    }

    /// JDG-6: the means of the last window, if the leader is slow.
    pub(super) fn verdict(&self) -> Option<Timing> {
        self.last_slow.filter(|_| self.calm_windows == 0 && self.points >= self.limit())
    }

    /// JDG-7: begins the account of the next leader, and returns the means of the last one if that was slow. Half of
    /// the points suffice, because the windows of other followers end at other times.
    pub(super) fn change_leader(&mut self) -> Option<Timing> {
        let slow = self.last_slow.filter(|_| 2 * self.points > self.limit());
        let doublings = (self.doublings + u32::from(slow.is_some())).min(DOUBLINGS);
        *self = Self { doublings, ..Self::default() };
        slow
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const VOTES_MS: u64 = 60;
    const HOUR_MS: u64 = 3_600_000;

    /// The times within an hour at which a follower replaces a leader. `share` gives the share of each block by its number.
    fn changes(round_trips_ms: [u64; 3], share: impl Fn(u64) -> u64) -> Vec<u64> {
        let mut tenure = Tenure::default();
        let mut now = Time(0);
        let mut changes = Vec::new();
        for share_ms in (0..HOUR_MS / VOTES_MS).map(share) {
            now = now.after(share_ms + VOTES_MS);
            tenure.note_block(now, Timing { share_ms, votes_ms: VOTES_MS });
            if tenure.take_question(now) {
                for (from, ms) in (0..).zip(round_trips_ms) {
                    tenure.note_answer(now.after(ms), now, NodeIndex(from), Committee::new(4));
                }
            }
            if now.0 < HOUR_MS && tenure.verdict().is_some() {
                assert!(tenure.change_leader().is_some());
                changes.push(now.0);
            }
        }
        changes
    }

    #[test]
    fn a_leader_may_take_as_long_as_the_votes_and_no_longer() {
        assert!(changes([40; 3], |_| VOTES_MS).is_empty());
        assert!(changes([40; 3], |_| VOTES_MS + 10)[0] < 15_000);
    }

    #[test]
    fn a_stall_now_and_then_is_forgiven() {
        assert!(changes([40; 3], |block| if block % 50 == 0 { 500 } else { 20 }).is_empty());
        assert!(changes([40; 3], |block| if block % 500 == 0 { 9_000 } else { 20 }).is_empty());
    }

    #[test]
    fn quick_blocks_and_quick_windows_hide_no_dawdling() {
        assert!(changes([40; 3], |block| if block % 10 == 0 { 450 } else { 0 })[0] < 20_000);
        assert!(changes([40; 3], |block| if block % 106 < 6 { 450 } else { 0 })[0] < 60_000);
    }

    #[test]
    fn one_producer_changes_no_verdict_by_the_speed_of_its_answer() {
        assert!(changes([0, 300, 300], |_| 300).is_empty());
        assert!(changes([40, 40, 2_000], |_| 300)[0] < 15_000);
    }

    #[test]
    fn changes_become_rare_where_every_leader_is_slow() {
        let changes = changes([40; 3], |_| 300);
        assert!((8..=12).contains(&changes.len()), "{changes:?}");
    }

    #[test]
    fn a_calm_time_restores_the_short_tenure() {
        let changes = changes([40; 3], |block| if block % 10_000 < 50 { 300 } else { 20 });
        assert_eq!(changes.len(), 5, "one for each slow time of 18 s: {changes:?}");
    }
}
