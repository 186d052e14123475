//! The message in which producers and owners collect the signatures for the takeover of one block.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use quorate_consensus::committee::Committee;
use quorate_consensus::image::{Image, ImageError, Loader, Saver};
use quorate_crypto::hash::{Digest, Hasher};
use quorate_crypto::member::{MemberKey, MemberPublicKey, MemberSignature};
use quorate_ledger::chain::block::Block;
use quorate_ledger::chain::certificate::Takeover;
use quorate_ledger::chain::view::View;
use quorate_ledger::encoding::codec::{Canonical, CodecError, Reader, Writer};
use quorate_ledger::encoding::limits::MAX_COMMITTEE;
use quorate_ledger::encoding::proto::ChangeConsensusReq;

use super::consent::Tally;
use super::limits::MAX_REQUEST;
use crate::fields::read_ascending;

/// Signatures of one digest, by their members' keys.
pub type Signatures = BTreeMap<MemberPublicKey, MemberSignature>;

/// Adds the valid signatures of those members that `may_sign`. Returns whether any is new.
fn add_valid(
    own: &mut Signatures,
    offered: &Signatures,
    digest: &Digest,
    may_sign: impl Fn(&MemberPublicKey) -> bool,
) -> bool {
    let before = own.len();
    for (key, signature) in offered {
        if !own.contains_key(key) && may_sign(key) && key.verify(digest, &signature.0) {
            own.insert(*key, *signature);
        }
    }
    own.len() > before
}

/// The *keepers* of a change: the producers of the view that it lists again, or else all members that it lists.
#[must_use]
pub fn keepers_of(request: &ChangeConsensusReq, view: &View) -> BTreeSet<MemberPublicKey> {
    let listed = &request.producer_pubkey_list;
    let members = view.producers.iter().map(|producer| producer.member);
    let staying =
        BTreeSet::from_iter(members.filter(|member| listed.contains(&member.to_string())));
    if staying.is_empty() {
        listed.iter().take(MAX_COMMITTEE).filter_map(|key| key.parse().ok()).collect()
    } else {
        staying
    }
}

/// A block that is to be taken over, with the signatures that its sender knows.
#[derive(Clone, PartialEq, Debug)]
pub struct Motion {
    /// The change for whose sake the view ends. A block that names itself as the last takeover has its result.
    pub request: ChangeConsensusReq,
    /// The block after the head.
    pub block: Arc<Block>,
    /// Its base, and the owners' signatures.
    pub takeover: Takeover,
    /// The producers and keepers that promise, by their member keys, to vote for no other block with this id. One that has lost its
    /// view key can do that, too.
    pub consents: Signatures,
    /// The consenting producers that also sign that their journals have all their votes. `None` if no
    /// [roll call](super::roll_call) has led to the motion; it then has the bytes that release 0.5.0 reads.
    pub intact: Option<Signatures>,
}

impl Motion {
    fn consent_digest(&self) -> Digest {
        Hasher::new("quorate.takeover-consent.v5").field(&self.block.hash().0).finish()
    }

    fn intact_digest(&self) -> Digest {
        Hasher::new("quorate.takeover-intact.v5").field(&self.block.hash().0).finish()
    }

    /// Whether a roll call has led to the motion.
    #[must_use]
    pub const fn follows_roll_call(&self) -> bool {
        self.intact.is_some()
    }

    /// Adds the word of a consenting producer that its journal is intact, if the motion collects such words.
    pub fn declare_intact(&mut self, key: &MemberKey) {
        let digest = self.intact_digest();
        if let Some(intact) = &mut self.intact {
            intact.insert(key.public(), key.sign(&digest));
        }
    }

    /// Adds the consent of a producer or keeper.
    pub fn consent(&mut self, key: &MemberKey) {
        self.consents.insert(key.public(), key.sign(&self.consent_digest()));
    }

    /// Takes the valid signatures of another motion for the same block. Returns whether any is new.
    pub fn merge(&mut self, other: &Self, view: &View) -> bool {
        let (consent_digest, intact_digest) = (self.consent_digest(), self.intact_digest());
        let members = self.members(view);
        let mut is_new = add_valid(&mut self.consents, &other.consents, &consent_digest, |key| {
            members.contains(key)
        });
        if let (Some(own), Some(offered)) = (&mut self.intact, &other.intact) {
            let may_sign = |key: &MemberPublicKey| {
                view.index_of(key).is_some() && self.consents.contains_key(key)
            };
            is_new |= add_valid(own, offered, &intact_digest, may_sign);
        }
        self.takeover.add(&other.takeover.signatures, &self.block.hash()) > 0 || is_new
    }

    /// The motion with its valid signatures only.
    #[must_use]
    pub fn checked(&self, view: &View) -> Self {
        let takeover = Takeover { signatures: Vec::new(), ..self.takeover.clone() };
        let intact = self.follows_roll_call().then(Signatures::new);
        let mut checked = Self { takeover, consents: Signatures::new(), intact, ..self.clone() };
        checked.merge(self, view);
        checked
    }

    /// Whether the block was made for the takeover. Otherwise a producer had voted for it before.
    #[must_use]
    pub fn is_marked(&self) -> bool {
        let header = &self.block.header;
        header.commitments().is_some_and(|said| said.last_takeover == header.id)
    }

    /// See [`keepers_of`]. Without a roll call only producers of the view count.
    pub fn keepers(&self, view: &View) -> impl Iterator<Item = MemberPublicKey> {
        let keepers = keepers_of(&self.request, view).into_iter();
        keepers.filter(move |keeper| self.follows_roll_call() || view.index_of(keeper).is_some())
    }

    /// The members that may consent: the producers and the keepers.
    #[must_use]
    pub fn members(&self, view: &View) -> BTreeSet<MemberPublicKey> {
        view.producers.iter().map(|producer| producer.member).chain(self.keepers(view)).collect()
    }

    /// Counts the consents of the view's producers.
    #[must_use]
    pub fn tally(&self, view: &View) -> Tally {
        Tally {
            consents: self.consents.keys().filter(|key| view.index_of(key).is_some()).count(),
            intact: self.intact.as_ref().map_or(0, Signatures::len),
        }
    }

    /// TKO-13: whether all keepers have consented, and another block with this id may still have a certificate.
    #[must_use]
    pub fn may_lose_writes(&self, view: &View) -> bool {
        self.follows_roll_call()
            && self.is_agreed(view)
            && !self.tally(view).excludes_other_blocks(Committee::new(view.producers.len()))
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

fn read_signatures(reader: &mut Reader<'_>, most: usize) -> Result<Signatures, CodecError> {
    read_ascending(reader, "consents", most, |reader| {
        Ok((MemberPublicKey::read(reader)?, MemberSignature::read(reader)?))
    })
}

impl Canonical for Motion {
    const MAX_BYTES: usize =
        MAX_REQUEST + Block::MAX_BYTES + Takeover::MAX_BYTES + 3 * 98 * MAX_COMMITTEE + 36;

    fn write(&self, writer: &mut Writer) {
        writer.message(&self.request);
        writer.bytes(&self.block.to_bytes());
        writer.bytes(&self.takeover.to_bytes());
        for signatures in [&self.consents].into_iter().chain(&self.intact) {
            writer.list(&Vec::from_iter(signatures), |writer, (key, signature)| {
                key.write(writer);
                signature.write(writer);
            });
        }
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, CodecError> {
        Ok(Self {
            request: reader.message("request", MAX_REQUEST)?,
            block: Arc::new(Block::from_bytes(reader.bytes("block", Block::MAX_BYTES)?)?),
            takeover: Takeover::from_bytes(reader.bytes("takeover", Takeover::MAX_BYTES)?)?,
            consents: read_signatures(reader, 2 * MAX_COMMITTEE)?,
            intact: (reader.remaining() > 0)
                .then(|| read_signatures(reader, MAX_COMMITTEE))
                .transpose()?,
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
