//! Decides which revision a group has, and keeps members that lack it from ordering.
//!
//! | line | rule |
//! |---|---|
//! | REV-1 | A group of format 5 begins with the revision that its genesis request names. |
//! | REV-2 | A SUCCESS raises the revision to the one that its request names, if all participants know that one and it lists every producer of the view that it ends. The row is the last write of its block. Any other SUCCESS does what it would do without that name, as it does in release 0.4.0. |
//! | REV-3 | No block takes a SUCCESS with a participant that does not know the revision in force. |
//! | REV-4 | From revision 1 on an elected member says with its key of the next view that it knows the revision in force. A node that has begun with a stored state has not executed the upgrade, and would otherwise get a seat. |

use quorate_ledger::chain::map_write::WriteError;
use quorate_ledger::chain::result::Reason;
use quorate_ledger::chain::view::View;
use quorate_ledger::encoding::ids::BlockId;
use quorate_ledger::encoding::proto::{ChangeConsensusResultBundle, CommitteeItem};
use quorate_ledger::encoding::revision::Revision;
use quorate_ledger::governance::{self, maps};
use quorate_ledger::state::{Maps, StateView};

use super::parallel::terms::note_revision;
use super::rules::Refusal;

fn raise(state: &mut StateView<'_>, revision: Revision) -> Result<(), WriteError> {
    if revision <= governance::revision(state) {
        return Ok(());
    }
    state.put(maps::GROUP, maps::REVISION, [revision.0])
}

/// REV-1.
pub(super) fn begin(
    state: &mut StateView<'_>,
    genesis: &ChangeConsensusResultBundle,
) -> Result<(), WriteError> {
    raise(state, genesis.asked_revision())
}

/// REV-2: completes a block of `view`. `change` is the SUCCESS that ends the view in it.
pub(super) fn close(
    state: &mut StateView<'_>,
    (view, block): (&View, BlockId),
    change: Option<&ChangeConsensusResultBundle>,
) {
    let Some(change) = change else { return };
    let ending = view.producers.iter().map(|producer| producer.member);
    let in_force = governance::revision(state);
    if let Ok(revision) = change.revision_after(in_force, ending)
        && revision > in_force
    {
        // A block reserves no room for the row, because release 0.4.0 must choose the same trxs for it. So one that has
        // reached the limit of writes raises nothing.
        let _ = note_revision(state, block).and_then(|()| raise(state, revision));
    }
}

/// REV-3.
pub(super) fn admit_result(
    state: &dyn Maps,
    bundle: &ChangeConsensusResultBundle,
) -> Result<(), Refusal> {
    if !bundle.is_success() {
        return Ok(());
    }
    let known = bundle.require_revision(governance::revision(state));
    known.map_err(|error| Refusal::Change(error.to_string()))
}

/// REV-4: what this node says beside its key of the next view.
#[must_use]
pub fn said_with_key(state: &dyn Maps) -> u32 {
    if governance::revision(state).checks_elected() { Revision::NEWEST.0.into() } else { 0 }
}

/// REV-4.
pub(super) fn admit_key(state: &dyn Maps, item: &CommitteeItem) -> Result<(), Refusal> {
    let in_force = governance::revision(state);
    if in_force.checks_elected() && item.weight < in_force.0.into() {
        return Err(Refusal::Committee(Reason::OldFormat));
    }
    Ok(())
}
