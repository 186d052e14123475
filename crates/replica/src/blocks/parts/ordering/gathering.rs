//! Lets a leader wait for the callers that its last block has answered, where that orders more writes a second.
//!
//! Callers that each wait for their answer fall into two crowds, which take turns: one is in a block while the other
//! returns. One crowd needs half the blocks, but nothing is ordered while it returns. That pays if a block costs more
//! than the return, as on small machines. The leader cannot calculate that, so it tries both ways, unless it
//! [follows the crowds](super::overlap).
//!
//! | line | rule |
//! |---|---|
//! | RHY-4 | After a block that has [`GATHERED_ITEMS`] items, alone and with the pool, a leader may wait until seven eighths as many have arrived. It waits at most as long as the block has taken, and at most [`MAX_GATHERING_MS`]. |
//! | RHY-5 | Now and then it takes the other way for [`WINDOW`] blocks, and keeps the one that was faster in the last trials. It stops waiting if the items often do not come, as under a load that does not depend on answers. |

use quorate_consensus::core::Time;
use quorate_consensus::image::Image;

use crate::limits::{GATHERED_ITEMS, MAX_GATHERING_MS};

/// The blocks over which a leader measures a rate.
const WINDOW: u64 = 12;
/// So many waits in vain within a window end the waiting.
const MISSES: u64 = 3;
/// Waiting delays some writes, so it must be faster by so many percent.
const LEAST_GAIN: i64 = 4;
/// A trial counts with at most so many percent, because a stalled disk can spoil one.
const MOST_GAIN: i64 = 30;
/// A way that wins its trials is tried again after twice as many windows, up to two to this power.
const CONFIDENT: u32 = 4;

#[derive(Default, Image)]
struct Window {
    began: Time,
    blocks: u64,
    items: u64,
    misses: u64,
}

/// What a leader knows about its callers.
#[derive(Default, Image)]
pub(super) struct Gathering {
    waits: bool,
    /// The items that it wants in its pool, and how long it waits for them.
    awaited: Option<(usize, Time)>,
    last_block: Time,
    window: Window,
    /// During a trial: the items a second of the other way.
    to_beat: Option<u64>,
    /// By how many percent waiting was faster, smoothed over the trials.
    gain: Option<i64>,
    /// How many trials in a row the present way has won.
    wins: u32,
    /// The windows before the next trial.
    until_trial: u64,
}

impl Gathering {
    /// Takes a certified block with so many `items`, which this leader has proposed at `proposed`. The pool has `waiting` others.
    pub(super) fn note_block(
        &mut self,
        (proposed, now): (Time, Time),
        items: usize,
        waiting: usize,
    ) {
        let has_idled =
            proposed > self.last_block.after(2 * MAX_GATHERING_MS) || now < self.last_block;
        self.last_block = now;
        if has_idled {
            self.window = Window { began: proposed, ..Window::default() };
        }
        self.window.blocks += 1;
        self.window.items += items as u64;
        if self.window.blocks == WINDOW || self.window.misses == MISSES {
            self.end_window(now);
        }
        let longest = now.0.saturating_sub(proposed.0).min(MAX_GATHERING_MS);
        let waits = self.waits_after(items) && GATHERED_ITEMS.contains(&(waiting + items));
        self.awaited = waits.then(|| (waiting + items - items / 8, now.after(longest)));
    }

    /// Whether the leader will wait for the callers of a block with so many items.
    pub(super) fn waits_after(&self, items: usize) -> bool {
        self.waits && GATHERED_ITEMS.contains(&items)
    }

    /// When the next proposal is due, with so many items in the pool.
    pub(super) fn due(&self, now: Time, waiting: usize) -> Time {
        match self.awaited {
            // A clock that was set back must not prolong the wait.
            Some((items, until)) if waiting < items && now >= self.last_block => until.max(now),
            _ => now,
        }
    }

    /// Takes a proposal from a pool with so many items.
    pub(super) fn note_proposal(&mut self, waiting: usize) {
        self.window.misses +=
            u64::from(self.awaited.take().is_some_and(|(items, _)| waiting < items));
    }

    fn end_window(&mut self, now: Time) {
        let next = Window { began: now, ..Window::default() };
        let Window { began, blocks, items, misses } = std::mem::replace(&mut self.window, next);
        let rate =
            if misses < MISSES { items * 1000 / now.0.saturating_sub(began.0).max(1) } else { 0 };
        match self.to_beat.take() {
            Some(other) => {
                let [with, without] =
                    if self.waits { [rate, other] } else { [other, rate] }.map(u64::cast_signed);
                let measured =
                    ((with - without) * 100 / without.max(1)).clamp(-MOST_GAIN, MOST_GAIN);
                let gain =
                    *self.gain.insert(self.gain.map_or(measured, |gain| (2 * gain + measured) / 3));
                let tried = std::mem::replace(&mut self.waits, gain >= LEAST_GAIN);
                self.wins = if self.waits == tried { 0 } else { (self.wins + 1).min(CONFIDENT) };
                self.until_trial = 1 << self.wins;
            }
            None if misses == MISSES => {
                (self.waits, self.gain, self.wins, self.until_trial) = (false, None, 0, 0);
            }
            None if self.until_trial > 0 => self.until_trial -= 1,
            None if GATHERED_ITEMS.contains(&((items / blocks) as usize)) => {
                (self.waits, self.to_beat) = (!self.waits, Some(rate));
            }
            None => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::VecDeque;

    use super::*;

    /// A block takes `block_ms`, and a millisecond for each 16 items. Its callers return in the second half of `return_ms`.
    #[derive(Clone, Copy)]
    struct Costs {
        block_ms: u64,
        return_ms: u64,
    }

    /// Orders `arrivals`, and with `costs.return_ms` those of returning callers, for a minute. Returns the items that it
    /// has ordered, and the sum of their latencies.
    fn run(costs: Costs, may_wait: bool, mut arrivals: VecDeque<(u64, usize)>) -> (u64, u64) {
        let (mut leader, mut now, mut sums) = (Gathering::default(), 0, (0, 0));
        while now < 60_000 {
            let come = arrivals.iter().take_while(|(at, _)| *at <= now).count();
            let items = arrivals.range(..come).map(|(_, items)| items).sum();
            if items == 0 || (may_wait && leader.due(Time(now), items) > Time(now)) {
                now += 1;
                continue;
            }
            leader.note_proposal(items);
            let end = now + costs.block_ms + items as u64 / 16;
            for (at, items) in arrivals.drain(..come) {
                sums = (sums.0 + items as u64, sums.1 + (end - at) * items as u64);
            }
            let waiting = arrivals.iter().take_while(|(at, _)| *at <= end).map(|(_, items)| items);
            leader.note_block((Time(now), Time(end)), items, waiting.sum());
            if costs.return_ms > 0 {
                arrivals.extend(
                    (1..=items).map(|it| {
                        (end + costs.return_ms * (items + it) as u64 / 2 / items as u64, 1)
                    }),
                );
                arrivals.make_contiguous().sort_unstable();
            }
            now = end;
        }
        sums
    }

    /// The rate of 256 callers with the rule, over that without it.
    fn gain(costs: Costs) -> f64 {
        let [with, without] = [true, false].map(|it| run(costs, it, [(0, 128), (1, 128)].into()).0);
        with as f64 / without as f64
    }

    #[test]
    fn callers_share_a_block_where_blocks_are_dear() {
        for (block_ms, return_ms) in [(25, 10), (160, 45)] {
            let gain = gain(Costs { block_ms, return_ms });
            assert!(gain > 1.2, "{block_ms} ms: {gain}");
        }
    }

    #[test]
    fn callers_lose_next_to_nothing_where_blocks_are_cheap_or_they_are_slow() {
        for (block_ms, return_ms) in [(1, 5), (3, 7), (25, 30), (25, 300)] {
            let gain = gain(Costs { block_ms, return_ms });
            assert!(gain > 0.98, "{block_ms} and {return_ms} ms: {gain}");
        }
    }

    #[test]
    fn a_steady_stream_keeps_its_latency() {
        let costs = Costs { block_ms: 25, return_ms: 0 };
        let stream = VecDeque::from_iter((0..60_000).map(|at| (at, 3)));
        let [with, without] = [true, false].map(|it| run(costs, it, stream.clone()));
        let ratio = (with.1 as f64 / with.0 as f64) / (without.1 as f64 / without.0 as f64);
        assert!(ratio < 1.05, "{ratio}");
    }

    #[test]
    fn a_clock_that_is_set_back_ends_the_wait() {
        let mut leader = Gathering { waits: true, ..Gathering::default() };
        leader.note_block((Time(1_000), Time(5_000)), 64, 0);
        assert_eq!(leader.due(Time(5_000), 1), Time(5_000 + MAX_GATHERING_MS));
        assert_eq!(leader.due(Time(2_000), 1), Time(2_000));
    }
}
