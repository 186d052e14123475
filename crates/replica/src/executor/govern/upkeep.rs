//! What the end of a block does from revision 1 on, so that no work grows with ended proposals or with applications.
//!
//! [`quorate_ledger::governance::retention`] has the rules for proposals.

use quorate_crypto::hash::Digest;
use quorate_ledger::chain::map_write::WriteError;
use quorate_ledger::encoding::limits::{MAX_MARKED_AT_ONCE, MAX_SAMPLED_PROPOSALS};
use quorate_ledger::governance::maps::{ENDED, LEAVING, MEMBERS, OPEN, PROPOSALS};
use quorate_ledger::governance::retention::{self, Ended, MAX_PUSHED_OUT};
use quorate_ledger::governance::sponsors::{self, Leaving};
use quorate_ledger::governance::{
    self, Head, MAX_EXPIRED_AT_ONCE, MAX_INVITATIONS, MAX_OPEN_PROPOSALS, Status,
};
use quorate_ledger::state::{MAX_WRITES, Maps, StateView};

use super::MEMBER_WRITES;
use crate::executor::committee::Position;

/// Most proposals that end in one block: by a trx, each of which reserves writes, or because the group has changed.
const ENDS: usize = MAX_WRITES / (MAX_INVITATIONS + MEMBER_WRITES) + MAX_OPEN_PROPOSALS;
/// Most open proposals of revision 0 that one block adds to [`OPEN`].
const INDEXED: usize = MAX_EXPIRED_AT_ONCE;

/// Most writes of [`close`] in the block after `parent`.
pub(in crate::executor) fn writes(parent: &dyn Maps) -> usize {
    let revision = governance::revision(parent);
    let expired = MAX_EXPIRED_AT_ONCE + 2 * MAX_SAMPLED_PROPOSALS;
    let of_proposals = INDEXED + 1 + expired + ENDS * (2 + MAX_PUSHED_OUT);
    usize::from(revision.spares_ended_proposals()) * of_proposals
        + usize::from(revision.has_many_applications()) * (MAX_MARKED_AT_ONCE + 1)
}

/// Completes a block after all else that writes proposals. `parent` is the state before it.
pub(super) fn close(
    parent: &dyn Maps,
    state: &mut StateView<'_>,
    position: &Position<'_>,
) -> Result<(), WriteError> {
    if governance::revision(parent).spares_ended_proposals() {
        retain_proposals(state, &position.previous, position.timestamp)?;
    }
    mark_applications(state)
}

/// RET-1, RET-2, in a group of any kind. `sample` is a hash that differs from call to call.
pub(crate) fn retain_proposals(
    state: &mut StateView<'_>,
    sample: &Digest,
    now: i64,
) -> Result<(), WriteError> {
    expire_sample(state, sample, now)?;
    file_ends(state)?;
    index_earlier(state)
}

/// Deletes what has expired among the proposals whose ids follow a hash. That reaches each in time, and needs no index.
fn expire_sample(state: &mut StateView<'_>, from: &Digest, now: i64) -> Result<(), WriteError> {
    let from = &from.0[..];
    let before = state.iter(PROPOSALS).take_while(|(id, _)| id[..] < *from);
    let sample = state.iter_from(PROPOSALS, from).chain(before).take(MAX_SAMPLED_PROPOSALS);
    let due = sample.filter(|(_, value)| Head::of(value).is_some_and(|it| it.expiry < now));
    Vec::from_iter(due).into_iter().try_for_each(|(id, _)| state.delete(PROPOSALS, id))
}

/// RET-1, RET-2: takes the proposals that this block has ended or deleted out of the open ones, and keeps the former.
fn file_ends(state: &mut StateView<'_>) -> Result<(), WriteError> {
    let written = state.writes().rows(PROPOSALS).map(|(id, value)| (id.clone(), value.cloned()));
    for (id, value) in Vec::from_iter(written) {
        let head = value.as_deref().and_then(|value| Some((Head::of(value)?, value.len())));
        if head.as_ref().is_some_and(|(head, _)| head.status == Status::Open) {
            continue;
        }
        if state.get(OPEN, &id).is_some() {
            state.delete(OPEN, &id)?;
        }
        let Some(((head, bytes), id)) = head.zip(Digest::from_slice(&id)) else { continue };
        let mut ended = Ended::of(state, &head.proposer);
        for id in ended.add(state, &id, bytes) {
            state.delete(PROPOSALS, id)?;
        }
        state.put(ENDED, head.proposer, ended.encode())?;
    }
    Ok(())
}

/// RET-1: adds the open proposals of revision 0 to [`OPEN`], and says when it has all.
fn index_earlier(state: &mut StateView<'_>) -> Result<(), WriteError> {
    if retention::is_indexed(state) || state.iter(PROPOSALS).next().is_none() {
        return Ok(());
    }
    let missing = retention::open(state).filter(|(id, _)| state.get(OPEN, id).is_none());
    let missing = Vec::from_iter(missing.take(INDEXED));
    if missing.len() < INDEXED {
        state.put(OPEN, [], [])?;
    }
    missing.into_iter().try_for_each(|(id, _)| state.put(OPEN, id, []))
}

/// MEM-5: copies the removal of sponsors into the rows of their next applications, for verifiers that read only these.
fn mark_applications(state: &mut StateView<'_>) -> Result<(), WriteError> {
    let mut room = MAX_MARKED_AT_ONCE;
    while room > 0 {
        let first = state.iter(LEAVING).next();
        let Some((sponsor, row)) = first else { break };
        let mut leaving = Leaving::of(&row).expect("the executor writes what it can read");
        let next =
            Vec::from_iter(sponsors::applications_after(state, &sponsor, &leaving.done).take(room));
        for (name, address) in &next {
            if let Some(marked) = state.get(MEMBERS, address).and_then(|row| leaving.mark(&row)) {
                state.put(MEMBERS, address, marked)?;
            }
            leaving.done = name.to_vec();
        }
        if next.len() < room {
            state.delete(LEAVING, sponsor)?;
        } else {
            state.put(LEAVING, sponsor, leaving.encode())?;
        }
        room = room.saturating_sub(next.len() + 1);
    }
    Ok(())
}
