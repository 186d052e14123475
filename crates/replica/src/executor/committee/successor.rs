//! Seats the next key of a partner.
//!
//! An election replaces the old key by the new one in one step, so the committee never shrinks. A view of two or three
//! cannot order that election without the old key's node, so the proposal may also have a change that leaves the old
//! key out. Whichever of the two ends the view, the new key gets its seat.

use std::collections::BTreeSet;

use quorate_crypto::member::MemberPublicKey;
use quorate_ledger::chain::map_write::WriteError;
use quorate_ledger::chain::view::View;
use quorate_ledger::governance;
use quorate_ledger::state::{Maps, StateView};

use super::{Position, Roster};
use crate::executor::authority;

/// Gives the key `new` the place and weight of `old` in the roster, and elects a committee if `old` has a seat.
pub(in crate::executor) fn pass_seat(
    state: &mut StateView<'_>,
    position: &Position<'_>,
    old: &MemberPublicKey,
    new: MemberPublicKey,
) -> Result<(), WriteError> {
    let view = position.view;
    if !view.protocol.elects_committees() {
        return Ok(());
    }
    let mut roster = Roster::of(state, view);
    let Some(weight) = roster.members.remove(old) else { return Ok(()) };
    roster.members.insert(new, weight);
    let is_elected = roster.elected.as_ref().is_some_and(|it| it.committee.contains(old));
    if is_elected || view.index_of(old).is_some() {
        roster.elect(position, &BTreeSet::new());
    }
    roster.save(state)
}

/// The keys that have replaced producers of a view.
fn successors(state: &dyn Maps, view: &View) -> impl Iterator<Item = MemberPublicKey> {
    view.producers.iter().filter_map(|it| governance::replaced_by(state, &it.member.address()))
}

/// Elects a committee again if a change to the producers `listed` has left a successor without its seat.
pub(super) fn after_change(
    state: &dyn Maps,
    position: &Position<'_>,
    roster: &mut Roster,
    listed: &[MemberPublicKey],
) {
    let waits = |key: MemberPublicKey| roster.members.contains_key(&key) && !listed.contains(&key);
    if successors(state, position.view).any(waits) {
        roster.elect(position, &BTreeSet::new());
    }
}

/// Ends an approved change that would unseat a successor, whom an election has just seated in the view `next`.
pub(super) fn after_election(
    state: &mut StateView<'_>,
    view: &View,
    next: &View,
) -> Result<(), WriteError> {
    let Some(change) = governance::approved_change(state) else { return Ok(()) };
    let is_unseated = |key: MemberPublicKey| {
        next.index_of(&key).is_some()
            && !change.request.producer_pubkey_list.contains(&key.to_string())
    };
    if successors(state, view).any(is_unseated) { authority::lapse(state) } else { Ok(()) }
}
