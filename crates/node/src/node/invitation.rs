//! Makes the text of an invitation, and decides what one means for a group and a key that the node has already.

use quorate_crypto::hash::Digest;
use quorate_crypto::member::MemberKey;
use quorate_ledger::chain::invitation::InvitationTicket;
use quorate_ledger::chain::seed::Seed;
use quorate_ledger::encoding::ids::BlockId;
use quorate_replica::blocks::admission::{Admission, Removal};

use super::{Node, NodeError};
use crate::groups::Hosted;
use crate::groups::blocks::Group;
use crate::keystore::KeyStanding;

/// What a text to join with does to a group that the node has.
pub(super) enum Use {
    /// Nothing: it is a plain seed, or the ledger has the node's member already.
    None,
    /// The group's status has the answer: the node has used this invitation before, or its old key may still be needed.
    Repeats,
    /// The node joins with it instead.
    Replaces,
}

pub(super) fn use_of(
    ticket: Option<&InvitationTicket>,
    (seed, from_checkpoint): (&Seed, bool),
    group: &Hosted,
) -> Use {
    let group = group.blocks().filter(|it| it.descriptor().genesis == seed.group.genesis);
    let Some(group) = group else { return Use::None };
    // The operator lets a node that keeps its blocks take a state after all.
    let gives_blocks_up = from_checkpoint && !group.from_checkpoint;
    let Some(ticket) = ticket else {
        return if gives_blocks_up { Use::Replaces } else { Use::None };
    };
    let is_same = |own: &InvitationTicket| own.secret.public() == ticket.secret.public();
    let is_same = group.invitation.as_ref().is_some_and(is_same);
    let (live, own) = (group.live(), group.keys().member.public());
    let has_seat = group.permissions().is_some_and(|it| it.view().index_of(&own).is_some());
    match live.status.removal {
        Some(Removal::Complete) => Use::Replaces,
        Some(_) if live.status.producing || (is_same && is_listed(group)) => Use::Repeats,
        Some(_) => Use::Replaces,
        None if is_same && !gives_blocks_up => Use::Repeats,
        // A producer that has lost its keys with its ledger can take the place of its member key.
        None if is_same || !is_listed(group) || (has_seat && !live.status.producing) => {
            Use::Replaces
        }
        None => Use::None,
    }
}

/// Whether the node's ledger has its member, removed or not.
fn is_listed(group: &Group) -> bool {
    group.permissions().is_some_and(|it| it.standing(&group.keys().member.public()).is_some())
}

/// What has become of the node's key in a group, if the node can tell.
pub(super) fn standing_in(group: &Group) -> Option<KeyStanding> {
    let status = &group.live().status;
    let is_founder = group.keys().member.public() == group.descriptor().owner;
    let is_member = is_listed(group)
        || status.admission == Some(Admission::CatchingUp)
        || (is_founder && status.head == BlockId(0));
    let invitation = group.invitation.as_ref().map(|ticket| ticket.secret.public().to_string());
    match status.removal {
        Some(Removal::Complete) => Some(KeyStanding::Removed),
        // The group may need this key again, so no invitation may replace it unseen.
        Some(Removal::Pending) => Some(KeyStanding::Open),
        _ if is_member => Some(KeyStanding::Member(invitation)),
        Some(Removal::Claimed) => Some(KeyStanding::Member(None)),
        None => status.admission.as_ref().map(|_| KeyStanding::Refused),
    }
}

impl Node {
    /// The text with which another node joins a group. `secret` is the invitation's key, `proposal` the digest of the
    /// proposal that asks for it, and `expiry` its end in nanoseconds since the Unix epoch.
    pub async fn invitation(
        &self,
        group: &Hosted,
        secret: MemberKey,
        proposal: Digest,
        expiry: i64,
    ) -> Result<String, NodeError> {
        let seed = Seed::parse(&self.seed(group, false, None).await?)?;
        let peers = self.inner.network.addresses_of_members(group.id());
        Ok(InvitationTicket { secret, proposal, expiry, peers }.to_text(&seed)?)
    }
}
