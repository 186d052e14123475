//! What differs for a consensus change that the view in force cannot order.

use quorate_client::Api;
use quorate_ledger::chain::certificate::Takeover;
use quorate_ledger::encoding::format::Format;

use crate::output::print_note;

/// The fewest rounds of a change in a dead view: an hour of the shortest ticks. Such a view cannot order the result
/// TIMEOUT, so the owners would wait for a change that has ended.
const ROUNDS_IN_DEAD_VIEW: u64 = 3_600;

/// How many rounds a change gets for which the caller has `asked` so many.
pub(super) async fn rounds(api: &Api, group: &str, asked: u64) -> u64 {
    let Ok(status) = api.status(group).await else { return asked };
    let mut findings = status.health.findings.iter();
    let is_dead = findings.any(|finding| finding.code == "view_dead");
    if is_dead { asked.max(ROUNDS_IN_DEAD_VIEW) } else { asked }
}

/// Warns if the view in force cannot order its own renewal, so that the owners would take it over.
pub(super) async fn warn_of_takeover(api: &Api, group: &str) {
    // The change itself reports why the node does not answer.
    let Ok(status) = api.status(group).await else { return };
    let format = status.blocks().and_then(|blocks| blocks.block_format).map(Format);
    let voters = status.health.voters;
    if format.is_some_and(Format::has_full_quorum)
        && voters.is_some_and(|voters| voters.spare < 0 && Takeover::is_possible(voters.total))
    {
        print_note(&format!(
            "warning: too few producers can vote, so the group cannot order transactions. If this persists, the \
             renewal becomes a takeover, which invalidates all earlier anchors\n  afterwards give applications and \
             auditors a new anchor: `quorate group anchor {group}`"
        ));
    }
}
