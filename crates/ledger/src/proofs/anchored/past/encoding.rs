//! The bytes of the claims about the past.

use super::{Earlier, HistoryClaim, PastClaim, Source, Successor, WriteClaim};
use crate::chain::history::{read_path, write_path};
use crate::encoding::codec::{Canonical as _, CodecError, Reader, Writer};
use crate::encoding::ids::BlockId;
use crate::encoding::limits::{MAX_CLAIMED_KEYS, MAX_KEY, MAX_MAP_NAME, MAX_PAST_KEYS};
use crate::state::part::StatePart;
use crate::state::records::WriteRecord;

/// Only the length of the whole bounds their number.
fn read_blocks(reader: &mut Reader<'_>) -> Result<Vec<Earlier>, CodecError> {
    reader.list("blocks", usize::MAX, Earlier::read)
}

impl Source {
    fn write(&self, writer: &mut Writer) {
        let Self::Replaced(successor) = self else { return writer.u8(0) };
        writer.u8(1);
        successor.block.write(writer);
        writer.u32(successor.index);
        successor.record.write(writer);
        write_path(writer, &successor.path);
        writer.option(successor.replaced.as_ref(), |writer, write| write.write(writer));
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, CodecError> {
        match reader.u8()? {
            0 => Ok(Self::Present),
            1 => Ok(Self::Replaced(Box::new(Successor {
                block: BlockId::read(reader)?,
                index: reader.u32()?,
                record: WriteRecord::read(reader)?,
                path: read_path(reader)?,
                replaced: reader.option(WriteClaim::read)?,
            }))),
            _ => Err(CodecError::Invalid("kind of source")),
        }
    }
}

impl PastClaim {
    pub(in super::super) fn write(&self, writer: &mut Writer) {
        writer.list(&self.blocks, |writer, earlier| earlier.write(writer));
        self.at.write(writer);
        writer.bytes(self.map.as_bytes());
        writer.option(self.count.as_ref(), |writer, source| source.write(writer));
        self.part.write(writer);
        writer.list(&self.keys, |writer, (key, source)| {
            writer.bytes(key);
            source.write(writer);
        });
    }

    pub(in super::super) fn read(reader: &mut Reader<'_>) -> Result<Self, CodecError> {
        Ok(Self {
            blocks: read_blocks(reader)?,
            at: BlockId::read(reader)?,
            map: reader.text("map name", MAX_MAP_NAME)?,
            count: reader.option(Source::read)?,
            part: StatePart::read(reader)?,
            keys: reader.list("keys", MAX_PAST_KEYS, |reader| {
                Ok((reader.bytes("key", MAX_KEY)?.to_vec(), Source::read(reader)?))
            })?,
        })
    }
}

impl HistoryClaim {
    pub(in super::super) fn write(&self, writer: &mut Writer) {
        writer.list(&self.blocks, |writer, earlier| earlier.write(writer));
        writer.bytes(self.map.as_bytes());
        writer.bytes(&self.key);
        writer.option(self.part.as_ref(), |writer, part| part.write(writer));
        writer.list(&self.writes, |writer, write| write.write(writer));
    }

    pub(in super::super) fn read(reader: &mut Reader<'_>) -> Result<Self, CodecError> {
        Ok(Self {
            blocks: read_blocks(reader)?,
            map: reader.text("map name", MAX_MAP_NAME)?,
            key: reader.bytes("key", MAX_KEY)?.to_vec(),
            part: reader.option(StatePart::read)?,
            writes: reader.list("writes", MAX_CLAIMED_KEYS, WriteClaim::read)?,
        })
    }
}
