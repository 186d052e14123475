//! Nodes prove their identity to nodes whose ledger may not name them yet.
//!
//! If a node has joined while a member was down, the member does not know that node when it comes
//! back. If that node leads, the member would drop its messages for ever. So a node introduces
//! itself to every node to which it sends something and from which it hears nothing. The
//! introduction has its certificate by the service, and a proof that it has the key and belongs to
//! the peer that sends it.

use std::collections::BTreeMap;

use quorate_consensus::core::Time;
use quorate_consensus::image::Image;
use quorate_consensus::raft::NodeId;
use quorate_crypto::hash::sha256;

use super::{Member, row_key};
use crate::cft::api::PeerRef;
use crate::cft::keys::Keys;
use crate::cft::limits::INTRODUCE_MS;
use crate::cft::nodes::{REMOVED, digest};
use crate::cft::wire::{Introduction, Packet};

/// The nodes with which this node is in contact.
#[derive(Debug, Default, Image)]
pub(super) struct Contacts {
    /// When this node last heard each node of the ledger, or introduced itself to it.
    last: BTreeMap<NodeId, Time>,
    /// This node's introduction, which never changes.
    own: Option<Packet>,
}

impl<K: Keys> Member<K> {
    /// Notes that a node has sent something, so that it knows this node.
    pub(super) fn heard(&mut self, node: NodeId) {
        if self.log.nodes().head.contains_key(&node) {
            self.acquaintances.last.insert(node, self.now);
        }
        if self.log.nodes().is_pending(&node) {
            self.hear_applicant(node);
        }
    }

    /// Handles a new connection to a peer, which may have been restarted and forgotten this node.
    pub(super) fn connected(&mut self, peer: &PeerRef) {
        let nodes = self.log.nodes();
        self.acquaintances.last.retain(|node, _| nodes.peer(node).as_ref() != Some(peer));
    }

    /// The introduction to send to a node before anything else, if it needs one.
    pub(in crate::cft) fn introduction(&mut self, to: &NodeId) -> Option<Packet> {
        let now = self.now;
        let last = self.acquaintances.last.get(to);
        if last.is_some_and(|last| now < last.after(INTRODUCE_MS))
            || !self.log.nodes().head.contains_key(to)
        {
            return None;
        }
        self.acquaintances.last.insert(*to, now);
        let nodes = self.log.nodes();
        self.acquaintances.last.retain(|node, _| nodes.head.contains_key(node));
        if self.acquaintances.own.is_none() {
            let public_key = self.keys.public_key();
            let config = &self.config;
            let statement = Introduction::statement(config.group, &public_key, &config.peer);
            let proof = self.keys.prove(&statement);
            let certificate = self.keys.certificate().to_owned();
            let introduction = Introduction { public_key, certificate, proof };
            self.acquaintances.own = Some(Packet::Introduction(Box::new(introduction)));
        }
        self.acquaintances.own.clone()
    }

    /// Handles the introduction of a node. It is remembered if the service has certified the node,
    /// and the ledger neither names it nor has removed it.
    pub(super) fn introduced(&mut self, peer: PeerRef, introduction: &Introduction) {
        let Introduction { public_key, certificate, proof } = introduction;
        let node = NodeId(sha256(public_key).0);
        if self.log.nodes().peer(&node).as_ref() == Some(&peer)
            || self.log.nodes().head.contains_key(&node)
            || self.log.store().head(REMOVED, &row_key(&node)).is_some()
        {
            return;
        }
        let Some(service) = self.log.service() else { return };
        let statement = Introduction::statement(self.config.group, public_key, &peer);
        if self.keys.check(public_key, &statement, proof)
            && self.keys.is_endorsed(&digest(&node), certificate, &service.cert)
        {
            self.log.introduce(node, peer);
        }
    }
}
