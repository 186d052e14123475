//! Packets between nodes of a `cft` group.
//!
//! ```text
//! packet = "QRM" version kind group(16) body
//! ```
//! Kinds begin with 32. Packets are not signed: the link guarantees which peer has sent them, and
//! the nodes of a group trust each other to tell the truth. Protocol messages name their sender and
//! receiver. They count only if they come from the peer that the ledger, or the admission of a
//! joiner, names for the sender. If neither names one, they must come from the peer from which the
//! sender has introduced itself.

pub(super) mod codec;
mod later;

use std::sync::Arc;

use quorate_consensus::image::Image;
use quorate_consensus::raft::{RaftMessage, Seqno};
use quorate_crypto::hash::{Digest, Hasher};
use quorate_ledger::encoding::codec::{Canonical, CodecError, Reader, VERSION, Writer};
use quorate_ledger::encoding::ids::GroupId;

use super::api::{Command, NodeId, PeerRef, Reply, TxId, TxStatus};
use crate::api::{MAGIC, WIRE_VERSION};
use crate::kv::Error;
use crate::limits::MAX_PACKET;

/// The kind of all packets of `cft` groups. The body has a more exact one.
pub const KIND_CFT: u8 = 32;

/// The answer to a forwarded command, with the id of the command.
pub type Forwarded = (u64, Result<Reply, Error>);

/// A packet between nodes.
#[derive(Clone, PartialEq, Eq, Debug, Image)]
pub enum Packet {
    /// Messages of the protocol, in order.
    Raft {
        /// The sender.
        from: NodeId,
        /// The receiver.
        to: NodeId,
        /// The messages.
        messages: Vec<RaftMessage>,
    },
    /// Commands that only the leader can carry out. Each has an id, which the answer repeats. Each
    /// write has an idempotency key.
    Forward(Vec<(u64, Command)>),
    /// The leader's answers to [`Packet::Forward`], which may come before the commit.
    Forwarded(Vec<Forwarded>),
    /// The outcomes of forwarded writes that wait for their commit.
    Decided(Vec<(u64, TxId, TxStatus)>),
    /// A node asks to join.
    Join(Box<JoinRequest>),
    /// The answer to a node that asks to join.
    JoinAnswer(Box<JoinAnswer>),
    /// A follower forwards a joiner's request to the leader.
    RelayJoin(PeerRef, Box<JoinRequest>),
    /// The leader's answer to a forwarded request. The follower sends it to the joiner.
    RelayJoinAnswer(PeerRef, Box<JoinAnswer>),
    /// A joiner asks for a part of a snapshot.
    FetchSnapshot {
        /// The snapshot. 0: the latest one.
        seqno: Seqno,
        /// First byte of the part.
        offset: u64,
    },
    /// A node proves its identity to another one whose ledger may not name it yet.
    Introduction(Box<Introduction>),
    /// The leader offers a snapshot to a node, because the leader's log begins after the entries
    /// that the node needs next.
    OfferSnapshot(TxId),
    /// A part of a snapshot.
    SnapshotPart {
        /// The snapshot. 0: this node has none.
        seqno: Seqno,
        /// The transaction that contains the snapshot's digest.
        evidence: Seqno,
        /// First byte of the part.
        offset: u64,
        /// Length of the whole snapshot.
        total: u64,
        /// The part.
        bytes: Vec<u8>,
    },
}

/// The request of a node that asks to join.
#[derive(Clone, PartialEq, Eq, Debug, Image)]
pub struct JoinRequest {
    /// Its public key (SPKI DER). The key's digest is the node's id.
    pub public_key: Vec<u8>,
    /// Its identity in the network.
    pub peer: PeerRef,
    /// The address at which its clients will reach it.
    pub rpc_address: String,
    /// The key to which its secrets are to be sealed (`age1...`).
    pub encryption_key: String,
    /// The entry after which its ledger begins: 0, or that of its snapshot.
    pub startup_seqno: Seqno,
    /// Its signature over [`JoinRequest::statement`].
    pub proof: Vec<u8>,
}

impl JoinRequest {
    /// The statement that a joiner signs to prove that it has the key. So nobody else can obtain
    /// secrets under the id of a node that the operator expects.
    #[must_use]
    pub fn statement(&self, group: GroupId) -> Digest {
        Hasher::new("quorate.cft.join.v1")
            .field(group.0.as_bytes())
            .field(&self.public_key)
            .field(&self.peer.0)
            .field(self.rpc_address.as_bytes())
            .field(self.encryption_key.as_bytes())
            .finish()
    }
}

/// Proves a node's identity. A member that was down while another node joined and became the leader
/// learns of that node only by this, because its own ledger names the node only after it has caught
/// up.
#[derive(Clone, PartialEq, Eq, Debug, Image)]
pub struct Introduction {
    /// Its public key (SPKI DER). The key's digest is the node's id.
    pub public_key: Vec<u8>,
    /// The certificate (PEM) that the service has given it.
    pub certificate: String,
    /// Its signature over [`Introduction::statement`].
    pub proof: Vec<u8>,
}

impl Introduction {
    /// The statement that the node signs: its key and the peer from which the introduction must
    /// come.
    #[must_use]
    pub fn statement(group: GroupId, public_key: &[u8], peer: &PeerRef) -> Digest {
        Hasher::new("quorate.cft.introduction.v1")
            .field(group.0.as_bytes())
            .field(public_key)
            .field(&peer.0)
            .finish()
    }
}

/// The answer to a joiner.
#[derive(Clone, PartialEq, Eq, Debug, Image)]
pub enum JoinAnswer {
    /// The request is recorded, and the operator has not added the node yet.
    Pending,
    /// The request is refused.
    Refused(Error),
    /// The operator has added the node, which is now a learner.
    Admitted {
        /// The node's certificate (PEM).
        node_certificate: String,
        /// The service's certificate (PEM).
        service_certificate: String,
        /// Service key and ledger secret, sealed to the node.
        sealed: Vec<u8>,
        /// The group's nodes and their identities in the network.
        nodes: Vec<(NodeId, PeerRef)>,
        /// The latest snapshot. 0: there is none.
        snapshot: Seqno,
    },
}

impl Packet {
    /// Reads a packet and its group. Pure, so that any thread can do it.
    pub fn decode(bytes: &[u8]) -> Result<(GroupId, Self), CodecError> {
        if bytes.len() > MAX_PACKET {
            let (length, limit) = (bytes.len(), MAX_PACKET);
            return Err(CodecError::TooLong { what: "packet", length, limit });
        }
        let mut reader = Reader::new(bytes);
        if reader.array()? != MAGIC {
            return Err(CodecError::Invalid("magic"));
        }
        match (reader.u8()?, reader.u8()?) {
            (WIRE_VERSION, KIND_CFT) => {}
            (WIRE_VERSION, _) => return Err(CodecError::Invalid("kind of packet")),
            (version, _) => return Err(CodecError::Version(version)),
        }
        let group = GroupId::read(&mut reader)?;
        match reader.u8()? {
            VERSION => {}
            other => return Err(CodecError::Version(other)),
        }
        let packet = codec::read_packet(&mut reader)?;
        reader.finish()?;
        Ok((group, packet))
    }

    /// The encoding of the packet.
    #[must_use]
    pub fn encode(&self, group: GroupId) -> Arc<[u8]> {
        let entries = match self {
            Self::Raft { messages, .. } => messages.iter().map(weight).sum(),
            _ => 0,
        };
        let mut writer = Writer::with_capacity(256 + entries);
        writer.raw(&MAGIC);
        writer.u8(WIRE_VERSION);
        writer.u8(KIND_CFT);
        group.write(&mut writer);
        writer.u8(VERSION);
        codec::write_packet(&mut writer, self);
        writer.finish().into()
    }
}

/// Approximate length of a message in a packet, in bytes.
pub(super) fn weight(message: &RaftMessage) -> usize {
    match message {
        RaftMessage::AppendEntries(append) => {
            64 + append.entries.iter().map(|entry| 64 + entry.bytes.len()).sum::<usize>()
        }
        _ => 64,
    }
}

#[cfg(test)]
mod tests;
