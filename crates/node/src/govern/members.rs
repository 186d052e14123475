//! The members of a group, and what this node's member is in it.

use std::collections::BTreeSet;

use quorate_client::answers::consortium::{Member, Members, Membership, OpenInvitation};
use quorate_crypto::member::MemberPublicKey;
use quorate_ledger::governance;

use super::Governance;
use super::proposals::utc;
use crate::clock::now_ns;

impl Governance {
    /// The bytes of the state for which the account of a key pays, and its quota.
    fn account_of(&self, key: &MemberPublicKey) -> (u64, Option<u64>) {
        let account = governance::account(&self.state, &key.address());
        (governance::usage(&self.state, &account), governance::quota(&self.state, &account))
    }

    /// The bytes of the state for which this node's member pays, and its quota.
    #[must_use]
    pub fn own_usage(&self) -> (u64, Option<u64>) {
        self.account_of(&self.own)
    }

    fn member(&self, key: &MemberPublicKey) -> Member {
        let (named, (usage, quota)) = (self.named(key), self.account_of(key));
        let standing = governance::standing(&self.state, &key.address());
        let sponsor =
            standing.and_then(|standing| governance::member(&self.state, &standing.sponsor?));
        Member {
            key: named.key,
            address: key.eth_address(),
            name: named.name,
            role: standing.map(|standing| standing.role.into()),
            owner: self.owners.contains(key),
            producer: self.producers.contains(key),
            own: *key == self.own,
            usage,
            quota,
            removed: standing.and_then(|standing| standing.removed).map(|block| block.0),
            sponsor: sponsor.map(|sponsor| self.named(&sponsor.key)),
        }
    }

    /// All members, owners and producers, and the open invitations.
    #[must_use]
    pub fn members(&self) -> Members {
        let mut keys: BTreeSet<_> =
            governance::members(&self.state).map(|member| member.key).collect();
        keys.extend(self.owners.keys().iter().chain(&self.producers));
        let mut members: Vec<_> = keys.iter().map(|key| self.member(key)).collect();
        members.sort_by_key(|member| (member.name.is_none(), member.name.clone()));
        let now = now_ns();
        let open = governance::invitations(&self.state).filter(|(_, open)| open.expiry >= now);
        let open = open.map(|(_, invitation)| OpenInvitation {
            name: invitation.name.to_string(),
            role: invitation.role.into(),
            expires_at: utc(invitation.expiry),
            key: invitation.bound_to.map(|key| key.to_string()),
        });
        let mut invitations: Vec<_> = open.collect();
        invitations.sort_by(|one, next| one.name.cmp(&next.name));
        let default =
            governance::quotas(&self.state).next().filter(|(account, _)| account.is_none());
        Members {
            group_id: self.group.to_string(),
            closed: governance::is_closed(&self.state),
            generation: governance::generation(&self.state),
            default_quota: default.map(|(_, bytes)| bytes),
            members,
            invitations,
        }
    }

    /// What this node's member is in the group; `None` if the group's format has no members.
    #[must_use]
    pub fn membership(&self) -> Option<Membership> {
        if !self.has_proposals {
            return None;
        }
        let Member { name, role, removed, usage, quota, .. } = self.member(&self.own);
        let (proposals_open, proposals_waiting) = self.count_open();
        Some(Membership {
            name,
            role,
            removed: removed.is_some(),
            closed: governance::is_closed(&self.state),
            usage,
            quota,
            proposals_open,
            proposals_waiting,
        })
    }
}
