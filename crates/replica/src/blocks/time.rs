//! The bounds on the time of blocks in `bft` consortia of revision 1, whose rules, expiry and reads of the past rest on it.
//!
//! Voters enforce them, and the executor does not: a block that was timely once must replay at any later time.
//!
//! | line | rule |
//! |---|---|
//! | TIM-1 | A proposal is *timely* for a voter if its block's time is at most [`MAX_BEHIND_MS`] before the proposal began to arrive, later than every head that the voter has signed, and at most [`MAX_AHEAD_MS`] ahead of its clock or else the parent's. A late link or a busy node moves the arrival back by [`MAX_FLOW_WAIT_MS`] at most, and no arrival counts as earlier than [`MAX_TIMEOUT_MS`] before the vote. |
//! | TIM-2 | A voter holds a proposal back until its core would vote for it, and then until it is timely or [`vouchers`] others have voted for it. It accuses nobody and asks for no other leader, because its own clock may be the wrong one. The usual timer replaces a leader that gets too few votes. |
//! | TIM-3 | A voter does not judge a value again that it has voted for, or that binds the leader of a committee with `f > 0`. |
//! | TIM-4 | A signed head promises that its producer takes no block of that time or an earlier one. So its time is [`HEAD_MARGIN_MS`] behind the clock, and before that of its block while a trx waits at the producer or it knows of votes for the next block. Readers can thus make it refuse a proposal that was made before the trx arrived, and no later one. A producer that starts counts every such time as promised. |
//! | TIM-5 | With `f = 0` one liar can offer a block that nobody has decided (BLK-6). A voter takes it only if TIM-2 allows that, if it has accepted that very block, or if it has lost its votes. |
//! | TIM-6 | A leader halves its proposals with each doubling of the timeout after the second, so that they arrive in time on any link. |
//!
//! [`MAX_FLOW_WAIT_MS`]: crate::limits::MAX_FLOW_WAIT_MS
//! [`HEAD_MARGIN_MS`]: crate::limits::HEAD_MARGIN_MS

use quorate_consensus::committee::Committee;
use quorate_consensus::core::Time;
use quorate_consensus::limits::MAX_TIMEOUT_MS;
use quorate_ledger::chain::view::View;
use quorate_ledger::governance;
use quorate_ledger::mutants::{Mutant, mutated};
use quorate_ledger::state::Maps;

use crate::blocks::parts::nanoseconds;
use crate::limits::{MAX_AHEAD_MS, MAX_BEHIND_MS};

/// Whether these rules hold in a group with this view and state.
#[must_use]
pub fn is_bounded(view: &View, state: &dyn Maps) -> bool {
    view.protocol.elects_committees()
        && governance::revision(state).bounds_time()
        && governance::is_closed(state)
}

/// TIM-2: how many others must have voted for a proposal before a voter follows them against its own clock.
///
/// They are a majority, so a minority of clocks never sets the time. They are also more than the `f` faulty producers and
/// the `f` that a quorum of signed heads leaves out, so one of them has kept the promise of those heads.
#[must_use]
pub fn vouchers(committee: Committee) -> usize {
    (committee.size() / 2).max(2 * committee.faulty()) + 1
}

/// What a voter compares the time of a proposal with.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Bounds {
    /// The machine's clock.
    pub(crate) now: Time,
    /// The time of the block before, or of an earlier one, in nanoseconds.
    pub(crate) parent_ns: i64,
    /// The latest time of a head that the voter may have signed.
    pub(crate) promised: Time,
}

impl Bounds {
    /// TIM-1, for a proposal that began to arrive `waited_ms` ago.
    pub(crate) fn is_timely(self, proposed_ns: i64, waited_ms: u64) -> bool {
        let block_ns = proposed_ns.max(self.parent_ns);
        let earliest = self.now.before(waited_ms.min(MAX_TIMEOUT_MS) + MAX_BEHIND_MS);
        let lags = block_ns < nanoseconds(earliest) || block_ns <= nanoseconds(self.promised);
        let latest_ns = nanoseconds(self.now.after(MAX_AHEAD_MS)).max(self.parent_ns);
        block_ns <= latest_ns && (!lags || mutated(Mutant::GovernTimeLags))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_is_judged_by_the_arrival_the_parent_and_the_signed_heads() {
        let ns = |seconds: u64| nanoseconds(Time(seconds * 1_000));
        let usual = Bounds { now: Time(1_000_000), parent_ns: ns(1), promised: Time(0) };
        let (signed, ahead) =
            (Bounds { promised: Time(999_000), ..usual }, Bounds { parent_ns: ns(5_000), ..usual });
        for (bounds, waited_ms, first, last) in [
            (usual, 0, ns(990), ns(1_010)),
            (usual, 40_000, ns(950), ns(1_010)),
            (usual, u64::MAX, ns(930), ns(1_010)),
            (signed, 40_000, ns(999) + 1, ns(1_010)),
        ] {
            let found =
                [first - 1, first, last, last + 1].map(|it| bounds.is_timely(it, waited_ms));
            assert_eq!(found, [false, true, true, false], "{bounds:?} after {waited_ms} ms");
        }
        let found = [0, ns(5_000), ns(5_000) + 1].map(|time| ahead.is_timely(time, 0));
        assert_eq!(found, [true, true, false], "the block keeps the time of its parent");
    }

    #[test]
    fn one_other_producer_never_overrules_a_clock() {
        assert_eq!([2, 3, 4, 5, 6, 7].map(|n| vouchers(Committee::new(n))), [2, 2, 3, 3, 4, 5]);
    }
}
