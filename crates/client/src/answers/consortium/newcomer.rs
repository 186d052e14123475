//! Whom a proposal admits, and what an owner risks by approving it without the newcomer's key.

use quorate_ledger::governance::{self, Names, Record, inviting};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Whom a proposal admits, by its only invitation or by a replacement.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct Newcomer {
    pub name: String,
    /// The key that a replacement ends. Then only approvals that name the new key count.
    pub replaces: Option<String>,
    /// Whether an approval can name the key.
    pub takes_key: bool,
    /// Whether each approver is to name the key: for a replacement, and while the owners require bound invitations.
    pub needs_key: bool,
    /// Whether the proposer has bound the invitation to `key`. The node then refuses an approval for another key.
    pub bound: bool,
    /// The key that the proposer or most approvals name. An approver asks the newcomer, and does not copy this one.
    pub key: Option<String>,
    /// What an owner must know before it approves.
    pub warning: Option<String>,
}

impl Newcomer {
    /// The newcomer of a proposal, if it has one. With the names of a file, the group's settings are unknown: an approval
    /// then takes a key, and needs one only for a replacement.
    #[must_use]
    pub fn of(record: &Record, names: &Names<'_>) -> Option<Self> {
        let proposal = &record.proposal;
        let invitation = proposal.sole_invitation().filter(|invitation| !invitation.is_void());
        let (name, replaces) = match (proposal.replacement(), names) {
            (None, _) => (invitation?.name.to_string(), None),
            (Some((old, _)), Names::State(state)) => {
                let member = governance::member(*state, &old)?;
                (member.name.to_string(), Some(member.key))
            }
            (Some((old, _)), Names::Claimed(names)) => {
                let (key, name) = names.iter().find(|(key, _)| key.address() == old)?;
                (name.to_string(), Some(*key))
            }
        };
        let state = match names {
            Names::State(state) => Some(*state),
            Names::Claimed(_) => None,
        };
        let bound_to = invitation.and_then(|invitation| invitation.bound_to);
        Some(Self {
            name,
            replaces: replaces.map(|key| key.to_string()),
            takes_key: bound_to.is_some()
                || state.is_none_or(|state| governance::revision(state).binds_approvals()),
            needs_key: replaces.is_some() || state.is_some_and(inviting::must_be_bound),
            bound: bound_to.is_some(),
            key: bound_to.or_else(|| record.newcomer()).map(|key| key.to_string()),
            warning: governance::replacement_warning(proposal, names),
        })
    }

    /// What an approval without a key allows. `None` for a replacement, which takes no such approval.
    #[must_use]
    pub fn risk_without_key(&self) -> Option<&'static str> {
        self.replaces.is_none().then_some(if self.bound {
            "this approval names no key, so it admits the key that the inviter has chosen, which may be the inviter's own"
        } else {
            "this approval names no key, so it lets any holder of the invitation join, including the inviter"
        })
    }
}
