//! The message in which producers and owners collect the signatures for the takeover of one block.

use std::collections::BTreeMap;
use std::sync::Arc;

use quorate_consensus::image::{Image, ImageError, Loader, Saver};
use quorate_crypto::hash::{Digest, Hasher};
use quorate_crypto::member::{MemberKey, MemberPublicKey, MemberSignature};
use quorate_ledger::chain::block::Block;
use quorate_ledger::chain::certificate::Takeover;
use quorate_ledger::chain::view::View;
use quorate_ledger::encoding::codec::{Canonical, CodecError, Reader, Writer};
use quorate_ledger::encoding::limits::MAX_COMMITTEE;
use quorate_ledger::encoding::proto::ChangeConsensusReq;

use super::limits::MAX_REQUEST;
use crate::fields::read_ascending;

/// A block that is to be taken over, with the signatures that its sender knows.
#[derive(Clone, PartialEq, Debug)]
pub struct Motion {
    /// The change for whose sake the view ends. A block that names itself as the last takeover has its result.
    pub request: ChangeConsensusReq,
    /// The block after the head.
    pub block: Arc<Block>,
    /// Its base, and the owners' signatures.
    pub takeover: Takeover,
    /// The producers that promise, by their member keys, to vote for no other block with this id. One that has lost its
    /// view key can do that, too.
    pub consents: BTreeMap<MemberPublicKey, MemberSignature>,
}

impl Motion {
    fn consent_digest(&self) -> Digest {
        Hasher::new("quorate.takeover-consent.v5").field(&self.block.hash().0).finish()
    }

    /// Adds the consent of a producer.
    pub fn consent(&mut self, key: &MemberKey) {
        self.consents.insert(key.public(), key.sign(&self.consent_digest()));
    }

    /// Takes the valid signatures of another motion for the same block. Returns whether any is new.
    pub fn merge(&mut self, other: &Self, view: &View) -> bool {
        let (digest, before) = (self.consent_digest(), self.consents.len());
        for (key, signature) in &other.consents {
            if !self.consents.contains_key(key)
                && view.index_of(key).is_some()
                && key.verify(&digest, &signature.0)
            {
                self.consents.insert(*key, *signature);
            }
        }
        let signed = self.takeover.add(&other.takeover.signatures, &self.block.hash());
        signed > 0 || self.consents.len() > before
    }

    /// The motion with its valid signatures only.
    #[must_use]
    pub fn checked(&self, view: &View) -> Self {
        let takeover = Takeover { signatures: Vec::new(), ..self.takeover.clone() };
        let mut checked = Self { takeover, consents: BTreeMap::new(), ..self.clone() };
        checked.merge(self, view);
        checked
    }

    /// Whether the block was made for the takeover. Otherwise a producer had voted for it before.
    #[must_use]
    pub fn is_marked(&self) -> bool {
        let header = &self.block.header;
        header.commitments().is_some_and(|said| said.last_takeover == header.id)
    }

    /// The *keepers*: those producers of the view that the change lists again.
    pub fn keepers(&self, view: &View) -> impl Iterator<Item = MemberPublicKey> {
        let members = view.producers.iter().map(|producer| producer.member);
        members.filter(|member| self.request.producer_pubkey_list.contains(&member.to_string()))
    }

    /// The keepers that have not consented.
    pub fn awaited(&self, view: &View) -> impl Iterator<Item = MemberPublicKey> {
        self.keepers(view).filter(|keeper| !self.consents.contains_key(keeper))
    }

    /// Whether a producer has consented, and all keepers have.
    #[must_use]
    pub fn is_agreed(&self, view: &View) -> bool {
        !self.consents.is_empty() && self.awaited(view).next().is_none()
    }
}

impl Canonical for Motion {
    const MAX_BYTES: usize =
        MAX_REQUEST + Block::MAX_BYTES + Takeover::MAX_BYTES + 98 * MAX_COMMITTEE + 32;

    fn write(&self, writer: &mut Writer) {
        writer.message(&self.request);
        writer.bytes(&self.block.to_bytes());
        writer.bytes(&self.takeover.to_bytes());
        let consents: Vec<_> = self.consents.iter().collect();
        writer.list(&consents, |writer, (key, signature)| {
            key.write(writer);
            signature.write(writer);
        });
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, CodecError> {
        Ok(Self {
            request: reader.message("request", MAX_REQUEST)?,
            block: Arc::new(Block::from_bytes(reader.bytes("block", Block::MAX_BYTES)?)?),
            takeover: Takeover::from_bytes(reader.bytes("takeover", Takeover::MAX_BYTES)?)?,
            consents: read_ascending(reader, "consents", MAX_COMMITTEE, |reader| {
                Ok((MemberPublicKey::read(reader)?, MemberSignature::read(reader)?))
            })?,
        })
    }
}

impl Image for Motion {
    fn save(&self, to: &mut Saver) {
        to.bytes(&self.to_bytes());
    }

    fn load(from: &mut Loader<'_>) -> Result<Self, ImageError> {
        from.decoded(|bytes| Self::from_bytes(bytes).ok())
    }
}
