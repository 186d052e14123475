//! What a node asks its peers for.
//!
//! The fetchers do not know each other, and none changes the ledger. All ask through an
//! [`Asker`](crate::blocks::asker::Asker), and each checks the answers in its own way:
//!
//! | fetcher | asks for | an answer counts if |
//! |---|---|---|
//! | [`sync`] | the genesis documents, then blocks | the founder has signed them, or the view has certified them |
//! | [`sync`] | a state in place of old blocks | `f + 1` producers name it, or a certified header has its root |
//! | [`earlier_ids`] | the ids of the trxs before that state | `f + 1` producers have signed their digest |
//! | [`backfill`] | the hashes of all blocks, in tiles | they lead to the root in a certified header |
//! | [`keys`] | generations of the group's key | the state commits to them |
//! | [`seen`] | after a loss, the hashes of the blocks that this node has had | they lead to its own anchor |
//! | [`heads`] | the producers' heads, for a fresh read | its producer has signed it with the caller's nonce |

pub(crate) mod backfill;
mod earlier_ids;
mod heads;
mod keys;
pub(crate) mod seen;
mod sync;

use quorate_consensus::core::Time;
use quorate_consensus::image::Image;

use super::local::Local;
use super::{Out, earliest};
use crate::api::PeerRef;
use crate::blocks::wire::Inbound;
use backfill::Backfill;
use earlier_ids::IdFetch;
use heads::FreshHeads;
use keys::KeyFetch;
use seen::SeenFetch;
use sync::Syncer;

/// The fetchers of a replica.
#[derive(Image)]
pub(crate) struct Fetching {
    pub(crate) sync: Syncer,
    pub(crate) ids: IdFetch,
    pub(crate) history: Backfill,
    pub(crate) keys: KeyFetch,
    pub(crate) heads: FreshHeads,
    pub(crate) seen: SeenFetch,
}

impl Fetching {
    pub(crate) fn new(local: &Local) -> Self {
        Self {
            sync: Syncer::new(local.now, &local.config, local.chain()),
            ids: IdFetch::default(),
            history: Backfill::default(),
            keys: KeyFetch::default(),
            heads: FreshHeads::default(),
            seen: SeenFetch::new(local),
        }
    }

    /// Begins anew after the head, because the ledger has got its genesis documents or a downloaded state.
    pub(crate) fn follow(&mut self, local: &Local) {
        self.sync = Syncer::new(local.now, &local.config, local.chain());
        self.history = Backfill::default();
    }

    /// A peer has connected, and may have what this node lacks.
    pub(crate) fn met(&mut self, local: &Local, peer: &PeerRef, out: &mut Out) {
        if self.keys.is_asking() {
            self.keys.suggest(local.now, peer);
        }
        self.sync.met(peer, local.head_id(), out);
    }

    /// DOR-4: whether this node takes a packet also from a peer that it does not know as a member.
    pub(crate) fn wants<M>(&self, local: &Local, inbound: &Inbound<M>) -> bool {
        match inbound {
            Inbound::Keys(_) => self.keys.is_asking(),
            _ => local.chain().is_some_and(|chain| self.sync.wants(&local.config, chain, inbound)),
        }
    }

    /// When the next question is due. [`Syncer::wake`] is left out, because it depends on the ordering, and so is
    /// [`SeenFetch::wake`], which counts only before the anchor.
    pub(crate) fn wake(&self) -> Option<Time> {
        earliest([self.ids.wake(), self.history.wake(), self.keys.wake(), self.heads.wake()])
    }
}
