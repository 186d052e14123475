//! What a node says and remembers about the erasures that it has carried out.
//!
//! After a takeover or a restore, the new history gives the numbers of dropped erasures to other erasures. A number
//! alone therefore does not identify an erasure, and each type here adds something that does.

use super::{ERASURE_MAPS, Series};
use crate::encoding::codec::{CodecError, Reader, Writer};
use crate::mutants::{Mutant, mutated};
use crate::state::Maps;

/// The length of a series with a commitment, in bytes. No key or value of an [`ErasureRow`] is longer.
const LONGEST_KEY: usize = 36 + 32;
/// Where the time begins in the row of an erasure: after the number and the signer's address.
const TIME_OFFSET: usize = 8 + 20;

/// The row of an erasure in one of the [`ERASURE_MAPS`]. It contains the erasure's series, block, number, signer and time.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ErasureRow {
    key: Vec<u8>,
    value: Vec<u8>,
}

impl ErasureRow {
    /// The erasure with the highest number in a series.
    #[must_use]
    pub fn last_of(state: &dyn Maps, series: Series) -> Option<Self> {
        let prefix = [&series.place[..], &series.writer].concat();
        let rows = ERASURE_MAPS.iter().flat_map(|map| {
            state.range(map, &prefix).take_while(|(key, _)| key.starts_with(&prefix))
        });
        rows.map(|(key, value)| Self { key: key.to_vec(), value: value.to_vec() })
            .max_by_key(Self::number)
    }

    /// See [`Erasure::number`](super::Erasure::number).
    #[must_use]
    pub fn number(&self) -> u64 {
        self.value.first_chunk().copied().map_or(0, u64::from_be_bytes)
    }

    /// See [`Erasure::time`](super::Erasure::time).
    #[must_use]
    pub fn time(&self) -> i64 {
        let time = self.value.get(TIME_OFFSET..).and_then(<[u8]>::first_chunk);
        time.copied().map_or(0, i64::from_be_bytes)
    }
}

/// A node's statement that it has carried out the erasures of one history up to a number.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Confirmation {
    /// The number.
    pub number: u64,
    /// The erasure with that number, or a later one. It identifies the history.
    pub latest: ErasureRow,
}

impl Confirmation {
    /// DET-10: whether a state belongs to the history whose erasures the node has carried out.
    #[must_use]
    pub fn fits(&self, state: &dyn Maps) -> bool {
        let ErasureRow { key, value } = &self.latest;
        let has_row = |map: &&str| state.get(map, key).is_some_and(|row| row[..] == value[..]);
        self.number <= self.latest.number()
            && (ERASURE_MAPS.iter().any(has_row) || mutated(Mutant::ConfirmedInAnyHistory))
    }

    /// What the node records before it sends the confirmation.
    #[must_use]
    pub fn carried_out(&self) -> CarriedOut {
        CarriedOut { time: self.latest.time(), number: self.number }
    }

    pub(crate) fn write(&self, writer: &mut Writer) {
        writer.u64(self.number);
        writer.bytes(&self.latest.key);
        writer.bytes(&self.latest.value);
    }

    pub(crate) fn read(reader: &mut Reader<'_>) -> Result<Self, CodecError> {
        let number = reader.u64()?;
        let key = reader.bytes("key of an erasure", LONGEST_KEY)?.to_vec();
        let value = reader.bytes("row of an erasure", LONGEST_KEY)?.to_vec();
        Ok(Self { number, latest: ErasureRow { key, value } })
    }
}

/// A node's own record of its last confirmation.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct CarriedOut {
    /// The time of the latest erasure that the node knew, in nanoseconds since the Unix epoch.
    pub time: i64,
    /// The number that it confirmed.
    pub number: u64,
}

impl CarriedOut {
    /// Whether the record covers the erasure with this number and time. The erasures of a history that began after the
    /// record have later times.
    #[must_use]
    pub const fn covers(self, number: u64, time: i64) -> bool {
        number <= self.number && time <= self.time
    }
}
