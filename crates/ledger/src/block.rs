//! Blocks: one canonical header that every producer builds alike, and the trxs under it.
//!
//! The block hash covers the header alone, and nothing in it depends on who built it; the header
//! covers the trxs by their Merkle root and the state's change by its digest. The view that makes a block
//! names its format ([`crate::format`]). For quorum's clients
//! the block is shown in quorum's form ([`Block::to_proto`]), whose `ProducerPubkey` and
//! `ProducerSign` are taken from the certificate. Block 0 has a form of its own
//! ([`crate::genesis`]).

mod body;
mod header;
mod items;
mod leaf;
mod paths;
mod run;
mod secret;

use prost::Message as _;
use quorate_crypto::hash::{Digest, Hasher, sha256};
use serde::{Deserialize, Serialize};

pub use self::body::Draft;
pub(crate) use self::body::{RawBody, RawTrx};
pub use self::header::{Commitments, HEADER_BYTES, block_hash};
pub use self::items::{Item, ItemForm, with_places};
pub use self::leaf::{BatchLeaf, ItemLeaf, TrxLeaf};
pub use self::paths::ItemPaths;
pub use self::run::Run;
pub use self::secret::{BlockSecret, Salt, Salting, content_hash};
use crate::certificate::Certificate;
use crate::codec::{
    Canonical, CodecError, Reader, VERSION, VERSION_WITH_FORMATS, VERSION_WITH_HISTORY, Writer,
    decode_message,
};
use crate::format::Format;
use crate::ids::{BlockId, Epoch, GroupId, ViewNumber};
use crate::keyring::Generations;
pub use crate::limits::{MAX_CONTENT, MAX_ITEMS, MAX_TRXS};
use crate::merkle::{MerkleTree, leaf_hash};
use crate::proto::{ProtoBlock, Trx};
use crate::result::{TrxResult, result_tree};
use crate::summary::Summary;
use crate::trx::MAX_TRX;
use crate::view::View;

/// What is hashed, linked and certified. Nothing in it depends on who built it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct BlockHeader {
    /// The group.
    pub group: GroupId,
    /// Position in the ledger, from 1 (0 is the genesis block, which has a form of its own).
    pub id: BlockId,
    /// Epoch whose decision made it.
    pub epoch: Epoch,
    /// View that made it.
    pub view: ViewNumber,
    /// Hash of the block before it.
    pub previous: Digest,
    /// Merkle root over the trxs (leaf: the trx's full encoding; in format 5 an [`ItemLeaf`]).
    pub trx_root: Digest,
    /// Number of trxs.
    pub trx_count: u32,
    /// Digest of the block's write set. In format 5: the root of the tree over its write records.
    pub write_set: Digest,
    /// Last block a checkpoint was taken of; 0 if none.
    pub last_checkpoint: BlockId,
    /// Last block that ended a view; 0 if none.
    pub last_view_change: BlockId,
    /// Nanoseconds since the Unix epoch: median of the included proposals' times, never below the
    /// previous block's. In JSON a decimal string: it does not fit a JavaScript number.
    #[serde(with = "crate::json::decimal_i64")]
    pub timestamp: i64,
    /// What later formats add; absent in format 1.
    #[serde(flatten)]
    pub roots: Option<Roots>,
}

/// What the headers of later formats cover beside that of format 1.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Roots {
    /// Merkle root over the results of the trxs, in the order of the trxs; in format 5 over their [runs](Run).
    pub result_root: Digest,
    /// Root of the [`StateTree`](crate::state::StateTree) after this block; zeros before format 4.
    pub checkpoint_root: Digest,
    /// What the block says of the view that it makes ([`BlockHeader::announces`]); zeros if the view in force goes on.
    /// Absent in format 2.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next_view: Option<Digest>,
    /// The format, from format 4 on. The fields above tell the earlier formats apart.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub format: Option<Format>,
    /// What format 5 adds.
    #[serde(flatten)]
    pub commitments: Option<Commitments>,
}

impl Roots {
    /// The roots of a block in this format, with zeros for that of the state; `next_view` is the view that the block
    /// makes. `None` in format 1. For format 5 see [`Block::salted`].
    #[must_use]
    pub fn new(format: Format, results: &[TrxResult], next_view: Option<&View>) -> Option<Self> {
        let announced = || next_view.map(View::announcement).unwrap_or_default();
        format.has_results().then(|| Self {
            result_root: result_tree(results).root(),
            checkpoint_root: Digest::default(),
            next_view: format.announces_views().then(announced),
            format: format.has_state_root().then_some(format),
            commitments: None,
        })
    }
}

impl BlockHeader {
    /// Its format.
    #[must_use]
    pub const fn format(&self) -> Format {
        match self.roots {
            None => Format::FIRST,
            Some(Roots { next_view: None, .. }) => Format::WITH_RESULTS,
            Some(Roots { format: None, .. }) => Format::WITH_NEXT_VIEW,
            Some(Roots { format: Some(format), .. }) => format,
        }
    }

    /// The root of the state after the block; `None` before format 4.
    #[must_use]
    pub fn state_root(&self) -> Option<Digest> {
        self.roots.filter(|_| self.format().has_state_root()).map(|roots| roots.checkpoint_root)
    }

    /// What it says of the view that its block makes. `None` if the view goes on, and in formats 1 and 2.
    #[must_use]
    pub fn next_view(&self) -> Option<Digest> {
        self.roots?.next_view.filter(|digest| *digest != Digest::default())
    }

    /// Whether it says that its block makes the view `next`, or no view. Formats 1 and 2 say nothing, so any fits.
    #[must_use]
    pub fn announces(&self, next: Option<&View>) -> bool {
        let announcement = |view: &View| match self.format().proves_history() {
            true => Summary::of(view).announcement(),
            false => view.announcement(),
        };
        !self.format().announces_views() || self.next_view() == next.map(announcement)
    }

    /// The block hash.
    #[must_use]
    pub fn hash(&self) -> Digest {
        if let Some((history, digest)) = self.history().zip(self.digest()) {
            return block_hash(self.id, &history, &digest);
        }
        let domain = match self.roots {
            None => "quorate.block.v1",
            Some(Roots { next_view: None, .. }) => "quorate.block.v2",
            Some(Roots { format: None, .. }) => "quorate.block.v3",
            Some(Roots { format: Some(_), .. }) => "quorate.block.v4",
        };
        let hasher = Hasher::new(domain)
            .field(self.group.0.as_bytes())
            .u64(self.id.0)
            .u64(self.epoch.0)
            .u64(self.view.0)
            .field(&self.previous.0)
            .field(&self.trx_root.0)
            .u64(u64::from(self.trx_count))
            .field(&self.write_set.0)
            .u64(self.last_checkpoint.0)
            .u64(self.last_view_change.0)
            .field(&self.timestamp.to_be_bytes());
        let Some(roots) = &self.roots else { return hasher.finish() };
        let hasher = hasher.field(&roots.result_root.0).field(&roots.checkpoint_root.0);
        match &roots.next_view {
            None => hasher.finish(),
            Some(next_view) => hasher.field(&next_view.0).finish(),
        }
    }
}

impl Canonical for BlockHeader {
    const MAX_BYTES: usize = 1 + HEADER_BYTES;
    const NEWEST_VERSION: u8 = VERSION_WITH_HISTORY;

    fn version(&self) -> u8 {
        match &self.roots {
            None => VERSION,
            Some(Roots { commitments: None, .. }) => VERSION_WITH_FORMATS,
            Some(_) => VERSION_WITH_HISTORY,
        }
    }

    /// # Panics
    /// If the version written cannot hold the header: our own mistake, see [`Canonical::version`].
    fn write(&self, writer: &mut Writer) {
        if let Some((roots, commitments)) = self.roots.as_ref().zip(self.commitments()) {
            return self.write_with_history(roots, commitments, writer);
        }
        self.group.write(writer);
        self.id.write(writer);
        self.epoch.write(writer);
        self.view.write(writer);
        self.previous.write(writer);
        self.trx_root.write(writer);
        writer.u32(self.trx_count);
        self.write_set.write(writer);
        self.last_checkpoint.write(writer);
        self.last_view_change.write(writer);
        writer.i64(self.timestamp);
        if writer.version() == VERSION {
            assert!(self.roots.is_none(), "the first version of the encoding has no formats");
            return;
        }
        writer.u8(self.format().0);
        if let Some(roots) = &self.roots {
            roots.result_root.write(writer);
            roots.checkpoint_root.write(writer);
            if let Some(next_view) = &roots.next_view {
                next_view.write(writer);
            }
        }
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, CodecError> {
        if reader.version() == VERSION_WITH_HISTORY {
            return Self::read_with_history(reader);
        }
        Ok(Self {
            group: GroupId::read(reader)?,
            id: BlockId::read(reader)?,
            epoch: Epoch::read(reader)?,
            view: ViewNumber::read(reader)?,
            previous: Digest::read(reader)?,
            trx_root: Digest::read(reader)?,
            trx_count: reader.u32()?,
            write_set: Digest::read(reader)?,
            last_checkpoint: BlockId::read(reader)?,
            last_view_change: BlockId::read(reader)?,
            timestamp: reader.i64()?,
            roots: read_roots(reader)?,
        })
    }
}

fn read_roots(reader: &mut Reader<'_>) -> Result<Option<Roots>, CodecError> {
    if reader.version() == VERSION {
        return Ok(None);
    }
    let format = Format(reader.u8()?);
    match format {
        Format::FIRST => Ok(None),
        Format::WITH_RESULTS | Format::WITH_NEXT_VIEW | Format::WITH_REFUSALS => Ok(Some(Roots {
            result_root: Digest::read(reader)?,
            checkpoint_root: Digest::read(reader)?,
            next_view: match format {
                Format::WITH_RESULTS => None,
                _ => Some(Digest::read(reader)?),
            },
            format: format.has_state_root().then_some(format),
            commitments: None,
        })),
        _ => Err(CodecError::Invalid("block format")),
    }
}

/// The Merkle tree over trxs. Leaf: the trx's full protobuf encoding.
#[must_use]
pub fn trx_tree(trxs: &[Trx]) -> MerkleTree {
    MerkleTree::from_leaves(trxs.iter().map(Trx::encode_to_vec))
}

/// A block: header and trxs.
#[derive(Clone, PartialEq, Debug)]
pub struct Block {
    /// The header.
    pub header: BlockHeader,
    /// The trxs in their order, a batch as its envelope. Readers want [`Self::items`].
    pub trxs: Vec<Trx>,
    /// What became of each item, by its place; empty in format 1.
    pub results: Vec<TrxResult>,
    /// What format 5 adds.
    pub salting: Option<Salting>,
}

impl Block {
    /// The block hash.
    #[must_use]
    pub fn hash(&self) -> Digest {
        self.header.hash()
    }

    /// The tree whose root is the header's `trx_root`.
    #[must_use]
    pub fn trx_tree(&self) -> MerkleTree {
        match &self.salting {
            None => trx_tree(&self.trxs),
            Some(salting) => {
                body::leaf_tree(&self.trxs, |at| self.trxs[at].encode_to_vec(), &salting.contents)
            }
        }
    }

    /// Whether trxs and results are those the header names.
    #[must_use]
    pub fn body_fits(&self) -> bool {
        self.trxs.len() == self.header.trx_count as usize
            && self.trx_tree().root() == self.header.trx_root
            && self.results_fit()
            && self.batches_fit()
    }

    fn results_fit(&self) -> bool {
        match (&self.salting, &self.header.roots) {
            (Some(salting), _) => self.runs_fit(salting),
            (None, None) => self.results.is_empty(),
            (None, Some(roots)) => {
                roots.commitments.is_none()
                    && self.results.len() == self.trxs.len()
                    && result_tree(&self.results).root() == roots.result_root
            }
        }
    }

    /// The block's encoding, made from the encodings of its single trxs, which the caller has already.
    #[must_use]
    pub fn to_bytes_with(&self, trxs: &[impl AsRef<[u8]>]) -> Vec<u8> {
        let framing = 4 + TrxResult::MAX_BYTES + self.salting.as_ref().map_or(0, |_| 37);
        let lengths = trxs.iter().map(|trx| framing + trx.as_ref().len());
        let mut writer =
            Writer::versioned(self.version(), BlockHeader::MAX_BYTES + 44 + lengths.sum::<usize>());
        self.write_with(&mut writer, |writer, place| writer.bytes(trxs[place].as_ref()));
        writer.finish()
    }

    fn write_with(&self, writer: &mut Writer, trx: impl Fn(&mut Writer, usize)) {
        self.header.write(writer);
        if let Some(salting) = &self.salting {
            return self.write_salted(salting, writer, trx);
        }
        writer.count(self.trxs.len());
        (0..self.trxs.len()).for_each(|place| trx(writer, place));
        if self.header.roots.is_some() {
            writer.list(&self.results, |writer, result| result.write(writer));
        }
    }

    /// Reads the header of an encoded block and nothing else: the rest may be anything.
    ///
    /// # Errors
    /// [`CodecError`] if that is no header.
    pub fn peek(bytes: &[u8]) -> Result<BlockHeader, CodecError> {
        let mut reader = Reader::versioned(bytes, Self::NEWEST_VERSION)?;
        let header = BlockHeader::read(&mut reader)?;
        if header.version() == reader.version() {
            Ok(header)
        } else {
            Err(CodecError::Invalid("version"))
        }
    }

    /// The block as quorum's clients read it. `ProducerPubkey` and `ProducerSign` are those of
    /// the certificate's lowest signer; they are empty if the certificate's signer is not in `view`.
    /// Each item is a [trx](Item::trx) of its own, for which `keys` are needed.
    #[must_use]
    pub fn to_proto(
        &self,
        certificate: &Certificate,
        view: &View,
        keys: &dyn Generations,
    ) -> ProtoBlock {
        let signer = certificate.signatures.first().and_then(|(index, _)| view.producer(*index));
        let sign = signer.map(|_| certificate.producer_sign.0.to_vec());
        ProtoBlock {
            group_id: self.header.group.to_string(),
            block_id: self.header.id.0,
            epoch: self.header.epoch.0,
            prev_hash: self.header.previous.0.to_vec(),
            producer_pubkey: signer.map(|p| p.member.to_string()).unwrap_or_default(),
            trxs: self.items().map(|item| item.trx(keys).into_owned()).collect(),
            time_stamp: self.header.timestamp,
            block_hash: self.hash().0.to_vec(),
            producer_sign: sign.unwrap_or_default(),
        }
    }
}

impl Canonical for Block {
    const MAX_BYTES: usize = BlockHeader::MAX_BYTES + body::MAX_LENGTH + body::MAX_FRAMING;
    const NEWEST_VERSION: u8 = BlockHeader::NEWEST_VERSION;

    fn version(&self) -> u8 {
        self.header.version()
    }

    fn write(&self, writer: &mut Writer) {
        self.write_with(writer, |writer, place| self.trxs[place].write(writer));
    }

    /// Reads a block; one whose trxs or results do not fit its header is refused.
    fn read(reader: &mut Reader<'_>) -> Result<Self, CodecError> {
        let header = BlockHeader::read(reader)?;
        if header.commitments().is_some() {
            return Self::read_salted(header, reader);
        }
        let (mut content, mut leaves) = (0, Vec::new());
        let trxs = reader.list("trxs", MAX_TRXS, |reader| {
            let bytes = reader.bytes("trx", MAX_TRX)?;
            content += bytes.len();
            if content > MAX_CONTENT {
                let (length, limit) = (content, MAX_CONTENT);
                return Err(CodecError::TooLong { what: "block content", length, limit });
            }
            leaves.push(leaf_hash(bytes));
            decode_message("trx", bytes, MAX_TRX)
        })?;
        // As in `body_fits`: a trx has one spelling, so its bytes are what the tree is made of.
        let root = MerkleTree::from_leaf_hashes(leaves).root();
        if trxs.len() != header.trx_count as usize || root != header.trx_root {
            return Err(CodecError::Invalid("block body"));
        }
        let results = match &header.roots {
            None => Vec::new(),
            Some(_) => reader.list("results", MAX_TRXS, TrxResult::read)?,
        };
        let block = Self { header, trxs, results, salting: None };
        if block.results_fit() { Ok(block) } else { Err(CodecError::Invalid("block results")) }
    }
}

/// What a third party needs, beside the block of the API, to recompute `BlockHash` and check who
/// agreed to it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct BlockInfo {
    /// Hash of the header, in hexadecimal.
    pub hash: Digest,
    /// The header, whose fields are what is hashed.
    pub header: BlockHeader,
    /// The committee's signatures.
    pub certificate: Certificate,
}

impl BlockInfo {
    /// The information about a block.
    #[must_use]
    pub fn new(header: &BlockHeader, certificate: &Certificate) -> Self {
        Self { hash: header.hash(), header: header.clone(), certificate: certificate.clone() }
    }
}

impl ProtoBlock {
    /// Quorum's block hash: SHA-256 of the message without fields 9 and 10. Ours only for
    /// the genesis block.
    #[must_use]
    pub fn digest(&self) -> Digest {
        let signed = Self { block_hash: Vec::new(), producer_sign: Vec::new(), ..self.clone() };
        sha256(&signed.encode_to_vec())
    }
}

#[cfg(test)]
#[path = "block_tests.rs"]
mod tests;
