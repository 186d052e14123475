//! The header of a block: its fields, its bytes and its hash.

mod legacy;

use quorate_crypto::hash::{Digest, Hasher, sha256};
use serde::{Deserialize, Serialize};

use crate::encoding::codec::{
    Canonical, CodecError, Reader, VERSION, VERSION_WITH_FORMATS, VERSION_WITH_HISTORY, Writer,
};
use crate::encoding::format::Format;
use crate::encoding::ids::{BlockId, Epoch, GroupId, ViewNumber};

/// Length of a header of format 5, without a version byte.
pub const HEADER_BYTES: usize = 368;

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
    /// Merkle root over the trxs (leaf: the trx's full encoding; in format 5 an [`ItemLeaf`](crate::chain::block::ItemLeaf)).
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
    #[serde(with = "crate::encoding::json::decimal_i64")]
    pub timestamp: i64,
    /// What later formats add; absent in format 1.
    #[serde(flatten)]
    pub roots: Option<Roots>,
}

/// What the headers of later formats cover beside that of format 1.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Roots {
    /// Merkle root over the results of the trxs, in the order of the trxs; in format 5 over their [runs](crate::chain::block::Run).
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

/// What a header of format 5 covers beside that of format 4. Its write root is [`BlockHeader::write_set`].
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Commitments {
    /// Root of the [history](crate::chain::history) of all blocks before this one.
    pub history: Digest,
    /// Seed of the order of the trxs.
    pub draw: Digest,
    /// Number of items. A single trx is one.
    pub items: u32,
    /// Number of [runs](crate::chain::block::Run) under the result root.
    pub runs: u32,
    /// Number of records under the write root.
    pub writes: u32,
    /// Digest of the [owners' record](crate::chain::certificate::Owners) after the block.
    pub owners: Digest,
    /// Last block that a takeover has made, this one included; 0 if none.
    pub last_takeover: BlockId,
}

/// The hash of a block of format 5. `history` is a field of its own, so that a verifier who has only the hash can
/// check it with the header's digest.
#[must_use]
pub fn block_hash(id: BlockId, history: &Digest, header_digest: &Digest) -> Digest {
    Hasher::new("quorate.block.v5").u64(id.0).field(&history.0).field(&header_digest.0).finish()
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

    /// The block hash.
    #[must_use]
    pub fn hash(&self) -> Digest {
        match self.history().zip(self.digest()) {
            Some((history, digest)) => block_hash(self.id, &history, &digest),
            None => legacy::hash(self),
        }
    }

    /// What format 5 adds; `None` in earlier formats.
    #[must_use]
    pub fn commitments(&self) -> Option<&Commitments> {
        self.roots.as_ref()?.commitments.as_ref()
    }

    /// The root over all earlier blocks; `None` before format 5.
    #[must_use]
    pub fn history(&self) -> Option<Digest> {
        self.commitments().map(|commitments| commitments.history)
    }

    /// The header digest; `None` before format 5.
    #[must_use]
    pub fn digest(&self) -> Option<Digest> {
        let roots = self.roots.as_ref()?;
        let mut writer = Writer::with_capacity(HEADER_BYTES);
        self.write_with_history(roots, roots.commitments.as_ref()?, &mut writer);
        Some(sha256(&writer.finish()))
    }

    /// Whether the hash covers all fields. That holds for each decoded header, but JSON can mix formats.
    #[must_use]
    pub fn is_well_formed(&self) -> bool {
        let named = self.roots.and_then(|roots| roots.format);
        match self.commitments() {
            None => named.is_none_or(|format| !format.proves_history()),
            Some(_) => self.format() == Format::WITH_HISTORY && self.last_checkpoint == BlockId(0),
        }
    }

    fn write_with_history(&self, roots: &Roots, more: &Commitments, writer: &mut Writer) {
        self.group.write(writer);
        self.id.write(writer);
        self.epoch.write(writer);
        self.view.write(writer);
        self.previous.write(writer);
        writer.i64(self.timestamp);
        more.history.write(writer);
        more.draw.write(writer);
        self.trx_root.write(writer);
        writer.u32(self.trx_count);
        writer.u32(more.items);
        roots.result_root.write(writer);
        writer.u32(more.runs);
        self.write_set.write(writer);
        writer.u32(more.writes);
        roots.checkpoint_root.write(writer);
        roots.next_view.unwrap_or_default().write(writer);
        more.owners.write(writer);
        self.last_view_change.write(writer);
        more.last_takeover.write(writer);
    }

    fn read_with_history(reader: &mut Reader<'_>) -> Result<Self, CodecError> {
        let (group, id) = (GroupId::read(reader)?, BlockId::read(reader)?);
        let (epoch, view) = (Epoch::read(reader)?, ViewNumber::read(reader)?);
        let (previous, timestamp) = (Digest::read(reader)?, reader.i64()?);
        let (history, draw) = (Digest::read(reader)?, Digest::read(reader)?);
        let (trx_root, trx_count, items) = (Digest::read(reader)?, reader.u32()?, reader.u32()?);
        let (result_root, runs) = (Digest::read(reader)?, reader.u32()?);
        let (write_set, writes) = (Digest::read(reader)?, reader.u32()?);
        let (checkpoint_root, next_view) = (Digest::read(reader)?, Digest::read(reader)?);
        let owners = Digest::read(reader)?;
        let (last_view_change, last_takeover) = (BlockId::read(reader)?, BlockId::read(reader)?);
        let commitments = Commitments { history, draw, items, runs, writes, owners, last_takeover };
        Ok(Self {
            group,
            id,
            epoch,
            view,
            previous,
            trx_root,
            trx_count,
            write_set,
            last_checkpoint: BlockId(0),
            last_view_change,
            timestamp,
            roots: Some(Roots {
                result_root,
                checkpoint_root,
                next_view: Some(next_view),
                format: Some(Format::WITH_HISTORY),
                commitments: Some(commitments),
            }),
        })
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
        match self.roots.as_ref().zip(self.commitments()) {
            Some((roots, commitments)) => self.write_with_history(roots, commitments, writer),
            None => legacy::write(self, writer),
        }
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, CodecError> {
        match reader.version() {
            VERSION_WITH_HISTORY => Self::read_with_history(reader),
            _ => legacy::read(reader),
        }
    }
}
