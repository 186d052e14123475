//! What a node reads of its own stored blocks without checking them again.
//!
//! Reading a whole block ([`Block`](crate::block::Block)) checks the spelling of every trx and hashes them all.
//! That was done before the block was stored, and the store has a checksum, so searches and indexes do without.

use prost::Message as _;

use crate::block::{Block, BlockHeader, MAX_TRXS, RawBody};
use crate::codec::{Canonical as _, CodecError, Reader};
use crate::ids::TrxId;
use crate::proto::{Trx, TrxType};
use crate::result::TrxResult;
use crate::trx::MAX_TRX;

/// The fields of a [`Trx`] that searches and indexes ask for. The decoder skips the others.
#[derive(Clone, PartialEq, prost::Message)]
struct Envelope {
    #[prost(string, tag = "1")]
    id: String,
    #[prost(enumeration = "TrxType", tag = "2")]
    kind: i32,
    #[prost(string, tag = "10")]
    sender: String,
}

/// A post in the encoding of its block.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct StoredPost<'a> {
    /// Its place among the trxs of the block.
    pub place: usize,
    /// Its sender, as the trx names it.
    pub sender: String,
    bytes: &'a [u8],
}

impl StoredPost<'_> {
    /// The whole trx.
    ///
    /// # Errors
    /// [`CodecError::Invalid`] if the bytes are not one.
    pub fn trx(&self) -> Result<Trx, CodecError> {
        Trx::decode(self.bytes).map_err(|_| CodecError::Invalid("trx"))
    }
}

/// The trxs of an encoded block, each with its encoding.
fn envelopes(block: &[u8]) -> Result<Vec<(Envelope, &[u8])>, CodecError> {
    let mut reader = Reader::versioned(block, Block::NEWEST_VERSION)?;
    let header = BlockHeader::read(&mut reader)?;
    let trxs = if header.commitments().is_some() {
        RawBody::read(&mut reader)?.trxs
    } else {
        let trxs = reader.list("trxs", MAX_TRXS, |reader| reader.bytes("trx", MAX_TRX))?;
        if header.roots.is_some() {
            reader.list("results", MAX_TRXS, TrxResult::read)?;
        }
        trxs
    };
    reader.finish()?;
    let decode = |bytes| Envelope::decode(bytes).map_err(|_| CodecError::Invalid("trx"));
    trxs.into_iter().map(|bytes| Ok((decode(bytes)?, bytes))).collect()
}

/// The ids of the trxs in a stored block, in their order.
///
/// # Errors
/// [`CodecError`] if the bytes are not a block.
pub fn trx_ids(block: &[u8]) -> Result<Vec<TrxId>, CodecError> {
    let trxs = envelopes(block)?;
    Ok(trxs.iter().filter_map(|(trx, _)| TrxId::from_canonical(&trx.id)).collect())
}

/// The posts in a stored block, in their order.
///
/// # Errors
/// [`CodecError`] if the bytes are not a block.
pub fn posts(block: &[u8]) -> Result<Vec<StoredPost<'_>>, CodecError> {
    let trxs = envelopes(block)?.into_iter().enumerate();
    let posts = trxs.filter(|(_, (trx, _))| trx.kind == TrxType::Post as i32);
    let found = posts.map(|(place, (trx, bytes))| StoredPost { place, sender: trx.sender, bytes });
    Ok(found.collect())
}

#[cfg(test)]
#[path = "stored_tests.rs"]
mod tests;
