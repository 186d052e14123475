//! What a producer proposes in an epoch: its time and some trxs. The ordering protocol does not
//! read it.
//!
//! ```text
//! proposal = version 00 time(8)                                the EMPTY mark
//!          | version 01 time(8) list of trx
//!          | version 02 time(8) entropy(32) list of trx        from block format 5 on
//! ```
//! The EMPTY mark has no entropy (ORD-1), because `poa` sends it in clear.
//!
//! The time counts even in an EMPTY proposal. A block's timestamp is the median of the times in all
//! proposals that the decision includes, so it always lies between the times of two correct
//! producers.

use std::sync::Arc;

use quorate_ledger::codec::{CodecError, Reader, VERSION, Writer};
use quorate_ledger::format::Format;
use quorate_ledger::trx::MAX_TRX;

use crate::limits::MAX_PROPOSAL_TRXS;

const EMPTY: u8 = 0;
const TRXS: u8 = 1;
const WITH_ENTROPY: u8 = 2;

/// The random bytes that a proposer adds to the draw of the block.
pub type Entropy = [u8; 32];

/// The entropy of an encoded proposal, if it has any.
#[must_use]
pub fn entropy(batch: &[u8]) -> Option<&Entropy> {
    batch.strip_prefix(&[VERSION, WITH_ENTROPY])?.get(size_of::<i64>()..)?.first_chunk()
}

/// One producer's proposal.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Proposal<B = Arc<[u8]>> {
    /// The proposer's time, nanoseconds since the Unix epoch.
    pub time_ns: i64,
    /// Encoded trxs. If there are none, the proposal is the EMPTY mark.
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
}

impl<'a> Proposal<&'a [u8]> {
    /// Reads a batch of a view of this format. Does not check the trxs.
    ///
    /// # Errors
    /// [`CodecError`] if the proposer has sent a malformed batch.
    pub fn decode_in(format: Format, batch: &'a [u8]) -> Result<Self, CodecError> {
        if !format.has_history() && entropy(batch).is_some() {
            return Err(CodecError::Invalid("proposal kind"));
        }
        Self::decode(batch)
    }

    /// Reads a batch of any format.
    ///
    /// # Errors
    /// [`CodecError`] if the proposer has sent a malformed batch.
    pub fn decode(batch: &'a [u8]) -> Result<Self, CodecError> {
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
        let trxs = match kind {
            EMPTY => Vec::new(),
            TRXS | WITH_ENTROPY => reader.list("proposed trxs", MAX_PROPOSAL_TRXS, |reader| {
                reader.bytes("proposed trx", MAX_TRX)
            })?,
            _ => return Err(CodecError::Invalid("proposal kind")),
        };
        if (kind != EMPTY) == trxs.is_empty() {
            return Err(CodecError::Invalid("proposal without trxs"));
        }
        reader.finish()?;
        Ok(Self { time_ns, trxs })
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
