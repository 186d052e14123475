//! Detects that whoever chooses the trxs to order leaves one out.

use crate::limits::OVERTAKEN_BLOCKS;

use quorate_consensus::image::Image;

/// Follows the oldest trx that waits. Places are those in the pool's order.
#[derive(Clone, Debug, Default, Image)]
pub struct Fairness {
    /// The highest place of a trx that was ordered since the last block was noted.
    taken: u64,
    oldest: u64,
    /// How many blocks have taken a later trx and left the oldest one waiting.
    overtaken: u32,
}

impl Fairness {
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
        let oldest = oldest.unwrap_or(u64::MAX);
        if oldest != self.oldest {
            (self.oldest, self.overtaken) = (oldest, 0);
        }
        self.overtaken = self.overtaken.saturating_add(u32::from(taken > oldest));
    }

    /// Whether more than one block has taken later trxs than the oldest one.
    pub const fn is_overtaken(&self) -> bool {
        self.overtaken > 1
    }

    /// Whether [`OVERTAKEN_BLOCKS`] blocks have taken later trxs than the oldest one.
    pub const fn is_broken(&self) -> bool {
        self.overtaken >= OVERTAKEN_BLOCKS
    }
}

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
}
