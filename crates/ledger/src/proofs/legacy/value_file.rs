//! The file that proves a value after a block of format 4.

use serde::{Deserialize, Serialize};

use super::ValueProof;
use crate::chain::view_chain::ViewChain;
use crate::proofs::blocks::ViewsFile;
use crate::proofs::{Content, Encoded, ProofError, Standing, Trust, VerifiedViews};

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
