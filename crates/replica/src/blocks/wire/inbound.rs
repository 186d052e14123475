//! What a packet holds, once [`verify`](super::verify) has accepted it.

use std::collections::BTreeMap;
use std::sync::Arc;

use quorate_consensus::core::{TileId, Verified};
use quorate_consensus::evidence::Fault;
use quorate_consensus::image::{Image, ImageError, Loader, Saver};
use quorate_crypto::hash::Digest;
use quorate_crypto::member::MemberPublicKey;
use quorate_crypto::threshold::NodeIndex;
use quorate_ledger::chain::block::Block;
use quorate_ledger::chain::certificate::{BlockVote, Certificate};
use quorate_ledger::chain::group::GenesisDocuments;
use quorate_ledger::chain::heads::SignedHead;
use quorate_ledger::encoding::codec::Canonical as _;
use quorate_ledger::encoding::ids::{BlockId, Epoch, TrxId, ViewNumber};
use quorate_ledger::proofs::checkpoint::CertifiedCheckpoint;

use super::{
    HeadQuestion, IdPage, IdRange, KeyQuestion, Knock, Offer, Status, Tiles, VerifyContext, Wraps,
};
use crate::blocks::admission::Admission;
use crate::blocks::change::ChangeMessage;
use crate::blocks::compact::CompactMessage;
use crate::executor::CheckedTrx;

/// Messages between the producers of a view.
#[derive(Clone, Debug, Image)]
pub enum CommitteeMessage<M> {
    /// A message of the ordering protocol.
    Core(M),
    /// The sender's vote for a decided block. The replica verifies its signatures if it needs them (BLK-7).
    Vote(Box<BlockVote>),
    /// The sender's progress.
    Status(Status),
    /// A proposal that names its trxs, or a question or answer about them.
    Compact(CompactMessage<M>),
    /// The encoding of a block that waits for the receiver's vote (BLK-6). The replica checks it.
    Block(Arc<[u8]>),
}

/// The messages of one producer in one frame, after a signature or the link has authenticated that producer.
#[derive(Clone, Debug, Image)]
pub struct CommitteeFrame<M> {
    /// The view whose key has signed the frame.
    pub view: ViewNumber,
    /// The sender's position in that view.
    pub sender: NodeIndex,
    /// The valid messages, in order.
    pub payloads: Vec<CommitteeMessage<M>>,
    /// What was wrong with the other messages. Signature or link shows that the sender has made them.
    pub faults: Vec<(Fault, &'static str)>,
}

/// A consensus-change message from one member to another, after its signature has been checked.
#[derive(Clone, Debug, Image)]
pub struct MemberFrame {
    /// The member that has signed it.
    pub from: MemberPublicKey,
    /// The member that it is meant for. Another member ignores it.
    pub to: MemberPublicKey,
    /// The message.
    pub message: ChangeMessage,
}

/// The encodings of a block and of its certificate.
pub type CertifiedBytes = (Arc<[u8]>, Arc<[u8]>);

/// A block received from a peer, with its certificate.
#[derive(Clone, Debug)]
pub struct InboundBlock {
    bytes: CertifiedBytes,
    checked: Option<Verified<Arc<Block>>>,
    trxs: BTreeMap<TrxId, CheckedTrx>,
}

impl InboundBlock {
    /// A block that has not been checked.
    #[must_use]
    pub const fn new(bytes: CertifiedBytes) -> Self {
        Self { bytes, checked: None, trxs: BTreeMap::new() }
    }

    /// The bytes as they were received.
    #[must_use]
    pub const fn bytes(&self) -> &CertifiedBytes {
        &self.bytes
    }

    /// Checks what needs no ledger: the certificate, if it is of a view in the context, and TRX-1
    /// of all trxs ([`CheckedTrx::new`]), which is most of the work that a block causes. Pure, so that
    /// it can run outside the replica, like [`verify`](super::verify).
    ///
    /// It checks only blocks above `head`. This helps a node that is behind; any other node has
    /// checked the trxs when they came by gossip. If something is wrong, the replica finds it again
    /// and reports who is at fault.
    pub fn check(&mut self, context: &VerifyContext, head: BlockId) {
        self.checked = self.good(context, head).map(|block| Verified::assume(Arc::new(block)));
    }

    /// Checks the cheap parts first, so that nobody without a valid certificate can make this node
    /// check trxs.
    fn good(&mut self, context: &VerifyContext, head: BlockId) -> Option<Block> {
        let (block, certificate) = &self.bytes;
        let header = Block::peek(block).ok().filter(|header| header.id > head)?;
        let certificate = Certificate::from_bytes(certificate).ok()?;
        let view = context.views.iter().find(|view| view.number == header.view)?;
        certificate.certifies_for_node(&header, view).ok()?;
        let block = Block::from_bytes(block).ok()?;
        for trx in &block.trxs {
            let trx = CheckedTrx::of_block(trx, context.group).ok()?;
            self.trxs.insert(trx.id, trx);
        }
        Some(block)
    }

    /// The trxs that [`InboundBlock::check`] has checked.
    #[must_use]
    pub const fn trxs(&self) -> &BTreeMap<TrxId, CheckedTrx> {
        &self.trxs
    }

    /// The block, if [`InboundBlock::check`] has found it good: producers of its view have
    /// certified it, and TRX-1 holds for all of its trxs.
    #[must_use]
    pub const fn checked(&self) -> Option<&Verified<Arc<Block>>> {
        self.checked.as_ref()
    }
}

/// The image of a checked block leaves out what follows from its bytes.
impl Image for InboundBlock {
    fn save(&self, to: &mut Saver) {
        self.bytes.save(to);
        self.checked.is_some().save(to);
        if self.checked.is_none() {
            self.trxs.save(to);
        }
    }

    fn load(from: &mut Loader<'_>) -> Result<Self, ImageError> {
        let bytes = CertifiedBytes::load(from)?;
        if !bool::load(from)? {
            return Ok(Self { bytes, checked: None, trxs: Image::load(from)? });
        }
        let block = Block::from_bytes(&bytes.0).map_err(|_| ImageError::value::<Block>())?;
        let mut trxs = BTreeMap::new();
        for trx in &block.trxs {
            let trx = CheckedTrx::stored(&prost::Message::encode_to_vec(trx).into());
            let trx = trx.ok_or_else(ImageError::value::<CheckedTrx>)?;
            trxs.insert(trx.id, trx);
        }
        Ok(Self { bytes, checked: Some(Verified::assume(Arc::new(block))), trxs })
    }
}

/// A packet that [`verify`](super::verify) has accepted.
#[derive(Clone, Debug, Image)]
pub enum Inbound<M> {
    /// Messages of a producer.
    Committee(Verified<CommitteeFrame<M>>),
    /// A consensus-change message of a member.
    Member(Verified<Box<MemberFrame>>),
    /// Gossiped trxs. Invalid ones have been dropped and counted.
    Trxs {
        /// The trxs with a valid signature.
        trxs: Vec<Verified<CheckedTrx>>,
        /// How many were dropped.
        refused: usize,
    },
    /// Blocks with their certificates. The replica checks them, because only it has the ledger.
    Blocks(Vec<InboundBlock>),
    /// The head that a peer claims.
    Head {
        /// Its last certified block.
        id: BlockId,
        /// That block's hash.
        hash: Digest,
        /// The epoch in progress, as far as the peer knows.
        epoch: Epoch,
        /// Whether it has arrived by gossip, so that the peer may only have forwarded it. The packet does not say so, and
        /// the caller of [`verify`](super::verify) sets it.
        is_gossip: bool,
    },
    /// A peer asks for certified blocks.
    FetchBlocks {
        /// The first block that the peer lacks.
        from: BlockId,
        /// Largest number of blocks in the answer.
        max: u32,
        /// The peer's member: see [`Inbound::asked_by`].
        by: Option<MemberPublicKey>,
    },
    /// A peer asks for the genesis documents.
    FetchGenesis,
    /// Genesis documents. The replica checks them against the group's descriptor.
    Genesis(Box<GenesisDocuments>),
    /// A peer asks for the links from this view on to later ones.
    FetchLinks(ViewNumber),
    /// Links between a view and later ones, encoded. The replica checks them.
    Links(ViewNumber, Vec<Arc<[u8]>>),
    /// A peer asks a producer which states it has stored. The peer's member: see [`Inbound::asked_by`].
    FetchOffer(Option<MemberPublicKey>),
    /// The answer of a producer.
    Offer(Verified<Box<Offer>>),
    /// The stored states of any peer. The replica checks them.
    States(Vec<CertifiedCheckpoint>),
    /// A peer asks a producer for the ids of the trxs in old blocks.
    FetchIds {
        /// Which ids.
        range: IdRange,
        /// Whether the peer wants the ids, and not only their digest.
        whole: bool,
        /// The peer's member: see [`Inbound::asked_by`].
        by: Option<MemberPublicKey>,
    },
    /// The answer of a producer.
    Ids(Verified<Box<IdPage>>),
    /// A peer asks for a segment of a stored state.
    FetchSegment {
        /// The last block in the state.
        block: BlockId,
        /// Number of the segment.
        index: u32,
        /// The peer's member: see [`Inbound::asked_by`].
        by: Option<MemberPublicKey>,
    },
    /// A segment. The replica checks it. It has no bytes if the sender no longer has the state.
    Segment {
        /// The last block in the state.
        block: BlockId,
        /// Number of the segment.
        index: u32,
        /// Its bytes.
        bytes: Arc<[u8]>,
    },
    /// A peer asks for tiles of the history.
    FetchTiles {
        /// Which tiles.
        ids: Vec<TileId>,
        /// The peer's member: see [`Inbound::asked_by`].
        by: Option<MemberPublicKey>,
    },
    /// Tiles. The replica checks them.
    Tiles(Tiles),
    /// A peer asks a producer for its signed head.
    FetchSignedHead(HeadQuestion),
    /// The answer of a producer.
    SignedHead(HeadQuestion, Verified<SignedHead>),
    /// A peer wants to join with an invitation.
    Knock(Box<Knock>),
    /// The answer to a knock with this invitation, or to a question.
    Admission(Option<MemberPublicKey>, Admission),
    /// A peer asks for generations of the group's key.
    FetchKeys {
        /// Which, and for whom.
        question: KeyQuestion,
        /// The peer's member: see [`Inbound::asked_by`].
        by: Option<MemberPublicKey>,
    },
    /// Wraps for this member. The replica checks them.
    Keys(Wraps),
}

impl<M> Inbound<M> {
    /// If the packet asks for a part of the ledger, adds which member the peer has. The packet does not tell it,
    /// but the network knows most members' peers.
    pub fn asked_by(&mut self, member: impl FnOnce() -> Option<MemberPublicKey>) {
        if let Self::FetchBlocks { by, .. }
        | Self::FetchOffer(by)
        | Self::FetchIds { by, .. }
        | Self::FetchTiles { by, .. }
        | Self::FetchKeys { by, .. }
        | Self::FetchSegment { by, .. } = self
        {
            *by = member();
        }
    }
}
