//! Files of `poa` and `bft` groups. Each carries the view chain, and with it the group's cipher key.

use quorate_crypto::cipher::SymmetricKey;
use serde::{Deserialize, Serialize};

use super::{Encoded, ProofError, ProvedItem, Standing, Trust, VerifiedViews, check_label};
use crate::block::Block;
use crate::certificate::Certificate;
use crate::receipt::{NoWrites, Receipt};
use crate::sealed;
use crate::state::Value;
use crate::value_proof::ValueProof;
use crate::view::ViewChain;
use crate::written::Written;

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

/// What a key has.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Content {
    /// No value.
    Absent,
    /// This value.
    Plain(Vec<u8>),
    /// An encrypted value that neither the proof nor the verifier's seed opens.
    Unreadable,
}

impl Content {
    /// Decrypts what the state of a `poa` or `bft` group stores for a key.
    #[must_use]
    pub fn open(cipher: &SymmetricKey, map: &str, key: &[u8], stored: Option<&Value>) -> Self {
        let Some(stored) = stored else { return Self::Absent };
        let plain = sealed::open(cipher, None, map, key, stored);
        plain.map_or(Self::Unreadable, |plain| Self::Plain(plain.into_owned()))
    }

    /// Opens a value as its writer has sent it, or as a state before format 5 stores it.
    pub(super) fn of_bytes(
        cipher: Option<&SymmetricKey>,
        map: &str,
        key: &[u8],
        bytes: &[u8],
    ) -> Self {
        match cipher {
            Some(cipher) => sealed::open(cipher, None, map, key, bytes)
                .map_or(Self::Unreadable, |plain| Self::Plain(plain.into_owned())),
            None if sealed::is_encrypted(map) && sealed::looks_encrypted(bytes) => Self::Unreadable,
            None => Self::Plain(bytes.to_vec()),
        }
    }

    /// The value, if there is a readable one.
    #[must_use]
    pub fn plain(&self) -> Option<&[u8]> {
        if let Self::Plain(value) = self { Some(value) } else { None }
    }
}

/// Claims that a key has a value, or none, after a block.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(tag = "kind", rename = "quorate.value.v1", default)]
pub struct ValueFile {
    /// The views, at least up to that of the block.
    #[serde(flatten)]
    pub chain: ViewsFile,
    /// The proof.
    pub proof: Encoded<ValueProof>,
}

/// What a key has after a certified block. Later blocks may have changed it.
#[derive(Clone, Debug)]
pub struct ProvedValue {
    /// The group's views.
    pub views: VerifiedViews,
    /// The map, the key and the block.
    pub proof: ValueProof,
    /// What the key has.
    pub content: Content,
    /// How far the verifier can believe the block.
    pub standing: Standing,
}

impl ValueFile {
    /// The file of a proof. `views` must reach the view of its header.
    #[must_use]
    pub fn new(proof: &ValueProof, views: &ViewChain) -> Self {
        let group_id = Some(proof.header.group.to_string());
        let chain = ViewsFile { group_id, views: Encoded::new(views) };
        Self { chain, proof: Encoded::new(proof) }
    }

    /// Verifies the proof, and decrypts the value.
    pub fn check(&self, trust: &Trust) -> Result<ProvedValue, ProofError> {
        let (proof, views) = (self.proof.decode("proof")?, self.chain.check(trust)?);
        proof.verify_among(&views.all)?;
        let content = Content::open(&views.cipher_key, &proof.map, &proof.key, proof.value());
        let standing = views.standing(&proof.header, &proof.certificate)?;
        Ok(ProvedValue { views, proof, content, standing })
    }
}
