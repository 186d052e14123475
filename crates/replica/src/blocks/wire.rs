//! Packets between the nodes of a group, and the pure function that checks them.
//!
//! ```text
//! packet    = "QRM" version kind group(16) body
//! committee = view(8) sender(2) payloads signature(64)     by the sender's view key
//! status    = epoch(8) head(8) hash(32) fields(1) resend_from(8)? challenge(8)? answer(8)?
//! member    = from(33) to(33) message signature(65)        by the sender's member key
//! trxs      = list of trx                                  each signed by its sender
//! blocks    = list of (block, certificate)                 certified; none: the sender refuses (CUP-7)
//! head      = id(8) hash(32) epoch(8)                      a hint that proves nothing
//! fetch     = from(8) max(4)
//! genesis   = genesis documents                            signed by the owner
//! links     = view(8) list of link                         between this view and later ones
//! offer     = view(8) sender(2) checkpoints signature(64)  by the sender's view key
//! segment   = block(8) index(4) bytes                      of a state that an offer names
//! states    = list of (header, certificate, segments)      offered by any node, from block format 4 on
//! fetch ids = first(8) last(8) day(2) whole(1)
//! ids       = view(8) sender(2) first(8) last(8) day(2) digest(32) lists of id signature(64)    by the view key
//! fetch tiles = list of (level(1) index(8))                from block format 5 on, as are the next three
//! tiles     = list of (level(1) index(8) hashes digests)   of the tree over the block hashes
//! fetch signed head = view(8) nonce(32)
//! signed head = view(8) nonce(32) sender(2) height(8) time(8) signature(64)    by the view key
//! fetch keys = member(33) list of generation(4)
//! keys      = list of (generation(4) wrap(92))             for the member that has asked
//! knock     = join proposal(32)                            of a node that has an invitation
//! admission = opt(invitation(33)) state(1) detail          why the sender does not serve the receiver
//! ```
//! Numbers are big-endian, lists and strings follow their length ([`quorate_ledger::codec`]). All
//! committee messages of one turn for one receiver travel in one frame, so they are signed once.
//!
//! [`verify`] needs no state but the public keys of the current views, so it can run outside the
//! replica and in parallel. Only what it accepts enters a turn, as
//! [`quorate_consensus::core::Verified`]. Packets are signed outside the replica, too: see
//! [`Packet`].

mod admission;
mod error;
mod history;
mod joining;
mod keys;
mod packet;
mod status;

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use quorate_consensus::core::{Message, TileId, Verified};
use quorate_consensus::evidence::Fault;
use quorate_consensus::image::{Image, ImageError, Loader, Saver};
use quorate_crypto::hash::{Digest, Hasher, sha256};
use quorate_crypto::member::{MemberKey, MemberPublicKey, MemberSignature};
use quorate_crypto::threshold::NodeIndex;
use quorate_crypto::view::{ViewKey, ViewSignature};
use quorate_ledger::block::Block;
use quorate_ledger::certificate::{BlockVote, Certificate};
use quorate_ledger::checkpoint::{CertifiedCheckpoint, SEGMENT};
use quorate_ledger::codec::{Canonical, CodecError, Reader, Writer};
use quorate_ledger::group::GenesisDocuments;
use quorate_ledger::heads::SignedHead;
use quorate_ledger::ids::{BlockId, Epoch, GroupId, TrxId, ViewNumber};
use quorate_ledger::trx::TrxType;
use quorate_ledger::view::{Producer, View};

pub use self::admission::{Knock, encode_admission, encode_knock};
pub use self::error::PacketError;
pub use self::history::{
    HeadQuestion, Tiles, encode_fetch_signed_head, encode_fetch_tiles, encode_signed_head,
    encode_tiles,
};
pub use self::joining::{
    IdPage, IdRange, Offer, encode_fetch_ids, encode_fetch_links, encode_fetch_offer,
    encode_fetch_segment, encode_ids, encode_links, encode_offer, encode_segment, encode_states,
};
pub use self::keys::{KeyQuestion, Wraps, encode_fetch_keys, encode_keys};
pub use self::packet::Packet;
use self::packet::Signer;
pub use self::status::{HEARD_ASKED, HEARD_MASK, Spoken, Status};
use self::status::{read_status, write_status};
use crate::api::{MAGIC, WIRE_VERSION};
use crate::blocks::admission::Admission;
use crate::blocks::change::ChangeMessage;
use crate::blocks::compact::CompactMessage;
use crate::executor::CheckedTrx;
use crate::limits::{MAX_BUNDLE_TRXS, MAX_FETCH_BLOCKS, MAX_FRAME_PAYLOADS, MAX_PACKET};

/// Domain of the signature over a committee frame, which a view key makes.
pub const FRAME_DOMAIN: &str = "quorate.frame.v1";
/// Domain of the digest that a member signs for a member frame.
const MEMBER_DOMAIN: &str = "quorate.member-frame.v1";

/// Length of the signature of a committee frame, in bytes.
const VIEW_SIGNATURE: usize = 64;
/// Length of the signature of a member frame, in bytes.
const MEMBER_SIGNATURE: usize = 65;

const KIND_COMMITTEE: u8 = 1;
const KIND_MEMBER: u8 = 2;
const KIND_TRXS: u8 = 3;
const KIND_BLOCKS: u8 = 4;
const KIND_HEAD: u8 = 5;
const KIND_FETCH_BLOCKS: u8 = 6;
const KIND_FETCH_GENESIS: u8 = 7;
const KIND_GENESIS: u8 = 8;
const KIND_FETCH_LINKS: u8 = 9;
const KIND_LINKS: u8 = 10;
const KIND_FETCH_OFFER: u8 = 11;
const KIND_OFFER: u8 = 12;
const KIND_FETCH_SEGMENT: u8 = 13;
const KIND_SEGMENT: u8 = 14;
const KIND_STATES: u8 = 15;
const KIND_FETCH_IDS: u8 = 16;
const KIND_IDS: u8 = 17;
const KIND_FETCH_TILES: u8 = 18;
const KIND_TILES: u8 = 19;
const KIND_FETCH_SIGNED_HEAD: u8 = 20;
const KIND_SIGNED_HEAD: u8 = 21;
const KIND_KNOCK: u8 = 22;
const KIND_ADMISSION: u8 = 23;
const KIND_FETCH_KEYS: u8 = 24;
const KIND_KEYS: u8 = 25;
/// Trxs that may have batch signatures. Earlier releases ignore this kind; they would blame the sender of
/// such trxs in [`KIND_TRXS`].
const KIND_BATCHED_TRXS: u8 = 32;
/// GOVERN trxs, which every node keeps. A node drops the other kinds unread unless it is a producer with room.
const KIND_GOVERN_TRXS: u8 = 33;

const PAYLOAD_CORE: u8 = 1;
const PAYLOAD_VOTE: u8 = 2;
const PAYLOAD_STATUS: u8 = 3;
const PAYLOAD_COMPACT: u8 = 4;
const PAYLOAD_BLOCK: u8 = 5;

/// Messages between the producers of a view.
#[derive(Clone, Debug, Image)]
pub enum CommitteeMessage<M> {
    /// A message of the ordering protocol.
    Core(M),
    /// A vote for a decided block.
    Vote(Box<BlockVote>),
    /// The sender's progress.
    Status(Status),
    /// A proposal that names its trxs, or a question or answer about them.
    Compact(CompactMessage<M>),
    /// The encoding of a block that waits for the receiver's vote (BLK-6). The replica checks it.
    Block(Arc<[u8]>),
}

/// The messages of one producer in one frame, after their signatures have been checked.
#[derive(Clone, Debug, Image)]
pub struct CommitteeFrame<M> {
    /// The view whose key has signed the frame.
    pub view: ViewNumber,
    /// The sender's position in that view.
    pub sender: NodeIndex,
    /// The valid messages, in order.
    pub payloads: Vec<CommitteeMessage<M>>,
    /// What was wrong with the other messages. The signature proves that the sender made them.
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
    /// it can run outside the replica, like [`verify`].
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
            let trx = CheckedTrx::new(trx.clone(), context.group).ok()?;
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

/// A packet that [`verify`] has accepted.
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

/// Tells whether a trx with this [leaf hash](DecodedTrx::leaf) has been verified before.
pub type VerifiedLookup = Arc<dyn Fn(&Digest) -> bool + Send + Sync>;

/// What [`verify`] needs to know.
#[derive(Clone)]
pub struct VerifyContext {
    /// The group.
    pub group: GroupId,
    /// Views whose frames are accepted (see [`crate::blocks::api::Notice::Views`]).
    pub views: Vec<Arc<View>>,
    /// Finds trxs that were verified before, if the caller remembers them. Their signatures are not
    /// checked again.
    pub known: Option<VerifiedLookup>,
}

impl fmt::Debug for VerifyContext {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let numbers: Vec<_> = self.views.iter().map(|view| view.number.0).collect();
        write!(f, "VerifyContext({}, views {numbers:?})", self.group)
    }
}

/// The group that a packet names. `None` if it is no packet of this version.
#[must_use]
pub fn group_of(packet: &[u8]) -> Option<GroupId> {
    let mut reader = Reader::new(packet);
    header(&mut reader).ok().map(|(_, group)| group)
}

/// Whether a packet has trxs that only producers keep, according to its first bytes.
#[must_use]
pub fn holds_trxs(packet: &[u8]) -> bool {
    header(&mut Reader::new(packet))
        .is_ok_and(|(kind, _)| matches!(kind, KIND_TRXS | KIND_BATCHED_TRXS))
}

/// Whether a packet has trxs of any type, also GOVERN, according to its first bytes.
#[must_use]
pub fn is_bundle(packet: &[u8]) -> bool {
    holds_trxs(packet)
        || header(&mut Reader::new(packet)).is_ok_and(|(kind, _)| kind == KIND_GOVERN_TRXS)
}

/// Whether a packet is a frame of a producer, according to its first bytes.
#[must_use]
pub fn is_frame(packet: &[u8]) -> bool {
    header(&mut Reader::new(packet)).is_ok_and(|(kind, _)| kind == KIND_COMMITTEE)
}

fn header(reader: &mut Reader<'_>) -> Result<(u8, GroupId), PacketError> {
    if reader.array::<3>().map_err(|_| PacketError::Magic)? != MAGIC {
        return Err(PacketError::Magic);
    }
    match reader.u8()? {
        WIRE_VERSION => {}
        other => return Err(PacketError::Version(other)),
    }
    let kind = reader.u8()?;
    Ok((kind, GroupId::read(reader)?))
}

/// Checks a packet: its size, version, group and limits, and all signatures that can be checked
/// with the keys of the views. Pure. Whatever a peer sends, this does not panic.
///
/// # Errors
/// [`PacketError`]; the packet must be dropped.
pub fn verify<M: Message>(
    packet: &[u8],
    context: &VerifyContext,
) -> Result<Inbound<M>, PacketError> {
    check(packet, packet.len(), None, context)
}

/// Like [`verify`], for a caller that has the [`Packet`] itself and not only its bytes. A packet
/// made in this process carries its signing key, and comparing that key with the sender's takes the
/// place of a signature check. The result is the same as that of [`verify`] with [`Packet::bytes`].
/// A packet made from received bytes has no signing key, so its signature is checked.
///
/// # Errors
/// [`PacketError`]; the packet must be dropped.
pub fn verify_held<M: Message>(
    packet: &Packet,
    context: &VerifyContext,
) -> Result<Inbound<M>, PacketError> {
    let (text, signer) = packet.parts();
    check(text, packet.len(), signer, context)
}

/// `signer` is the key that would sign `text`. Without it, `text` ends with the signature, if the
/// packet has one.
fn check<M: Message>(
    text: &[u8],
    len: usize,
    signer: Option<&Signer>,
    context: &VerifyContext,
) -> Result<Inbound<M>, PacketError> {
    if len > MAX_PACKET {
        return Err(PacketError::TooLarge(len));
    }
    let mut reader = Reader::new(text);
    let (kind, group) = header(&mut reader)?;
    if group != context.group {
        return Err(PacketError::Group(group));
    }
    let inbound = match kind {
        KIND_COMMITTEE => return committee(text, reader, signer, context),
        KIND_MEMBER => return member(text, reader, signer),
        KIND_TRXS | KIND_BATCHED_TRXS | KIND_GOVERN_TRXS => trxs(&mut reader, context)?,
        KIND_BLOCKS => Inbound::Blocks(reader.list("blocks", MAX_FETCH_BLOCKS, |reader| {
            let block = reader.bytes("block", MAX_PACKET)?.into();
            Ok(InboundBlock::new((block, reader.bytes("certificate", MAX_PACKET)?.into())))
        })?),
        KIND_HEAD => Inbound::Head {
            id: BlockId::read(&mut reader)?,
            hash: Digest::read(&mut reader)?,
            epoch: Epoch::read(&mut reader)?,
        },
        KIND_FETCH_BLOCKS => {
            Inbound::FetchBlocks { from: BlockId::read(&mut reader)?, max: reader.u32()?, by: None }
        }
        KIND_FETCH_GENESIS => Inbound::FetchGenesis,
        KIND_GENESIS => Inbound::Genesis(Box::new(GenesisDocuments::read(&mut reader)?)),
        KIND_FETCH_LINKS => Inbound::FetchLinks(ViewNumber::read(&mut reader)?),
        KIND_LINKS => {
            let view = ViewNumber::read(&mut reader)?;
            let link = |reader: &mut Reader<'_>| Ok(reader.bytes("link", MAX_PACKET)?.into());
            Inbound::Links(view, reader.list("links", MAX_FETCH_BLOCKS, link)?)
        }
        KIND_FETCH_OFFER => Inbound::FetchOffer(None),
        KIND_OFFER => return joining::offer(text, reader, signer, context),
        KIND_STATES => joining::states(&mut reader)?,
        KIND_FETCH_IDS => joining::fetch_ids(&mut reader)?,
        KIND_IDS => return joining::ids(text, reader, signer, context),
        KIND_FETCH_SEGMENT => Inbound::FetchSegment {
            block: BlockId::read(&mut reader)?,
            index: reader.u32()?,
            by: None,
        },
        KIND_SEGMENT => Inbound::Segment {
            block: BlockId::read(&mut reader)?,
            index: reader.u32()?,
            bytes: reader.bytes("segment", SEGMENT)?.into(),
        },
        KIND_FETCH_TILES => history::fetch_tiles(&mut reader)?,
        KIND_TILES => history::tiles(&mut reader)?,
        KIND_FETCH_SIGNED_HEAD => Inbound::FetchSignedHead(HeadQuestion::read(&mut reader)?),
        KIND_SIGNED_HEAD => history::signed_head(&mut reader, context)?,
        KIND_FETCH_KEYS => keys::fetch_keys(&mut reader)?,
        KIND_KEYS => keys::keys(&mut reader)?,
        KIND_KNOCK => Inbound::Knock(Box::new(Knock::read(&mut reader)?)),
        KIND_ADMISSION => admission::admission(&mut reader)?,
        other => return Err(PacketError::Kind(other)),
    };
    reader.finish()?;
    Ok(inbound)
}

fn committee<M: Message>(
    text: &[u8],
    mut reader: Reader<'_>,
    signer: Option<&Signer>,
    context: &VerifyContext,
) -> Result<Inbound<M>, PacketError> {
    let (view, sender, producer) = read_sender(&mut reader, context)?;
    let count = reader.count("payloads", MAX_FRAME_PAYLOADS)?;
    let mut raw = Vec::with_capacity(count.min(64));
    for _ in 0..count {
        raw.push((reader.u8()?, reader.bytes("payload", MAX_PACKET)?));
    }
    check_producer(text, reader, signer, producer, "committee")?;
    let mut payloads = Vec::with_capacity(raw.len());
    let mut faults = Vec::new();
    for (kind, bytes) in raw {
        match payload(kind, bytes, view, sender) {
            Ok(message) => payloads.push(message),
            Err(fault) => faults.push(fault),
        }
    }
    let frame = CommitteeFrame { view: view.number, sender, payloads, faults };
    Ok(Inbound::Committee(Verified::assume(frame)))
}

/// The producer that has signed a packet, according to the packet.
fn read_sender<'a>(
    reader: &mut Reader<'_>,
    context: &'a VerifyContext,
) -> Result<(&'a View, NodeIndex, &'a Producer), PacketError> {
    let number = ViewNumber::read(reader)?;
    let sender = NodeIndex(reader.u16()?);
    let Some(view) = context.views.iter().find(|view| view.number == number) else {
        return Err(PacketError::UnknownView(number));
    };
    let producer = view.producer(sender);
    let producer = producer.ok_or(PacketError::UnknownSender { view: number, sender })?;
    Ok((view, sender, producer))
}

/// Checks that the producer has signed all that was read, and that only its signature follows.
fn check_producer(
    text: &[u8],
    mut reader: Reader<'_>,
    signer: Option<&Signer>,
    producer: &Producer,
    kind: &'static str,
) -> Result<(), PacketError> {
    let good = match signer {
        Some(signer) => matches!(signer, Signer::View(key) if key.public() == producer.view_key),
        None => {
            let signed = text.len() - reader.remaining();
            let signature = ViewSignature(reader.array()?);
            let finished = reader.remaining() == 0;
            finished && producer.view_key.verify(FRAME_DOMAIN, &sha256(&text[..signed]), &signature)
        }
    };
    reader.finish()?;
    if good { Ok(()) } else { Err(PacketError::Signature(kind)) }
}

fn payload<M: Message>(
    kind: u8,
    bytes: &[u8],
    view: &View,
    sender: NodeIndex,
) -> Result<CommitteeMessage<M>, (Fault, &'static str)> {
    match kind {
        PAYLOAD_CORE => {
            let message =
                M::decode(bytes).ok_or((Fault::Malformed, "a protocol message does not decode"))?;
            if !message.verify(view, sender) {
                return Err((Fault::BadSignature, "a signature in a protocol message is wrong"));
            }
            Ok(CommitteeMessage::Core(message))
        }
        PAYLOAD_VOTE => {
            let vote = BlockVote::from_bytes(bytes)
                .map_err(|_| (Fault::BadVote, "a block vote does not decode"))?;
            if vote.voter != sender {
                return Err((Fault::BadVote, "a block vote in another member's name"));
            }
            if !vote.verify(view) {
                return Err((Fault::BadVote, "a block vote does not verify"));
            }
            Ok(CommitteeMessage::Vote(Box::new(vote)))
        }
        PAYLOAD_STATUS => read_status(bytes)
            .map(CommitteeMessage::Status)
            .map_err(|_| (Fault::Malformed, "a status does not decode")),
        PAYLOAD_COMPACT => CompactMessage::decode(bytes)
            .map(CommitteeMessage::Compact)
            .map_err(|_| (Fault::Malformed, "a compact proposal does not decode")),
        PAYLOAD_BLOCK if view.format.has_history() => Ok(CommitteeMessage::Block(bytes.into())),
        _ => Err((Fault::Malformed, "a payload of unknown kind")),
    }
}

fn member<M>(
    text: &[u8],
    mut reader: Reader<'_>,
    signer: Option<&Signer>,
) -> Result<Inbound<M>, PacketError> {
    let from = MemberPublicKey::read(&mut reader)?;
    let to = MemberPublicKey::read(&mut reader)?;
    let bytes = reader.bytes("message", MAX_PACKET)?;
    let good = match signer {
        Some(signer) => matches!(signer, Signer::Member(key) if key.public() == from),
        None => {
            let signed = text.len() - reader.remaining();
            let signature = MemberSignature(reader.array()?);
            let finished = reader.remaining() == 0;
            finished && from.verify(&member_digest(&text[..signed]), signature.as_ref())
        }
    };
    reader.finish()?;
    if !good {
        return Err(PacketError::Signature("member"));
    }
    let message = ChangeMessage::decode(bytes)
        .ok_or(PacketError::Malformed(CodecError::Invalid("change message")))?;
    Ok(Inbound::Member(Verified::assume(Box::new(MemberFrame { from, to, message }))))
}

fn member_digest(signed: &[u8]) -> Digest {
    Hasher::new(MEMBER_DOMAIN).field(signed).finish()
}

fn trxs<M>(reader: &mut Reader<'_>, context: &VerifyContext) -> Result<Inbound<M>, PacketError> {
    let count = reader.count("trxs", MAX_BUNDLE_TRXS)?;
    let mut trxs = Vec::with_capacity(count.min(64));
    let mut refused = 0;
    for _ in 0..count {
        let bytes = reader.bytes("trx", MAX_PACKET)?;
        let known = |leaf: &Digest| context.known.as_ref().is_some_and(|known| known(leaf));
        match CheckedTrx::decode(bytes, context.group, known) {
            Ok(trx) => trxs.push(Verified::assume(trx)),
            Err(_) => refused += 1,
        }
    }
    Ok(Inbound::Trxs { trxs, refused })
}

/// Length of the beginning of a packet, in bytes: magic, version, kind, group.
const START: usize = MAGIC.len() + 2 + 16;
/// Length of a length or count, in bytes.
const LENGTH: usize = 4;
/// Space reserved for short fields, in bytes.
const SHORT: usize = 64;

/// The beginning of a packet, with space for `bytes` further bytes.
fn start(kind: u8, group: &GroupId, bytes: usize) -> Writer {
    let mut writer = Writer::with_capacity(START + bytes);
    writer.raw(&MAGIC);
    writer.u8(WIRE_VERSION);
    writer.u8(kind);
    group.write(&mut writer);
    writer
}

/// Encodes a committee message as the payload of a frame: its kind and its bytes.
#[must_use]
pub fn encode_payload<M: Message>(message: &CommitteeMessage<M>) -> (u8, Vec<u8>) {
    match message {
        CommitteeMessage::Core(message) => (PAYLOAD_CORE, message.encode()),
        CommitteeMessage::Vote(vote) => (PAYLOAD_VOTE, vote.to_bytes()),
        CommitteeMessage::Status(status) => (PAYLOAD_STATUS, write_status(status)),
        CommitteeMessage::Compact(message) => (PAYLOAD_COMPACT, message.encode()),
        CommitteeMessage::Block(bytes) => (PAYLOAD_BLOCK, bytes.to_vec()),
    }
}

/// A committee frame with these payloads, to be signed with `key`.
#[must_use]
pub fn encode_committee(
    group: &GroupId,
    view: ViewNumber,
    sender: NodeIndex,
    key: &ViewKey,
    payloads: &[&(u8, Vec<u8>)],
) -> Packet {
    let length = payloads.iter().map(|(_, bytes)| 1 + LENGTH + bytes.len()).sum::<usize>();
    let mut writer = start(KIND_COMMITTEE, group, 8 + 2 + LENGTH + length);
    view.write(&mut writer);
    writer.u16(sender.0);
    writer.list(payloads, |writer, (kind, bytes)| {
        writer.u8(*kind);
        writer.bytes(bytes);
    });
    Packet::new(writer.finish(), Signer::View(key.clone()))
}

/// A consensus-change message to a member, to be signed with `key`.
#[must_use]
pub fn encode_member(
    group: &GroupId,
    key: &MemberKey,
    to: &MemberPublicKey,
    message: &ChangeMessage,
) -> Packet {
    let mut writer = start(KIND_MEMBER, group, SHORT);
    key.public().write(&mut writer);
    to.write(&mut writer);
    writer.bytes(&message.encode());
    Packet::new(writer.finish(), Signer::Member(key.clone()))
}

/// Encodes trxs as a gossip bundle.
#[must_use]
pub fn encode_trxs(group: &GroupId, trxs: &[Arc<[u8]>]) -> Packet {
    bundle(KIND_TRXS, group, trxs)
}

/// Encodes checked trxs as a gossip bundle of the kind that their types and signatures need.
pub(crate) fn encode_checked(group: &GroupId, trxs: &[CheckedTrx]) -> Packet {
    let kind = if trxs.iter().all(|trx| trx.kind == TrxType::Govern) {
        KIND_GOVERN_TRXS
    } else if trxs.iter().any(|trx| trx.trx.is_batched()) {
        KIND_BATCHED_TRXS
    } else {
        KIND_TRXS
    };
    bundle(kind, group, trxs)
}

fn bundle(kind: u8, group: &GroupId, trxs: &[impl AsRef<[u8]>]) -> Packet {
    let length = trxs.iter().map(|trx| LENGTH + trx.as_ref().len()).sum::<usize>();
    let mut writer = start(kind, group, LENGTH + length);
    writer.list(trxs, |writer, trx| writer.bytes(trx.as_ref()));
    writer.finish().into()
}

/// Encodes blocks with their certificates.
#[must_use]
pub fn encode_blocks(group: &GroupId, blocks: &[CertifiedBytes]) -> Packet {
    let lengths = blocks.iter().map(|(block, certificate)| block.len() + certificate.len());
    let length = lengths.map(|length| 2 * LENGTH + length).sum::<usize>();
    let mut writer = start(KIND_BLOCKS, group, LENGTH + length);
    writer.list(blocks, |writer, (block, certificate)| {
        writer.bytes(block);
        writer.bytes(certificate);
    });
    writer.finish().into()
}

/// Tells another node this node's head.
#[must_use]
pub fn encode_head(group: &GroupId, id: BlockId, hash: &Digest, epoch: Epoch) -> Packet {
    let mut writer = start(KIND_HEAD, group, SHORT);
    id.write(&mut writer);
    hash.write(&mut writer);
    epoch.write(&mut writer);
    writer.finish().into()
}

/// Asks for certified blocks.
#[must_use]
pub fn encode_fetch_blocks(group: &GroupId, from: BlockId, max: u32) -> Packet {
    let mut writer = start(KIND_FETCH_BLOCKS, group, SHORT);
    from.write(&mut writer);
    writer.u32(max);
    writer.finish().into()
}

/// Asks for the genesis documents.
#[must_use]
pub fn encode_fetch_genesis(group: &GroupId) -> Packet {
    start(KIND_FETCH_GENESIS, group, SHORT).finish().into()
}

/// The genesis documents.
#[must_use]
pub fn encode_genesis(group: &GroupId, documents: &GenesisDocuments) -> Packet {
    let mut writer = start(KIND_GENESIS, group, SHORT);
    documents.write(&mut writer);
    writer.finish().into()
}

#[cfg(test)]
mod tests;
