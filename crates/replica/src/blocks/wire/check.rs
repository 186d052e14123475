//! Decodes a packet and checks its signatures.

use std::fmt;
use std::sync::Arc;

use quorate_consensus::core::{Message, Verified};
use quorate_consensus::evidence::Fault;
use quorate_crypto::hash::{Digest, sha256};
use quorate_crypto::member::{MemberPublicKey, MemberSignature};
use quorate_crypto::threshold::NodeIndex;
use quorate_crypto::view::ViewSignature;
use quorate_ledger::chain::certificate::BlockVote;
use quorate_ledger::chain::group::GenesisDocuments;
use quorate_ledger::chain::view::{Producer, View};
use quorate_ledger::encoding::codec::{Canonical as _, CodecError, Reader};
use quorate_ledger::encoding::ids::{BlockId, Epoch, GroupId, ViewNumber};
use quorate_ledger::mutants::{Mutant, mutated};
use quorate_ledger::state::checkpoint::SEGMENT;

use super::status::read_status;
use super::{
    CommitteeFrame, CommitteeMessage, FRAME_DOMAIN, HeadQuestion, Inbound, InboundBlock,
    KIND_ADMISSION, KIND_BATCHED_TRXS, KIND_BLOCKS, KIND_COMMITTEE, KIND_ENVELOPES,
    KIND_FETCH_BLOCKS, KIND_FETCH_GENESIS, KIND_FETCH_IDS, KIND_FETCH_KEYS, KIND_FETCH_LINKS,
    KIND_FETCH_OFFER, KIND_FETCH_SEGMENT, KIND_FETCH_SIGNED_HEAD, KIND_FETCH_TILES, KIND_GENESIS,
    KIND_GOVERN_TRXS, KIND_HEAD, KIND_IDS, KIND_KEYS, KIND_KNOCK, KIND_LINKS, KIND_MEMBER,
    KIND_OFFER, KIND_SEGMENT, KIND_SIGNED_HEAD, KIND_STATES, KIND_TILES, KIND_TRXS, Knock,
    MemberFrame, PAYLOAD_BLOCK, PAYLOAD_COMPACT, PAYLOAD_CORE, PAYLOAD_STATUS, PAYLOAD_VOTE,
    Packet, PacketError, Signer, VIEW_SIGNATURE, admission, header, history, joining, keys,
    member_digest,
};
use crate::blocks::change::ChangeMessage;
use crate::blocks::compact::CompactMessage;
use crate::executor::CheckedTrx;
use crate::limits::{MAX_BUNDLE_TRXS, MAX_FETCH_BLOCKS, MAX_FRAME_PAYLOADS, MAX_PACKET};

/// Tells whether a trx with this leaf hash has been verified before.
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

/// Checks a packet: its size, version, group and limits, and the signatures that can be checked
/// with the keys of the views, except those of votes (BLK-7). Pure. Whatever a peer sends, this does not panic.
///
/// # Errors
/// [`PacketError`]; the packet must be dropped.
pub fn verify<M: Message>(
    packet: &[u8],
    context: &VerifyContext,
) -> Result<Inbound<M>, PacketError> {
    check(packet, packet.len(), None, context)
}

/// Like [`verify`], for a packet that has come directly from the node of `member`, and that this node passes on to no other.
/// The link then shows who has sent a frame of that member. What third parties need has signatures of its own.
///
/// # Errors
/// [`PacketError`]; the packet must be dropped.
pub fn verify_from<M: Message>(
    packet: &[u8],
    member: MemberPublicKey,
    context: &VerifyContext,
) -> Result<Inbound<M>, PacketError> {
    let mut reader = Reader::new(packet);
    let is_frame = header(&mut reader).is_ok_and(|it| it == (KIND_COMMITTEE, context.group));
    let sender = is_frame.then(|| read_sender(&mut reader.clone(), context).ok()).flatten();
    if packet.len() > MAX_PACKET || sender.is_none_or(|(.., producer)| producer.member != member) {
        return verify(packet, context);
    }
    committee(reader, context, |mut rest, _| {
        rest.raw(VIEW_SIGNATURE)?;
        Ok(rest.finish()?)
    })
}

/// Like [`verify_from`], for a frame without a signature ([`Packet::unsigned`]). It is valid only if `member` is the
/// producer that it names.
///
/// # Errors
/// [`PacketError`]; the packet must be dropped.
pub fn verify_unsigned<M: Message>(
    packet: &[u8],
    member: MemberPublicKey,
    context: &VerifyContext,
) -> Result<Inbound<M>, PacketError> {
    if packet.len() > MAX_PACKET {
        return Err(PacketError::TooLarge(packet.len()));
    }
    let mut reader = Reader::new(packet);
    match header(&mut reader)? {
        (_, group) if group != context.group => Err(PacketError::Group(group)),
        (KIND_COMMITTEE, _) => committee(reader, context, |rest, producer| {
            rest.finish()?;
            let is_own = producer.member == member || mutated(Mutant::LinkVouchesForAnybody);
            if is_own { Ok(()) } else { Err(PacketError::Signature("committee")) }
        }),
        _ => Err(PacketError::Malformed(CodecError::Invalid("unsigned packet"))),
    }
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
        KIND_COMMITTEE => {
            return committee(reader, context, |rest, producer| {
                check_producer(text, rest, signer, producer, "committee")
            });
        }
        KIND_MEMBER => return member(text, reader, signer),
        KIND_TRXS | KIND_BATCHED_TRXS | KIND_GOVERN_TRXS | KIND_ENVELOPES => {
            trxs(&mut reader, context)?
        }
        KIND_BLOCKS => Inbound::Blocks(reader.list("blocks", MAX_FETCH_BLOCKS, |reader| {
            let block = reader.bytes("block", MAX_PACKET)?.into();
            Ok(InboundBlock::new((block, reader.bytes("certificate", MAX_PACKET)?.into())))
        })?),
        KIND_HEAD => Inbound::Head {
            id: BlockId::read(&mut reader)?,
            hash: Digest::read(&mut reader)?,
            epoch: Epoch::read(&mut reader)?,
            is_gossip: false,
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

/// Reads a frame. `authenticate` gets the bytes after its payloads, and the producer that it names.
fn committee<M: Message>(
    mut reader: Reader<'_>,
    context: &VerifyContext,
    authenticate: impl FnOnce(Reader<'_>, &Producer) -> Result<(), PacketError>,
) -> Result<Inbound<M>, PacketError> {
    let (view, sender, producer) = read_sender(&mut reader, context)?;
    let count = reader.count("payloads", MAX_FRAME_PAYLOADS)?;
    let mut raw = Vec::with_capacity(count.min(64));
    for _ in 0..count {
        raw.push((reader.u8()?, reader.bytes("payload", MAX_PACKET)?));
    }
    authenticate(reader, producer)?;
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
pub(super) fn read_sender<'a>(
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
pub(super) fn check_producer(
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
            if vote.view != view.number {
                return Err((Fault::BadVote, "a block vote of another view"));
            }
            Ok(CommitteeMessage::Vote(Box::new(vote)))
        }
        PAYLOAD_STATUS => read_status(bytes)
            .map(CommitteeMessage::Status)
            .map_err(|_| (Fault::Malformed, "a status does not decode")),
        PAYLOAD_COMPACT => CompactMessage::decode(bytes)
            .map(CommitteeMessage::Compact)
            .map_err(|_| (Fault::Malformed, "a compact proposal does not decode")),
        PAYLOAD_BLOCK if view.format.has_full_quorum() => Ok(CommitteeMessage::Block(bytes.into())),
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
