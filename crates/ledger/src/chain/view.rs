//! Views: the numbered configurations of a group, each with a protocol, a format of blocks and a committee.

use quorate_crypto::hash::{Digest, Hasher};
use quorate_crypto::member::MemberPublicKey;
use quorate_crypto::threshold::NodeIndex;
use quorate_crypto::view::ViewPublicKey;
use serde::{Deserialize, Serialize};

use crate::chain::header::BlockHeader;
use crate::encoding::codec::{
    Canonical, CodecError, Reader, VERSION, VERSION_WITH_FORMATS, Writer, fields_in_order,
};
use crate::encoding::format::Format;
use crate::encoding::ids::{BlockId, Epoch, GroupId, ViewNumber};
use crate::encoding::limits::MAX_ID_TEXT;
pub use crate::encoding::limits::{MAX_COMMITTEE, MAX_KEY_MATERIAL};
use crate::mutants::{Mutant, mutated};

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
