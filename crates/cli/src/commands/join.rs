//! `quorate group join`.

pub mod invited;
mod returning;

use std::cell::Cell;
use std::time::Duration;

use quorate_client::Api;
use quorate_client::answers::operations::{AskedSeed, KnownMember};
use quorate_client::answers::own::{Finding, GroupStatus};
use quorate_client::answers::quorum::JoinedGroup;
use quorate_ledger::chain::invitation::InvitationTicket;
use quorate_ledger::chain::seed::Seed;
use serde::Serialize;

use crate::commands::peer;
use crate::error::{CliError, Result};
use crate::input;
use crate::output::{Report, inline, or_blank, print_line, print_note, spinner};
use crate::wait::{Polled, until};

/// How long the command waits for a peer of the group. The node goes on looking after that.
const LIMIT: Duration = Duration::from_secs(5);

/// Advice for an operator whose node has reached no peer of the group.
const HINT: &str = "no member of the group has been reached yet; the node keeps trying. Check that one of the \
    group's nodes is running and reachable from here. Then ask its operator for the address that it prints at \
    startup, and pass that address to `quorate peer add`. `quorate peer list` shows which nodes are unreachable, \
    and why";

#[derive(Serialize)]
struct Joined<'a> {
    #[serde(flatten)]
    answer: &'a JoinedGroup,
    peers: usize,
    /// This and the next two fields tell why the node has reached no peer.
    #[serde(skip_serializing_if = "Option::is_none")]
    hint: Option<&'static str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    members: Option<Vec<KnownMember>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    seeds: Option<Vec<AskedSeed>>,
}

pub async fn run(
    api: &Api,
    seed: &str,
    from_checkpoint: bool,
    timeout: Option<u64>,
    print_key: bool,
) -> Result<Report> {
    let seed = input::seed(seed)?;
    let ticket = InvitationTicket::of(&seed).map_err(|error| {
        CliError::usage(error.to_string())
            .hint("copy the complete invitation, including its last character")
    })?;
    let answer = match ticket {
        Some(_) => returning::join(api, &seed, from_checkpoint, timeout).await?,
        None => api.join_group(&seed, from_checkpoint).await?,
    };
    if print_key {
        print_line(&inline(&answer.user_pubkey));
    }
    if ticket.is_some() {
        let timeout = timeout.map(Duration::from_secs);
        let admitted = invited::wait(api, &answer, timeout, print_note).await?;
        warn_of_takeover(api, &answer.group_id, &seed).await;
        return Ok(admitted);
    }
    let (group, name) = (answer.group_id.as_str(), inline(&answer.group_name));
    let mut human = format!("joined group {group} ({name}) as {}", answer.user_pubkey);
    let wait = spinner("looking for the group's nodes");
    let peers = reached(api, group).await;
    wait.finish_and_clear();
    let status = api.status(group).await.ok().map(|status| status.answer);
    if let Some(refusal) = status.as_ref().and_then(invited::refusal) {
        return Err(refusal);
    }
    let mut joined = Joined { answer: &answer, peers, hint: None, members: None, seeds: None };
    // The owner may be the group's only member, and then needs no peers.
    let owner = answer.owner_pubkey == answer.user_pubkey;
    if peers == 0 && !owner {
        joined.hint = Some(HINT);
        human.push_str("\n\n");
        human.push_str(HINT);
        // The node has joined, so a failure of this request only shortens the report.
        if let Ok(mut found) = api.peers().await.map(|found| found.answer) {
            found.members.retain(|known| known.group_id == group);
            found.seeds.retain(|asked| asked.group_id == group);
            for asked in &found.seeds {
                human.extend(asked.error.as_ref().map(|error| format!("\n{}: {error}", asked.url)));
            }
            if let Some(missing) = peer::unreachable(&found) {
                human.push('\n');
                human.push_str(&missing);
            }
            (joined.members, joined.seeds) = (Some(found.members), Some(found.seeds));
        }
    } else if peers > 0 {
        human.push_str(&format!("; {peers} of its nodes connected"));
    }
    human.extend(status.as_ref().and_then(pruning).map(|what| format!("\n{what}")));
    warn_of_takeover(api, group, &seed).await;
    Ok(Report::of(&joined, human))
}

/// Says if the node has followed a takeover since the seed's anchor. It has joined anyway, so an error is no failure.
async fn warn_of_takeover(api: &Api, group: &str, seed: &str) {
    let anchor = Seed::parse_verified(seed).ok().and_then(|seed| seed.anchor);
    let last = api.takeover(group).await.ok().and_then(|found| found.answer.last?.taken_over());
    let crossed = last.filter(|taken| anchor.is_none_or(|anchor| taken.block_id > anchor.head));
    super::verified::warn_of_takeovers(crossed.as_slice());
}

/// The first finding of a status that has one of these codes.
fn finding<'a>(status: &'a GroupStatus, codes: &[&str]) -> Option<&'a Finding> {
    status.health.findings.iter().find(|finding| codes.contains(&&*finding.code))
}

/// A finding with its remedy.
fn in_words(finding: &Finding) -> String {
    format!("{}\n  {}", inline(&finding.message), or_blank(finding.remedy.as_ref()))
}

/// What the node does about blocks that its peers have removed.
fn pruning(status: &GroupStatus) -> Option<String> {
    finding(status, &["takes_state", "pruned"]).map(in_words)
}

/// Waits up to [`LIMIT`] until the group has a peer and is usable. Returns the number of connected
/// peers.
async fn reached(api: &Api, group: &str) -> usize {
    let peers = Cell::new(0);
    let look = || async {
        let status = api.status(group).await.ok();
        peers.set(status.as_ref().map_or(0, |status| status.peers));
        if status.as_ref().is_some_and(|status| invited::refusal(status).is_some()) {
            return Polled::Done(());
        }
        // A new `cft` node is not ready until an operator adds it, so do not wait for that.
        let usable = status.is_some_and(|status| status.ready || status.cft().is_some());
        if peers.get() > 0 && usable { Polled::Done(()) } else { Polled::NotYet(String::new()) }
    };
    let _ = until("a peer of the group", LIMIT, look).await;
    peers.get()
}
