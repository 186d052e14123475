//! A takeover that waits for signatures, as an owner without a node reads and signs it.

use quorate_crypto::hash::Digest;
use quorate_crypto::member::{MemberKey, MemberPublicKey, MemberSignature};

use super::Takeover;
use crate::chain::header::BlockHeader;
use crate::chain::summary::Summary;
use crate::encoding::codec::{Canonical, CodecError, Reader, VERSION_WITH_HISTORY, Writer};

/// The header of a block, with the signatures that it has so far. Its parts fit each other, so its words say what a
/// signature covers. Only a node can tell whether the block keeps the rules.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct TakeoverDraft {
    takeover: Takeover,
    header: BlockHeader,
    /// The view that the block makes.
    next: Option<Summary>,
    may_lose_writes: bool,
}

impl TakeoverDraft {
    /// `None` if `next` is not the view that the header names, or if owners or signatures are not those of the base.
    #[must_use]
    pub fn new(takeover: Takeover, header: BlockHeader, next: Option<Summary>) -> Option<Self> {
        let Takeover { base, base_votes, owners, signatures } = takeover;
        let fits = header.commitments().is_some()
            && base.commitments()?.owners == owners.digest()
            && base.group == header.group
            && matches!(header.id.0.checked_sub(base.id.0), Some(1 | 2))
            && header.next_view() == next.as_ref().map(Summary::announcement);
        let mut takeover = Takeover::unsigned(base, base_votes, owners);
        let is_signed = takeover.add(&signatures, &header.hash()) == signatures.len();
        (fits && is_signed).then_some(Self { takeover, header, next, may_lose_writes: false })
    }

    /// The same draft, with the node's word on whether a later block may have a certificate.
    #[must_use]
    pub fn losing_writes(self, may_lose_writes: bool) -> Self {
        Self { may_lose_writes, ..self }
    }

    /// Whether the node that wrote the draft says that a later block may have a certificate. No signature covers
    /// this, so `false` proves nothing.
    #[must_use]
    pub const fn may_lose_writes(&self) -> bool {
        self.may_lose_writes
    }

    /// The base, the owners, and their signatures so far.
    #[must_use]
    pub const fn takeover(&self) -> &Takeover {
        &self.takeover
    }

    /// The header of the block.
    #[must_use]
    pub const fn header(&self) -> &BlockHeader {
        &self.header
    }

    /// Adds an owner's signature. Returns whether the key is an owner's.
    pub fn sign(&mut self, key: &MemberKey) -> bool {
        self.takeover.sign(key, &self.header.hash())
    }

    /// What the owners sign.
    #[must_use]
    pub fn digest(&self) -> Digest {
        Takeover::digest(&self.takeover.base.hash(), &self.header.hash())
    }

    /// Adds an owner's signature of [`Self::digest`], if it is valid. Returns whether the draft now contains a signature
    /// of this owner.
    pub fn add_signed(&mut self, key: &MemberPublicKey, signature: MemberSignature) -> bool {
        let Ok(at) = self.takeover.owners.keys().binary_search(key) else { return false };
        self.takeover.add(&[(at as u16, signature)], &self.header.hash());
        self.takeover.signatures.iter().any(|(known, _)| usize::from(*known) == at)
    }

    /// What a signature does, in sentences. `name` gives the text for a key.
    pub fn words(&self, name: impl Fn(&MemberPublicKey) -> String) -> Vec<String> {
        let BlockHeader { id, view, trx_count, .. } = self.header;
        let mut words = vec![format!(
            "Certify block {id} of view {view} without the votes of all producers. It has {trx_count} \
             transaction{} and the hash {}.",
            if trx_count == 1 { "" } else { "s" },
            self.header.hash()
        )];
        words.push(self.next.as_ref().map_or_else(
            || "A second takeover follows, which ends the view.".to_owned(),
            |next| {
                let names: Vec<_> = next.producers.iter().map(|it| name(&it.member)).collect();
                format!("End the view. The producers are then: {}.", names.join(", "))
            },
        ));
        words
    }
}

impl Canonical for TakeoverDraft {
    const MAX_BYTES: usize = Takeover::MAX_BYTES + BlockHeader::MAX_BYTES + Summary::MAX_BYTES + 1;
    const NEWEST_VERSION: u8 = VERSION_WITH_HISTORY;

    fn version(&self) -> u8 {
        VERSION_WITH_HISTORY
    }

    fn write(&self, writer: &mut Writer) {
        self.takeover.write(writer);
        self.header.write(writer);
        if let Some(next) = &self.next {
            next.write(writer);
        }
        // Release 0.5.0 cannot warn of lost writes, and refuses a draft with this further byte.
        if self.may_lose_writes {
            writer.u8(1);
        }
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, CodecError> {
        let (takeover, header) = (Takeover::read(reader)?, BlockHeader::read(reader)?);
        let next = header.next_view().map(|_| Summary::read(reader)).transpose()?;
        let may_lose_writes = reader.remaining() > 0;
        if may_lose_writes && reader.u8()? != 1 {
            return Err(CodecError::Invalid("mark of lost writes"));
        }
        let draft = Self::new(takeover, header, next).ok_or(CodecError::Invalid("takeover"))?;
        Ok(draft.losing_writes(may_lose_writes))
    }
}
