//! Views: the numbered configurations of a group, and the chain of their changes.
//!
//! View 0 is made by the owner alone and follows the genesis block. Every later view is made by a
//! CONSENSUS trx of the owner which carries the change's proof (request and responses) and which
//! the *old* view ordered: the block that holds it is the last of the old view, and its certificate
//! by the old committee is the link. So whoever trusts the genesis block's owner can follow the
//! chain to the current committee without trusting anybody else. In a `bft` group the committee can also make the
//! next view itself ([`Succession`]). Each link is checked by the rules of
//! the view that it ends: its committee, its protocol, and the format of its blocks.

use quorate_crypto::cipher::SymmetricKey;
use quorate_crypto::hash::{Digest, Hasher};
use quorate_crypto::keygen::KeyGeneration;
use quorate_crypto::member::MemberPublicKey;
use quorate_crypto::threshold::NodeIndex;
use quorate_crypto::view::ViewPublicKey;
use serde::{Deserialize, Serialize};

use crate::block::BlockHeader;
use crate::certificate::Certificate;
use crate::change::{self, ChangeError, ChangeResult};
use crate::codec::{
    Canonical, CodecError, Reader, VERSION, VERSION_WITH_FORMATS, VERSION_WITH_SUCCESSIONS, Writer,
    fields_in_order,
};
use crate::format::Format;
use crate::genesis::{GenesisBlock, GenesisError};
use crate::ids::{BlockId, Epoch, GroupId, ViewNumber};
use crate::limits::MAX_ID_TEXT;
pub use crate::limits::{MAX_COMMITTEE, MAX_KEY_MATERIAL};
use crate::mutants::{Mutant, mutated};
use crate::proto::ChangeConsensusResultBundle;
use crate::receipt::{Receipt, ReceiptError, ends_view};
use crate::trx::{TrxType, decrypt_payload};

mod succession;

pub use succession::Succession;

/// Longest encoded result bundle, in bytes: the data of a CONSENSUS trx.
pub const MAX_BUNDLE: usize = crate::trx::MAX_CONSENSUS_DATA;

/// Signatures that certify in a committee of `producers`, with `f = (n - 1) / 3`: `n - f` from format 5 on, and
/// `2f + 1` before it.
#[must_use]
pub fn certificate_quorum(producers: usize, format: Format) -> usize {
    let faulty = producers.saturating_sub(1) / 3;
    let quorum = if format.has_full_quorum() && !mutated(Mutant::CertificateOfMajority) {
        producers - faulty
    } else {
        2 * faulty + 1
    };
    quorum.max(1) - usize::from(faulty > 0 && mutated(Mutant::CertificateOffByOne))
}

/// Whether a header lies after a view's parent, and names it if it is the next block.
pub(crate) fn begins_after((parent, hash): (BlockId, Digest), header: &BlockHeader) -> bool {
    header.id > parent && (header.id != parent.next() || header.previous == hash)
}

/// How a group is ordered (`consensus_type`).
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Protocol {
    /// HoneyBadgerBFT producers.
    Poa,
    /// Leader-based Mod-SMaRt.
    Bft,
    /// Signed Raft.
    Cft,
    /// Derived from a main group.
    Para,
}

impl Protocol {
    /// All protocols. Names and numbers are read by this list.
    const ALL: [Self; 4] = [Self::Poa, Self::Bft, Self::Cft, Self::Para];

    /// Those that a change of the consensus can choose.
    pub const ELIGIBLE: [Self; 2] = [Self::Poa, Self::Bft];

    /// Name as `consensus_type` has it.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Poa => "poa",
            Self::Bft => "bft",
            Self::Cft => "cft",
            Self::Para => "para",
        }
    }

    /// The protocol of a name.
    #[must_use]
    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|p| p.name() == name)
    }

    /// The oldest format that the blocks of a view with this protocol can have.
    #[must_use]
    pub const fn first_format(self) -> Format {
        match self {
            Self::Bft => Format::WITH_NEXT_VIEW,
            Self::Poa | Self::Cft | Self::Para => Format::FIRST,
        }
    }

    /// Whether a committee chooses its successors by COMMITTEE trxs.
    #[must_use]
    pub const fn elects_committees(self) -> bool {
        match self {
            Self::Bft => true,
            Self::Poa | Self::Cft | Self::Para => false,
        }
    }

    /// Whether the group is a key-value service with a log of entries instead of blocks.
    #[must_use]
    pub const fn is_service(self) -> bool {
        match self {
            Self::Cft => true,
            Self::Poa | Self::Bft | Self::Para => false,
        }
    }

    /// What the first request of a group names. Releases that know only `poa` name no protocol, so
    /// that one is the default.
    #[must_use]
    pub const fn unless_default(self) -> Option<Self> {
        match self {
            Self::Poa => None,
            Self::Bft | Self::Cft | Self::Para => Some(self),
        }
    }

    /// Number in seeds and encodings: 0 is `poa`; 1 is quorum's `pos`, which there is not.
    #[must_use]
    pub const fn number(self) -> u8 {
        match self {
            Self::Poa => 0,
            Self::Bft => 2,
            Self::Cft => 3,
            Self::Para => 4,
        }
    }

    /// The protocol of a number.
    #[must_use]
    pub fn from_number(number: u8) -> Option<Self> {
        Self::ALL.into_iter().find(|p| p.number() == number)
    }
}

impl Canonical for Protocol {
    const MAX_BYTES: usize = 2;

    fn write(&self, writer: &mut Writer) {
        writer.u8(self.number());
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, CodecError> {
        Self::from_number(reader.u8()?).ok_or(CodecError::Invalid("protocol"))
    }
}

/// One member that orders.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Producer {
    /// Its member key in this group.
    pub member: MemberPublicKey,
    /// Its consensus key in this view: signs envelopes and certificates, erased when the view ends.
    pub view_key: ViewPublicKey,
}

impl Canonical for Producer {
    const MAX_BYTES: usize = 1 + 33 + 32;

    fields_in_order!(member, view_key);
}

/// A numbered configuration: protocol, ordered committee, keys and parameters.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct View {
    /// The group.
    pub group: GroupId,
    /// Its number; 0 is the genesis view.
    pub number: ViewNumber,
    /// How this view orders.
    pub protocol: Protocol,
    /// Format of its blocks.
    pub format: Format,
    /// The committee, in the order of the change request's producer list.
    pub producers: Vec<Producer>,
    /// Public part of the committee's joint key; empty if it has made none.
    pub key_material: Vec<u8>,
    /// Epoch interval in milliseconds.
    pub interval_ms: u64,
    /// First epoch of the view.
    pub start_epoch: Epoch,
    /// The certified block that ended the view before (genesis block for view 0): the first block
    /// of this view follows it.
    pub parent: (BlockId, Digest),
    /// ReqId of the change request that made this view.
    pub req_id: String,
    /// Nonce of that request; 0 for the genesis view.
    pub nonce: u64,
    /// Id of the CONSENSUS trx that carried the change; empty for the genesis view.
    pub proof_trx_id: String,
}

impl View {
    /// Position of a member in the committee.
    #[must_use]
    pub fn index_of(&self, member: &MemberPublicKey) -> Option<NodeIndex> {
        let index = self.producers.iter().position(|p| p.member == *member)?;
        u16::try_from(index).ok().map(NodeIndex)
    }

    /// The producer at a position.
    #[must_use]
    pub fn producer(&self, index: NodeIndex) -> Option<&Producer> {
        self.producers.get(index.get())
    }

    /// Whether a header has one of this view's own heights. The view's first block follows its parent, and its last
    /// block is the parent of `next`, the view after it.
    ///
    /// Without the lower bound a new committee could replace past blocks. Without the upper one the keys of a former
    /// committee could replace later blocks.
    #[must_use]
    pub fn spans(&self, header: &BlockHeader, next: Option<&Self>) -> bool {
        begins_after(self.parent, header)
            && next.map(|next| next.parent).is_none_or(|(last, last_hash)| {
                header.id < last || (header.id == last && header.hash() == last_hash)
            })
    }

    /// Digest of everything in the view.
    #[must_use]
    pub fn digest(&self) -> Digest {
        Hasher::new("quorate.view.v1").field(&self.to_bytes()).finish()
    }

    /// What the header of the block that makes this view says of it: the digest of the view without its parent,
    /// which is that very block.
    #[must_use]
    pub fn announcement(&self) -> Digest {
        let parent = (BlockId(0), Digest::default());
        Self { parent, ..self.clone() }.digest()
    }
}

impl Canonical for View {
    const MAX_BYTES: usize = MAX_KEY_MATERIAL + MAX_COMMITTEE * (33 + 32) + 2 * MAX_ID_TEXT + 256;
    const NEWEST_VERSION: u8 = VERSION_WITH_FORMATS;

    fn version(&self) -> u8 {
        if self.format == Format::FIRST { VERSION } else { VERSION_WITH_FORMATS }
    }

    fn write(&self, writer: &mut Writer) {
        self.group.write(writer);
        self.number.write(writer);
        self.protocol.write(writer);
        if writer.version() != VERSION {
            writer.u8(self.format.0);
        }
        writer.list(&self.producers, |writer, producer| producer.write(writer));
        writer.bytes(&self.key_material);
        writer.u64(self.interval_ms);
        self.start_epoch.write(writer);
        self.parent.0.write(writer);
        self.parent.1.write(writer);
        writer.bytes(self.req_id.as_bytes());
        writer.u64(self.nonce);
        writer.bytes(self.proof_trx_id.as_bytes());
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, CodecError> {
        Ok(Self {
            group: GroupId::read(reader)?,
            number: ViewNumber::read(reader)?,
            protocol: Protocol::read(reader)?,
            format: if reader.version() == VERSION { Format::FIRST } else { Format(reader.u8()?) },
            producers: reader.list("producers", MAX_COMMITTEE, Producer::read)?,
            key_material: reader.bytes("key material", MAX_KEY_MATERIAL)?.to_vec(),
            interval_ms: reader.u64()?,
            start_epoch: Epoch::read(reader)?,
            parent: (BlockId::read(reader)?, Digest::read(reader)?),
            req_id: reader.text("req_id", MAX_ID_TEXT)?,
            nonce: reader.u64()?,
            proof_trx_id: reader.text("proof_trx_id", MAX_ID_TEXT)?,
        })
    }
}

/// Why a view chain does not hold.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ChainError {
    /// The genesis block is not the owner's.
    #[error(transparent)]
    Genesis(#[from] GenesisError),
    /// The proof of this view's change is wrong.
    #[error("view {view}: {error}")]
    Change {
        /// The view it would make.
        view: ViewNumber,
        /// What is wrong.
        error: ChangeError,
    },
    /// The CONSENSUS trx that makes this view is not in a block certified by the view before.
    #[error("view {view}: {error}")]
    Receipt {
        /// The view it would make.
        view: ViewNumber,
        /// What is wrong.
        error: ReceiptError,
    },
    /// The trx that should make this view is none of the owner's that carries this proof.
    #[error("view {view}: {why}")]
    Trx {
        /// The view it would make.
        view: ViewNumber,
        /// What is wrong.
        why: &'static str,
    },
}

/// First element of a view chain.
#[derive(Clone, PartialEq, Debug)]
pub struct GenesisLink {
    /// The genesis block: names the owner.
    pub genesis: GenesisBlock,
    /// The genesis proof: nonce 0, by the owner alone.
    pub bundle: ChangeConsensusResultBundle,
}

impl GenesisLink {
    /// Checks the genesis block and proof and derives view 0.
    pub fn verify<G>(&self) -> Result<View, ChainError>
    where
        G: KeyGeneration,
    {
        let view = ViewNumber(0);
        self.genesis.verify()?;
        let (owner, group) = (self.genesis.owner, self.genesis.group);
        let parent = (BlockId(0), self.genesis.hash());
        change::verify_genesis_bundle(&self.bundle, &owner, group)
            .and_then(|change| change::next_view::<G>(&change, None, parent, ""))
            .map_err(|error| ChainError::Change { view, error })
    }
}

/// Proof of one change of view: the CONSENSUS trx in a block certified by the view it ends.
#[derive(Clone, PartialEq, Debug)]
pub struct ViewLink {
    /// The change's proof, as the trx carries it.
    pub bundle: ChangeConsensusResultBundle,
    /// The trx in the handover block.
    pub receipt: Receipt,
}

impl ViewLink {
    /// Checks the link against the view before and derives the view it makes. `cipher` is the
    /// group's cipher key, under which the trx's payload is encrypted.
    pub fn verify<G>(
        &self,
        previous: &View,
        owner: &MemberPublicKey,
        cipher: &SymmetricKey,
    ) -> Result<View, ChainError>
    where
        G: KeyGeneration,
    {
        let view = previous.number.next();
        let wrong = |why| Err(ChainError::Trx { view, why });
        let Receipt { trx, header, certificate, .. } = &self.receipt;
        let included = self.receipt.verify_inclusion();
        let certified = included.and_then(|()| ends_view(header, certificate, previous));
        certified.map_err(|error| ChainError::Receipt { view, error })?;
        if trx.trx_type() != Some(TrxType::Consensus) {
            return wrong("the trx is not of type CONSENSUS");
        }
        // From format 5 on the certificate vouches that the owners stand behind the signer.
        let owner = &change::signer_in(previous.format, owner, self.bundle.req.as_ref());
        if !trx.sender().is_some_and(|sender| sender.is(owner)) {
            return wrong("the trx is not the owner's");
        }
        // A block of format 5 may be sealed under a generation that no seed has. Its header names the whole view.
        if !header.format().has_governance() {
            let Ok(payload) = decrypt_payload(cipher, &trx.data) else {
                return wrong("the trx does not open with the group's cipher key");
            };
            if ChangeConsensusResultBundle::read(&payload).as_ref() != Ok(&self.bundle) {
                return wrong("the trx carries another proof");
            }
        }
        let change = |error| ChainError::Change { view, error };
        let verified =
            change::verify_bundle(&self.bundle, owner, previous.group).map_err(change)?;
        if verified.result != ChangeResult::Success {
            return wrong("the change did not succeed");
        }
        if verified.request.nonce <= previous.nonce {
            return wrong("the change is older than the view");
        }
        let parent = (header.id, header.hash());
        let next = change::next_view::<G>(&verified, Some(previous), parent, &trx.trx_id)
            .map_err(change)?;
        if !header.announces(Some(&next)) {
            return wrong("the block announces another view");
        }
        Ok(next)
    }
}

fn write_bundle(bundle: &ChangeConsensusResultBundle, writer: &mut Writer) {
    writer.message(bundle);
}

fn read_bundle(reader: &mut Reader<'_>) -> Result<ChangeConsensusResultBundle, CodecError> {
    reader.message("bundle", MAX_BUNDLE)
}

impl Canonical for GenesisLink {
    const MAX_BYTES: usize = GenesisBlock::MAX_BYTES + MAX_BUNDLE + 4;

    fn write(&self, writer: &mut Writer) {
        self.genesis.write(writer);
        write_bundle(&self.bundle, writer);
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, CodecError> {
        Ok(Self { genesis: GenesisBlock::read(reader)?, bundle: read_bundle(reader)? })
    }
}

impl Canonical for ViewLink {
    const MAX_BYTES: usize = MAX_BUNDLE + 4 + Receipt::MAX_BYTES;
    const NEWEST_VERSION: u8 = Receipt::NEWEST_VERSION;

    fn version(&self) -> u8 {
        self.receipt.version()
    }

    fn write(&self, writer: &mut Writer) {
        write_bundle(&self.bundle, writer);
        self.receipt.write(writer);
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, CodecError> {
        Ok(Self { bundle: read_bundle(reader)?, receipt: Receipt::read(reader)? })
    }
}

/// How one view follows another.
#[derive(Clone, PartialEq, Debug)]
pub enum Link {
    /// The owner changed the consensus.
    Change(Box<ViewLink>),
    /// The committee chose its successors.
    Succession(Box<Succession>),
}

impl Link {
    /// Header of the last block of the view before.
    #[must_use]
    pub const fn header(&self) -> &BlockHeader {
        match self {
            Self::Change(link) => &link.receipt.header,
            Self::Succession(link) => &link.header,
        }
    }

    /// The certificate of that block. It can be a [takeover](Certificate::takeover), which [`Link::verify`] accepts
    /// as a node does.
    #[must_use]
    pub const fn certificate(&self) -> &Certificate {
        match self {
            Self::Change(link) => &link.receipt.certificate,
            Self::Succession(link) => &link.certificate,
        }
    }

    /// Checks the link against the view before and derives the view it makes.
    pub fn verify<G>(
        &self,
        previous: &View,
        owner: &MemberPublicKey,
        cipher: &SymmetricKey,
    ) -> Result<View, ChainError>
    where
        G: KeyGeneration,
    {
        match self {
            Self::Change(link) => link.verify::<G>(previous, owner, cipher),
            Self::Succession(link) => link.verify(previous),
        }
    }
}

impl Canonical for Link {
    const MAX_BYTES: usize = ViewLink::MAX_BYTES + Succession::MAX_BYTES;
    const NEWEST_VERSION: u8 = ViewLink::NEWEST_VERSION;

    fn version(&self) -> u8 {
        match self {
            Self::Change(link) => link.version(),
            Self::Succession(link) => link.version().max(VERSION_WITH_SUCCESSIONS),
        }
    }

    fn write(&self, writer: &mut Writer) {
        if writer.version() >= VERSION_WITH_SUCCESSIONS {
            writer.u8(u8::from(matches!(self, Self::Succession(_))));
        }
        match self {
            Self::Change(link) => link.write(writer),
            Self::Succession(link) => link.write(writer),
        }
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, CodecError> {
        let kind = if reader.version() >= VERSION_WITH_SUCCESSIONS { reader.u8()? } else { 0 };
        match kind {
            0 => Ok(Self::Change(Box::new(ViewLink::read(reader)?))),
            1 => Ok(Self::Succession(Box::new(Succession::read(reader)?))),
            _ => Err(CodecError::Invalid("link of views")),
        }
    }
}

/// Reads a list of links that are written as [parts](Writer::part). Only the length of the whole bounds their number.
pub(crate) fn read_links(reader: &mut Reader<'_>) -> Result<Vec<Link>, CodecError> {
    reader.list("links", usize::MAX, |reader| reader.part("link"))
}

/// The whole history of a group's views, checkable offline. One exported file is its encoding.
///
/// It carries the group's cipher key, as the seed URL does, because the proofs are encrypted under
/// it: whoever may not read the group must not be given the file.
#[derive(Clone, PartialEq, Debug)]
pub struct ViewChain {
    /// View 0.
    pub genesis: GenesisLink,
    /// The group's cipher key.
    pub cipher_key: SymmetricKey,
    /// Views 1, 2, ... in order.
    pub links: Vec<Link>,
}

impl ViewChain {
    /// Checks the whole chain from the genesis block, whose owner is all that is trusted, and
    /// derives all views in order. The caller must know that this is the group it means.
    ///
    /// # Errors
    /// [`ChainError`] naming the first view that does not hold.
    pub fn verify<G>(&self) -> Result<Vec<View>, ChainError>
    where
        G: KeyGeneration,
    {
        let owner = self.genesis.genesis.owner;
        let mut last = self.genesis.verify::<G>()?;
        let mut views = Vec::with_capacity(self.links.len() + 1);
        for link in &self.links {
            let next = link.verify::<G>(&last, &owner, &self.cipher_key)?;
            views.push(std::mem::replace(&mut last, next));
        }
        views.push(last);
        Ok(views)
    }
}

impl Canonical for ViewChain {
    const MAX_BYTES: usize = 1024 * 1024 * 1024;
    const NEWEST_VERSION: u8 = Link::NEWEST_VERSION;

    fn version(&self) -> u8 {
        self.links.iter().map(Link::version).max().unwrap_or(VERSION)
    }

    fn write(&self, writer: &mut Writer) {
        self.genesis.write(writer);
        writer.raw(self.cipher_key.as_bytes());
        writer.list(&self.links, |writer, link| writer.part(link));
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, CodecError> {
        Ok(Self {
            genesis: GenesisLink::read(reader)?,
            cipher_key: SymmetricKey(reader.array()?),
            links: read_links(reader)?,
        })
    }
}

#[cfg(test)]
#[path = "view_tests.rs"]
mod tests;
