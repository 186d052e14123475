//! `quorate group join` with an invitation: waits until the member is admitted, and can do what its role allows.

use std::time::Duration;

use quorate_client::Api;
use quorate_client::answers::consortium::{Member, MemberRole, NamedKey, OpenInvitation};
use quorate_client::answers::own::{AdmissionState, Finding, GroupStatus};
use quorate_client::answers::quorum::JoinedGroup;
use quorate_ledger::chain::anchor::Anchor;
use serde::Serialize;
use tokio::time::{Instant, sleep, timeout};

use super::{HINT, LIMIT, finding, in_words, pruning};
use crate::commands::consortium;
use crate::error::{CliError, Result};
use crate::output::{Detail, Report, inline, or_blank, print_note};

/// Polling interval. An approval can take days.
pub(super) const INTERVAL: Duration = Duration::from_millis(200);
/// How long a step lasts before the command says what it waits for.
const QUIET: Duration = Duration::from_secs(1);

#[derive(Serialize)]
struct Admitted<'a> {
    #[serde(flatten)]
    answer: &'a JoinedGroup,
    name: Option<&'a String>,
    role: Option<MemberRole>,
    members: &'a [Member],
    invitations: &'a [OpenInvitation],
    owners: &'a [NamedKey],
    threshold: usize,
    peers: usize,
    anchor: Anchor,
    /// The first block that this node has.
    first: u64,
    warnings: Vec<String>,
}

/// What is wrong with the group's time. A newcomer must know it before it relies on deadlines.
fn clock_warnings(status: &GroupStatus) -> Vec<String> {
    let findings = status.health.findings.iter();
    let text = |found: &Finding| match &found.remedy {
        Some(remedy) => inline(&format!("{}; {remedy}", found.message)),
        None => inline(&found.message),
    };
    findings.filter(|found| found.code == "wrong_clock").map(text).collect()
}

#[derive(Serialize)]
#[serde(untagged)]
enum NotAdmitted<'a> {
    Refused { group_id: &'a str, user_pubkey: &'a str, reason: AdmissionState },
    Late { group_id: &'a str, user_pubkey: &'a str, waits_for: String },
}

/// The error for a node that the group will not admit, or that cannot execute its blocks.
pub fn refusal(status: &GroupStatus) -> Option<CliError> {
    if let Some(why) = &status.blocks()?.stopped {
        return Some(
            CliError::failed(inline(why))
                .hint("the node resumes automatically after you update it"),
        );
    }
    let admission = status.blocks()?.admission.as_ref().filter(|admission| admission.failed)?;
    let group = &status.group_id;
    let removal = finding(status, &["retired", "still_needed"]);
    let hint = match removal.and_then(|it| it.remedy.as_ref().filter(|_| it.command.is_none())) {
        Some(remedy) if status.producing => inline(remedy),
        _ if removal.is_some() => {
            "run `quorate group join` with an invitation that was issued after this node's member was removed. If \
             you have just done that, run the command again: the node then generates a new key"
                .to_owned()
        }
        _ => format!(
            "join again with a new invitation, or remove the group with `quorate group leave {group} --clear`"
        ),
    };
    let fields = NotAdmitted::Refused {
        group_id: group,
        user_pubkey: &admission.member,
        reason: admission.state,
    };
    Some(CliError::failed(inline(&admission.message)).hint(hint).with(fields))
}

/// Adds to the error of a group that is not ready on this node that the node is not admitted, if that is the cause.
pub async fn explain(api: &Api, group: &str, error: CliError) -> CliError {
    if !Detail::Status(503).is_in(&error) {
        return error;
    }
    let status = timeout(LIMIT, api.status(group)).await.ok().and_then(Result::ok);
    match status
        .as_ref()
        .filter(|status| !status.ready)
        .and_then(|status| status.blocks()?.admission.as_ref())
    {
        Some(admission) => {
            error.hint(format!("this node is not admitted: {}", inline(&admission.message)))
        }
        None => error,
    }
}

/// What the join waits for; `None` if the group can be used.
async fn obstacle(api: &Api, status: &GroupStatus, waited: Duration) -> Result<Option<String>> {
    let group = &status.group_id;
    if let Some(pruning) = pruning(status) {
        return Ok(Some(pruning));
    }
    if let Some(admission) = status.blocks().and_then(|blocks| blocks.admission.as_ref()) {
        let message = inline(&admission.message);
        return Ok(Some(match (admission.state, &admission.proposal_id) {
            (AdmissionState::Connecting, _) if waited > LIMIT => HINT.to_owned(),
            (AdmissionState::WaitsForApproval, id) => format!(
                "{message}\n  this node's key: {key}\n  send this key to the owners yourself; an owner approves \
                 with: quorate proposal approve {group} {} --key {key}",
                id.as_deref().map_or_else(|| "ID".to_owned(), inline),
                key = inline(&admission.member)
            ),
            _ => message,
        }));
    }
    let role = status.membership.as_ref().and_then(|own| own.role);
    if !status.ready || status.syncing || role.is_none() {
        return Ok(Some("this node is fetching the group's ledger".to_owned()));
    }
    if role != Some(MemberRole::Partner) || status.producing {
        return Ok(None);
    }
    if let Some(missing_link) = finding(status, &["seat_waits"]) {
        return Ok(Some(in_words(missing_link)));
    }
    // A committee has 3f + 1 members, so it may have no place for this partner.
    let (own, roster) = (api.group(group).await?.user_pubkey, api.committee(group).await?.answer);
    let is_due = roster
        .members
        .iter()
        .any(|one| one.member == own && (one.elected == Some(true) || one.place.is_some()));
    Ok(is_due.then(|| "this node is admitted, and is waiting to become a producer".to_owned()))
}

/// `tell` gets each obstacle that lasts.
pub async fn wait(
    api: &Api,
    joined: &JoinedGroup,
    limit: Option<Duration>,
    tell: fn(&str),
) -> Result<Report> {
    let (group, began) = (&joined.group_id, Instant::now());
    let (mut said, mut since) = (String::new(), began);
    let mut last = String::new();
    loop {
        let status = api.status(group).await?;
        if let Some(refusal) = refusal(&status) {
            return Err(refusal);
        }
        let Some(obstacle) = obstacle(api, &status, began.elapsed()).await? else { break };
        if limit.is_some_and(|limit| began.elapsed() >= limit) {
            let untold = if obstacle == said { String::new() } else { format!(": {obstacle}") };
            return Err(CliError::failed(format!("the join did not finish in time{untold}"))
                .hint("the node continues to join in the background; run the command again to keep waiting")
                .with(NotAdmitted::Late {
                    group_id: group,
                    user_pubkey: &joined.user_pubkey,
                    waits_for: obstacle,
                }));
        }
        if obstacle != last {
            (last, since) = (obstacle, Instant::now());
        } else if last != said && since.elapsed() >= QUIET {
            tell(&last);
            said.clone_from(&last);
        }
        sleep(INTERVAL).await;
    }
    // What was approved before the join stands, so the newcomer should see it.
    let (members, owners) =
        (api.some_members(group, consortium::SHOWN_APPLICATIONS).await?, api.owners(group).await?);
    let own = members.members.iter().find(|member| member.own);
    let (name, role) = (own.and_then(|own| own.name.as_ref()), own.and_then(|own| own.role));
    let status = api.status(group).await?;
    let first = status.blocks().map_or(1, |blocks| blocks.first);
    let mut human = format!(
        "joined group {group} ({}) as the {} {}\n{}\n{}",
        inline(&joined.group_name),
        or_blank(role.map(MemberRole::name)),
        or_blank(name),
        consortium::members(&members),
        consortium::threshold(&owners) + &consortium::terms(&owners),
    );
    if first > 1 {
        human += &format!(
            "\nthis node started from a downloaded state, and does not have the blocks before {first}"
        );
    }
    let status = api.status(group).await?;
    let warnings = clock_warnings(&status);
    warnings.iter().for_each(|warning| print_note(&format!("warning: {warning}")));
    let admitted = Admitted {
        first,
        answer: joined,
        name,
        role,
        members: &members.members,
        invitations: &members.invitations,
        owners: &owners.owners,
        threshold: owners.threshold,
        peers: status.peers,
        anchor: api.anchor(group).await?.anchor,
        warnings,
    };
    Ok(Report::of(&admitted, human))
}
