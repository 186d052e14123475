//! Files of `poa` and `bft` groups. Each carries the view chain, and with it the group's cipher key.

use serde::{Deserialize, Serialize};

use super::{Encoded, ProofError, ProvedItem, Standing, Trust, VerifiedViews};
use crate::chain::block::Block;
use crate::chain::certificate::Certificate;
use crate::chain::receipt::Receipt;
use crate::chain::view_chain::ViewChain;
use crate::proofs::encoded::check_label;
use crate::proofs::write_set::Written;
use crate::proofs::{Content, NoWrites};

/// The history of a group's committees. All other files of such a group contain it.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct ViewsFile {
    /// The group, for readers of the file.
    pub group_id: Option<String>,
    /// The view chain.
    pub views: Encoded<ViewChain>,
}

impl ViewsFile {
    /// Verifies the view chain.
    pub fn check(&self, trust: &Trust) -> Result<VerifiedViews, ProofError> {
        let views = trust.views(&self.views.decode("views")?)?;
        check_label("group_id", self.group_id.as_deref(), views.genesis.group.to_string())?;
        Ok(views)
    }
}

/// Claims that a block is in a group's ledger.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(tag = "kind", rename = "quorate.block.v1", default)]
pub struct BlockFile {
    /// The views, at least up to that of the block.
    #[serde(flatten)]
    pub chain: ViewsFile,
    /// The block.
    pub block: Encoded<Block>,
    /// The producers' signatures of it.
    pub certificate: Encoded<Certificate>,
}

/// A certified block, in which each trx has its sender's signature.
#[derive(Clone, Debug)]
pub struct ProvedBlock {
    /// The group's views.
    pub views: VerifiedViews,
    /// The block.
    pub block: Block,
    /// Who has signed it.
    pub certificate: Certificate,
    /// How far the verifier can believe it.
    pub standing: Standing,
}

impl BlockFile {
    /// Verifies the block.
    pub fn check(&self, trust: &Trust) -> Result<ProvedBlock, ProofError> {
        let views = self.chain.check(trust)?;
        let (block, certificate) =
            (self.block.decode("block")?, self.certificate.decode("certificate")?);
        let verified = block.verify_among(&certificate, &views.all);
        verified.map_err(|error| ProofError::Block(block.header.id, error))?;
        let standing = views.standing(&block.header, &certificate)?;
        Ok(ProvedBlock { views, block, certificate, standing })
    }
}

/// Claims that a trx is in a group's ledger.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(tag = "kind", rename = "quorate.receipt.v1", default)]
pub struct ReceiptFile {
    /// The views, at least up to that of the trx's block.
    #[serde(flatten)]
    pub chain: ViewsFile,
    /// The trx, for readers of the file.
    pub trx_id: Option<String>,
    /// The receipt.
    pub receipt: Encoded<Receipt>,
    /// What the block has written. Only verifiers of earlier releases read it.
    pub written: Encoded<Written>,
}

/// A trx in a certified block.
#[derive(Clone, Debug)]
pub struct ProvedTrx {
    /// The group's views.
    pub views: VerifiedViews,
    /// The trx, its result and its block.
    pub receipt: Receipt,
    /// How far the verifier can believe the block.
    pub standing: Standing,
}

impl ReceiptFile {
    /// Verifies the receipt.
    pub fn check(&self, trust: &Trust) -> Result<ProvedTrx, ProofError> {
        let (views, receipt) = (self.chain.check(trust)?, self.receipt.decode("receipt")?);
        receipt.verify_among(&views.all)?;
        check_label("trx_id", self.trx_id.as_deref(), receipt.trx.trx_id.clone())?;
        let standing = views.standing(&receipt.header, &receipt.certificate)?;
        Ok(ProvedTrx { views, receipt, standing })
    }
}

impl ProvedTrx {
    /// The trx, opened with the group's key.
    #[must_use]
    pub fn item(&self) -> ProvedItem {
        ProvedItem::of_receipt(&self.receipt, Some(&self.views.cipher_key))
    }

    /// What the trx has written to a key; `None` if it has written only other keys.
    pub fn written(&self, map: &str, key: &[u8]) -> Result<Option<Content>, NoWrites> {
        self.item().written(map, key)
    }
}
