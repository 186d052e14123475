//! `quorate para`: parallel chains of a group.

use std::time::Duration;

use quorate_client::answers::Received;
use quorate_client::answers::error::Cause;
use quorate_client::answers::kv::Entries;
use quorate_client::answers::own::{
    AssetMovement, Balance, ChainBlock, ChainChange, ChainDetails, ChainProgress, ChainProposal,
    ChainTrxResult, ChainValue, FinalHeight, MainPart, ParallelChains,
};
use quorate_client::answers::quorum::AcceptedTrx;
use quorate_client::calls::ledger::Claimed;
use quorate_client::calls::past::Past;
use quorate_client::{Api, ApiError, At, KvApi};
use quorate_ledger::parallel::{FINAL_MAP, key};
use quorate_ledger::proofs::{CftFinalFile, FinalFile};
use quorate_replica::kv::Code;
use serde_json::{Value, json};

use super::block::views_file;
use super::{names, proof_file, proposal};
use crate::args::{Format, OwnerFlags, ParaAmount, ParaAsset, ParaCommand, ParaCreate, ParaMember};
use crate::error::{CliError, Result};
use crate::output::{Report, inline, or_blank, table};
use crate::wait::{Polled, until};

/// Runs the command; `None` if it has printed everything already.
pub async fn run(api: &Api, command: ParaCommand, format: Format) -> Result<Option<Report>> {
    let report = match command {
        ParaCommand::Stream(args) => {
            return super::stream::chain(api, args, format).await.map(|()| None);
        }
        ParaCommand::List { group } => list(api, &group).await,
        ParaCommand::Status { group, chain } => status(api, &group, &chain).await,
        ParaCommand::Create(ParaCreate { group, chain, members, empty_block_interval, flags }) => {
            let body = json!({
                "action": "create",
                "title": chain,
                "members": members,
                "empty_block_interval": empty_block_interval,
            });
            change(api, &group, &chain, body, &flags).await
        }
        ParaCommand::Follow { group, chain } => {
            execute(api, &group, &chain, "follow", &format!("follows {chain}")).await
        }
        ParaCommand::Unfollow { group, chain, force } => {
            let body = json!({ "action": "unfollow", "title": chain, "force": force });
            let answer: ChainChange = api.post(&path(&group), &body).await?;
            Ok(Report::new(json!(answer), format!("this node no longer follows {chain}")))
        }
        ParaCommand::Recommit { group, chain } => {
            execute(api, &group, &chain, "recommit", &format!("executes {chain} again")).await
        }
        ParaCommand::Member(command) => member(api, command).await,
        ParaCommand::Asset(command) => asset(api, command).await,
        ParaCommand::Put { group, chain, map, key, value, add, end } => {
            if end.wait && api.chain(&group, &chain).await?.chain.here.is_none() {
                return Err(CliError::failed("only a node that follows the chain can wait for it")
                    .hint(
                        "nothing was sent; `quorate para follow GROUP CHAIN`, or leave out --wait",
                    ));
            }
            let value = add.map_or_else(|| json!(value), |amount| json!({ "add": amount }));
            let body = json!({ "entries": [{ "map": map, "key": key, "value": value }] });
            let answer: AcceptedTrx =
                api.post(&format!("{}/{chain}/write", path(&group)), &body).await?;
            if end.wait {
                result(api, &group, &chain, &answer.trx_id, end.limit()).await
            } else {
                Ok(Report::new(json!(answer), format!("accepted as trx {}", answer.trx_id)))
            }
        }
        ParaCommand::Get { group, chain, map, key, at } => {
            let query = format!("map={}&key={}{}", escaped(&map), escaped(&key), at_of(at));
            let path = format!("{}/{chain}/value?{query}", path(&group));
            let found = api.get::<ChainValue>(&path).await;
            // Only a node that has read the present says this.
            if found.as_ref().is_err_and(|error| error.to_string() == "the key has no value") {
                require_past(&path, at, None)?;
            }
            let found = found.map_err(|error| match error {
                ApiError::Refused { cause: Some(Cause::NoSuchKey), .. } => CliError::from(error)
                    .hint(format!(
                        "`quorate para keys {group} {chain} {map}` lists the keys, and takes --at"
                    )),
                error => error.into(),
            })?;
            require_past(&path, at, found.at)?;
            Ok(Report::verbatim(json!(found), found.value))
        }
        ParaCommand::Keys { group, chain, map, from, to, limit, at } => {
            let [from, to] = [from, to].map(|key| escaped(&key.unwrap_or_default()));
            let query =
                format!("map={}&from={from}&to={to}&limit={limit}{}", escaped(&map), at_of(at));
            let path = format!("{}/{chain}/keys?{query}", path(&group));
            let page: Entries = api.get(&path).await?;
            require_past(&path, at, page.at)?;
            let (height, has_more) = (page.at, page.next.is_some());
            let mut report = super::kv::list(&map, &page.decode(&path)?);
            if let Some(height) = height {
                report.value["at"] = json!(height);
                report.human.extend(has_more.then(|| format!(" --at {height}")));
            }
            Ok(report)
        }
        ParaCommand::Trx { group, chain, trx, end } => {
            result(api, &group, &chain, &trx, end.limit()).await
        }
        ParaCommand::Proof { group, chain, height, out } => {
            let (file, settled) = proof(api, &group, &chain, height).await?;
            proof_file::write(&out, &file)?;
            let human = format!(
                "height {height} of {chain} is final since block {} of the group; `quorate verify final {} --anchor \
                 ANCHOR` proves it to others",
                settled.block_id,
                out.display()
            );
            Ok(Report::new(json!(settled), human))
        }
        ParaCommand::Block { group, chain, height } => block(api, &group, &chain, height).await,
    };
    report.map(Some)
}

fn at_of(at: Option<At>) -> String {
    at.map(|at| format!("&at={at}")).unwrap_or_default()
}

/// Checks that the answer to `at` names its height.
fn require_past(path: &str, at: Option<At>, height: Option<u64>) -> Result<(), ApiError> {
    at.map_or(Ok(()), |at| Past::of(path, at, height, ()).map(drop))
}

const fn standing(is_final: bool) -> &'static str {
    if is_final { "final" } else { "not final yet" }
}

async fn block(api: &Api, group: &str, chain: &str, height: u64) -> Result<Report> {
    let block: ChainBlock = api.get(&format!("{}/{chain}/block/{height}", path(group))).await?;
    let mut rows = table(["trx", "writes", "took effect"]).with_ids(&["trx"]);
    for trx in &block.trxs {
        rows.add_row([&*trx.trx_id, &trx.writes.to_string(), if trx.done { "yes" } else { "no" }]);
    }
    let (standing, main, hash) = (standing(block.r#final), block.main.block, &block.hash);
    let human =
        format!("{rows}\nblock {height}, {standing}, from block {main} of the group; hash {hash}");
    Ok(Report::new(json!(block), human))
}

/// `quorate para trx`.
async fn result(
    api: &Api,
    group: &str,
    chain: &str,
    trx: &str,
    wait: Option<Duration>,
) -> Result<Report> {
    let path = format!("{}/{chain}/trx/{}", path(group), escaped(trx));
    let found = match wait {
        // A node that does not follow the chain never finds the trx, so do not wait there.
        Some(limit) if api.chain(group, chain).await?.chain.here.is_some() => {
            final_result(api, &path, limit).await?
        }
        _ => api.get(&path).await?,
    };
    let standing = standing(found.r#final);
    let human = match (found.height, found.done) {
        (Some(height), true) => format!("trx {trx} has taken effect in block {height}, {standing}"),
        (Some(height), false) => format!("trx {trx} has no effect in block {height}, {standing}"),
        (None, _) => format!("trx {trx} has failed in the main group, and has no effect"),
    };
    let main = match found.main {
        Some(MainPart::Discarded) => ", but the main group has discarded its own part",
        Some(MainPart::Unknown) => "; the main group no longer knows what became of its own part",
        None => "",
    };
    let why = found.message.as_deref().map(|message| format!(": {}", inline(message)));
    let human = human + main + &why.unwrap_or_default();
    if wait.is_some() && (!found.done || found.main == Some(MainPart::Discarded)) {
        let hint = match (&found.refused, found.main) {
            (_, Some(_)) => "the chain keeps its part: send only that of the group again",
            (Some(_), _) => Code::RefusedByRule.hint(),
            _ => "a condition did not hold, a value was no number, or the balance was too low",
        };
        return Err(CliError::failed(human).with(json!(found)).hint(hint));
    }
    Ok(Report::new(json!(found), human))
}

/// Waits until the result at `path` is final, or the node has dropped the trx.
async fn final_result(api: &Api, path: &str, limit: Duration) -> Result<ChainTrxResult> {
    let ended = until("the final result of the trx", limit, || async {
        match api.get::<ChainTrxResult>(path).await {
            Ok(found) if found.r#final => Polled::Done(Ok(found)),
            Ok(found) => Polled::NotYet(format!("block {} is not final", or_blank(found.height))),
            Err(ApiError::Refused { code, .. }) if code == "not_found" => {
                Polled::NotYet("the chain does not have the trx".to_owned())
            }
            Err(error) if matches!(error.status(), Some(400..=404)) => Polled::Done(Err(error)),
            Err(error) => Polled::NotYet(error.to_string()),
        }
    });
    let hint = "`quorate para status GROUP CHAIN` shows what the chain waits for";
    Ok(ended.await.map_err(|late| CliError::from(late).hint(hint))??)
}

/// Returns the file for `verify final`, and the main group's record of the height.
///
/// # Errors
/// If the height is not final, or the node lacks its proof.
pub async fn proof(
    api: &Api,
    group: &str,
    chain: &str,
    height: u64,
) -> Result<(Value, FinalHeight)> {
    let settled: FinalHeight = api.get(&format!("{}/{chain}/final/{height}", path(group))).await?;
    let record = chain.parse().map(|title| key(&title, &height.to_be_bytes())).unwrap_or_default();
    let (title, height) = (chain.to_owned(), Some(height));
    if let Some(id) = &settled.transaction_id {
        let kv = KvApi::new(api.clone(), Some(group));
        let receipt = kv.receipt(id).await?.ok_or_else(|| {
            CliError::failed("the node is still loading the receipt").hint("try again in a moment")
        })?;
        let entry = super::stream::entry(api, Some(group), id).await?.as_str().map(str::to_owned);
        let (group_id, lineage) = (Some(group.to_owned()), Some(super::tx::lineage(&kv).await?));
        let file = CftFinalFile { group_id, title, height, receipt, entry, lineage };
        return Ok((json!(file), settled));
    }
    let older = async || {
        let written = api.written(group, settled.block_id).await?.encoded;
        Ok(FinalFile { chain: views_file(api, group).await?, title, height, written })
    };
    let file = proof_file::fetch(
        api,
        group,
        (Claimed::Value(FINAL_MAP, &record), Default::default()),
        older,
    )
    .await?;
    Ok((file, settled))
}

fn path(group: &str) -> String {
    format!("/api/v1/group/{group}/parallel")
}

fn escaped(text: &str) -> String {
    percent_encoding::utf8_percent_encode(text, percent_encoding::NON_ALPHANUMERIC).to_string()
}

async fn asset(api: &Api, command: ParaAsset) -> Result<Report> {
    let (action, on, flags) = match command {
        ParaAsset::Issue { on, flags } => ("issue", on, flags),
        ParaAsset::Pay(on) => ("pay", on, OwnerFlags::default()),
        ParaAsset::Deposit(on) => ("deposit", on, OwnerFlags::default()),
        ParaAsset::Withdraw(on) => ("withdraw", on, OwnerFlags::default()),
        ParaAsset::Balance { group, asset, member } => {
            let member =
                member.map_or_else(String::new, |member| format!("?member={}", escaped(&member)));
            let path = format!("/api/v1/group/{group}/assets/{asset}{member}");
            let balance: Balance = api.get(&path).await?;
            let mut rows = table(["where", &asset]);
            rows.add_row(["the group", &balance.amount.to_string()]);
            for (title, amount) in &balance.chains {
                rows.add_row([format!("chain {title}"), amount.to_string()]);
            }
            return Ok(Report::new(json!(balance), rows.to_string()));
        }
    };
    let ParaAmount { group, asset, amount, to, chain } = on;
    let body = json!({
        "action": action,
        "asset": asset,
        "amount": amount,
        "to": to,
        "title": chain,
    });
    let body = proposal::options(api, &group, &flags).await?.added_to(body);
    let answer: AssetMovement = api.post(&format!("/api/v1/group/{group}/assets"), &body).await?;
    if let Some(report) = proposal::outcome(api, &group, &answer, &flags).await? {
        return Ok(report);
    }
    wait_for_block(api, &group, Some(&answer.trx_id), &flags).await?;
    let human = format!(
        "accepted as trx {}; `quorate para asset balance {group} {asset}` shows what comes of it",
        answer.trx_id
    );
    Ok(Report::new(json!(answer), human))
}

/// Asks the node to execute a chain. `does` describes the action in the report.
async fn execute(api: &Api, group: &str, chain: &str, action: &str, does: &str) -> Result<Report> {
    let body = json!({ "action": action, "title": chain });
    let answer: ChainChange = api.post(&path(group), &body).await?;
    let human =
        format!("this node {does}; `quorate para status {group} {chain}` shows how far it is");
    Ok(Report::new(json!(answer), human))
}

async fn member(api: &Api, command: ParaMember) -> Result<Report> {
    let about = |action, member| json!({ "action": action, "member": member });
    let flags = match &command {
        ParaMember::Add(on) | ParaMember::Remove(on) => on.flags.clone(),
        _ => OwnerFlags::default(),
    };
    let (group, chain, mut body) = match command {
        ParaMember::Add(on) => (on.group, on.chain, about("add", Some(on.member))),
        ParaMember::Remove(on) => (on.group, on.chain, about("remove", Some(on.member))),
        ParaMember::Join(on) => (on.group, on.chain, about("join", on.member)),
        ParaMember::Quit(on) => (on.group, on.chain, about("quit", on.member)),
        ParaMember::Vote { group, chain, proposal, against } => {
            (group, chain, json!({ "action": "vote", "proposal": proposal, "approve": !against }))
        }
        ParaMember::Cancel { group, chain, proposal } => {
            (group, chain, json!({ "action": "cancel", "proposal": proposal }))
        }
    };
    body["title"] = chain.clone().into();
    change(api, &group, &chain, body, &flags).await
}

/// With `--wait`, waits until a trx has taken effect in the main group.
async fn wait_for_block(
    api: &Api,
    group: &str,
    trx: Option<&str>,
    flags: &OwnerFlags,
) -> Result<()> {
    // A `cft` group has committed the trx before it answers.
    if let Some(trx) = trx.filter(|_| flags.waiting.wait)
        && api.status(group).await?.cft().is_none()
    {
        super::trx::ordered(api, group, trx, flags.waiting.for_block()).await?;
    }
    Ok(())
}

async fn change(
    api: &Api,
    group: &str,
    chain: &str,
    body: Value,
    flags: &OwnerFlags,
) -> Result<Report> {
    let body = proposal::options(api, group, flags).await?.added_to(body);
    let answer: ChainChange = api.post(&path(group), &body).await?;
    if let Some(report) = proposal::outcome(api, group, &answer, flags).await? {
        return Ok(report);
    }
    wait_for_block(api, group, answer.trx_id.as_deref(), flags).await?;
    let human = format!(
        "said by trx {}; `quorate para status {group} {chain}` shows what comes of it",
        or_blank(answer.trx_id.as_ref())
    );
    Ok(Report::new(json!(answer), human))
}

async fn list(api: &Api, group: &str) -> Result<Report> {
    let list: Received<ParallelChains> = api.get(&path(group)).await?;
    let mut rows = table(["chain", "members", "final height", "height here", "state here"]);
    for chain in list.answer.chains {
        rows.add_row([
            chain.title,
            chain.members.len().to_string(),
            chain.r#final.map_or(0, |last| last.height).to_string(),
            or_blank(chain.here.as_ref().map(|here| here.height)),
            chain.here.map_or_else(|| "not followed".to_owned(), |here| here.state),
        ]);
    }
    Ok(Report::new(list.json, rows.to_string()))
}

async fn status(api: &Api, group: &str, chain: &str) -> Result<Report> {
    let found = api.chain(group, chain).await?;
    let ChainDetails { chain, next, proposals } = found.answer;
    let names = names::fetch(api, group).await;
    let mut rows = table(["member", "result"]).with_ids(&["member"]);
    for member in chain.members {
        let said = next.commits.iter().find(|commit| commit.member == member);
        let result = format!("{:.16}", said.map_or("nothing yet", |said| &said.outcome.hash));
        rows.add_row([names::of(&names, &member), result]);
    }
    let settled = match chain.r#final {
        Some(last) => format!("height {} is final", last.height),
        None => "no height is final yet".to_owned(),
    };
    let here = match chain.here {
        Some(ChainProgress { height, sent, committed, explanation, .. }) => {
            format!(
                "this node: produced {height}, sent {sent}, committed {committed}; {explanation}"
            )
        }
        None => "this node does not follow the chain".to_owned(),
    };
    let mut human =
        format!("{rows}\n{settled}; the results above are for height {}\n{here}", next.height);
    for ChainProposal { proposal, member, joins, r#for: votes, against, .. } in proposals {
        let (member, change) = (names::of(&names, &member), if joins { "joins" } else { "quits" });
        human +=
            &format!("\nproposal {proposal}: {member} {change}; {votes} for, {against} against");
    }
    Ok(Report::new(found.json, human))
}
