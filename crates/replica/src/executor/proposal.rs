//! What a producer proposes in an epoch: its time and some trxs. The ordering protocol does not
//! read it.
//!
//! ```text
//! proposal = version 00 time(8)                                the EMPTY mark
//!          | version 01 time(8) list of trx
//!          | version 02 time(8) entropy(32) list of trx        from block format 5 on
//!          | version 03 time(8) list of name, list of trx, entropy(32)        in its `poa` views
//! name     = id(16) leaf(32)
//! ```
//! The EMPTY mark has no entropy (ORD-1), because `poa` sends it in clear. That of a proposal with
//! [names](crate::blocks::names) comes last, so that the protocol can add it.
//!
//! The time counts even in an EMPTY proposal. A block's timestamp is the median of the times in all
//! proposals that the decision includes, so it always lies between the times of two correct
//! producers.

use std::sync::Arc;

use quorate_crypto::hash::Digest;
use quorate_ledger::chain::trx::MAX_TRX;
use quorate_ledger::encoding::codec::{Canonical as _, CodecError, Reader, VERSION, Writer};
use quorate_ledger::encoding::format::Format;
use quorate_ledger::encoding::ids::TrxId;
use uuid::Uuid;

use crate::limits::MAX_PROPOSAL_TRXS;

const EMPTY: u8 = 0;
const TRXS: u8 = 1;
const WITH_ENTROPY: u8 = 2;
const WITH_NAMES: u8 = 3;

/// The id and the leaf hash of a trx.
pub type Name = (TrxId, Digest);

/// Length of an encoded [`Name`].
pub const NAME_BYTES: usize = 48;

pub(crate) fn write_names(writer: &mut Writer, names: &[Name]) {
    writer.list(names, |writer, (id, leaf)| {
        writer.raw(id.0.as_bytes());
        leaf.write(writer);
    });
}

pub(crate) fn read_names(reader: &mut Reader<'_>) -> Result<Vec<Name>, CodecError> {
    reader.list("names", MAX_PROPOSAL_TRXS, |reader| {
        Ok((TrxId(Uuid::from_bytes(reader.array()?)), Digest::read(reader)?))
    })
}

/// The names in an encoded proposal. A malformed one has none.
#[must_use]
pub fn names(batch: &[u8]) -> Vec<Name> {
    let read = batch.starts_with(&[VERSION, WITH_NAMES]).then(|| Proposal::read(batch).ok());
    read.flatten().map(|(_, names)| names).unwrap_or_default()
}

/// The random bytes that a proposer adds to the draw of the block.
pub type Entropy = [u8; 32];

/// The entropy of an encoded proposal, if it has any.
#[must_use]
pub fn entropy(batch: &[u8]) -> Option<&Entropy> {
    if let Some(rest) = batch.strip_prefix(&[VERSION, WITH_NAMES]) {
        return rest.last_chunk();
    }
    batch.strip_prefix(&[VERSION, WITH_ENTROPY])?.get(size_of::<i64>()..)?.first_chunk()
}

/// The time of an encoded proposal, without a look at its trxs.
#[must_use]
pub fn time_of(batch: &[u8]) -> Option<i64> {
    Reader::new(batch.get(2..)?).i64().ok()
}

/// One producer's proposal.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Proposal<B = Arc<[u8]>> {
    /// The proposer's time, nanoseconds since the Unix epoch.
    pub time_ns: i64,
    /// Encoded trxs. Without any, and without names, the proposal is the EMPTY mark.
    pub trxs: Vec<B>,
}

impl<B: AsRef<[u8]>> Proposal<B> {
    /// Encodes the proposal as a batch for the ordering protocol.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        self.encode_with(None)
    }

    /// Encodes the proposal with entropy, unless it is the EMPTY mark.
    #[must_use]
    pub fn encode_with(&self, entropy: Option<&Entropy>) -> Vec<u8> {
        let trxs: usize = self.trxs.iter().map(|trx| 4 + trx.as_ref().len()).sum();
        let mut writer = Writer::with_capacity(46 + trxs);
        writer.u8(VERSION);
        writer.u8(if self.trxs.is_empty() {
            EMPTY
        } else {
            entropy.map_or(TRXS, |_| WITH_ENTROPY)
        });
        writer.i64(self.time_ns);
        if !self.trxs.is_empty() {
            writer.raw(entropy.map_or(&[], Entropy::as_slice));
            writer.list(&self.trxs, |writer, trx| writer.bytes(trx.as_ref()));
        }
        writer.finish()
    }

    /// Encodes the proposal with these names, at least one, and without the entropy that has to follow.
    #[must_use]
    pub fn encode_naming(&self, names: &[Name]) -> Vec<u8> {
        let mut writer = Writer::new();
        writer.u8(VERSION);
        writer.u8(WITH_NAMES);
        writer.i64(self.time_ns);
        write_names(&mut writer, names);
        writer.list(&self.trxs, |writer, trx| writer.bytes(trx.as_ref()));
        writer.finish()
    }
}

impl<'a> Proposal<&'a [u8]> {
    /// Reads a batch of a view of this format. Does not check the trxs.
    ///
    /// # Errors
    /// [`CodecError`] if the proposer has sent a malformed batch.
    pub fn decode_in(format: Format, batch: &'a [u8]) -> Result<Self, CodecError> {
        if !format.orders_fairly() && entropy(batch).is_some() {
            return Err(CodecError::Invalid("proposal kind"));
        }
        Self::decode(batch)
    }

    /// Reads a batch of any format.
    ///
    /// # Errors
    /// [`CodecError`] if the proposer has sent a malformed batch.
    pub fn decode(batch: &'a [u8]) -> Result<Self, CodecError> {
        Self::read(batch).map(|(proposal, _)| proposal)
    }

    fn read(batch: &'a [u8]) -> Result<(Self, Vec<Name>), CodecError> {
        let mut reader = Reader::new(batch);
        match reader.u8()? {
            VERSION => {}
            other => return Err(CodecError::Version(other)),
        }
        let kind = reader.u8()?;
        let time_ns = reader.i64()?;
        if time_ns < 0 {
            return Err(CodecError::Invalid("proposal time"));
        }
        if kind == WITH_ENTROPY {
            let _: Entropy = reader.array()?;
        }
        let names = if kind == WITH_NAMES { read_names(&mut reader)? } else { Vec::new() };
        let trxs = match kind {
            EMPTY => Vec::new(),
            TRXS | WITH_ENTROPY | WITH_NAMES => {
                reader.list("proposed trxs", MAX_PROPOSAL_TRXS, |reader| {
                    reader.bytes("proposed trx", MAX_TRX)
                })?
            }
            _ => return Err(CodecError::Invalid("proposal kind")),
        };
        if kind == WITH_NAMES {
            let _: Entropy = reader.array()?;
        }
        let is_void = if kind == WITH_NAMES { names.is_empty() } else { trxs.is_empty() };
        if kind != EMPTY && is_void {
            return Err(CodecError::Invalid("proposal without trxs"));
        }
        reader.finish()?;
        Ok((Self { time_ns, trxs }, names))
    }
}

/// The timestamp of a block whose decision includes proposals with these times: their lower median,
/// but never earlier than the timestamp of the parent block.
#[must_use]
pub fn block_time(mut times: Vec<i64>, parent: i64) -> i64 {
    times.sort_unstable();
    let median = times.len().checked_sub(1).map(|last| times[last / 2]);
    median.unwrap_or(parent).max(parent)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn proposals_have_one_encoding() {
        for trxs in [vec![], vec![vec![1, 2, 3], vec![]]] {
            let proposal = Proposal { time_ns: 5, trxs };
            let bytes = proposal.encode();
            let read = Proposal::decode(&bytes).expect("reads its own form");
            assert_eq!(read.time_ns, 5);
            assert_eq!(read.trxs, proposal.trxs.iter().map(Vec::as_slice).collect::<Vec<_>>());
            for end in 0..bytes.len() {
                assert!(Proposal::decode(&bytes[..end]).is_err(), "cut at {end}");
            }
        }
    }

    #[test]
    fn only_proposals_with_trxs_of_format_5_have_entropy() {
        let bytes = Proposal { time_ns: 5, trxs: vec![[1]] }.encode_with(Some(&[7; 32]));
        assert_eq!(entropy(&bytes), Some(&[7; 32]));
        let trxs = |format| Proposal::decode_in(format, &bytes).map(|read| read.trxs);
        assert_eq!(trxs(Format::WITH_HISTORY), Ok(vec![&[1][..]]));
        assert!(trxs(Format::WITH_REFUSALS).is_err());
        let empty = Proposal::<Vec<u8>> { time_ns: 5, trxs: Vec::new() };
        assert_eq!(empty.encode_with(Some(&[7; 32])), empty.encode());
    }

    #[test]
    fn a_proposal_with_names_ends_with_its_entropy() {
        let name = (TrxId(Uuid::from_bytes([1; 16])), Digest([2; 32]));
        for trxs in [vec![], vec![&[1][..]]] {
            let proposal = Proposal { time_ns: 5, trxs };
            let bytes = [proposal.encode_naming(&[name]), vec![7; 32]].concat();
            assert_eq!((entropy(&bytes), names(&bytes)), (Some(&[7; 32]), vec![name]));
            assert!(Proposal::decode_in(Format::WITH_REFUSALS, &bytes).is_err());
            assert!((0..bytes.len()).all(|end| names(&bytes[..end]).is_empty()));
            assert!(
                Proposal::decode(&[proposal.encode_naming(&[]), vec![7; 32]].concat()).is_err()
            );
            assert_eq!(Proposal::decode_in(Format::WITH_HISTORY, &bytes), Ok(proposal));
        }
    }

    #[test]
    fn malformed_proposals_are_refused() {
        let empty = Proposal::<Vec<u8>> { time_ns: -1, trxs: Vec::new() }.encode();
        assert!(Proposal::decode(&empty).is_err(), "negative time");
        let mut marked = Proposal::<Vec<u8>> { time_ns: 1, trxs: Vec::new() }.encode();
        marked[1] = 1;
        assert!(Proposal::decode(&marked).is_err(), "trxs without a list");
        marked.extend_from_slice(&[0; 4]);
        assert!(Proposal::decode(&marked).is_err(), "trxs with an empty list");
        marked[1] = 7;
        assert!(Proposal::decode(&marked).is_err(), "unknown kind");
    }

    #[test]
    fn block_time_is_a_median_that_never_goes_back() {
        assert_eq!(block_time(vec![30, 10, 20], 0), 20);
        assert_eq!(block_time(vec![40, 30, 10, 20], 0), 20);
        assert_eq!(block_time(vec![i64::MAX, 10, 12], 0), 12);
        assert_eq!(block_time(vec![10], 15), 15);
        assert_eq!(block_time(vec![], 15), 15);
    }
}
