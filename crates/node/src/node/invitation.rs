//! Makes the text of an invitation.

use quorate_crypto::hash::Digest;
use quorate_crypto::member::MemberKey;
use quorate_ledger::invitation::InvitationTicket;
use quorate_ledger::seed::Seed;

use super::{Node, NodeError};
use crate::groups::Hosted;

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
