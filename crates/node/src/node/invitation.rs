//! Makes the text of an invitation, and decides what one means for a group that the node has already.

use quorate_crypto::hash::Digest;
use quorate_crypto::member::MemberKey;
use quorate_ledger::chain::invitation::InvitationTicket;
use quorate_ledger::chain::seed::Seed;

use super::{Node, NodeError};
use crate::groups::Hosted;

/// What a text to join with does to a group that the node has.
pub(super) enum Use {
    /// Nothing: it is a plain seed, or the ledger has the node's member already.
    None,
    /// The group's status has the answer: the node has used this invitation before, or its member is removed.
    Repeats,
    /// The node joins with it instead.
    Replaces,
}

pub(super) fn use_of(ticket: Option<&InvitationTicket>, seed: &Seed, group: &Hosted) -> Use {
    let (Some(ticket), Hosted::Group(group)) = (ticket, group) else { return Use::None };
    let is_same = |own: &InvitationTicket| own.secret.public() == ticket.secret.public();
    let own = group.keys().member.public();
    let is_member = group.permissions().is_some_and(|it| it.standing(&own).is_some());
    if group.descriptor().genesis != seed.group.genesis {
        Use::None
    } else if group.invitation.as_ref().is_some_and(is_same) {
        Use::Repeats
    } else if !is_member {
        Use::Replaces
    } else if group.live().status.admission.is_some() {
        Use::Repeats
    } else {
        Use::None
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
