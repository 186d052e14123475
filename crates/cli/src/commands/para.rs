//! `quorate para`: parallel chains of a group.

use std::time::Duration;

use quorate_client::answers::kv::RawListed;
use quorate_client::{Api, ApiError, KvApi};
use quorate_ledger::proofs::{CftFinalFile, FinalFile};
use serde_json::{Value, json};

use super::block::views_file;
use super::trx::write_json;
use crate::args::{Format, ParaAmount, ParaAsset, ParaCommand, ParaCreate, ParaMember};
use crate::error::{CliError, Result};
use crate::output::{Report, show, table, text};
use crate::wait::{Polled, until};

/// Runs the command; `None` if it has printed everything already.
///
/// # Errors
/// If the node refuses, or a file cannot be written.
pub async fn run(api: &Api, command: ParaCommand, format: Format) -> Result<Option<Report>> {
    let report = match command {
        ParaCommand::Stream(args) => {
            return super::stream::chain(api, args, format).await.map(|()| None);
        }
        ParaCommand::List { group } => list(api, &group).await,
        ParaCommand::Status { group, chain } => status(api, &group, &chain).await,
        ParaCommand::Create(ParaCreate { group, chain, members, empty_block_interval }) => {
            let body = json!({
                "action": "create",
                "title": chain,
                "members": members,
                "empty_block_interval": empty_block_interval,
            });
            change(api, &group, &chain, body).await
        }
        ParaCommand::Follow { group, chain } => {
            execute(api, &group, &chain, "follow", &format!("follows {chain}")).await
        }
        ParaCommand::Unfollow { group, chain, force } => {
            let body = json!({ "action": "unfollow", "title": chain, "force": force });
            let answer: Value = api.post(&path(&group), &body).await?;
            Ok(Report::new(answer, format!("this node no longer follows {chain}")))
        }
        ParaCommand::Recommit { group, chain } => {
            execute(api, &group, &chain, "recommit", &format!("executes {chain} again")).await
        }
        ParaCommand::Member(command) => member(api, command).await,
        ParaCommand::Asset(command) => asset(api, command).await,
        ParaCommand::Put { group, chain, map, key, value } => {
            let body = json!({ "entries": [{ "map": map, "key": key, "value": value }] });
            let answer: Value = api.post(&format!("{}/{chain}/write", path(&group)), &body).await?;
            let human = format!("accepted as trx {}", show(&answer, "trx_id"));
            Ok(Report::new(answer, human))
        }
        ParaCommand::Get { group, chain, map, key } => {
            let query = format!("map={}&key={}", escaped(&map), escaped(&key));
            let value: Value = api.get(&format!("{}/{chain}/value?{query}", path(&group))).await?;
            let stored = text(&value, "value").to_owned();
            Ok(Report::verbatim(value, stored))
        }
        ParaCommand::Keys { group, chain, map, from, to, limit } => {
            let [from, to] = [from, to].map(|key| escaped(&key.unwrap_or_default()));
            let query = format!("map={}&from={from}&to={to}&limit={limit}", escaped(&map));
            let path = format!("{}/{chain}/keys?{query}", path(&group));
            let page: RawListed = api.get(&path).await?;
            Ok(super::kv::list(&map, &page.decode(&path)?))
        }
        ParaCommand::Trx { group, chain, trx, wait, timeout } => {
            result(api, &group, &chain, &trx, wait.then(|| Duration::from_secs(timeout))).await
        }
        ParaCommand::Proof { group, chain, height, out } => {
            let (file, settled) = proof(api, &group, &chain, height).await?;
            write_json(&out, &file)?;
            let human = format!(
                "height {height} of {chain} is final since block {} of the group; `quorate verify final {} --seed \
                 URL` proves it to others",
                settled["block_id"],
                out.display()
            );
            Ok(Report::new(settled, human))
        }
        ParaCommand::Block { group, chain, height } => {
            let value: Value = api.get(&format!("{}/{chain}/block/{height}", path(&group))).await?;
            let mut rows = table(["trx", "writes", "took effect"]).with_ids(&["trx"]);
            for trx in value["trxs"].as_array().into_iter().flatten() {
                let done = if trx["done"] == true { "yes" } else { "no" };
                rows.add_row([show(trx, "trx_id"), show(trx, "writes"), done.to_owned()]);
            }
            let standing = if value["final"] == true { "final" } else { "not final yet" };
            let human = format!(
                "{rows}\nblock {height}, {standing}, from block {} of the group; hash {}",
                value["main"]["block"],
                text(&value, "hash"),
            );
            Ok(Report::new(value, human))
        }
    };
    report.map(Some)
}

/// `quorate para trx`.
async fn result(
    api: &Api,
    group: &str,
    chain: &str,
    trx: &str,
    wait: Option<Duration>,
) -> Result<Report> {
    let chain_path = format!("{}/{chain}", path(group));
    let path = format!("{chain_path}/trx/{}", escaped(trx));
    let found = match wait {
        // A node that does not follow the chain never finds the trx, so do not wait there.
        Some(limit) if api.get::<Value>(&chain_path).await?["here"].is_object() => {
            final_result(api, &path, limit).await?
        }
        _ => api.get(&path).await?,
    };
    let standing = if found["final"] == true { "final" } else { "not final yet" };
    let human = match (found["height"].as_u64(), found["done"] == true) {
        (Some(height), true) => format!("trx {trx} has taken effect in block {height}, {standing}"),
        (Some(height), false) => format!("trx {trx} has no effect in block {height}, {standing}"),
        (None, _) => format!("trx {trx} has failed in the main group, and has no effect"),
    };
    if wait.is_some() && found["done"] != true {
        return Err(CliError::failed(human)
            .with(found)
            .hint("a condition did not hold, or the balance was too low"));
    }
    Ok(Report::new(found, human))
}

/// Waits until the result at `path` is final, or the node has dropped the trx.
async fn final_result(api: &Api, path: &str, limit: Duration) -> Result<Value> {
    let ended = until("the final result of the trx", limit, || async {
        match api.get::<Value>(path).await {
            Ok(found) if found["final"] == true => Polled::Done(Ok(found)),
            Ok(found) => Polled::NotYet(format!("block {} is not final", found["height"])),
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
pub async fn proof(api: &Api, group: &str, chain: &str, height: u64) -> Result<(Value, Value)> {
    let settled: Value = api.get(&format!("{}/{chain}/final/{height}", path(group))).await?;
    let (title, height) = (chain.to_owned(), Some(height));
    if let Some(id) = settled["transaction_id"].as_str() {
        let service = KvApi::new(api.clone(), Some(group));
        let receipt = service.receipt(id).await?.ok_or_else(|| {
            CliError::failed("the node is still loading the receipt").hint("try again in a moment")
        })?;
        let entry = super::stream::entry(api, Some(group), id).await?.as_str().map(str::to_owned);
        let file = CftFinalFile { group_id: Some(group.to_owned()), title, height, receipt, entry };
        return Ok((json!(file), settled));
    }
    let mut written = api.own(group, &format!("written/{}", settled["block_id"])).await?;
    let (chain, written) = (views_file(api, group).await?, written["encoded"].take().into());
    Ok((json!(FinalFile { chain, title, height, written }), settled))
}

fn path(group: &str) -> String {
    format!("/api/v1/group/{group}/parallel")
}

fn escaped(text: &str) -> String {
    percent_encoding::utf8_percent_encode(text, percent_encoding::NON_ALPHANUMERIC).to_string()
}

async fn asset(api: &Api, command: ParaAsset) -> Result<Report> {
    let (action, on) = match command {
        ParaAsset::Issue(on) => ("issue", on),
        ParaAsset::Pay(on) => ("pay", on),
        ParaAsset::Deposit(on) => ("deposit", on),
        ParaAsset::Withdraw(on) => ("withdraw", on),
        ParaAsset::Balance { group, asset, member } => {
            let member = member.map_or_else(String::new, |member| format!("?member={member}"));
            let value = api.own(&group, &format!("assets/{asset}{member}")).await?;
            let mut rows = table(["where", &asset]);
            rows.add_row(["the group".to_owned(), show(&value, "amount")]);
            for (title, amount) in value["chains"].as_object().into_iter().flatten() {
                rows.add_row([format!("chain {title}"), amount.to_string()]);
            }
            return Ok(Report::new(value, rows.to_string()));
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
    let answer: Value = api.post(&format!("/api/v1/group/{group}/assets"), &body).await?;
    let human = format!(
        "accepted as trx {}; `quorate para asset balance {group} {asset}` shows what comes of it",
        show(&answer, "trx_id")
    );
    Ok(Report::new(answer, human))
}

/// Asks the node to execute a chain. `does` describes the action in the report.
async fn execute(api: &Api, group: &str, chain: &str, action: &str, does: &str) -> Result<Report> {
    let body = json!({ "action": action, "title": chain });
    let answer: Value = api.post(&path(group), &body).await?;
    let human =
        format!("this node {does}; `quorate para status {group} {chain}` shows how far it is");
    Ok(Report::new(answer, human))
}

async fn member(api: &Api, command: ParaMember) -> Result<Report> {
    let (group, chain, body) = match command {
        ParaMember::Add(on) => {
            (on.group, on.chain, json!({ "action": "add", "member": on.member }))
        }
        ParaMember::Remove(on) => {
            (on.group, on.chain, json!({ "action": "remove", "member": on.member }))
        }
        ParaMember::Join(on) => {
            (on.group, on.chain, json!({ "action": "join", "member": on.member }))
        }
        ParaMember::Quit(on) => {
            (on.group, on.chain, json!({ "action": "quit", "member": on.member }))
        }
        ParaMember::Vote { group, chain, proposal, against } => {
            (group, chain, json!({ "action": "vote", "proposal": proposal, "approve": !against }))
        }
        ParaMember::Cancel { group, chain, proposal } => {
            (group, chain, json!({ "action": "cancel", "proposal": proposal }))
        }
    };
    let mut body = body;
    body["title"] = chain.clone().into();
    change(api, &group, &chain, body).await
}

async fn change(api: &Api, group: &str, chain: &str, body: Value) -> Result<Report> {
    let answer: Value = api.post(&path(group), &body).await?;
    let human = format!(
        "said by trx {}; `quorate para status {group} {chain}` shows what comes of it",
        show(&answer, "trx_id")
    );
    Ok(Report::new(answer, human))
}

async fn list(api: &Api, group: &str) -> Result<Report> {
    let value: Value = api.get(&path(group)).await?;
    let mut rows = table(["chain", "members", "final height", "height here", "state here"]);
    for chain in value["chains"].as_array().into_iter().flatten() {
        rows.add_row([
            show(chain, "title"),
            chain["members"].as_array().map_or(0, Vec::len).to_string(),
            chain["final"]["height"].as_u64().unwrap_or(0).to_string(),
            chain["here"]["height"].as_u64().map_or_else(String::new, |height| height.to_string()),
            chain["here"]["state"].as_str().unwrap_or("not followed").to_owned(),
        ]);
    }
    Ok(Report::new(value, rows.to_string()))
}

async fn status(api: &Api, group: &str, chain: &str) -> Result<Report> {
    let value: Value = api.get(&format!("{}/{chain}", path(group))).await?;
    let next = &value["next"];
    let mut rows = table(["member", "result"]).with_ids(&["member"]);
    for member in value["members"].as_array().into_iter().flatten() {
        let commits = next["commits"].as_array().into_iter().flatten();
        let said = commits.into_iter().find(|commit| commit["member"] == *member);
        let result = said.map_or_else(
            || "nothing yet".to_owned(),
            |said| said["outcome"]["hash"].as_str().unwrap_or_default().chars().take(16).collect(),
        );
        rows.add_row([member.as_str().unwrap_or_default().to_owned(), result]);
    }
    let settled = match value["final"]["height"].as_u64() {
        Some(height) => format!("height {height} is final"),
        None => "no height is final yet".to_owned(),
    };
    let here = &value["here"];
    let here = if here.is_null() {
        "this node does not follow the chain".to_owned()
    } else {
        format!(
            "this node: produced {}, sent {}, committed {}; {}",
            here["height"],
            here["sent"],
            here["committed"],
            text(here, "explanation")
        )
    };
    let mut human =
        format!("{rows}\n{settled}; the results above are for height {}\n{here}", next["height"]);
    for proposal in value["proposals"].as_array().into_iter().flatten() {
        let change = if proposal["joins"] == true { "joins" } else { "quits" };
        human += &format!(
            "\nproposal {}: {} {change}; {} for, {} against",
            show(proposal, "proposal"),
            show(proposal, "member"),
            proposal["for"],
            proposal["against"]
        );
    }
    Ok(Report::new(value, human))
}
