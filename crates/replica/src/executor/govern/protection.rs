//! Keeps a change of the members from lowering the owners' protection, from revision 1 on.
//!
//! | line | rule |
//! |---|---|
//! | PRO-1 | Only acts 2 and 13 choose a threshold. A removal can lower that of the record, and each join restores as much of the chosen one as the owners can reach. |
//! | PRO-2 | While invitations must be bound, the state has no unbound one. No block takes the vote that would make one, so its proposal stays open for an approval that names a key. |
//! | PRO-3 | Before revision 1 no block takes a proposal with an act 13 to 16, because release 0.4.0 cannot decode it. The same holds for acts 18 and 19 before revision 3, and for act 20 at every revision. |

use quorate_crypto::member::MemberPublicKey;
use quorate_ledger::chain::result::Reason;
use quorate_ledger::governance::maps::{GROUP, INVITATIONS};
use quorate_ledger::governance::{
    self, Act, Invitation, Name, Owners, Proposal, inviting, threshold,
};
use quorate_ledger::mutants::{Mutant, mutated};
use quorate_ledger::state::{Maps, StateView};

use super::Denied;
use super::acts::{end_invitations, invalid};
use crate::executor::ordered;

/// Why a group with blocks refuses act 20.
pub(super) const UPGRADE_NEEDS_CHANGE: &str =
    "a poa or bft group raises its revision in a consensus change: run `quorate group upgrade`";

/// PRO-3.
pub(super) fn check_revision(state: &dyn Maps, acts: &[Act]) -> Result<(), Denied> {
    let revision = governance::revision(state);
    if acts.iter().any(|act| matches!(act, Act::Upgrade(_))) {
        return Err(Denied(Reason::OldFormat, UPGRADE_NEEDS_CHANGE.to_owned()));
    }
    let is_ordered =
        |act: &Act| matches!(act, Act::OrderedIndex(_) | Act::RemoveOrderedIndex { .. });
    if !revision.has_ordered_indexes() && acts.iter().any(is_ordered) {
        return Err(Denied(Reason::OldFormat, ordered::NEEDS_REVISION.to_owned()));
    }
    let is_known = |act: &Act| match act {
        Act::Threshold(_) => revision.keeps_threshold(),
        Act::Uninvite { .. } | Act::BoundInvitations(_) => revision.ends_invitations(),
        Act::Index { .. } => revision.has_indexes(),
        Act::DetachedQuota { .. } => revision.has_detached_values(),
        _ => true,
    };
    if acts.iter().all(is_known) {
        return Ok(());
    }
    let why = "it needs revision 1: `quorate group upgrade` raises the revision";
    Err(Denied(Reason::OldFormat, why.to_owned()))
}

/// Act 13, for the owners at its place. [`keep_threshold`] writes it.
pub(super) fn check_threshold(chosen: u16, owners: &Owners) -> Result<(), Denied> {
    if threshold::fits(chosen, owners) {
        return Ok(());
    }
    Err(invalid("the owners have a different threshold"))
}

/// PRO-1: stores the choice after all acts of a proposal, which leave the owners `next`.
pub(super) fn keep_threshold(
    state: &mut StateView<'_>,
    proposal: &Proposal,
    next: &Owners,
) -> Result<(), Denied> {
    let before = threshold::chosen(state, &proposal.owners);
    let chosen = proposal.acts.iter().fold(before, |chosen, act| match act {
        Act::Owners(named) => threshold::implied(named),
        Act::Threshold(named) => *named,
        _ => chosen,
    });
    store_threshold(state, chosen, next)
}

fn store_threshold(state: &mut StateView<'_>, chosen: u16, owners: &Owners) -> Result<(), Denied> {
    if !governance::revision(state).keeps_threshold() {
        return Ok(());
    }
    let bytes = chosen.to_be_bytes();
    set_row(state, threshold::ROW, (chosen != threshold::implied(owners)).then_some(&bytes[..]))
}

fn set_row(state: &mut StateView<'_>, key: &[u8], value: Option<&[u8]>) -> Result<(), Denied> {
    if state.get(GROUP, key).as_deref() == value {
        return Ok(());
    }
    Ok(match value {
        Some(value) => state.put(GROUP, key, value),
        None => state.delete(GROUP, key),
    }?)
}

/// PRO-1: completes a join that has changed the owners.
pub(super) fn follow_join(
    state: &mut StateView<'_>,
    before: &Owners,
    next: &Owners,
) -> Result<(), Denied> {
    store_threshold(state, threshold::chosen(state, before), next)
}

/// Act 14.
pub(super) fn uninvite(
    state: &mut StateView<'_>,
    key: &MemberPublicKey,
    name: &Name,
) -> Result<(), Denied> {
    if governance::invitation(state, key).is_none_or(|open| open.name != *name) {
        let why = "the invitation was used, or has ended";
        return Err(Denied(Reason::NoSuchInvitation, why.to_owned()));
    }
    Ok(state.delete(INVITATIONS, *key.as_bytes())?)
}

/// Act 15.
pub(super) fn require_bound(state: &mut StateView<'_>, required: bool) -> Result<(), Denied> {
    set_row(state, inviting::BOUND, required.then_some(&[1][..]))?;
    end_invitations(state, |open| required && open.bound_to.is_none())
}

/// PRO-2, for an invitation as the state has it.
pub(super) fn check_bound(state: &dyn Maps, invitation: &Invitation) -> Result<(), Denied> {
    if invitation.bound_to.is_some()
        || !inviting::must_be_bound(state)
        || mutated(Mutant::GovernUnboundAllowed)
    {
        return Ok(());
    }
    Err(invalid(
        "the owners allow only invitations that are bound to a key: specify the new member's key with `--key`",
    ))
}

/// PRO-2, after the acts of an approved proposal. It reads the state, because an approval can bind an invitation.
pub(super) fn check_all_bound(state: &dyn Maps, proposal: &Proposal) -> Result<(), Denied> {
    let mut made = proposal.invitations().filter_map(|(key, _)| governance::invitation(state, key));
    made.try_for_each(|invitation| check_bound(state, &invitation))
}
