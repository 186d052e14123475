//! Detects that the leader leaves a trx out.
//!
//! A sender with a backlog of many blocks could give its trxs to the leader and the followers in different orders, and
//! so depose a correct leader. A follower therefore looks past another node's sender whose account gets a large part of
//! a block. The leader cannot bring that about for an account with few trxs. The follower also looks past the trxs
//! that JDG-11 excuses, but not past the other trxs of their senders. It never looks past a reserved trx, which waits
//! behind no backlog (RSV-4). JDG-12 and JDG-13 change only how long it follows a trx.

use std::collections::BTreeSet;

use quorate_consensus::image::Image;
use quorate_ledger::chain::block::Block;
use quorate_ledger::encoding::ids::TrxId;
use quorate_ledger::encoding::proto::Trx;
use quorate_ledger::mutants::{Mutant, mutated};

use super::{Pool, block_weight};
use crate::executor::CheckedTrx;
use crate::executor::order::Accounts;
use crate::limits::{BACKLOG_WEIGHT, MAX_AWAITED_TURNS, OVERTAKEN_BLOCKS};

impl Pool {
    /// Looks for the trx to follow after a block with this timestamp, in nanoseconds.
    pub(super) fn follow_oldest(&mut self, time_ns: i64) {
        let is_waiting = self.order.contains_key(&self.fairness.oldest);
        if !is_waiting {
            self.fairness.excused.clear();
        }
        // An older trx whose excuse ends must not restart the count for the followed one.
        let first = if is_waiting { self.fairness.oldest } else { 0 };
        let oldest = self.order.range(first..).find(|(_, id)| {
            let trx = &self.entries[id].trx.trx;
            let is_excused =
                self.fairness.excused.contains(&trx.sender_pubkey) || self.fairness.is_rationed(id);
            !trx.is_expired(time_ns) && (!is_excused || self.is_reserved(id))
        });
        self.fairness.note_block(oldest.map(|(place, _)| *place));
    }

    /// The followed trx, if it still waits.
    pub(super) fn followed(&self) -> Option<TrxId> {
        self.order.get(&self.fairness.oldest).copied()
    }

    /// The followed trx, if more blocks have overtaken it than the ways of gossip explain.
    #[must_use]
    pub fn overtaken(&self) -> Option<&CheckedTrx> {
        let id = self.order.get(&self.fairness.oldest).filter(|_| self.fairness.overtaken > 1)?;
        self.get(id)
    }

    /// Whether blocks leave a trx out, although they take many that came later.
    #[must_use]
    pub const fn leaves_out(&self) -> bool {
        self.fairness.is_broken()
    }

    /// Looks past the sender of the overtaken trx, if the block that was just noted shows a backlog of its account.
    pub fn excuse_backlog(&mut self, block: &Block, accounts: &mut Accounts<'_>) {
        let is_excusable = |trx: &&CheckedTrx| !self.is_own(&trx.id) && !self.is_reserved(&trx.id);
        let Some(trx) = self.overtaken().filter(is_excusable) else { return };
        let account = accounts.of(&trx.sender);
        let weight = |trx: &Trx| block_weight(trx.data.len(), trx.item_count());
        if accounts.trxs_of(account, &block.trxs).map(weight).sum::<usize>() >= BACKLOG_WEIGHT {
            let sender = trx.trx.sender_pubkey.clone();
            self.fairness.excused.insert(sender);
            self.fairness.restart();
        }
    }
}

/// JDG-12: for how many blocks a follower lets a trx wait.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Image)]
pub struct Patience {
    /// The blocks that have served a starving account while the trx has waited.
    turns: u32,
}

impl Patience {
    /// Takes a block that has served a starving account.
    pub fn await_turn(&mut self) {
        if !mutated(Mutant::AwaitedTurnsCount) {
            self.turns = (self.turns + 1).min(MAX_AWAITED_TURNS);
        }
    }

    /// The number of blocks. Only every second epoch is a turn (RAT-4).
    #[must_use]
    pub const fn blocks(self) -> u32 {
        OVERTAKEN_BLOCKS + 2 * self.turns
    }
}

/// Follows the oldest trx that waits. Places are those in the pool's order.
#[derive(Clone, Debug, Default, Image)]
pub struct Fairness {
    /// The highest place of a trx that was ordered since the last block was noted.
    taken: u64,
    /// The [`OVERTAKEN_BLOCKS`] highest values that `taken` has had for a block, in descending order.
    highest_taken: Vec<u64>,
    oldest: u64,
    /// How many blocks have taken a later trx and left the oldest one waiting.
    overtaken: u32,
    pub(super) patience: Patience,
    /// The senders whose ordinary trxs do not count as the oldest, until the followed trx has left the pool.
    excused: BTreeSet<String>,
    /// JDG-11: the trxs that do not count as the oldest after the block that is noted next.
    rationed: BTreeSet<TrxId>,
}

impl Fairness {
    /// JDG-11: sets the trxs that the block that is noted next excuses.
    pub fn excuse_rationed(&mut self, trxs: BTreeSet<TrxId>) {
        self.rationed = trxs;
    }

    /// JDG-11: whether a trx is among those that were last excused.
    pub fn is_rationed(&self, id: &TrxId) -> bool {
        self.rationed.contains(id)
    }

    /// The place below which each waiting trx has been overtaken by so many blocks, from 1 to [`OVERTAKEN_BLOCKS`].
    pub fn overtaken_below(&self, blocks: u32) -> u64 {
        self.highest_taken.get(blocks as usize - 1).copied().unwrap_or(0)
    }

    /// Forgets the blocks that have overtaken the followed trx.
    pub const fn restart(&mut self) {
        self.overtaken = 0;
    }

    /// Notes that the trx at this place is in the block that is noted next.
    pub fn take(&mut self, place: u64) {
        self.taken = self.taken.max(place);
    }

    /// Notes that the trx at this place has left the pool without a block.
    pub const fn discard(&mut self, place: u64) {
        if place == self.oldest {
            self.overtaken = 0;
        }
    }

    /// Notes a block after its trxs have been taken out. `oldest` is the lowest place of a waiting
    /// trx that can still be ordered.
    pub fn note_block(&mut self, oldest: Option<u64>) {
        let taken = std::mem::take(&mut self.taken);
        let rank = self.highest_taken.partition_point(|it| *it > taken);
        self.highest_taken.insert(rank, taken);
        self.highest_taken.truncate(OVERTAKEN_BLOCKS as usize);
        let oldest = oldest.unwrap_or(u64::MAX);
        if oldest != self.oldest {
            (self.oldest, self.overtaken, self.patience) = (oldest, 0, Patience::default());
        }
        self.overtaken = self.overtaken.saturating_add(u32::from(taken > oldest));
    }

    /// Whether more blocks have taken later trxs than the oldest one can be expected to wait for.
    pub const fn is_broken(&self) -> bool {
        self.overtaken >= self.patience.blocks()
    }
}

#[cfg(test)]
mod excuse_tests;

#[cfg(test)]
mod tests {
    use super::{Fairness, OVERTAKEN_BLOCKS};

    #[test]
    fn a_backlog_in_order_is_fair_and_a_trx_left_out_is_not() {
        let mut fair = Fairness::default();
        for place in 1..100 {
            fair.take(place);
            fair.note_block(Some(place + 1));
            assert!(!fair.is_broken());
        }
        for place in 101..101 + u64::from(OVERTAKEN_BLOCKS) {
            assert!(!fair.is_broken());
            fair.take(place);
            fair.note_block(Some(100));
        }
        assert!(fair.is_broken());
        fair.take(100);
        fair.note_block(None);
        assert!(!fair.is_broken(), "it is ordered");
    }

    #[test]
    fn only_blocks_with_later_trxs_overtake_a_place() {
        let mut fair = Fairness::default();
        for place in [9, 1, 5, 2] {
            fair.take(place);
            fair.note_block(None);
        }
        assert_eq!([1, 2, 3, 4, 5].map(|blocks| fair.overtaken_below(blocks)), [9, 5, 2, 1, 0]);
    }
}
