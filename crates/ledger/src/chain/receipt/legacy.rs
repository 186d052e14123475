//! Receipts of blocks of formats 1 to 4, whose leaves are the trxs and the results themselves.

use prost::Message as _;

use super::{ProvenResult, Receipt, ReceiptError};
use crate::chain::block::Block;
use crate::chain::certificate::Certificate;
use crate::chain::trx;
use crate::encoding::merkle::{self, MerkleTree};

impl Receipt {
    /// The receipt of the trx at a place, from the block's trees over trxs and results.
    pub(super) fn legacy(
        block: &Block,
        (trxs, results): (&MerkleTree, &MerkleTree),
        place: u32,
        certificate: Certificate,
    ) -> Option<Self> {
        let (at, header) = (place as usize, block.header.clone());
        let result = match header.roots {
            None => None,
            Some(_) => Some(ProvenResult {
                result: *block.results.get(at)?,
                result_path: results.proof(at)?,
                salted: None,
            }),
        };
        let (trx, path) = (block.trxs.get(at)?.clone(), trxs.proof(at)?);
        Some(Self { trx, index: place, path, header, certificate, result, in_block: None })
    }

    /// Checks the trx and both paths, without the certificate.
    pub(super) fn verify_legacy(&self) -> Result<(), ReceiptError> {
        trx::check_in(&self.trx, &self.header)?;
        let leaf = self.trx.encode_to_vec();
        let (index, count) = (self.index as usize, self.header.trx_count as usize);
        if self.in_block.is_some()
            || !merkle::verify(&self.header.trx_root, &leaf, index, count, &self.path)
        {
            return Err(ReceiptError::Path);
        }
        let result_holds = match (&self.result, &self.header.roots) {
            (None, None) => true,
            (Some(ProvenResult { result, result_path, salted: None }), Some(roots)) => {
                merkle::verify(&roots.result_root, &result.leaf(), index, count, result_path)
            }
            _ => false,
        };
        if result_holds { Ok(()) } else { Err(ReceiptError::Result) }
    }
}
