//! The hash and the bytes of a header of formats 1 to 4.

use quorate_crypto::hash::{Digest, Hasher};

use super::{BlockHeader, Roots};
use crate::encoding::codec::{Canonical as _, CodecError, Reader, VERSION, Writer};
use crate::encoding::format::Format;
use crate::encoding::ids::{BlockId, Epoch, GroupId, ViewNumber};

pub(super) fn hash(header: &BlockHeader) -> Digest {
    let domain = match header.roots {
        None => "quorate.block.v1",
        Some(Roots { next_view: None, .. }) => "quorate.block.v2",
        Some(Roots { format: None, .. }) => "quorate.block.v3",
        Some(Roots { format: Some(_), .. }) => "quorate.block.v4",
    };
    let hasher = Hasher::new(domain)
        .field(header.group.0.as_bytes())
        .u64(header.id.0)
        .u64(header.epoch.0)
        .u64(header.view.0)
        .field(&header.previous.0)
        .field(&header.trx_root.0)
        .u64(u64::from(header.trx_count))
        .field(&header.write_set.0)
        .u64(header.last_checkpoint.0)
        .u64(header.last_view_change.0)
        .field(&header.timestamp.to_be_bytes());
    let Some(roots) = &header.roots else { return hasher.finish() };
    let hasher = hasher.field(&roots.result_root.0).field(&roots.checkpoint_root.0);
    match &roots.next_view {
        None => hasher.finish(),
        Some(next_view) => hasher.field(&next_view.0).finish(),
    }
}

pub(super) fn write(header: &BlockHeader, writer: &mut Writer) {
    header.group.write(writer);
    header.id.write(writer);
    header.epoch.write(writer);
    header.view.write(writer);
    header.previous.write(writer);
    header.trx_root.write(writer);
    writer.u32(header.trx_count);
    header.write_set.write(writer);
    header.last_checkpoint.write(writer);
    header.last_view_change.write(writer);
    writer.i64(header.timestamp);
    if writer.version() == VERSION {
        assert!(header.roots.is_none(), "the first version of the encoding has no formats");
        return;
    }
    writer.u8(header.format().0);
    if let Some(roots) = &header.roots {
        roots.result_root.write(writer);
        roots.checkpoint_root.write(writer);
        if let Some(next_view) = &roots.next_view {
            next_view.write(writer);
        }
    }
}

pub(super) fn read(reader: &mut Reader<'_>) -> Result<BlockHeader, CodecError> {
    Ok(BlockHeader {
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
