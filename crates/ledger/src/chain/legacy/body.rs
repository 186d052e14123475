//! The body of a block of formats 1 to 4.

use super::roots::result_tree;
use crate::chain::header::BlockHeader;
use crate::chain::result::TrxResult;
use crate::chain::trx::MAX_TRX;
use crate::encoding::codec::{Canonical as _, CodecError, Reader, decode_message};
use crate::encoding::limits::{MAX_CONTENT, MAX_TRXS};
use crate::encoding::merkle::{MerkleTree, leaf_hash};
use crate::encoding::proto::Trx;

/// Reads the trxs and the results behind a header, and compares them with it.
pub(crate) fn read_body(
    header: &BlockHeader,
    reader: &mut Reader<'_>,
) -> Result<(Vec<Trx>, Vec<TrxResult>), CodecError> {
    let (mut content, mut leaves) = (0, Vec::new());
    let trxs = reader.list("trxs", MAX_TRXS, |reader| {
        let bytes = reader.bytes("trx", MAX_TRX)?;
        content += bytes.len();
        if content > MAX_CONTENT {
            let (length, limit) = (content, MAX_CONTENT);
            return Err(CodecError::TooLong { what: "block content", length, limit });
        }
        leaves.push(leaf_hash(bytes));
        decode_message("trx", bytes, MAX_TRX)
    })?;
    // A trx has one spelling, so its bytes are what the tree is made of.
    let root = MerkleTree::from_leaf_hashes(leaves).root();
    if trxs.len() != header.trx_count as usize || root != header.trx_root {
        return Err(CodecError::Invalid("block body"));
    }
    let results = match &header.roots {
        None => Vec::new(),
        Some(_) => reader.list("results", MAX_TRXS, TrxResult::read)?,
    };
    if results_fit(header, &trxs, &results) {
        Ok((trxs, results))
    } else {
        Err(CodecError::Invalid("block results"))
    }
}

/// Whether the header names these results, one for each trx. Format 1 has none.
pub(crate) fn results_fit(header: &BlockHeader, trxs: &[Trx], results: &[TrxResult]) -> bool {
    match &header.roots {
        None => results.is_empty(),
        Some(roots) => {
            roots.commitments.is_none()
                && results.len() == trxs.len()
                && result_tree(results).root() == roots.result_root
        }
    }
}
