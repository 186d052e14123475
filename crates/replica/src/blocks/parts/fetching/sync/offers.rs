//! Chooses among the certified states that single peers offer (BST-6).
//!
//! A peer can name false segments for a true header, which shows only after the download. So each peer gets one
//! try, and no state counts that is much larger than the smallest one on offer.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use quorate_consensus::image::Image;
use quorate_ledger::state::checkpoint::{Checkpoint, SEGMENT};

use crate::api::PeerRef;
use crate::limits::MAX_OFFERING_PEERS;

/// The latest state of each peer; `None` if a download from the peer has failed.
#[derive(Default, Image)]
pub(super) struct PeerOffers(BTreeMap<PeerRef, Option<Checkpoint>>);

impl PeerOffers {
    /// Notes a state whose header has been verified.
    pub(super) fn add(&mut self, peer: &PeerRef, checkpoint: Checkpoint) {
        if self.0.get(peer).map_or(self.0.len() < MAX_OFFERING_PEERS, Option::is_some) {
            self.0.insert(peer.clone(), Some(checkpoint));
        }
    }

    /// Ignores these peers from now on.
    pub(super) fn exclude(&mut self, peers: &[PeerRef]) {
        self.0.extend(peers.iter().map(|peer| (peer.clone(), None)));
    }

    /// Whether a state has at most about twice the size of every other one on offer.
    pub(super) fn is_plausible(&self, checkpoint: &Checkpoint) -> bool {
        let size = checkpoint.segments.size();
        self.0.values().flatten().all(|other| size <= 2 * other.segments.size() + SEGMENT as u64)
    }

    /// The latest plausible state, with the peers that offer it.
    pub(super) fn best(&self) -> Option<(Checkpoint, Vec<PeerRef>)> {
        let plausible = self.0.values().flatten().filter(|offer| self.is_plausible(offer));
        let best = plausible.max_by_key(|offer| (offer.block, Reverse(offer.segments.size())))?;
        Some((best.clone(), self.holders(best).cloned().collect()))
    }

    /// The peers that offer this state.
    pub(super) fn holders(&self, state: &Checkpoint) -> impl Iterator<Item = &PeerRef> {
        let offers = self.0.iter().filter(move |(_, offer)| offer.as_ref() == Some(state));
        offers.map(|(peer, _)| peer)
    }

    pub(super) fn has_answered(&self, peer: &PeerRef) -> bool {
        self.0.contains_key(peer)
    }
}

#[cfg(test)]
mod tests {
    use quorate_crypto::hash::Digest;
    use quorate_ledger::encoding::ids::BlockId;
    use quorate_ledger::state::checkpoint::Segments;

    use super::*;
    use crate::testing::peer;

    #[test]
    fn an_oversized_state_waits_until_the_smaller_ones_have_failed() {
        let state = |block, size| Checkpoint {
            block: BlockId(block),
            hash: Digest::default(),
            segments: Segments::of(&vec![0; size]),
        };
        let mut offers = PeerOffers::default();
        for (index, (block, size)) in [(8, 20), (4, 10), (9, 2 * SEGMENT)].into_iter().enumerate() {
            offers.add(&peer(index), state(block, size));
        }
        for index in 0..3 {
            let (state, peers) = offers.best().expect("an offer is left");
            assert_eq!(peers, [peer(index)]);
            offers.exclude(&peers);
            offers.add(&peer(index), state);
        }
        assert_eq!(offers.best(), None);
    }
}
