//! Finds out whether the ledger of a `poa` or `bft` group ends before a block that the node knows to exist.

use quorate_ledger::chain::seed::Seed;
use quorate_replica::blocks::seen::{Offered, Seen};

use super::omissions::Omitted;
use crate::groups::blocks::Group;

/// The blocks that a complete ledger reaches.
#[derive(Clone, Copy)]
pub struct Expected {
    /// The last block that this node has had. An earlier backup may contain it.
    seen: u64,
    /// Whether a peer has proved that it can send the blocks up to `seen`.
    is_offered: bool,
    /// The block of the anchor in the seed. A node that has just joined has never had it.
    seed: u64,
}

impl Expected {
    /// Call this before reading the ledger's head. `running` is the group if it is open.
    pub fn of(running: Option<&Group>, seen: Option<Seen>, seed: &Seed) -> Self {
        let seed = seed.anchor.map_or(0, |anchor| anchor.head.0);
        let Some(group) = running else {
            return Self { seen: seen.map_or(0, |it| it.anchor.head.0), is_offered: false, seed };
        };
        // A busy group records its anchor a moment before it publishes that head, so comparing the two would be a race.
        let regaining = group.live().status.regaining;
        Self {
            seen: regaining.map_or(0, |it| it.block.0),
            is_offered: regaining.is_some_and(|it| it.offered == Offered::SamePast),
            seed,
        }
    }

    /// The last block that the ledger must have.
    fn block(self) -> u64 {
        self.seen.max(self.seed)
    }

    /// The omission for the detached values, if a ledger with this head may not list all of them.
    pub fn unlisted(self, head: u64) -> Option<Omitted> {
        let has_lost_blocks = head < self.seen;
        (head < self.block()).then_some(Omitted::UnlistedDetached { has_lost_blocks })
    }

    /// What a ledger with this head is missing. `head` is `None` if the node has no ledger.
    pub fn omission(self, head: Option<u64>) -> Option<Omitted> {
        if head.unwrap_or(0) < self.seen && !self.is_offered {
            return Some(Omitted::LostBlocks { head, seen: self.seen });
        }
        head.is_none_or(|head| head < self.block()).then_some(Omitted::UnfetchedBlocks { head })
    }
}

#[cfg(test)]
mod tests {
    use super::Expected;

    #[test]
    fn only_blocks_that_the_node_has_had_and_no_peer_offers_are_fatal() {
        for (seen, is_offered, seed, head, is_fatal) in [
            (9, false, 3, Some(9), None),
            (0, false, 0, Some(0), None),
            (9, false, 3, Some(8), Some(true)),
            (9, false, 3, None, Some(true)),
            (9, true, 3, Some(8), Some(false)),
            (0, false, 3, Some(2), Some(false)),
            (0, false, 0, None, Some(false)),
        ] {
            let omission = Expected { seen, is_offered, seed }.omission(head);
            assert_eq!(omission.as_ref().map(super::Omitted::is_fatal), is_fatal, "{omission:?}");
        }
    }

    #[test]
    fn a_peer_that_offers_the_blocks_does_not_vouch_for_the_detached_values() {
        let is_fatal = |seen, head| {
            Expected { seen, is_offered: true, seed: 3 }.unlisted(head).map(|it| it.is_fatal())
        };
        assert_eq!(
            [is_fatal(9, 8), is_fatal(0, 2), is_fatal(9, 9)],
            [Some(true), Some(false), None]
        );
    }
}
