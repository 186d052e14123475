//! What a verifier trusts, and the views that follow from it.

use quorate_crypto::bls::BlsGeneration;
use quorate_crypto::cipher::SymmetricKey;
use quorate_crypto::hash::Digest;

use super::ProofError;
use crate::block::BlockHeader;
use crate::genesis::GenesisBlock;
use crate::group::GroupDescriptor;
use crate::proto::{ChangeConsensusResultBundle, Trx, TrxType};
use crate::trx::decrypt_payload;
use crate::view::{View, ViewChain};

/// What a verifier knows from another source than the file.
#[derive(Clone, Debug)]
pub struct Trust {
    /// The group of a verified seed.
    pub group: Option<GroupDescriptor>,
    /// The certificate of a `cft` group's service, PEM.
    pub service: Option<String>,
}

impl Trust {
    /// A check then shows only that the file is consistent. The caller must compare its owner and
    /// group with what it knows.
    pub const NOTHING: Self = Self { group: None, service: None };

    /// Trusts the owner of a seed's group.
    #[must_use]
    pub const fn group(group: GroupDescriptor) -> Self {
        Self { group: Some(group), service: None }
    }

    /// Trusts the service with this certificate (PEM).
    #[must_use]
    pub const fn service(certificate: String) -> Self {
        Self { group: None, service: Some(certificate) }
    }

    /// The trusted group for a file of a `poa` or `bft` group. It refuses a certificate, because
    /// its holder would take a check against nothing for a check against the certificate.
    pub(super) const fn of_blocks(&self) -> Result<Option<&GroupDescriptor>, ProofError> {
        if self.service.is_some() { Err(ProofError::NoService) } else { Ok(self.group.as_ref()) }
    }

    /// Verifies a view chain, which must begin with the genesis block of the trusted group.
    ///
    /// # Errors
    /// [`ProofError::OtherGroup`], [`ProofError::Views`], [`ProofError::NoService`].
    pub fn views(&self, chain: &ViewChain) -> Result<VerifiedViews, ProofError> {
        let (group, genesis) = (self.of_blocks()?, chain.genesis.genesis.clone());
        if let Some(group) = group.filter(|group| group.genesis != genesis) {
            return Err(ProofError::OtherGroup(genesis.into(), group.genesis.clone().into()));
        }
        Ok(VerifiedViews {
            all: chain.verify::<BlsGeneration>()?,
            genesis,
            cipher_key: group.map_or(&chain.cipher_key, |group| &group.cipher_key).clone(),
            is_anchored: group.is_some(),
        })
    }
}

/// The views of a group, verified from its genesis block on. The last one may have ended.
#[derive(Clone, Debug)]
pub struct VerifiedViews {
    /// The views, in order from view 0.
    pub all: Vec<View>,
    /// The genesis block, which names group and owner.
    pub genesis: GenesisBlock,
    /// The group's key: that of the seed, and only without one that of the file.
    pub cipher_key: SymmetricKey,
    /// Whether the genesis block is that of a seed.
    pub is_anchored: bool,
}

impl VerifiedViews {
    /// The view that a header names.
    #[must_use]
    pub fn of(&self, header: &BlockHeader) -> Option<&View> {
        self.all.iter().find(|view| view.number == header.view)
    }

    /// Whether a certified block is the last of its view. The chain cannot tell, because a node may
    /// withhold the next view. Before format 3 only the block's `last` trx shows it.
    #[must_use]
    pub fn end_with(&self, header: &BlockHeader, last: Option<&Trx>) -> bool {
        if let Some(next_view) = header.roots.and_then(|roots| roots.next_view) {
            return next_view != Digest::default();
        }
        let last = last.filter(|trx| trx.trx_type() == Some(TrxType::Consensus));
        let payload = last.and_then(|trx| decrypt_payload(&self.cipher_key, &trx.data).ok());
        let bundle = payload.and_then(|payload| ChangeConsensusResultBundle::read(&payload).ok());
        bundle.is_some_and(|bundle| bundle.is_success())
    }
}
