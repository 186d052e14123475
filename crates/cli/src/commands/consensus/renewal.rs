//! The warning of `quorate consensus renew`.

use quorate_client::Api;
use quorate_ledger::chain::certificate::Takeover;
use quorate_ledger::encoding::format::Format;

use crate::output::print_note;

/// Warns if the view in force cannot order its own renewal, so that the owners would take it over.
pub(super) async fn warn_of_takeover(api: &Api, group: &str) {
    // The change itself reports why the node does not answer.
    let Ok(status) = api.status(group).await else { return };
    let format = status.blocks().and_then(|blocks| blocks.block_format).map(Format);
    let voters = status.health.as_ref().and_then(|health| health.voters);
    if format.is_some_and(Format::has_full_quorum)
        && voters.is_some_and(|voters| voters.spare < 0 && Takeover::is_possible(voters.total))
    {
        print_note(&format!(
            "warning: too few producers can vote, so the group orders nothing. If that lasts, the renewal is a \
             takeover: every earlier anchor then fails\n  \
             afterwards give applications and auditors a new anchor: `quorate group anchor {group}`"
        ));
    }
}
