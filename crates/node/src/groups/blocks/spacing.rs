//! Decides how long a busy node collects small work, so that several callers share its fixed costs.
//!
//! A batch of trxs costs a signature, a sync, and a check at every producer. A batch of small detached values costs a
//! sync at two nodes. Blocks grow with the load by themselves, but these batches do not: each is done long before the
//! next block.

use std::time::Duration;

use quorate_ledger::encoding::ids::BlockId;
use quorate_replica::limits::{BUSY_POOL, GOSSIP_PAUSE_MS};

/// The shortest spacing. An earlier batch would only wait for the end of the gossip's pause.
pub(super) const SHORTEST: Duration = Duration::from_millis(GOSSIP_PAUSE_MS);
/// So many trxs or values share the fixed costs of a batch well enough.
pub(super) const WELL_SHARED: usize = 32;
/// The longest spacing, which bounds what one stalled turn adds to later writes.
const LONGEST: Duration = Duration::from_millis(150);

/// Follows the longest turn of a group's thread between two blocks, which usually executes the block.
///
/// A write lasts several such turns, so one more half hardly delays it. The time between blocks would be a worse
/// measure, because distance also lengthens it while the processors idle.
#[derive(Default)]
pub(super) struct Spacing {
    head: u64,
    longest_before_head: Duration,
    longest_since_head: Duration,
    is_busy: bool,
}

impl Spacing {
    /// Notes a turn, after which the ledger has this head and the pool has so many trxs.
    pub fn note_turn(&mut self, took: Duration, head: BlockId, pool: usize) {
        self.is_busy = pool >= BUSY_POOL;
        self.longest_since_head = self.longest_since_head.max(took);
        if std::mem::replace(&mut self.head, head.0) != head.0 {
            self.longest_before_head = std::mem::take(&mut self.longest_since_head);
        }
    }

    /// The time from one batch to the next. `None` while few trxs wait for blocks.
    pub fn current(&self) -> Option<Duration> {
        self.is_busy.then(|| (self.longest_before_head / 2).clamp(SHORTEST, LONGEST))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_busy_node_waits_and_only_the_last_block_counts() {
        let mut spacing = Spacing::default();
        let mut after_turn = |took_ms, head, pool| {
            spacing.note_turn(Duration::from_millis(took_ms), BlockId(head), pool);
            spacing.current()
        };
        assert_eq!(after_turn(120, 0, BUSY_POOL), Some(SHORTEST));
        assert_eq!(after_turn(1, 1, BUSY_POOL), Some(Duration::from_millis(60)));
        assert_eq!(after_turn(1, 1, BUSY_POOL - 1), None);
        assert_eq!(after_turn(9_000, 2, BUSY_POOL), Some(LONGEST));
        assert_eq!(after_turn(1, 3, BUSY_POOL), Some(SHORTEST));
    }
}
