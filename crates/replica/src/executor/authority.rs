//! The consensus change that the owners have approved.

use quorate_ledger::govern::maps::{CHANGE, GROUP};
use quorate_ledger::govern::{ApprovedChange, DEFAULT_LIFETIME_NS};
use quorate_ledger::proto::ChangeConsensusReq;
use quorate_ledger::result::Reason;
use quorate_ledger::state::{StateView, WriteError};

use super::Position;
use super::rules::RuleContext;

/// Act 1: notes the request.
pub(super) fn approve(
    _: &RuleContext<'_>,
    state: &mut StateView<'_>,
    position: &Position<'_>,
    request: &ChangeConsensusReq,
) -> Result<(), Reason> {
    let expiry = position.timestamp.saturating_add(DEFAULT_LIFETIME_NS);
    let approved = ApprovedChange { expiry, request: request.clone() };
    state.put(GROUP, CHANGE, approved.encode()).map_err(|_| Reason::ChangeRefused)
}

/// Ends the approval, because the owners change.
pub(super) fn lapse(state: &mut StateView<'_>) -> Result<(), WriteError> {
    state.delete(GROUP, CHANGE)
}
