//! Calls for the proofs of a `poa` or `bft` group's ledger. They verify nothing.

use crate::answers::ledger::{BlockWrites, CertifiedBlock, EncodedReceipt, Views};
use crate::{Api, ApiError};

impl Api {
    /// A block with its certificate.
    pub async fn certified(&self, group: &str, block: u64) -> Result<CertifiedBlock, ApiError> {
        self.get(&format!("/api/v1/group/{group}/certified/{block}")).await
    }

    /// What a block has written. A node lacks that for some old blocks.
    pub async fn written(&self, group: &str, block: u64) -> Result<BlockWrites, ApiError> {
        self.get(&format!("/api/v1/group/{group}/written/{block}")).await
    }

    /// The proof that a trx is in a certified block.
    pub async fn receipt(&self, group: &str, trx: &str) -> Result<EncodedReceipt, ApiError> {
        self.get(&format!("/api/v1/group/{group}/receipt/{trx}")).await
    }

    /// The view chain. It holds the group's key, which not every token may read.
    pub async fn views(&self, group: &str) -> Result<Views, ApiError> {
        self.get(&format!("/api/v1/group/{group}/views")).await
    }
}
