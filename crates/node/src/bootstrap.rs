//! The bootstrap node: a Kademlia server that many nodes know, and `GET /api/v1/node`.
//!
//! It hosts no groups and subscribes to none. It stores provider records and tells nodes the
//! addresses of others. It is started like any other node, with [`crate::NodeKind::Bootstrap`].

use quorate_p2p::Settings;

/// A bootstrap node accepts at least so many peers, because new nodes of all groups ask it first.
const MIN_PEERS: u32 = 1000;

/// The network settings of a bootstrap node, from those of a full one.
pub(crate) fn settings(full: Settings) -> Settings {
    Settings { max_peers: full.max_peers.max(MIN_PEERS), ..full }
}
