//! `quorate consensus`.

mod history;
mod proof_file;
mod renewal;
pub mod takeover;
pub mod upgrade;
mod upgrade_cft;

use std::time::Duration;

use quorate_client::answers::Received;
use quorate_client::answers::error::Cause;
use quorate_client::answers::own::{Committee, Standstill};
use quorate_client::answers::quorum::{ChangeProof, ConsensusInfo, StartedChange};
use quorate_client::calls::quorum::{ChangeOptions, ConsensusChange};
use quorate_client::{Api, ApiError};
use quorate_ledger::chain::consensus_change::ChangeResult;
use quorate_ledger::encoding::format::Format;
use quorate_ledger::encoding::proto::Admission;
use quorate_replica::blocks::change::limits::MAX_ATTEMPT_TICKS;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use self::upgrade::Upgrade;
use super::proposal::Outcome;
use super::trx::write_json;
use super::{names, proposal, standing};
use crate::args::{ChangeArgs, ConsensusCommand, OwnerFlags};
use crate::error::{CliError, Result};
use crate::output::{Detail, Report, inline, or_blank, plain, print_note, spinner, table};
use crate::wait::{Polled, TimedOut, until};

/// How long the command retries a change whose producer "is not announced". The announcement's
/// block may reach the owner's node shortly after the producer's.
const ANNOUNCED_WITHIN: Duration = Duration::from_secs(2);

#[derive(Serialize)]
struct Current {
    #[serde(flatten)]
    now: ConsensusInfo,
    #[serde(flatten)]
    status: StatusPart,
    last_change: Received<ChangeProof>,
}

/// The fields that `consensus show` passes on from the group's status, as the node has sent them.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct StatusPart {
    protocol: Value,
    block_format: Value,
    revision: Value,
    leader: Value,
    regency: Value,
    waiting_for: Value,
    health: Value,
}

#[derive(Serialize)]
struct Started<'a> {
    #[serde(flatten)]
    answer: &'a StartedChange,
    #[serde(flatten)]
    reset: ChangeDetail<'a>,
}

/// What the report of a change adds to the node's answer.
#[derive(Serialize)]
#[serde(rename_all = "snake_case")]
enum ChangeDetail<'a> {
    /// The committee's settings that the change resets.
    Resets(Vec<String>),
    /// The same, if the change can also keep them.
    MayReset(Vec<String>),
    MissingProducer(Option<&'a [String]>),
    OutdatedProducer(&'a [String]),
    WaitingFor(Option<&'a Standstill>),
}

pub async fn run(api: &Api, command: ConsensusCommand) -> Result<Report> {
    match command {
        ConsensusCommand::Show { group } => show_current(api, &group).await,
        ConsensusCommand::Change(args) => {
            require_a_change(&args)?;
            change(api, args, None).await
        }
        ConsensusCommand::Renew { group, agreement_tick, owners } => {
            renewal::warn_of_takeover(api, &group).await;
            keep_committee(api, &group, None, agreement_tick, owners).await
        }
        ConsensusCommand::Takeover(args) => takeover::run(api, args).await,
        ConsensusCommand::History { group } => history::run(api, &group).await,
        ConsensusCommand::Proof { group, req_id, out } => {
            let which = req_id.as_deref().unwrap_or("last");
            let proof = api.proof(&group, which).await?;
            if let Some(path) = out {
                write_json(&path, &proof_file::of(api, &group, proof.req_id()).await?)?;
            }
            Ok(Report::plain(proof.json))
        }
    }
}

async fn show_current(api: &Api, group: &str) -> Result<Report> {
    let now = api.consensus(group).await?;
    let status = api.status(group).await?;
    let last = api.proof(group, "last").await?;
    let mut rows = table(["#", "producer", "made by trx"]).with_ids(&["producer", "made by trx"]);
    for (n, producer) in now.producers.iter().enumerate() {
        let proof = match producer.proof_trx_id.as_str() {
            "" if status.view == 0 => "genesis",
            "" => "an election",
            id => id,
        };
        rows.add_row([
            &n.to_string(),
            &names::of(&now.names, &producer.producer_pubkey),
            &inline(proof),
        ]);
    }
    let mut human = format!(
        "{rows}\nepoch {} every {} ms, block {}, by request {}",
        now.curr_epoch,
        now.trx_epoch_interval,
        now.curr_block_id,
        inline(&now.proof_req_id),
    );
    if let Some(blocks) = status.blocks() {
        let (format, regency) = (or_blank(blocks.block_format), or_blank(blocks.regency));
        let protocol = blocks.protocol.as_ref();
        human.extend(protocol.map(|name| format!("\nprotocol {name}, blocks of format {format}")));
        human.extend(blocks.revision.map(|revision| format!(", revision {revision}")));
        human
            .extend(status.leader.as_ref().map(|key| format!("\nled by {key}, regency {regency}")));
    }
    if !last.is_success() {
        human += &format!("\nthe last change ended with {}{}", last.result, unanswered(&last));
    }
    human.push_str(&standing::findings(&status.health, status.waiting_for.as_ref(), &[]));
    let human = names::in_text(&status.names, &human);
    let status = StatusPart::deserialize(&status.json).unwrap_or_default();
    Ok(Report::of(&Current { now, status, last_change: last }, human))
}

/// The format of the group's blocks. It is the first while the node lacks the genesis.
async fn block_format(api: &Api, group: &str) -> Result<u8> {
    let status = api.status(group).await?;
    Ok(status.blocks().and_then(|blocks| blocks.block_format).unwrap_or(Format::FIRST.0))
}

/// The participants that need an update, or else those that did not answer a change, if known.
fn unanswered(proof: &ChangeProof) -> String {
    if !proof.outdated_producer.is_empty() {
        return format!("; the node of {} needs an update", proof.outdated_producer.join(", "));
    }
    let missing = proof.missing_producer.as_ref().filter(|missing| !missing.is_empty());
    missing.map(|missing| format!("; no response from {}", missing.join(", "))).unwrap_or_default()
}

/// The new committee: the one that is listed, or the present one with the named changes.
fn committee(now: Vec<String>, args: &ChangeArgs) -> Result<Vec<String>> {
    if !args.producer.is_empty() {
        return Ok(args.producer.clone());
    }
    if let Some(key) = args.remove.iter().find(|key| !now.contains(key)) {
        return Err(CliError::usage(format!("{key} is not a producer of the group"))
            .hint(format!("`quorate consensus show {}` lists them", args.group)));
    }
    let stay = now.into_iter().filter(|key| !args.remove.contains(key) && !args.add.contains(key));
    Ok(stay.chain(args.add.iter().cloned()).collect())
}

/// What the committee of a `bft` group has voted for.
fn voted_settings(committee: &Committee) -> Vec<String> {
    let Committee { faulty, rotate_after, admission, members, .. } = committee;
    let settings = [
        (*faulty != 0).then(|| format!("faulty {faulty}")),
        (*rotate_after != 0).then(|| format!("rotate_after {rotate_after}")),
        (admission != Admission::default().as_str_name()).then(|| format!("admission {admission}")),
    ];
    let members = members.iter().filter(|one| one.weight != 1 || one.place.is_none());
    let members = members.map(|one| format!("member {} of weight {}", one.member, one.weight));
    settings.into_iter().flatten().chain(members).collect()
}

/// Makes a consensus change that keeps producers, protocol and epoch length, and waits for its result. Like every
/// change, it gives all producers new keys.
async fn keep_committee(
    api: &Api,
    group: &str,
    upgrade: Option<Upgrade>,
    agreement_tick: u64,
    mut owners: OwnerFlags,
) -> Result<Report> {
    let epoch = api.consensus(group).await?.curr_epoch;
    owners.waiting.wait |= owners.out.is_none() && upgrade.is_none();
    let args = ChangeArgs {
        group: group.to_owned(),
        producer: Vec::new(),
        add: Vec::new(),
        remove: Vec::new(),
        start_from_epoch: epoch.max(1),
        epoch_tick: None,
        agreement_tick,
        agreement_count: 10,
        protocol: None,
        owners,
    };
    change(api, args, upgrade).await
}

fn require_a_change(args: &ChangeArgs) -> Result<()> {
    let named = [&args.producer, &args.add, &args.remove].into_iter().any(|keys| !keys.is_empty());
    if named || args.protocol.is_some() || args.epoch_tick.is_some() {
        return Ok(());
    }
    Err(CliError::usage("no change was specified").hint(
        "`--add KEY` and `--remove KEY` change the committee; `quorate consensus change --help` lists the other flags",
    ))
}

async fn change(api: &Api, args: ChangeArgs, upgrade: Option<Upgrade>) -> Result<Report> {
    let terms = ChangeOptions {
        protocol: args.protocol.clone(),
        block_format: upgrade.map(|_| Format::NEWEST.0),
        revision: upgrade.and_then(|upgrade| upgrade.revision),
        blank_up_to: upgrade.and_then(|upgrade| upgrade.blank_up_to),
        proposal: proposal::options(api, &args.group, &args.owners).await?,
    };
    let now = api.consensus(&args.group).await?;
    let change = ConsensusChange {
        producers: committee(now.keys(), &args)?,
        start_from_epoch: args.start_from_epoch,
        epoch_tick: args.epoch_tick.unwrap_or(now.trx_epoch_interval),
        agreement_tick: args.agreement_tick,
        agreement_count: renewal::rounds(api, &args.group, args.agreement_count).await,
    };
    // Only a `bft` group has a committee.
    let roster = api.committee(&args.group).await.ok();
    let format = block_format(api, &args.group).await.unwrap_or_default();
    let stays_bft = terms.protocol.as_deref().is_none_or(|protocol| protocol == "bft");
    let keeps = stays_bft && Format(format).has_bft_extensions();
    let reset = roster.filter(|_| !keeps).map(|now| voted_settings(&now)).unwrap_or_default();
    let start = async || api.change_consensus(&args.group, &change, &terms).await;
    let announced = until("the announcements", ANNOUNCED_WITHIN, async || match start().await {
        Err(ApiError::Refused { message, cause: Some(Cause::ProducerNotAnnounced), .. }) => {
            Polled::NotYet(message)
        }
        other => Polled::Done(other),
    });
    let answer = match announced.await {
        Ok(started) => started?,
        Err(_) => start().await?,
    };
    if !reset.is_empty() {
        let unless = if stays_bft {
            "unless the change keeps all current producers and raises the block format to 4, "
        } else {
            ""
        };
        print_note(&format!(
            "warning: {unless}this change resets what the committee has voted for: {}. The producers can vote for \
             these settings again with `quorate committee`",
            plain(&reset.join(", "))
        ));
    }
    let reset = if stays_bft { ChangeDetail::MayReset(reset) } else { ChangeDetail::Resets(reset) };
    let (started, trx) = (Started { answer: &answer, reset }, &answer.trx_id);
    let waits = args.owners.waiting.wait || upgrade.is_some();
    if let Some(Outcome { report, is_done }) =
        proposal::outcome(api, &args.group, &started, &answer.proposed, &args.owners).await?
    {
        let id = answer.proposed.proposal_id.as_ref().filter(|_| waits && is_done);
        let Some(id) = id else { return Ok(report) };
        return approved(api, &args, id, &change, &report.value).await;
    }
    if !waits {
        let human = format!(
            "the agreement is running; if it succeeds, `quorate trx get {} {trx}` will find its transaction",
            args.group
        );
        return Ok(Report::of(&started, human));
    }
    let known = api.proofs(&args.group).await?.len();
    let look = async || result_of(api, &args.group, trx, known).await;
    ended(api, &args, &change, (&format!("trx {trx}"), look), &started).await
}

/// Waits for the result of the change that a proposal has approved.
async fn approved(
    api: &Api,
    args: &ChangeArgs,
    id: &str,
    change: &ConsensusChange,
    started: &impl Serialize,
) -> Result<Report> {
    let group = &args.group;
    let file = api.proposal(group, id).await?.answer.file.and_then(|file| file.decode().ok());
    let req_id = file.and_then(|file| Some(file.record.proposal.change()?.req_id.clone()));
    let req_id = req_id
        .ok_or_else(|| CliError::failed("the node's proposal contains no consensus change"))?;
    let look = async || match api.proof(group, &req_id).await {
        Ok(proof) => Polled::Done(proof.answer.result),
        Err(error) => Polled::NotYet(error.to_string()),
    };
    ended(api, args, change, ("the result", look), started).await
}

/// Waits until `look` has the result of a change, and reports it. `what` names the trx of a success.
async fn ended(
    api: &Api,
    args: &ChangeArgs,
    change: &ConsensusChange,
    (what, look): (&str, impl AsyncFn() -> Polled<String>),
    started: &impl Serialize,
) -> Result<Report> {
    let ticks_ms = change.agreement_tick * change.agreement_count;
    let (group, timeout) = (&*args.group, args.owners.waiting.timeout.map(Duration::from_secs));
    let limit = timeout.unwrap_or(Duration::from_millis(ticks_ms) + Duration::from_secs(30));
    let bar = spinner("waiting for the agreement");
    let mut ended = until("the end of the agreement", limit, async || look().await).await;
    if ended.is_err()
        && timeout.is_none()
        && api.status(group).await.is_ok_and(|status| status.waiting_for.is_none())
    {
        // No member is missing, so the agreement has lengthened its rounds and needs more time.
        let more = Duration::from_millis(ticks_ms.saturating_mul(MAX_ATTEMPT_TICKS - 1));
        let again = until("the end of the agreement", more, async || look().await).await;
        ended = again.map_err(|late| TimedOut { limit: limit + more, ..late });
    }
    bar.finish_and_clear();
    let result = match ended {
        Ok(result) => result,
        Err(late) => {
            let status = api.status(group).await.ok();
            let waiting = status.as_ref().and_then(|status| status.waiting_for.as_ref());
            return Err(unfinished(late, group, waiting, started));
        }
    };
    if result == ChangeResult::Success.as_str() {
        let human = format!("changed: {what} is ordered, and the new committee is active");
        return Ok(Report::of(started, human).with(&Detail::Result(&result)));
    }
    let last = api.proof(group, "last").await.map(|last| last.answer).unwrap_or_default();
    let missing = unanswered(&last);
    let text = format!("the agreement ended with {result}{missing}; nothing has changed");
    Err(CliError::failed(text)
        .hint(advice(&result, &last, change.agreement_tick))
        .with(started)
        .with(Detail::Result(&result))
        .with(ChangeDetail::OutdatedProducer(&last.outdated_producer))
        .with(ChangeDetail::MissingProducer(last.missing_producer.as_deref())))
}

/// The result of the change with this trx, before which the node had `known` proofs. A change ends when its trx
/// is ordered or the history reports a new failure.
pub(crate) async fn result_of(api: &Api, group: &str, trx: &str, known: usize) -> Polled<String> {
    if let Ok(Some(_)) = api.trx(group, trx).await {
        return Polled::Done(ChangeResult::Success.as_str().to_owned());
    }
    match api.proofs(group).await {
        Ok(proofs) => match proofs.get(known..).and_then(<[_]>::last) {
            Some(last) if !last.is_success() => Polled::Done(last.result.clone()),
            _ => Polled::NotYet(format!("{} proofs", proofs.len())),
        },
        Err(error) => Polled::NotYet(error.to_string()),
    }
}

/// Advice for a change that has failed with this result and proof. `tick` is in milliseconds.
fn advice(result: &str, proof: &ChangeProof, tick: u64) -> String {
    if !proof.outdated_producer.is_empty() {
        format!("update that node to release {} or later, and retry", env!("CARGO_PKG_VERSION"))
    } else if result != "TIMEOUT" {
        "possible causes: a newer change replaced this one, a participant sent an invalid response, or a \
         participant's release is too old. To rule out the last cause, update the nodes of all participants, and \
         retry".to_owned()
    } else if proof.missing_producer.as_ref().is_some_and(Vec::is_empty) {
        format!(
            "all participants have responded to the owner, but they are slow or cannot reach each other: retry with \
             `--agreement-tick {}`, and check `quorate peer list` on their nodes",
            (4 * tick).min(quorate_ledger::chain::consensus_change::MAX_TICK_MS)
        )
    } else {
        "all listed producers must be running and reachable: start them, or omit them".to_owned()
    }
}

/// The error for a change that has not ended in time, with the members that the group waits for.
fn unfinished(
    late: TimedOut,
    group: &str,
    waiting: Option<&Standstill>,
    started: &impl Serialize,
) -> CliError {
    let missing = waiting.iter().flat_map(|waiting| &waiting.members);
    let missing: Vec<String> = missing.map(|member| plain(&member.key)).collect();
    let error = if missing.is_empty() {
        CliError::from(late).hint(format!(
            "the change continues in the background; `quorate consensus history {group}` shows its result"
        ))
    } else {
        let (seconds, missing) = (late.limit.as_secs(), missing.join(", "));
        CliError::failed(format!(
            "the change did not finish within {seconds} s: the group is waiting for {missing}"
        ))
        .hint(format!(
            "start the missing nodes, or restore connectivity to them: the change resumes automatically when they \
             are back; `quorate group status {group}` shows why they are missing"
        ))
    };
    error.with(started).with(ChangeDetail::WaitingFor(waiting))
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use clap::Parser as _;
    use serde_json::{Value, json};

    use super::{ChangeProof, advice, committee, unfinished};
    use crate::args::{Cli, Command, ConsensusCommand};
    use crate::wait::TimedOut;

    #[test]
    fn a_change_that_takes_long_names_who_is_missing() {
        let after = |waiting: Value| {
            let (what, last) = ("the end".to_owned(), "; last answer: 5 proofs".to_owned());
            let late = TimedOut { what, limit: Duration::from_secs(40), last };
            let waiting: Option<_> = serde_json::from_value(waiting).expect("a standstill");
            unfinished(late, "G", waiting.as_ref(), &json!({ "trx_id": "T" })).to_json()
        };
        let members = ["A", "B"].map(|key| json!({ "key": key, "since": "", "seconds": 9 }));
        let error = after(json!({ "what": "epoch", "since": "", "seconds": 9, "there": 1,
            "needed": 3, "members": members }));
        assert!(error["trx_id"] == "T" && error["waiting_for"]["what"] == "epoch", "{error}");
        let text = |part: &str| error["error"][part].as_str().expect("a text").to_owned();
        assert!(text("message").ends_with("40 s: the group is waiting for A, B"), "{error}");
        assert!(text("hint").contains("resumes automatically"), "{error}");
        let error = after(Value::Null);
        assert!(error["error"]["hint"].to_string().contains("consensus history G"), "{error}");
    }

    #[test]
    fn only_missing_producers_are_to_be_started() {
        let after = |result, missing: &[&str]| {
            let missing_producer = Some(missing.iter().map(ToString::to_string).collect());
            advice(result, &ChangeProof { missing_producer, ..ChangeProof::default() }, 1000)
        };
        assert!(after("TIMEOUT", &["A"]).contains("start them"));
        assert!(after("TIMEOUT", &[]).contains("--agreement-tick 4000"));
        assert!(after("FAILED", &[]).contains("a newer change"));
    }

    #[test]
    fn a_failed_upgrade_names_the_producers_that_need_an_update() {
        let outdated_producer = vec!["A".to_owned(), "B".to_owned()];
        let proof = ChangeProof { outdated_producer, ..ChangeProof::default() };
        assert_eq!(super::unanswered(&proof), "; the node of A, B needs an update");
        assert!(advice("FAILED", &proof, 1000).starts_with("update that node"));
    }

    #[test]
    fn who_is_not_named_keeps_producing() {
        let new = |flags: &[&str]| {
            let line = [&["quorate", "consensus", "change", "G"], flags].concat();
            let Command::Consensus(ConsensusCommand::Change(args)) = Cli::parse_from(line).command
            else {
                panic!("another command");
            };
            committee(vec!["a".to_owned(), "b".to_owned()], &args)
        };
        assert_eq!(new(&["--epoch-tick", "500"]).expect("the same"), ["a", "b"]);
        assert_eq!(new(&["--add", "c", "--remove", "a"]).expect("changed"), ["b", "c"]);
        assert_eq!(new(&["--producer", "c"]).expect("listed"), ["c"]);
        new(&["--remove", "c"]).expect_err("it is no producer");
    }
}
