//! `quorate proposal`, and the end of every command that needs the group's owners.

mod offline;
mod text;

use std::path::Path;
use std::time::Duration;

use quorate_client::answers::Received;
use quorate_client::answers::consortium::{Proposal, ProposalStatus, Proposed, Verdict};
use quorate_client::answers::error::Cause;
use quorate_client::calls::consortium::{ProposalOptions, Until};
use quorate_client::{Api, ApiError};
use serde::{Deserialize as _, Serialize};
use serde_json::{Value, json};
use tokio::time::Instant;

pub use self::offline::{NAMES_UNSIGNED, write_for_owners};
use super::consensus::takeover;
use crate::args::{OwnerFlags, ProposalCommand, VoteArgs, WaitFlags};
use crate::error::{CliError, Result};
use crate::input;
use crate::output::{Report, print_note, spinner};
use crate::wait::{Polled, until};

/// How long a command waits until a proposal or a vote has reached this node's ledger. After that it reports them as
/// waiting, because a group that stands still orders nothing, and its owners still need the id to end that.
const STORED_WITHIN: Duration = Duration::from_secs(10);
/// The longest wait of one request.
const ONE_WAIT: Duration = Duration::from_secs(20);
/// The digits of a proposal's id, and the fewest that stand for it.
const DIGITS: std::ops::RangeInclusive<usize> = 4..=64;

pub async fn run(api: &Api, command: ProposalCommand) -> Result<Report> {
    match command {
        ProposalCommand::List { group, all, ids } => list(api, &group, all, ids).await,
        ProposalCommand::Show { group, proposal, out, waiting } => {
            let found = find(api, &group, &proposal, waiting).await?;
            if let Some(path) = out {
                offline::write(&path, found.file.as_ref(), &group)?;
            }
            if waiting.wait {
                return follow(api, &group, &found.proposal_id, json!({}), waiting, true).await;
            }
            Ok(Report::new(found.json, text::whole(&found.answer, &group)))
        }
        ProposalCommand::Approve(args) => vote(api, args, Verdict::Approve).await,
        ProposalCommand::Reject(args) => vote(api, args, Verdict::Reject).await,
        ProposalCommand::Withdraw(args) => vote(api, args, Verdict::Withdraw).await,
        ProposalCommand::Sign(args) => offline::sign(&args),
    }
}

/// The fields that an owner's command adds to its request.
///
/// # Errors
/// If the flags ask for a draft, and the node makes none: it might ignore that field, and act.
pub async fn options(api: &Api, group: &str, flags: &OwnerFlags) -> Result<ProposalOptions> {
    if flags.out.is_some() {
        api.owners(group).await?;
    }
    Ok(ProposalOptions {
        memo: flags.memo.clone(),
        expires_in: flags.expires_in,
        draft: flags.out.is_some(),
    })
}

/// The report of an owner's command that has got this answer; `None` if the node has acted directly.
///
/// # Errors
/// If the proposal has ended without effect, or `--wait` has timed out.
pub async fn outcome(
    api: &Api,
    group: &str,
    answer: &impl Serialize,
    flags: &OwnerFlags,
) -> Result<Option<Report>> {
    let answer = json!(answer);
    let Proposed { proposal_id, draft } = Proposed::deserialize(&answer).unwrap_or_default();
    if let Some(path) = &flags.out {
        offline::write(path, draft.as_ref(), group)?;
        return Ok(Some(Report::new(answer, "this is a draft: the node has sent nothing")));
    }
    let Some(id) = proposal_id else { return Ok(None) };
    follow(api, group, &id, answer, flags.waiting, true).await.map(Some)
}

/// As [`outcome`], for the acts that are always proposals.
pub async fn made(api: &Api, group: &str, answer: &Value, flags: &OwnerFlags) -> Result<Report> {
    let report = outcome(api, group, answer, flags).await?;
    report
        .ok_or_else(|| CliError::failed("the node's answer names no proposal").with(answer.clone()))
}

/// The proposal once `until` holds, or as it is after `limit`.
async fn state(
    api: &Api,
    group: &str,
    id: &str,
    until: Until,
    limit: Option<Duration>,
) -> Result<Received<Proposal>> {
    let began = Instant::now();
    loop {
        let left = limit.map_or(Duration::MAX, |limit| limit.saturating_sub(began.elapsed()));
        let now = api.wait_for_proposal(group, id, until, left.min(ONE_WAIT)).await?;
        let is_stored = now.stored && now.votes.iter().all(|vote| vote.stored);
        if now.status != ProposalStatus::Open
            || (until == Until::Stored && is_stored)
            || left <= ONE_WAIT
        {
            return Ok(now);
        }
    }
}

/// Reports a proposal after the command that has made it or voted on it, whose JSON is `answer`. If the command has
/// `wanted` the proposal, every other end than its effect is an error; otherwise its effect is one.
async fn follow(
    api: &Api,
    group: &str,
    id: &str,
    mut answer: Value,
    waiting: WaitFlags,
    wanted: bool,
) -> Result<Report> {
    answer["proposal_id"] = id.into();
    let limit = waiting.timeout.map(Duration::from_secs);
    let watched = async {
        let first = limit.map_or(STORED_WITHIN, |limit| {
            if waiting.wait { limit.min(STORED_WITHIN) } else { limit }
        });
        let (began, now) =
            (Instant::now(), state(api, group, id, Until::Stored, Some(first)).await?);
        if !waiting.wait || now.status != ProposalStatus::Open {
            return Ok(now);
        }
        print_note(&text::whole(&now, group));
        let bar = spinner("waiting for the owners");
        let ended = state(
            api,
            group,
            id,
            Until::Ended,
            limit.map(|limit| limit.saturating_sub(began.elapsed())),
        )
        .await;
        bar.finish_and_clear();
        ended
    };
    let later = format!("`quorate proposal show {group} {id}` shows what becomes of it");
    let Received { answer: now, mut json } = watched.await.map_err(|error: CliError| {
        let hint =
            error.hint.as_ref().map_or_else(|| later.clone(), |hint| format!("{hint}; {later}"));
        error.hint(hint).with(answer.clone())
    })?;
    json.as_object_mut().map(|fields| fields.remove("file"));
    (answer["status"], answer["proposal"]) = (json!(now.status), json);
    match now.status {
        ProposalStatus::Open if waiting.wait => Err(CliError::failed(format!(
            "proposal {id} has not ended in time: {}",
            text::status(&now)
        ))
        .hint(later)
        .with(answer)),
        ProposalStatus::Done if !wanted => {
            Err(CliError::failed(format!("proposal {id} has taken effect all the same"))
                .with(answer))
        }
        ProposalStatus::Open | ProposalStatus::Done => {
            Ok(Report::new(answer, text::whole(&now, group)))
        }
        _ if !wanted => Ok(Report::new(answer, text::whole(&now, group))),
        _ => Err(CliError::failed(format!("proposal {id} has no effect: {}", text::status(&now)))
            .hint("repeat the command that has made it, if you still want that")
            .with(answer)),
    }
}

fn is_id(text: &str) -> bool {
    DIGITS.contains(&text.len()) && text.bytes().all(|byte| byte.is_ascii_hexdigit())
}

/// The proposal whose id begins with `given`. Its proposer may be quicker than the block, so the command looks for a
/// while.
async fn find(
    api: &Api,
    group: &str,
    given: &str,
    waiting: WaitFlags,
) -> Result<Received<Proposal>> {
    let listed = format!("`quorate proposal list {group} --all` shows the proposals");
    if !is_id(given) {
        return Err(CliError::usage(format!(
            "{given:?} is no id of a proposal, nor its first four digits or more"
        ))
        .hint(listed));
    }
    let given = given.to_ascii_lowercase();
    let look = async || -> Result<Option<Received<Proposal>>> {
        let mut id = given.clone();
        if id.len() < *DIGITS.end() {
            let all = api.proposals(group).await?;
            super::ids::one_of(
                "proposals",
                &mut id,
                all.proposals.iter().map(|one| &*one.proposal_id),
            )?;
        }
        if id.len() < *DIGITS.end() {
            return Ok(None);
        }
        match api.proposal(group, &id).await {
            Err(ApiError::Refused { cause: Some(Cause::UnknownProposal), .. }) => Ok(None),
            found => Ok(Some(found?)),
        }
    };
    let limit = waiting.timeout.map_or(STORED_WITHIN / 2, Duration::from_secs);
    let found = until("the proposal", limit, async || {
        look().await.transpose().map_or(Polled::NotYet(String::new()), Polled::Done)
    });
    match found.await {
        Ok(found) => found,
        Err(_) => look().await?.ok_or_else(|| {
            CliError::failed(format!("this node knows no proposal {given}; it may have expired"))
                .hint(listed)
                .with(json!({ "reason": "unknown_proposal" }))
        }),
    }
}

async fn vote(api: &Api, args: VoteArgs, verdict: Verdict) -> Result<Report> {
    let VoteArgs { group, proposal, waiting } = args;
    let voted = if !is_id(&proposal) && input::is_file(&proposal) {
        let path = Path::new(&proposal);
        let text = input::text(path)?;
        if let Some((file, _)) =
            takeover::read(path, &text)?.filter(|_| verdict == Verdict::Approve)
        {
            return takeover::hand_in(api, &group, &file).await;
        }
        api.hand_in(&group, &offline::read_for(path, &text, verdict)?).await?
    } else {
        let found = find(api, &group, &proposal, waiting).await?;
        let can = |verdict| found.own_verdicts.contains(&verdict);
        let accepts = verdict == Verdict::Approve && !can(verdict) && can(Verdict::Accept);
        api.vote(&group, &found.proposal_id, if accepts { Verdict::Accept } else { verdict })
            .await?
    };
    follow(api, &group, &voted.answer.proposal_id, voted.json, waiting, verdict == Verdict::Approve)
        .await
}

async fn list(api: &Api, group: &str, all: bool, ids: bool) -> Result<Report> {
    let Received { answer, mut json } = api.proposals(group).await?;
    let is_shown = |proposal: &&Proposal| all || proposal.status == ProposalStatus::Open;
    if let Some(listed) = json["proposals"].as_array_mut() {
        listed.retain(|proposal| all || proposal["status"] == ProposalStatus::Open.name());
    }
    let shown = Vec::from_iter(answer.proposals.iter().filter(is_shown));
    let human = if ids {
        Vec::from_iter(shown.iter().map(|proposal| &*proposal.proposal_id)).join("\n")
    } else {
        text::list(&shown, answer.proposals.len() - shown.len(), group)
    };
    Ok(Report::new(json, human))
}
