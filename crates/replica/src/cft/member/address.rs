//! Reports the address at which clients reach this node to the group, when the ledger has another
//! one.
//!
//! The leader writes its own row. Any other node sends the leader a joiner's request, which contains the
//! address and is signed with the node's key.
//!
//! The new row keeps the status of the old one. The protocol sees the configuration that is in force already
//! (RAFT-20), so the row begins no new configuration.

use quorate_consensus::core::{Env, Time};
use quorate_consensus::image::Image;
use quorate_consensus::raft::NodeId;
use quorate_crypto::hash::sha256;
use quorate_ledger::service::ccf::maps::{self, NodeInfo, NodeStatus};
use quorate_ledger::state::WriteSet;

use super::Member;
use crate::cft::keys::Keys;
use crate::cft::limits::{TELL_ADDRESS_MAX_MS, TELL_ADDRESS_MS};
use crate::cft::nodes::{digest, peer_text};
use crate::cft::wire::{JoinRequest, Packet};
use crate::kv::Error;

/// Whether and when this node has to report its address to the leader.
#[derive(Debug, Default, Image)]
pub(super) struct AddressReport {
    /// Whether the ledger has another address for this node.
    differs: bool,
    /// The earliest time of the next report.
    next: Time,
    /// The pause after that report. It doubles each time.
    pause_ms: u64,
}

impl AddressReport {
    /// When the next report is due, if the ledger has another address.
    pub(super) fn wake(&self) -> Option<Time> {
        self.differs.then_some(self.next)
    }
}

impl<K: Keys> Member<K> {
    /// Compares the address in the ledger with this node's, when either may have changed, and tells the
    /// leader if they differ.
    pub(super) fn tell_address(&mut self, env: &mut Env) {
        let due = self.telling.differs && self.telling.next <= env.now;
        if !(due || self.touched.nodes || self.role_changed) {
            return;
        }
        let (me, address) = (self.raft.me(), &self.config.rpc_address);
        let row = self.log.nodes().head.get(&me);
        let row =
            row.filter(|row| row.status != NodeStatus::Retired && row.rpc_address != *address);
        self.telling.differs = row.is_some();
        let Some(row) = row.cloned() else { return };
        if self.role_changed {
            // There may be a new leader, which has not received the address.
            (self.telling.next, self.telling.pause_ms) = (env.now, TELL_ADDRESS_MS);
        }
        if env.now < self.telling.next {
            return;
        }
        let pause = self.telling.pause_ms.max(TELL_ADDRESS_MS);
        self.telling.next = env.now.after(pause);
        self.telling.pause_ms = (pause * 2).min(TELL_ADDRESS_MAX_MS);
        if self.leads() {
            if let Ok(writes) = moved_to(&me, &row, address) {
                self.internal(env, writes);
            }
            return;
        }
        let leader = self.raft.leader().filter(|leader| *leader != me);
        let Some(peer) = leader.and_then(|leader| self.log.nodes().peer(&leader)) else { return };
        let startup = self.raft.startup_seqno();
        let request = JoinRequest::signed(&self.config, &self.keys, row.encryption_key, startup);
        self.send(peer, &Packet::Join(Box::new(request)));
    }

    /// Handles a signed request by which an admitted node reports a new address for its clients. Returns
    /// whether the leader wrote it into the ledger.
    pub(super) fn has_moved(
        &mut self,
        env: &mut Env,
        request: &JoinRequest,
    ) -> Result<bool, Error> {
        let node = NodeId(sha256(&request.public_key).0);
        let learns = self.log.change().is_some_and(|change| change.learners().contains(&node));
        let row = self.log.nodes().head.get(&node).filter(|row| {
            (row.status == NodeStatus::Trusted || learns)
                && row.peer == peer_text(&request.peer)
                && row.rpc_address != request.rpc_address
        });
        let Some(row) = row else { return Ok(false) };
        let writes = moved_to(&node, row, &request.rpc_address)?;
        self.append(env, writes)?;
        Ok(true)
    }
}

/// The write that gives a node's row another address.
fn moved_to(node: &NodeId, row: &NodeInfo, address: &str) -> Result<WriteSet, Error> {
    let row = NodeInfo { rpc_address: address.to_owned(), ..row.clone() };
    let mut writes = WriteSet::new();
    maps::put_node(&mut writes, &digest(node), &row)?;
    Ok(writes)
}
