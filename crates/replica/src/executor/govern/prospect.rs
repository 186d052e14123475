//! Tells readers that an open proposal cannot succeed. The ledger learns that only from its last approval.

use quorate_ledger::chain::result::Reason;
use quorate_ledger::chain::view::View;
use quorate_ledger::governance::Proposal;

use super::check_acts;
use crate::executor::rules::{Refusal, RuleContext};

/// Why the last approval would fail a stored proposal after a block of this view and time (nanoseconds). Obstacles
/// that pass by themselves do not count.
#[must_use]
pub fn obstacle(
    ground: &RuleContext<'_>,
    (view, timestamp): (&View, i64),
    proposal: &Proposal,
) -> Option<String> {
    match check_acts(ground, (view, timestamp), proposal).err()? {
        Refusal::Govern(Reason::ElectionUnderWay | Reason::ExpiryTooLate, _) => None,
        refusal => Some(refusal.to_string()),
    }
}
