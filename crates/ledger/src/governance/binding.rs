//! Approvals that name the key which a proposal admits: that of an invitation, or the next key of a member.
//!
//! The proposer holds the secret of the invitation, and relays votes. So an approver learns the newcomer's key from the
//! newcomer, and signs it with its approval.
//!
//! | line | rule |
//! |---|---|
//! | BND-1 | An approval can name a key if the proposal has one invitation and that is unbound, or replaces a key. Its signature covers the key, and is valid for no other verdict. It supersedes a plain approval of the same owner. |
//! | BND-2 | Approvals that name different keys never add up. A proposal is rejected when no key can reach the threshold any more. |
//! | BND-3 | A plain approval of an invitation counts for the key that others name, unless they name several. An invitation is bound to the key for which it was approved. |
//! | BND-4 | No plain approval counts for a replacement. Only the proposer gives one, which opens the proposal. |
//! | BND-5 | A replacement also needs the consent of the key that the threshold has named. That key takes the place of the old one among the owners, so its consent satisfies VOT-3. Until then an approver other than the proposer can still reject. |

use std::borrow::Cow;
use std::collections::BTreeSet;

use quorate_crypto::hash::{Digest, Hasher};
use quorate_crypto::member::{MemberKey, MemberPublicKey};
use quorate_crypto::recipient::EncryptPublicKey;

use super::{Act, Binding, Invitation, Join, Proposal, Record, Verdict, Vote};
use crate::chain::result::Reason;
use crate::chain::trx::is_signed_by;
use crate::encoding::ids::Address;
use crate::mutants::{Mutant, mutated};

/// Why a key cannot approve a proposal in this way.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub enum BindingError {
    /// BND-4.
    #[error(
        "each approval of a replacement must specify the new key: add `--key KEY`, which `quorate group \
         join` shows on the new node"
    )]
    NeedsKey,
    /// BND-1.
    #[error(
        "only the approval of a single invitation or of a replacement accepts a key: omit `--key`"
    )]
    TakesNoKey,
    /// The proposer has bound the invitation to another key.
    #[error("the proposer has bound the invitation to another key, {0}: reject the proposal")]
    OtherKey(MemberPublicKey),
}

impl Vote {
    /// BND-1: signs an approval of the proposal with this id that holds only for the key `newcomer`.
    #[must_use]
    pub fn sign_for(key: &MemberKey, proposal: &Digest, newcomer: MemberPublicKey) -> Self {
        let signature = key.sign(&Self::bound_digest(proposal, &newcomer));
        let binding = Some(Binding::Key(newcomer));
        Self { key: key.public(), verdict: Verdict::Approve, signature, binding }
    }

    /// BND-5: the consent that a node gives by asking to join with the invitation of a replacement.
    #[must_use]
    pub const fn of_successor(join: &Join) -> Self {
        let binding = Some(Binding::Successor(join.encrypt_key));
        Self { key: join.key, verdict: Verdict::Accept, signature: join.signatures[1], binding }
    }

    pub(super) fn bound_digest(proposal: &Digest, newcomer: &MemberPublicKey) -> Digest {
        let hasher = Hasher::new("quorate.bound-approval.v5").field(&proposal.0);
        hasher.field(newcomer.as_bytes()).finish()
    }

    /// Whether its key has signed it for this proposal, whose id is `id`. Unlike [`Self::verify`] it can check the
    /// consent of a successor, which signs the invitation and not the id.
    #[must_use]
    pub fn verify_for(&self, proposal: &Proposal, id: &Digest) -> bool {
        match (self.binding, proposal.replacement()) {
            (Some(Binding::Successor(encrypt_key)), Some((_, invitation))) => {
                let digest = Join::digest_of(proposal.group, &invitation, &self.key, &encrypt_key);
                is_signed_by(&self.key, &digest, &self.signature)
            }
            _ => self.verify(id),
        }
    }

    /// The key that an approval names.
    #[must_use]
    pub const fn newcomer(&self) -> Option<MemberPublicKey> {
        match self.binding {
            Some(Binding::Key(key)) => Some(key),
            _ => None,
        }
    }

    pub(super) const fn is_of_successor(&self) -> bool {
        matches!(self.binding, Some(Binding::Successor(_)))
    }

    const fn is_plain_approval(&self) -> bool {
        matches!((self.verdict, self.binding), (Verdict::Approve, None))
    }
}

impl Proposal {
    /// The address whose key it replaces, and the public half of the key of that invitation.
    #[must_use]
    pub fn replacement(&self) -> Option<(Address, MemberPublicKey)> {
        self.acts.iter().find_map(|act| match act {
            Act::Replace { member, invitation } => Some((*member, *invitation)),
            _ => None,
        })
    }

    /// Its invitation, if it has exactly one.
    #[must_use]
    pub fn sole_invitation(&self) -> Option<&Invitation> {
        let mut invitations = self.acts.iter().filter_map(|act| match act {
            Act::Invite { invitation, .. } => Some(invitation),
            _ => None,
        });
        invitations.next().filter(|_| invitations.next().is_none())
    }

    /// BND-1: whether an approval can name a key.
    #[must_use]
    pub fn takes_key(&self) -> bool {
        self.replacement().is_some()
            || self.sole_invitation().is_some_and(|invitation| invitation.bound_to.is_none())
    }

    /// When its invitation with this key expires, in nanoseconds since the Unix epoch; `None` if it has none.
    #[must_use]
    pub fn expiry_of_invitation(&self, key: &MemberPublicKey) -> Option<i64> {
        self.acts.iter().find_map(|act| match act {
            Act::Invite { key: own, invitation } if own == key => Some(invitation.expiry),
            Act::Replace { invitation, .. } if invitation == key => Some(self.expiry),
            _ => None,
        })
    }
}

impl Record {
    /// Signs the vote of `key`. An approval names `newcomer`, unless the invitation is bound to that key already.
    pub fn sign(
        &self,
        key: &MemberKey,
        verdict: Verdict,
        newcomer: Option<MemberPublicKey>,
    ) -> Result<Vote, BindingError> {
        let id = self.proposal.digest();
        Ok(match self.key_to_name(verdict, newcomer)? {
            None => Vote::sign(key, &id, verdict),
            Some(named) => Vote::sign_for(key, &id, named),
        })
    }

    /// The key that a vote with this verdict must name, given the `newcomer` that the voter has specified.
    pub(super) fn key_to_name(
        &self,
        verdict: Verdict,
        newcomer: Option<MemberPublicKey>,
    ) -> Result<Option<MemberPublicKey>, BindingError> {
        let (proposal, approves) = (&self.proposal, verdict == Verdict::Approve);
        let bound_to = proposal.sole_invitation().and_then(|it| it.bound_to);
        let needs_key = approves && proposal.replacement().is_some() && !self.votes.is_empty();
        match (newcomer, bound_to) {
            (None, _) if needs_key => Err(BindingError::NeedsKey),
            (Some(named), Some(bound)) if named != bound => Err(BindingError::OtherKey(bound)),
            (None, _) | (Some(_), Some(_)) => Ok(None),
            (Some(named), None) if approves && proposal.takes_key() => Ok(Some(named)),
            (Some(_), None) => Err(BindingError::TakesNoKey),
        }
    }

    /// BND-1, BND-4, BND-5: whether the proposal takes a vote with this binding.
    pub(super) fn check_binding(&self, vote: &Vote) -> Result<(), Reason> {
        let proposal = &self.proposal;
        let replaces = proposal.replacement().is_some();
        let fits = match vote.binding {
            None => !(replaces && vote.is_plain_approval()) || vote.key == proposal.proposer,
            Some(Binding::Key(_)) => proposal.takes_key(),
            Some(Binding::Successor(_)) => replaces && !proposal.owners.contains(&vote.key),
        };
        if fits { Ok(()) } else { Err(Reason::InvalidAct) }
    }

    /// BND-1, BND-5: removes the approval that `vote` supersedes. No vote supersedes a rejection or a named key by
    /// another, so a relay cannot bring an earlier vote back.
    pub(super) fn supersede(&mut self, vote: &Vote) {
        let retracts = vote.verdict == Verdict::Reject && self.may_retract(&vote.key);
        let binds = vote.newcomer().is_some();
        self.votes.retain(|known| {
            known.key != vote.key
                || known.verdict != Verdict::Approve
                || !(retracts || (binds && known.is_plain_approval()))
        });
    }

    /// BND-5: whether this owner can reject after it has approved.
    fn may_retract(&self, key: &MemberPublicKey) -> bool {
        self.proposal.replacement().is_some() && *key != self.proposal.proposer
    }

    /// Adds votes whose signatures were checked, and returns whether one is new. It leaves out the consent of a key
    /// that too few have named, because any holder of the invitation can make one.
    pub(super) fn add_all(&mut self, votes: &[Vote]) -> Result<bool, Reason> {
        let mut adds = false;
        for vote in votes.iter().filter(|vote| !vote.is_of_successor()) {
            adds |= self.add(*vote)?;
        }
        for vote in votes.iter().filter(|vote| vote.is_of_successor()) {
            adds |= self.has_chosen(&vote.key) && self.add(*vote)?;
        }
        Ok(adds)
    }

    fn naming(&self, key: &MemberPublicKey) -> usize {
        self.votes.iter().filter(|vote| vote.newcomer() == Some(*key)).count()
    }

    /// Whether the threshold of the owners has named this key.
    #[must_use]
    pub fn has_chosen(&self, key: &MemberPublicKey) -> bool {
        self.naming(key) >= self.proposal.owners.needed()
    }

    fn named(&self) -> BTreeSet<MemberPublicKey> {
        self.votes.iter().filter_map(Vote::newcomer).collect()
    }

    /// The key that most approvals name.
    #[must_use]
    pub fn newcomer(&self) -> Option<MemberPublicKey> {
        let successor = self.successor().map(|(key, _)| key);
        successor.or_else(|| self.named().into_iter().max_by_key(|key| self.naming(key)))
    }

    /// BND-5: the member's next key with its encryption key, once the owners have chosen it and it has agreed.
    #[must_use]
    pub fn successor(&self) -> Option<(MemberPublicKey, EncryptPublicKey)> {
        self.votes.iter().find_map(|vote| match vote.binding? {
            Binding::Successor(to) if self.has_chosen(&vote.key) => Some((vote.key, to)),
            _ => None,
        })
    }

    /// BND-3, BND-4.
    fn counts_plain_approvals(&self) -> bool {
        self.proposal.replacement().is_none() && self.named().len() <= 1
    }

    /// BND-2 to BND-4: the owners whose approvals count.
    pub fn approvers(&self) -> impl Iterator<Item = &MemberPublicKey> {
        let (newcomer, counts_plain) = (self.newcomer(), self.counts_plain_approvals());
        let counts = move |vote: &&Vote| match vote.newcomer() {
            Some(named) => Some(named) == newcomer,
            None => counts_plain && vote.is_plain_approval(),
        };
        self.votes.iter().filter(counts).map(|vote| &vote.key)
    }

    /// BND-2: the owners that have rejected the proposal, or have named another key than most.
    pub(super) fn opponents(&self) -> impl Iterator<Item = &MemberPublicKey> {
        let newcomer = self.newcomer();
        let opposes = move |vote: &&Vote| {
            vote.verdict == Verdict::Reject
                || vote.newcomer().is_some_and(|named| Some(named) != newcomer)
        };
        self.votes.iter().filter(opposes).map(|vote| &vote.key)
    }

    fn vote_of(&self, key: &MemberPublicKey) -> Option<&Vote> {
        self.votes.iter().find(|vote| vote.key == *key && vote.verdict != Verdict::Withdraw)
    }

    /// Whether a key has voted, other than by a plain approval that does not count.
    #[must_use]
    pub fn has_voted(&self, key: &MemberPublicKey) -> bool {
        self.vote_of(key)
            .is_some_and(|vote| !vote.is_plain_approval() || self.counts_plain_approvals())
    }

    /// Whether the proposal would take a rejection of this key.
    #[must_use]
    pub fn may_reject(&self, key: &MemberPublicKey) -> bool {
        let yields = |vote: &Vote| vote.verdict == Verdict::Approve && self.may_retract(key);
        self.proposal.consent(key).is_some() && self.vote_of(key).is_none_or(yields)
    }

    /// BND-3: the proposal as it takes effect, with its invitation bound to the key that the approvals name.
    #[must_use]
    pub fn bound(&self) -> Cow<'_, Proposal> {
        let newcomer = self.newcomer().filter(|_| !mutated(Mutant::GovernApprovalsBindNothing));
        let Some(newcomer) = newcomer else { return Cow::Borrowed(&self.proposal) };
        let mut proposal = self.proposal.clone();
        for act in &mut proposal.acts {
            if let Act::Invite { invitation, .. } = act {
                invitation.bound_to = Some(newcomer);
            }
        }
        Cow::Owned(proposal)
    }
}

#[cfg(test)]
mod tests;
