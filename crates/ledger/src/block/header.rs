//! The header of format 5: what it adds, its bytes and its hash.

use quorate_crypto::hash::{Digest, Hasher, sha256};
use serde::{Deserialize, Serialize};

use super::{BlockHeader, Roots};
use crate::codec::{Canonical, CodecError, Reader, Writer};
use crate::format::Format;
use crate::ids::{BlockId, Epoch, GroupId, ViewNumber};

/// Length of a header of format 5, without a version byte.
pub const HEADER_BYTES: usize = 368;

/// What a header of format 5 covers beside that of format 4. Its write root is [`BlockHeader::write_set`].
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Commitments {
    /// Root of the [history](crate::history) of all blocks before this one.
    pub history: Digest,
    /// Seed of the order of the trxs.
    pub draw: Digest,
    /// Number of items. A single trx is one.
    pub items: u32,
    /// Number of [runs](super::Run) under the result root.
    pub runs: u32,
    /// Number of records under the write root.
    pub writes: u32,
    /// Digest of the [owners' record](crate::certificate::Owners) after the block.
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

    pub(super) fn write_with_history(
        &self,
        roots: &Roots,
        more: &Commitments,
        writer: &mut Writer,
    ) {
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

    pub(super) fn read_with_history(reader: &mut Reader<'_>) -> Result<Self, CodecError> {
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
