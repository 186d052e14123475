//! `quorate group upgrade`: a consensus change that keeps everything but the block format and the revision.

use quorate_client::answers::quorum::CreatedGroup;
use quorate_client::{Api, KvApi};
use quorate_ledger::chain::consensus_change::ChangeResult;
use quorate_ledger::chain::map_write::MARKERS;
use quorate_ledger::encoding::format::Format;
use quorate_ledger::encoding::revision::Revision;
use serde::Serialize;

use super::keep_committee;
use crate::args::UpgradeArgs;
use crate::commands::names;
use crate::error::{CliError, Result};
use crate::output::{Detail, Report, print_note};

/// The length of the first round of the agreement, in milliseconds.
const AGREEMENT_TICK: u64 = 1000;

/// What an upgrade asks for beside the block format.
#[derive(Clone, Copy)]
pub(super) struct Upgrade {
    pub revision: Option<u8>,
    pub blank_up_to: Option<u64>,
}

/// How far a group has been raised.
#[derive(Clone, Copy, PartialEq, Eq, Serialize)]
struct Level {
    block_format: Format,
    /// `None` on a node whose release knows no revisions.
    revision: Option<Revision>,
}

impl Level {
    async fn of(api: &Api, group: &str) -> Result<Self> {
        let status = api.status(group).await?;
        let blocks = status.blocks();
        Ok(Self {
            block_format: blocks.and_then(|it| it.block_format).map_or(Format::FIRST, Format),
            revision: blocks.and_then(|it| it.revision).map(Revision),
        })
    }

    /// What the command line asks of a group that has this level.
    fn wanted(self, args: &UpgradeArgs) -> Result<Self> {
        let format = Format(args.block_format);
        let revision = match args.revision.map(Revision) {
            None if format.has_governance() => self.revision.and(Some(Revision::NEWEST)),
            None | Some(Revision::FIRST) => None,
            Some(revision) if !format.has_governance() => {
                return Err(CliError::usage(format!(
                    "revision {revision} requires block format 5"
                ))
                .hint("omit --block-format or --revision"));
            }
            Some(_) if self.revision.is_none() => {
                return Err(CliError::failed(NO_REVISIONS).hint("update the node first"));
            }
            asked => asked,
        };
        Ok(Self {
            block_format: format.max(self.block_format),
            revision: revision.max(self.revision),
        })
    }
}

const NO_REVISIONS: &str = "the node's release does not support revisions";

#[derive(Serialize)]
struct Upgraded<'a> {
    group_id: &'a str,
    #[serde(flatten)]
    level: Level,
    changed: bool,
}

pub async fn run(api: &Api, args: UpgradeArgs) -> Result<Report> {
    let group = &args.group;
    if let Some(cft) = api.status(group).await?.cft() {
        return super::upgrade_cft::run(api, &args, Revision(cft.revision)).await;
    }
    let before = Level::of(api, group).await?;
    let wanted = before.wanted(&args)?;
    if before.revision.is_none() && args.revision.is_none() {
        print_note(&format!("{NO_REVISIONS}: update the node, then retry"));
    }
    let upgraded = |level| Upgraded { group_id: group, level, changed: level != before };
    if wanted != before {
        let report = change(api, &args, before, wanted).await?;
        // Other owners have yet to approve it.
        if !Detail::Result(ChangeResult::Success.as_str()).is_in_report(&report) {
            return Ok(report.with(&upgraded(before)));
        }
    }
    let now = Level::of(api, group).await?;
    if now.block_format < wanted.block_format {
        let (now, wanted, upgraded) = (now.block_format, wanted.block_format, upgraded(now));
        let message = format!(
            "the blocks have format {now}: a producer runs a release that does not support format {wanted}"
        );
        let hint = "update the nodes of all producers, and retry; --block-format NUMBER selects an older format";
        return Err(CliError::failed(message).hint(hint).with(upgraded));
    }
    if now.revision < wanted.revision {
        let message = "the producers have new keys, but the revision is unchanged: either an election replaced a \
            producer during the upgrade, or the block was full";
        return Err(CliError::failed(message).hint("retry the command").with(upgraded(now)));
    }
    if now.block_format != before.block_format && now.block_format.has_state_root() {
        // The request for a proof orders the first block of the new format. The node of a member that
        // may not write could not do that.
        let anchor = api.anchor(group).await.ok().map(|found| found.anchor);
        let service = KvApi::new(api.clone(), Some(group));
        if let Err(error) = service.prove_from(anchor, MARKERS, "root", None).await {
            print_note(&format!("values can be proved after the next write or post: {error}"));
        }
    }
    Ok(Report::of(&upgraded(now), text(group, before, now)))
}

/// Makes the consensus change, or proposes it.
async fn change(api: &Api, args: &UpgradeArgs, before: Level, wanted: Level) -> Result<Report> {
    let (group, mut owners) = (&args.group, args.owners.clone());
    let revision = wanted.revision.filter(|_| wanted.revision > before.revision);
    if let Some(revision) = revision {
        let warning = format!(
            "nodes up to release {} stop at the first block of revision {revision}, even if they only read. {}",
            revision.last_release_without(),
            revision.advice_on_clients()
        );
        print_note(&format!("warning: {warning}{}", unasked(api, group).await));
        // A node of release 0.4.0 leaves the revision out of a proposal's words, but shows its memo.
        owners.memo.get_or_insert(warning);
    }
    let upgrade = Upgrade { revision: revision.map(|it| it.0), blank_up_to: args.blank_up_to };
    let asked = (wanted.block_format.0, Some(upgrade));
    let needs_hashes =
        wanted.block_format.proves_history() && !before.block_format.proves_history();
    keep_committee(api, group, asked, AGREEMENT_TICK, owners).await.map_err(|error| {
        let ends_with = |result: ChangeResult| Detail::Result(result.as_str()).is_in(&error);
        if needs_hashes && ends_with(ChangeResult::Timeout) {
            error.hint(
                "make sure that all producers are running and have the hashes of all blocks (see `lacks_hashes` \
                 in their status), then retry. If no node has the first blocks any more, specify the last missing \
                 block with --blank-up-to",
            )
        } else if needs_hashes && revision.is_some() && ends_with(ChangeResult::Failed) {
            let advice = error.hint.clone().unwrap_or_default();
            error.hint(format!("{advice}; to upgrade only the block format, use --revision 0"))
        } else {
            error
        }
    })
}

/// Names the members that a `bft` group can elect, and whose releases the change does not check.
async fn unasked(api: &Api, group: &str) -> String {
    let Ok(roster) = api.committee(group).await else { return String::new() };
    let outside = roster.members.iter().filter(|one| one.place.is_none());
    let outside = Vec::from_iter(outside.map(|one| one.member.as_str())).join(", ");
    if outside.is_empty() {
        return outside;
    }
    let text = format!(
        ". The upgrade checks only the producers' releases. These other members can neither vote nor be elected \
         as producers until their nodes support the revision: {outside}"
    );
    names::in_text(&names::fetch(api, group).await, &text)
}

fn text(group: &str, before: Level, now: Level) -> String {
    let when = if now == before { "already" } else { "from now on" };
    let revision = now.revision.filter(|_| now.block_format.has_governance());
    let revision = revision.map(|it| format!(" and revision {it}")).unwrap_or_default();
    let mut text =
        format!("the blocks of group {group} have format {}{revision} {when}", now.block_format);
    if now.block_format.proves_history() && !before.block_format.proves_history() {
        text += &format!(
            "\n  nodes before release 0.4 receive no further blocks, and verifying clients also require release \
             0.4 or later\n  existing proof files remain valid with the existing seeds, and still contain the \
             group's key\n  give auditors a new anchor: `quorate group anchor {group}`"
        );
    }
    text
}

/// Fails if a node has ignored the revision that `group create` has named.
pub fn require_revision(created: &CreatedGroup, asked: Option<u8>) -> Result<()> {
    if asked.is_none_or(|asked| asked == created.revision.unwrap_or(Revision::FIRST.0)) {
        return Ok(());
    }
    let group = &created.group_id;
    Err(CliError::failed(format!("{NO_REVISIONS}, and created the group {group} without one"))
        .hint(format!("update the node, and run `quorate group upgrade {group}`")))
}
