//! Estimates how long own trxs wait while clients send more than the group orders.
//!
//! A *backlog* begins with a block that leaves many own trxs waiting although they had arrived
//! before the previous block. It ends with a block that leaves few. During a backlog the blocks
//! show how fast the group orders own trxs, and so how long a new one will wait.
//!
//! Everything is counted in bytes, because bytes limit a block.

use std::collections::VecDeque;

use quorate_consensus::core::Time;
use quorate_consensus::image::Image;

use crate::limits::{BACKLOG_MS, RESEND_MS, STANDSTILL_MS, WINDOW_SMALL};

/// The rate is measured over the blocks of the last so many milliseconds.
const MEASURED_MS: u64 = 4_000;
/// The rate is measured over at most so many blocks, because a node that catches up applies many at
/// once.
const MEASURED_BLOCKS: usize = 16;

/// When an own trx was accepted.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Image)]
pub struct Arrival {
    pub at: Time,
    /// How many blocks this node had noted by then.
    blocks: u64,
}

/// How fast the group orders own trxs.
#[derive(Clone, Debug, Default, Image)]
pub struct Pace {
    /// Blocks noted since the pool was made.
    blocks: u64,
    /// Bytes of waiting own trxs that arrived after the last block.
    fresh: usize,
    /// Bytes of waiting own trxs that arrived before the last block.
    old: usize,
    /// Bytes of own trxs ordered since the last block was noted.
    ordered: usize,
    /// The latest arrival of an own trx that has been ordered.
    latest: Time,
    /// Whether there is a backlog.
    backlog: bool,
    /// The last blocks of the backlog: when this node noted each, and how many bytes of own trxs it
    /// has.
    measured: VecDeque<(Time, usize)>,
    /// When this node noted the block before those in `measured`.
    measured_from: Time,
}

/// The speed of the group during a backlog, measured over the last blocks.
struct Rate {
    /// How long a trx that is accepted now will wait.
    wait_ms: u64,
    /// Mean time from one block to the next.
    block_ms: u64,
}

impl Pace {
    /// The arrival of an own trx that is accepted now.
    pub const fn arrival(&self, now: Time) -> Arrival {
        Arrival { at: now, blocks: self.blocks }
    }

    /// The sum that includes an own trx with this arrival.
    const fn waiting(&mut self, came: Arrival) -> &mut usize {
        if came.blocks == self.blocks { &mut self.fresh } else { &mut self.old }
    }

    /// Counts an own trx that begins to wait.
    pub const fn add(&mut self, came: Arrival, bytes: usize) {
        *self.waiting(came) += bytes;
    }

    /// Stops counting an own trx that waits no longer.
    pub const fn remove(&mut self, came: Arrival, bytes: usize) {
        *self.waiting(came) -= bytes;
    }

    /// Notes that an own trx, already removed, is in the block that is noted next.
    pub fn ordered(&mut self, came: Arrival, bytes: usize) {
        self.ordered += bytes;
        self.latest = self.latest.max(came.at);
    }

    /// Notes a block after its trxs have been removed.
    pub fn note_block(&mut self, now: Time) {
        let ordered = std::mem::take(&mut self.ordered);
        let left = if self.backlog { self.old + self.fresh } else { self.old };
        // Producers choose trxs at random, and a block has the proposals of most of them, not of
        // all. So up to a third of what the block could have taken waits for the next one although
        // there is no backlog.
        self.backlog = left > WINDOW_SMALL.max(ordered / 2);
        // A computer that was suspended would count the time that it has slept.
        if self.backlog && !self.stands_still(now) {
            self.measured.push_back((now, ordered));
            while let Some((at, _)) = self.measured.front().copied()
                && (at.after(MEASURED_MS) < now || self.measured.len() > MEASURED_BLOCKS)
            {
                self.measured_from = at;
                self.measured.pop_front();
            }
        } else {
            self.measured.clear();
            self.measured_from = now;
        }
        self.old += std::mem::take(&mut self.fresh);
        self.blocks += 1;
    }

    /// How long the measured blocks have taken in milliseconds: all of them, and each.
    fn took(&self) -> Option<(u64, u64)> {
        let (last, _) = self.measured.back()?;
        let took = last.0.saturating_sub(self.measured_from.0).max(1);
        Some((took, took / self.measured.len() as u64))
    }

    /// Whether no block has come for much longer than the measured ones have taken.
    fn stands_still(&self, now: Time) -> bool {
        let (Some((last, _)), Some((_, block_ms))) = (self.measured.back(), self.took()) else {
            return false;
        };
        now > last.after(STANDSTILL_MS.max(2 * block_ms))
    }

    /// `None` if there is no backlog, or if the group has stopped ordering own trxs.
    fn rate(&self, now: Time) -> Option<Rate> {
        let (took, block_ms) = self.took()?;
        let ordered: usize = self.measured.iter().map(|(_, bytes)| bytes).sum();
        if ordered == 0 || self.stands_still(now) {
            return None;
        }
        let waiting = (self.old + self.fresh) as u64;
        Some(Rate { wait_ms: waiting.saturating_mul(took) / ordered as u64, block_ms })
    }

    /// Whether the backlog is so long that no further own trx should be accepted, and if so, in how many
    /// milliseconds there may be room.
    pub fn full(&self, now: Time) -> Option<u64> {
        let Rate { wait_ms, block_ms } = self.rate(now)?;
        // If less than two blocks' worth of trxs waited, the next proposals would not fill a block.
        let longest = BACKLOG_MS.max(2 * block_ms);
        // One late block with few own trxs makes the rate far too low, and the next blocks correct it.
        (wait_ms >= longest).then(|| (wait_ms - longest).min(BACKLOG_MS).max(block_ms))
    }

    /// Whether a backlog is the only reason why an own trx with this arrival still waits: there is
    /// a backlog, and the group has not ordered any own trx that arrived much later.
    pub fn explains(&self, now: Time, came: Arrival) -> bool {
        came.at.after(RESEND_MS) > self.latest && self.rate(now).is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::START;

    const KIB: usize = 1024;

    /// Blocks every half second, each with so many KiB of own trxs, while `offered` KiB come between two; what
    /// [`Pace::full`] refuses does not wait. Returns how many KiB wait after each block.
    fn play(
        pace: &mut Pace,
        now: &mut Time,
        blocks: usize,
        block: usize,
        offered: usize,
    ) -> Vec<usize> {
        let mut left = Vec::new();
        let mut queue: VecDeque<Arrival> = VecDeque::new();
        for _ in 0..blocks {
            for _ in 0..offered {
                if pace.full(*now).is_none() {
                    let came = pace.arrival(*now);
                    pace.add(came, KIB);
                    queue.push_back(came);
                }
            }
            *now = now.after(500);
            for came in queue.drain(..block.min(queue.len())) {
                pace.remove(came, KIB);
                pace.ordered(came, KIB);
            }
            pace.note_block(*now);
            left.push(queue.len());
        }
        left
    }

    #[test]
    fn a_backlog_takes_two_seconds_to_order() {
        let (mut pace, mut now) = (Pace::default(), START);
        let left = play(&mut pace, &mut now, 40, 200, 600);
        assert!(left.iter().all(|kib| *kib <= 1_200), "{left:?}");
        // Four blocks, of which one has just been made.
        assert!(left[10..].iter().all(|kib| (550..=650).contains(kib)), "{left:?}");
        assert!(pace.full(now).is_none(), "there is room after a block");
    }

    #[test]
    fn one_late_and_small_block_sends_no_client_away_for_long() {
        let (mut pace, now) = (Pace::default(), START.after(1_500));
        let came = pace.arrival(START);
        pace.add(came, 1_000 * KIB);
        pace.note_block(START);
        pace.remove(came, 50 * KIB);
        pace.ordered(came, 50 * KIB);
        pace.note_block(now);
        assert_eq!(pace.full(now), Some(BACKLOG_MS));
    }

    #[test]
    fn whatever_blocks_can_take_is_accepted() {
        for offered in [1, 100, 199] {
            let (mut pace, mut now) = (Pace::default(), START);
            play(&mut pace, &mut now, 20, 200, offered);
            assert!(pace.full(now).is_none());
            // A sudden load, of which nobody knows yet how fast it is ordered.
            for _ in 0..10_000 {
                let came = pace.arrival(now);
                pace.add(came, KIB);
            }
            assert!(pace.full(now).is_none());
        }
    }

    #[test]
    fn a_group_that_stands_still_has_no_pace() {
        let (mut pace, mut now) = (Pace::default(), START);
        play(&mut pace, &mut now, 20, 200, 600);
        let came = pace.arrival(now);
        pace.add(came, 1_000 * KIB);
        assert!(pace.full(now).is_some());
        assert!(pace.explains(now, came));
        let later = now.after(STANDSTILL_MS + 1);
        assert!(pace.full(later).is_none());
        assert!(!pace.explains(later, came));
    }

    #[test]
    fn a_computer_that_has_slept_refuses_nothing_for_that() {
        let (mut pace, mut now) = (Pace::default(), START);
        play(&mut pace, &mut now, 20, 200, 600);
        now = now.after(3_600_000);
        pace.note_block(now);
        assert!(pace.full(now).is_none());
        play(&mut pace, &mut now, 20, 200, 600);
        assert!(pace.full(now).is_none_or(|wait| wait < 1_000));
    }
}
