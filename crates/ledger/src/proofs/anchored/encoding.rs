//! The bytes of a proof. docs/spec/proofs.md has the layout.

use quorate_crypto::hash::Digest;

use super::{Basis, Claim, Earlier, HistoryClaim, PastClaim, Proof, Start, Tie, WriteClaim};
use crate::chain::certificate::BareCertificate;
use crate::chain::group::Charter;
use crate::chain::header::BlockHeader;
use crate::chain::history::{read_path, write_path};
use crate::chain::receipt::ItemClaim;
use crate::chain::summary::Summary;
use crate::encoding::codec::{Canonical, CodecError, Reader, VERSION_WITH_HISTORY, Writer};
use crate::encoding::ids::BlockId;
use crate::encoding::limits::{MAX_CLAIMED_KEYS, MAX_KEY, MAX_MAP_NAME, MAX_PROOF};
use crate::proofs::link::Link;
use crate::state::entry::ShownEntry;
use crate::state::part::StatePart;
use crate::state::records::WriteRecord;

impl Canonical for Proof {
    const MAX_BYTES: usize = MAX_PROOF;
    const NEWEST_VERSION: u8 = VERSION_WITH_HISTORY;

    fn version(&self) -> u8 {
        VERSION_WITH_HISTORY
    }

    fn write(&self, writer: &mut Writer) {
        self.basis.write(writer);
        self.claim.write(writer);
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, CodecError> {
        if reader.version() != VERSION_WITH_HISTORY {
            return Err(CodecError::Invalid("version"));
        }
        Ok(Self { basis: Basis::read(reader)?, claim: Claim::read(reader)? })
    }
}

impl Basis {
    pub(super) fn write(&self, writer: &mut Writer) {
        match self {
            Self::Certified { start, links, header, certificate, tie, earlier } => {
                writer.u8(0);
                start.write(writer);
                writer.list(links, |writer, link| link.write(writer));
                header.write(writer);
                certificate.write(writer);
                writer.option(tie.as_ref(), |writer, tie| {
                    tie.head.write(writer);
                    tie.digest.write(writer);
                    write_path(writer, &tie.path);
                });
                writer.option(earlier.as_ref(), |writer, earlier| earlier.write(writer));
            }
            Self::Fixed { head, digest, earlier } => {
                writer.u8(1);
                head.write(writer);
                digest.write(writer);
                earlier.write(writer);
            }
        }
    }

    pub(super) fn read(reader: &mut Reader<'_>) -> Result<Self, CodecError> {
        match reader.u8()? {
            0 => Ok(Self::Certified {
                start: Start::read(reader)?,
                // Only the length of the whole bounds their number.
                links: reader.list("links", usize::MAX, Link::read)?,
                header: BlockHeader::read(reader)?,
                certificate: BareCertificate::read(reader)?,
                tie: reader.option(|reader| {
                    let (head, digest) = (BlockId::read(reader)?, Digest::read(reader)?);
                    Ok(Tie { head, digest, path: read_path(reader)? })
                })?,
                earlier: reader.option(Earlier::read)?,
            }),
            1 => Ok(Self::Fixed {
                head: BlockId::read(reader)?,
                digest: Digest::read(reader)?,
                earlier: Earlier::read(reader)?,
            }),
            _ => Err(CodecError::Invalid("kind of basis")),
        }
    }
}

impl Start {
    fn write(&self, writer: &mut Writer) {
        match self {
            Self::Summary(summary) => {
                writer.u8(0);
                summary.write(writer);
            }
            Self::View(view) => {
                writer.u8(1);
                writer.part(&**view);
            }
            Self::Genesis(link) => {
                writer.u8(2);
                writer.part(&**link);
            }
            Self::Charter(charter, summary) => {
                writer.u8(3);
                charter.write(writer);
                summary.write(writer);
            }
        }
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, CodecError> {
        match reader.u8()? {
            0 => Ok(Self::Summary(Summary::read(reader)?)),
            1 => Ok(Self::View(Box::new(reader.whole("view")?))),
            2 => Ok(Self::Genesis(Box::new(reader.whole("genesis link")?))),
            3 => Ok(Self::Charter(Box::new(Charter::read(reader)?), Summary::read(reader)?)),
            _ => Err(CodecError::Invalid("kind of start")),
        }
    }
}

impl Earlier {
    pub(super) fn write(&self, writer: &mut Writer) {
        writer.part(&self.header);
        write_path(writer, &self.path);
    }

    pub(super) fn read(reader: &mut Reader<'_>) -> Result<Self, CodecError> {
        Ok(Self { header: reader.whole("header")?, path: read_path(reader)? })
    }
}

impl Claim {
    fn write(&self, writer: &mut Writer) {
        match self {
            Self::Values { keys, part } => {
                writer.u8(0);
                writer.list(keys, |writer, (map, key)| {
                    writer.bytes(map.as_bytes());
                    writer.bytes(key);
                });
                part.write(writer);
            }
            Self::Map { map, part } => {
                writer.u8(1);
                writer.bytes(map.as_bytes());
                part.write(writer);
            }
            Self::Item(item) => {
                writer.u8(2);
                item.write(writer);
            }
            Self::Write(write) => {
                writer.u8(3);
                write.write(writer);
            }
            Self::OldReceipt(receipt) => {
                writer.u8(4);
                writer.part(&**receipt);
            }
            Self::OldValue(proof) => {
                writer.u8(5);
                writer.part(&**proof);
            }
            Self::OldWritten(written) => {
                writer.u8(6);
                writer.part(&**written);
            }
            Self::Block => writer.u8(7),
            Self::Past(past) => {
                writer.u8(8);
                past.write(writer);
            }
            Self::History(history) => {
                writer.u8(9);
                history.write(writer);
            }
        }
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, CodecError> {
        let map = |reader: &mut Reader<'_>| reader.text("map name", MAX_MAP_NAME);
        Ok(match reader.u8()? {
            0 => Self::Values {
                keys: reader.list("keys", MAX_CLAIMED_KEYS, |reader| {
                    Ok((map(reader)?, reader.bytes("key", MAX_KEY)?.to_vec()))
                })?,
                part: StatePart::read(reader)?,
            },
            1 => Self::Map { map: map(reader)?, part: StatePart::read(reader)? },
            2 => Self::Item(Box::new(ItemClaim::read(reader)?)),
            3 => Self::Write(Box::new(WriteClaim::read(reader)?)),
            4 => Self::OldReceipt(Box::new(reader.whole("receipt")?)),
            5 => Self::OldValue(Box::new(reader.whole("proof of a value")?)),
            6 => Self::OldWritten(Box::new(reader.whole("writes")?)),
            7 => Self::Block,
            8 => Self::Past(Box::new(PastClaim::read(reader)?)),
            9 => Self::History(Box::new(HistoryClaim::read(reader)?)),
            _ => return Err(CodecError::Invalid("kind of claim")),
        })
    }
}

impl WriteClaim {
    pub(super) fn write(&self, writer: &mut Writer) {
        writer.u32(self.index);
        self.record.write(writer);
        write_path(writer, &self.path);
        self.shown.write(writer);
    }

    pub(super) fn read(reader: &mut Reader<'_>) -> Result<Self, CodecError> {
        Ok(Self {
            index: reader.u32()?,
            record: WriteRecord::read(reader)?,
            path: read_path(reader)?,
            shown: ShownEntry::read(reader)?,
        })
    }
}
