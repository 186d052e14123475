//! What the state has about detached values.
//!
//! No row is ever deleted, so a node that has only a state still knows what it must hold, and what it must destroy.

use quorate_crypto::hash::{Digest, Hasher};

use crate::chain::map_write::Version;
use crate::encoding::codec::{Canonical as _, CodecError, Reader, Writer};
use crate::encoding::ids::{Address, BlockId};
use crate::encoding::limits::{MAX_GROUP_MEMBERS, MAX_KEY, MAX_MAP_NAME};
use crate::state::Maps;

/// An [`Entry`] for each write of a detached value.
pub const ENTRIES: &str = "quorate.detached";
/// An [`Erasure`] for each time that a series has lost its bytes.
pub const ERASURES: &str = "quorate.detached.erasures";
/// An [`Erasure`] for each value that was erased alone, by its series and its commitment.
pub const ERASED_VALUES: &str = "quorate.detached.erased";
/// For a series, the block (8) of its last erasure, and the bytes (8) of the values that were erased alone since then.
pub const REFUNDS: &str = "quorate.detached.refunds";
/// The maps in which each erasure adds a row whose key begins with its series, and whose value with its number.
pub const ERASURE_MAPS: &[&str] = &[ERASURES, ERASED_VALUES];
/// For the address of a node's key, the number (8) up to which it has carried out all erasures. The empty key has the
/// last number.
pub const CONFIRMED: &str = "quorate.detached.confirmed";
/// The bytes (8) of the values that an account has written, without the erased ones.
pub const USAGE: &str = "quorate.detached.usage";
/// The most (8) of these bytes for an account; the default has the empty key.
pub const QUOTAS: &str = "quorate.detached.quotas";

/// The quota while the owners have set none, in bytes: ten of the largest values.
const FIRST_QUOTA: u64 = 10 << 30;

fn number(state: &dyn Maps, map: &str, key: &[u8]) -> Option<u64> {
    state.get(map, key)?.first_chunk().copied().map(u64::from_be_bytes)
}

/// The detached bytes of an account.
#[must_use]
pub fn usage(state: &dyn Maps, account: &Address) -> u64 {
    number(state, USAGE, account).unwrap_or_default()
}

/// How many detached bytes an account may have.
#[must_use]
pub fn quota(state: &dyn Maps, account: &Address) -> u64 {
    number(state, QUOTAS, account).or_else(|| number(state, QUOTAS, &[])).unwrap_or(FIRST_QUOTA)
}

/// The number of the last erasure; 0 before the first.
#[must_use]
pub fn erasures(state: &dyn Maps) -> u64 {
    number(state, CONFIRMED, &[]).unwrap_or_default()
}

/// The number up to which the node with this key has confirmed all erasures.
#[must_use]
pub fn confirmed(state: &dyn Maps, key: &Address) -> u64 {
    number(state, CONFIRMED, key).unwrap_or_default()
}

/// The detached values that one member has written to one key. An erasure ends all of them, or one.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Series {
    /// The beginning of a hash of map and key.
    pub place: [u8; 16],
    /// The writer's account.
    pub writer: Address,
}

impl Series {
    /// That of a writer at a key.
    #[must_use]
    pub fn new(map: &str, key: &[u8], writer: Address) -> Self {
        let hash =
            Hasher::new("quorate.detached-place.v5").field(map.as_bytes()).field(key).finish();
        Self { place: std::array::from_fn(|at| hash.0[at]), writer }
    }

    /// Writes its 36 bytes.
    pub fn write(&self, writer: &mut Writer) {
        writer.raw(&self.place);
        writer.raw(&self.writer);
    }

    /// Reads them. The keys of its rows begin with them.
    pub fn read(reader: &mut Reader<'_>) -> Result<Self, CodecError> {
        Ok(Self { place: reader.array()?, writer: reader.array()? })
    }

    /// The key of a row. The bits of `position` are inverted, so that the latest row comes first.
    fn row(&self, position: &[u8]) -> Vec<u8> {
        let series = self.place.iter().chain(&self.writer).copied();
        series.chain(position.iter().map(|byte| !byte)).collect()
    }

    fn rows<'a, T>(
        &self,
        state: &'a dyn Maps,
        map: &str,
        decode: fn(&[u8], &[u8]) -> Option<T>,
    ) -> impl Iterator<Item = T> + use<'a, T> {
        let start = self.row(&[]);
        let rows = state.range(map, &start).take_while(move |(key, _)| key.starts_with(&start));
        rows.filter_map(move |(key, value)| decode(&key, &value))
    }

    /// Its entries, the latest first.
    pub fn entries<'a>(&self, state: &'a dyn Maps) -> impl Iterator<Item = Entry> + use<'a> {
        self.rows(state, ENTRIES, Entry::decode)
    }

    /// The entry that the write with this version has made.
    #[must_use]
    pub fn entry(&self, state: &dyn Maps, version: Version) -> Option<Entry> {
        let key = self.row(&version.to_array());
        Entry::decode(&key, &state.get(ENTRIES, &key)?)
    }

    /// The erasures of the whole series, the latest first.
    pub fn erasures<'a>(&self, state: &'a dyn Maps) -> impl Iterator<Item = Erasure> + use<'a> {
        self.rows(state, ERASURES, Erasure::decode)
    }

    /// The block of the last erasure of the whole series, or block 0. The entries up to that block are erased.
    #[must_use]
    pub fn erased_in(&self, state: &dyn Maps) -> BlockId {
        self.erasures(state).next().map_or(BlockId(0), |erasure| erasure.block)
    }

    /// Its last entry, unless the whole series was erased since. That entry may have been erased alone.
    #[must_use]
    pub fn last(&self, state: &dyn Maps) -> Option<Entry> {
        self.entries(state).next().filter(|entry| entry.version.block > self.erased_in(state))
    }

    /// The erasure that has ended only the value with this commitment.
    #[must_use]
    pub fn erasure_of(&self, state: &dyn Maps, commitment: &Digest) -> Option<Erasure> {
        let row = state.get(ERASED_VALUES, &self.row(&commitment.0))?;
        let (rest, block) = row.split_last_chunk::<8>()?;
        Erasure::decode(&self.row(block), rest)
    }

    /// The part of the last entry's [total](Entry::total) that its writer has got back for values that were erased alone.
    #[must_use]
    pub fn refunded(&self, state: &dyn Maps) -> u64 {
        let Some(row) = state.get(REFUNDS, &self.row(&[])) else { return 0 };
        let bytes = row.strip_prefix(&self.erased_in(state).0.to_be_bytes()[..]);
        bytes.and_then(<[u8]>::first_chunk).copied().map_or(0, u64::from_be_bytes)
    }

    /// Its key and its value in [`REFUNDS`], after a further refund of so many bytes.
    #[must_use]
    pub fn encode_refund(&self, state: &dyn Maps, bytes: u64) -> (Vec<u8>, Vec<u8>) {
        let numbers = [self.erased_in(state).0, self.refunded(state) + bytes];
        (self.row(&[]), numbers.map(u64::to_be_bytes).concat())
    }

    /// The series of all members that have written a detached value to a key.
    pub fn all<'a>(
        state: &'a dyn Maps,
        map: &str,
        key: &[u8],
    ) -> impl Iterator<Item = Self> + use<'a> {
        let place = Self::new(map, key, Address::default()).place;
        let mut from = place.to_vec();
        std::iter::from_fn(move || {
            let (key, _) = state.range(ENTRIES, &from).next()?;
            let series = Self::read(&mut Reader::new(&key)).ok().filter(|it| it.place == place)?;
            // Longer than a version, and so behind each row of this series.
            from = series.row(&[0; 13]);
            Some(series)
        })
    }
}

fn position<const N: usize>(key: &[u8]) -> Option<(Series, [u8; N])> {
    let mut reader = Reader::new(key);
    Some((Series::read(&mut reader).ok()?, reader.array().ok()?.map(|byte| !byte)))
}

/// One write of a detached value.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Entry {
    /// Its key and its writer.
    pub series: Series,
    /// Where it is in the ledger.
    pub version: Version,
    /// As in its reference.
    pub commitment: Digest,
    /// As in its reference.
    pub size: u64,
    /// The bytes of its series since the last erasure, with its own. So an erasure reads one entry.
    pub total: u64,
    /// The accounts of its readers in ascending order; none if all members read it.
    pub readers: Vec<Address>,
    /// The map, by which a node names what it lacks.
    pub map: String,
    /// The key.
    pub key: Vec<u8>,
}

impl Entry {
    /// The entry that the write with this version has made for a key, in the series of any member.
    #[must_use]
    pub fn find(state: &dyn Maps, map: &str, key: &[u8], version: Version) -> Option<Self> {
        Series::all(state, map, key).find_map(|series| series.entry(state, version))
    }

    /// Its key and its value in [`ENTRIES`].
    #[must_use]
    pub fn encode(&self) -> (Vec<u8>, Vec<u8>) {
        let mut writer = Writer::with_capacity(128);
        writer.raw(&self.commitment.0);
        writer.u64(self.size);
        writer.u64(self.total);
        writer.list(&self.readers, |writer, reader| writer.raw(reader));
        writer.bytes(self.map.as_bytes());
        writer.bytes(&self.key);
        (self.series.row(&self.version.to_array()), writer.finish())
    }

    /// Reads a row of [`ENTRIES`].
    #[must_use]
    pub fn decode(key: &[u8], value: &[u8]) -> Option<Self> {
        let (series, version) = position::<12>(key)?;
        let read = |reader: &mut Reader<'_>| {
            Ok::<_, CodecError>(Self {
                series,
                version: Version::read(&mut Reader::new(&version))?,
                commitment: Digest(reader.array()?),
                size: reader.u64()?,
                total: reader.u64()?,
                readers: reader.list("readers", MAX_GROUP_MEMBERS, Reader::array)?,
                map: reader.text("map", MAX_MAP_NAME)?,
                key: reader.bytes("key", MAX_KEY)?.to_vec(),
            })
        };
        read(&mut Reader::new(value)).ok()
    }

    /// Whether the member with this account is one of its readers, as long as it is a member.
    #[must_use]
    pub fn is_for(&self, account: &Address) -> bool {
        self.readers.is_empty() || self.readers.contains(account)
    }

    /// The erasure that has ended it.
    #[must_use]
    pub fn erasure(&self, state: &dyn Maps) -> Option<Erasure> {
        let of_series = self.series.erasures(state).take_while(|it| it.block >= self.version.block);
        let alone = self.series.erasure_of(state, &self.commitment);
        of_series.chain(alone).min_by_key(|erasure| erasure.number)
    }

    /// Whether it is erased. No block has an entry behind an erasure of its series.
    #[must_use]
    pub fn is_erased(&self, state: &dyn Maps) -> bool {
        self.series.erased_in(state) >= self.version.block
            || self.series.erasure_of(state, &self.commitment).is_some()
    }
}

/// The end of all entries of a series up to a block, or of those with one commitment.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Erasure {
    /// The series.
    pub series: Series,
    /// The block.
    pub block: BlockId,
    /// Its place among the group's erasures, from 1.
    pub number: u64,
    /// The address of the key that has signed it.
    pub eraser: Address,
    /// The block's time, in nanoseconds since the Unix epoch.
    pub time: i64,
}

impl Erasure {
    /// Its key and its value in [`ERASURES`].
    #[must_use]
    pub fn encode(&self) -> (Vec<u8>, Vec<u8>) {
        let value = [&self.number.to_be_bytes()[..], &self.eraser, &self.time.to_be_bytes()];
        (self.series.row(&self.block.0.to_be_bytes()), value.concat())
    }

    /// Its key and its value in [`ERASED_VALUES`].
    #[must_use]
    pub fn encode_for(&self, commitment: &Digest) -> (Vec<u8>, Vec<u8>) {
        let (_, rest) = self.encode();
        (self.series.row(&commitment.0), [&rest[..], &self.block.0.to_be_bytes()].concat())
    }

    /// Reads a row of [`ERASURES`].
    #[must_use]
    pub fn decode(key: &[u8], value: &[u8]) -> Option<Self> {
        let ((series, block), mut reader) = (position(key)?, Reader::new(value));
        let (number, eraser, time) = (reader.u64().ok()?, reader.array().ok()?, reader.i64().ok()?);
        Some(Self { series, block: BlockId(u64::from_be_bytes(block)), number, eraser, time })
    }
}
