//! How nodes describe a detached value, and the messages of their transfers. `docs/spec/detached.md` has the bytes.

use quorate_crypto::hash::{Digest, Hasher};
use quorate_ledger::chain::map_write::Version;
use quorate_ledger::encoding::codec::{Canonical as _, CodecError, Reader, Writer};
use quorate_ledger::encoding::ids::{Address, GroupId};
use quorate_ledger::encoding::limits::MAX_GROUP_MEMBERS;
use quorate_ledger::governance::detached::{Entry, MAX_DETACHED_VALUE, Manifest, PIECE, Series};

use crate::limits::{MAX_PARCELS, MAX_SLOT_VALUE};

/// Most pieces of a value.
const PIECES: usize = (MAX_DETACHED_VALUE / PIECE as u64) as usize;

/// Names the bytes that one writer has uploaded for one key and for certain readers. So the same commitment under
/// another key, from another writer or with other readers names bytes that no node has.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Id {
    /// The key and the writer.
    pub series: Series,
    /// A hash of commitment and readers.
    pub name: Digest,
}

impl Id {
    /// `readers` is a result of [`readers_digest`].
    #[must_use]
    pub fn new(series: Series, commitment: &Digest, readers: &Digest) -> Self {
        let name = Hasher::new("quorate.detached-id.v5").field(&commitment.0).field(&readers.0);
        Self { series, name: name.finish() }
    }

    /// The bytes that an entry names.
    #[must_use]
    pub fn of(entry: &Entry) -> Self {
        Self::new(entry.series, &entry.commitment, &readers_digest(&entry.readers))
    }
}

/// A hash of [`Entry::readers`].
#[must_use]
pub fn readers_digest(readers: &[Address]) -> Digest {
    Hasher::new("quorate.detached-readers.v5").field(readers.as_flattened()).finish()
}

/// A value as it travels and as a slot has it: its description, and its bytes if it is small.
#[derive(Clone, PartialEq, Eq)]
pub struct Parcel {
    /// The key and the writer.
    pub series: Series,
    /// See [`readers_digest`].
    pub readers: Digest,
    /// As in its reference.
    pub after: u64,
    /// As in its reference.
    pub until: i64,
    /// Its salt and hashes.
    pub manifest: Manifest,
    /// Empty if the value [is large](is_large).
    pub bytes: Vec<u8>,
}

/// Whether a value of this size travels in pieces, and has a file of its own.
#[must_use]
pub const fn is_large(size: u64) -> bool {
    size > MAX_SLOT_VALUE
}

impl Parcel {
    /// Its id.
    #[must_use]
    pub fn id(&self) -> Id {
        Id::new(self.series, &self.manifest.commitment(), &self.readers)
    }

    /// See [`is_large`].
    #[must_use]
    pub const fn is_large(&self) -> bool {
        is_large(self.manifest.size())
    }

    /// The length of its encoding, in bytes.
    #[must_use]
    pub const fn length(&self) -> usize {
        36 + 32 + 3 * 8 + Manifest::encoded_length(self.manifest.size()) + self.bytes.len()
    }

    pub(super) fn write(&self, writer: &mut Writer) {
        self.series.write(writer);
        writer.raw(&self.readers.0);
        writer.u64(self.after);
        writer.i64(self.until);
        writer.u64(self.manifest.size());
        self.manifest.write(writer);
        writer.raw(&self.bytes);
    }

    /// Also checks the bytes of a small value against its manifest.
    pub(super) fn read(reader: &mut Reader<'_>) -> Result<Self, CodecError> {
        let (series, readers) = (Series::read(reader)?, Digest(reader.array()?));
        let (after, until, size) = (reader.u64()?, reader.i64()?, reader.u64()?);
        let manifest = Manifest::read(reader, size)?;
        let bytes = reader.raw(if is_large(size) { 0 } else { size as usize })?.to_vec();
        if !bytes.is_empty() && !manifest.has(0, &bytes) {
            return Err(CodecError::Invalid("bytes of a detached value"));
        }
        Ok(Self { series, readers, after, until, manifest, bytes })
    }
}

/// The row of an entry.
pub type Row = (Series, Version);

fn write_row(writer: &mut Writer, (series, version): &Row) {
    series.write(writer);
    version.write(writer);
}

fn read_row(reader: &mut Reader<'_>) -> Result<Row, CodecError> {
    Ok((Series::read(reader)?, Version::read(reader)?))
}

fn read_pieces(reader: &mut Reader<'_>) -> Result<Vec<u32>, CodecError> {
    let pieces = reader.list("pieces", PIECES, Reader::u32)?;
    let ascend = pieces.is_sorted_by(|one, next| one < next);
    if ascend { Ok(pieces) } else { Err(CodecError::Invalid("order of pieces")) }
}

fn read_readers(reader: &mut Reader<'_>) -> Result<Vec<Address>, CodecError> {
    reader.list("readers", MAX_GROUP_MEMBERS, Reader::array)
}

/// What the opener of a transfer asks for. A piece is a message that has only its bytes.
#[derive(PartialEq, Eq)]
pub enum Request {
    /// Hold these values of the opener, which a write is about to name: small ones, or one large one. The answer is
    /// [`Reply::Lacks`]. If that lists pieces, the opener sends them, and gets a second answer.
    Keep(Vec<Parcel>),
    /// Send these values, as [`Reply::Parcels`].
    Fetch(Vec<Row>),
    /// Send these pieces of a large value. An empty message stands for one that the node cannot give.
    Pieces(Row, Vec<u32>),
    /// Say which of these values the node has whole, as [`Reply::Holds`].
    Ask(Vec<Row>),
    /// As [`Self::Keep`] for a large value, whose pieces another reader passes on. The answer comes at once, and
    /// promises nothing.
    Follow {
        /// The value.
        parcel: Parcel,
        /// As in its entry.
        readers: Vec<Address>,
        /// The account whose node gets the pieces first.
        source: Address,
    },
    /// As [`Self::Pieces`] for an upload, whose pieces may still be on their way.
    Relay {
        /// The value.
        id: Id,
        /// As in its entry.
        readers: Vec<Address>,
        /// Those that the opener lacks.
        pieces: Vec<u32>,
    },
}

impl Request {
    /// Its message in a transfer of this group.
    #[must_use]
    pub fn encode(&self, group: GroupId) -> Vec<u8> {
        let mut writer = Writer::new();
        writer.raw(group.0.as_bytes());
        match self {
            Self::Keep(parcels) => {
                writer.u8(0);
                writer.list(parcels, |writer, parcel| parcel.write(writer));
            }
            Self::Fetch(rows) | Self::Ask(rows) => {
                writer.u8(if matches!(self, Self::Fetch(_)) { 1 } else { 3 });
                writer.list(rows, write_row);
            }
            Self::Follow { parcel, readers, source } => {
                writer.u8(4);
                parcel.write(&mut writer);
                writer.list(readers, |writer, reader| writer.raw(reader));
                writer.raw(source);
            }
            Self::Relay { id, readers, pieces } => {
                writer.u8(5);
                id.series.write(&mut writer);
                writer.raw(&id.name.0);
                writer.list(readers, |writer, reader| writer.raw(reader));
                writer.list(pieces, |writer, piece| writer.u32(*piece));
            }
            Self::Pieces(row, pieces) => {
                writer.u8(2);
                write_row(&mut writer, row);
                writer.list(pieces, |writer, piece| writer.u32(*piece));
            }
        }
        writer.finish()
    }

    /// Reads a message.
    pub fn decode(message: &[u8]) -> Result<(GroupId, Self), CodecError> {
        let mut reader = Reader::new(message);
        let group = GroupId(uuid::Uuid::from_bytes(reader.array()?));
        let request = match reader.u8()? {
            0 => {
                let parcels = reader.list("values", MAX_PARCELS, Parcel::read)?;
                if parcels.len() > 1 && parcels.iter().any(Parcel::is_large) {
                    return Err(CodecError::Invalid("large value among others"));
                }
                Self::Keep(parcels)
            }
            1 => Self::Fetch(reader.list("entries", MAX_PARCELS, read_row)?),
            2 => Self::Pieces(read_row(&mut reader)?, read_pieces(&mut reader)?),
            3 => Self::Ask(reader.list("entries", MAX_PARCELS, read_row)?),
            4 => Self::Follow {
                parcel: Parcel::read(&mut reader)?,
                readers: read_readers(&mut reader)?,
                source: reader.array()?,
            },
            5 => Self::Relay {
                id: Id { series: Series::read(&mut reader)?, name: Digest(reader.array()?) },
                readers: read_readers(&mut reader)?,
                pieces: read_pieces(&mut reader)?,
            },
            _ => return Err(CodecError::Invalid("kind of request")),
        };
        reader.finish().map(|()| (group, request))
    }
}

/// Why a node does not do what a peer asks for.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[allow(missing_docs, reason = "each message explains its variant")]
pub enum Refusal {
    #[error("its node is starting, is behind, or is busy with this value")]
    NotNow,
    #[error("its node does not take this one for the writer's")]
    Stranger,
    #[error("its node holds too many uploads of this member that no write names")]
    TooManyUploads,
    #[error("its node cannot write to its disk")]
    Disk,
}

impl Refusal {
    const ALL: [Self; 4] = [Self::NotNow, Self::Stranger, Self::TooManyUploads, Self::Disk];
}

/// The answer to a [`Request`].
#[derive(PartialEq, Eq)]
pub enum Reply {
    /// The pieces that the node lacks. None: it holds the values durably.
    Lacks(Vec<u32>),
    /// Those of the values that the node has and may give, as many as fit into a message.
    Parcels(Vec<Parcel>),
    /// For each entry, whether the node has its value.
    Holds(Vec<bool>),
    /// It does nothing.
    Refused(Refusal),
}

impl Reply {
    /// Its message.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        let mut writer = Writer::new();
        match self {
            Self::Lacks(pieces) => {
                writer.u8(0);
                writer.list(pieces, |writer, piece| writer.u32(*piece));
            }
            Self::Parcels(parcels) => {
                writer.u8(1);
                writer.list(parcels, |writer, parcel| parcel.write(writer));
            }
            Self::Holds(held) => {
                writer.u8(2);
                writer.list(held, |writer, has| writer.u8(u8::from(*has)));
            }
            Self::Refused(refusal) => writer.raw(&[3, *refusal as u8]),
        }
        writer.finish()
    }

    /// Reads a message.
    pub fn decode(message: &[u8]) -> Result<Self, CodecError> {
        let mut reader = Reader::new(message);
        let reply = match reader.u8()? {
            0 => Self::Lacks(read_pieces(&mut reader)?),
            1 => Self::Parcels(reader.list("values", MAX_PARCELS, Parcel::read)?),
            2 => Self::Holds(reader.list("entries", MAX_PARCELS, Reader::bool)?),
            3 => {
                let known = Refusal::ALL.get(usize::from(reader.u8()?));
                Self::Refused(*known.ok_or(CodecError::Invalid("refusal"))?)
            }
            _ => return Err(CodecError::Invalid("kind of reply")),
        };
        reader.finish().map(|()| reply)
    }
}
