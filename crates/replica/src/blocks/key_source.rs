//! Derives a producer's key of a small `bft` view, so that a backup from before the view has that key.
//!
//! A committee of up to three orders nothing without each of its producers, not even new keys for one of them. Larger
//! committees draw their keys and erase them. So do `poa` committees, whose shares of the joint key depend on the secrets
//! of all producers. `docs/develop/decisions/0012-the-keystore-keeps-small-committees.md` has the cost.

use std::sync::Arc;

use quorate_consensus::committee::Committee;
use quorate_consensus::image::Image;
use quorate_crypto::hash::Hasher;
use quorate_crypto::view::ViewKey;
use quorate_ledger::chain::view::{Protocol, View};

/// The secret from which one member derives its keys of the small views of one group.
#[derive(Clone, Image)]
pub struct KeySource([u8; 32]);

impl KeySource {
    /// The source with this secret, which all backups of the member's node must have.
    #[must_use]
    pub const fn new(secret: [u8; 32]) -> Self {
        Self(secret)
    }

    /// Whether the producers of such a view derive their keys. A protocol that elects committees needs no joint key.
    pub(crate) fn serves(protocol: Protocol, producers: usize) -> bool {
        protocol.elects_committees() && Committee::new(producers).faulty() == 0
    }

    /// The key of the view that the committee of `before` elects.
    pub(crate) fn for_election(&self, before: &View) -> ViewKey {
        let hasher = Hasher::new("quorate.view-key.election.v1").field(&self.0);
        ViewKey::from_seed(&hasher.u64(before.number.0).field(&before.parent.1.0).finish().0)
    }

    /// The key of the view that the consensus change with this request makes.
    pub(crate) fn for_change(&self, nonce: u64, req_id: &str) -> ViewKey {
        let hasher = Hasher::new("quorate.view-key.change.v1").field(&self.0);
        ViewKey::from_seed(&hasher.u64(nonce).field(req_id.as_bytes()).finish().0)
    }

    /// The member's key of the last of these views, if it has derived that key.
    pub(crate) fn of_last(&self, views: &[Arc<View>]) -> Option<ViewKey> {
        let [.., before, view] = views else { return None };
        let key = if view.req_id.is_empty() {
            self.for_election(before)
        } else {
            self.for_change(view.nonce, &view.req_id)
        };
        let public = key.public();
        let is_listed = view.producers.iter().any(|producer| producer.view_key == public);
        (is_listed && view.protocol.elects_committees()).then_some(key)
    }
}
