//! `quorate trx`.

use std::path::Path;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use quorate_ledger::proto::TrxType;
use quorate_ledger::result::TrxResult;
use serde::{Deserialize as _, Serialize};
use serde_json::value::RawValue;
use serde_json::{Map, Value, json};

use super::block::first_block;
use super::verify::receipt_bundle;
use crate::api::Api;
use crate::args::{DEFAULT_API, Format, TrxCommand, TrxListArgs};
use crate::error::{CliError, Result};
use crate::output::{Report, one_line, show, spinner, table, text, utc};
use crate::wait::{Polled, look, until};

pub async fn run(api: &Api, command: TrxCommand, format: Format) -> Result<Report> {
    match command {
        TrxCommand::Post { group, data, wait, timeout } => {
            post(api, &group, &data, wait.then(|| Duration::from_secs(timeout))).await
        }
        TrxCommand::Get { group, trx, receipt, wait, timeout } => {
            if wait {
                ordered(api, &group, &trx, Duration::from_secs(timeout)).await?;
            }
            get(api, &group, &trx, receipt.as_deref()).await
        }
        TrxCommand::List(args) => list(api, &args, format).await,
    }
}

async fn post(api: &Api, group: &str, data: &str, wait: Option<Duration>) -> Result<Report> {
    let input;
    let data = if data == "-" {
        input = quorate_node::config::text::bytes(std::io::stdin())
            .and_then(|bytes| quorate_node::config::text::decode(&bytes))
            .map_err(|e| CliError::usage(format!("cannot read standard input: {e}")))?;
        input.as_str()
    } else {
        data
    };
    let data: Box<RawValue> = serde_json::from_str(data)
        .map_err(|e| CliError::usage(format!("the data is not JSON: {e}")).hint("'{\"a\": 1}'"))?;
    if !data.get().starts_with('{') {
        return Err(CliError::usage("the data is not a JSON object").hint("'{\"a\": 1}'"));
    }
    let trx = api.post_content(group, &data).await?;
    let Some(limit) = wait else {
        let human = format!("accepted: trx {trx} is durable and will be ordered");
        return Ok(Report::new(json!({ "trx_id": trx }), human));
    };
    let found = ordered(api, group, &trx, limit).await?;
    let human = format!("ordered: trx {trx}");
    Ok(Report::new(json!({ "trx_id": trx, "trx": found }), human))
}

/// Waits until a trx is in a certified block.
///
/// # Errors
/// If the wait times out, the node drops the trx, or it is in a block without effect.
pub async fn ordered(api: &Api, group: &str, trx: &str, limit: Duration) -> Result<Value> {
    let bar = spinner("waiting for the block");
    let found = until(&format!("trx {trx} in a block"), limit, || async {
        match api.trx(group, trx).await {
            Err(error) if error.is_dropped() => Polled::Done(Err(error)),
            other => look(other.map(|found| found.map(Ok))),
        }
    })
    .await;
    bar.finish_and_clear();
    let found = found.map_err(|late| {
        CliError::from(late)
            .with(json!({ "trx_id": trx }))
            .hint("the node keeps the trx and sends it until it is ordered; `quorate group status` shows whether somebody is missing")
    })?;
    let found = found.map_err(|error| CliError::from(error).with(json!({ "trx_id": trx })))?;
    match result(api, group, &found).await? {
        Some(result) if result["status"] != "done" => {
            let message = format!("trx {trx} is in a block, but {}", describe(&result));
            Err(CliError::failed(message)
                .with(json!({ "trx_id": trx, "result": result }))
                .hint("it will never take effect; read the present state, and send a new trx"))
        }
        _ => Ok(found),
    }
}

/// The result of a trx as a sentence for people. One of a newer release stays JSON.
pub fn describe(result: &Value) -> String {
    TrxResult::deserialize(result).map_or_else(|_| result.to_string(), |result| result.to_string())
}

/// The result of an ordered trx. `None` for posts, which have no conditions, for blocks of format
/// 1, and if the token may not read receipts.
async fn result(api: &Api, group: &str, trx: &Value) -> Result<Option<Value>> {
    if let Some(result) = trx.get("Result") {
        return Ok(Some(result.clone()));
    }
    if trx["Type"].as_i64().unwrap_or_default() == TrxType::Post as i64 {
        return Ok(None);
    }
    match api.own(group, &format!("receipt/{}", text(trx, "TrxId"))).await {
        Ok(proof) => Ok(proof["receipt"].get("result").filter(|result| !result.is_null()).cloned()),
        Err(error) if error.status() == Some(403) => Ok(None),
        Err(error) => Err(error.into()),
    }
}

/// The placeholder for a post that the node cannot decrypt.
pub const UNREADABLE: &str = "(encrypted)";

/// A post with its JSON content exactly as the ledger has it.
#[derive(Serialize)]
struct Post {
    #[serde(flatten)]
    trx: Map<String, Value>,
    #[serde(rename = "Content", skip_serializing_if = "Option::is_none")]
    content: Option<Box<RawValue>>,
}

impl Post {
    /// Decodes a post that the API lists with `Data` in base64. Also returns its text for the
    /// terminal.
    fn read(trx: Value) -> (Self, String) {
        let text = STANDARD.decode(text(&trx, "Data")).ok().and_then(|b| String::from_utf8(b).ok());
        let text = text.unwrap_or_default();
        if trx["Unreadable"] == true {
            let trx = trx.as_object().cloned().unwrap_or_default();
            return (Self { trx, content: None }, UNREADABLE.to_owned());
        }
        let content = quorate_node::post::json(text.as_bytes()).map(RawValue::to_owned);
        let shown = if content.is_some() { one_line(&text) } else { text };
        let trx = trx.as_object().cloned().unwrap_or_default();
        (Self { trx, content }, shown)
    }
}

async fn get(api: &Api, group: &str, trx: &str, receipt: Option<&Path>) -> Result<Report> {
    let Some(found) = api.trx(group, trx).await? else {
        let message = format!("trx {trx} is not in a block of group {group}");
        return Err(match first_block(api, group).await {
            0 | 1 => CliError::failed(message)
                .hint("it may still be waiting to be ordered; try again in a moment"),
            first => CliError::failed(format!(
                "{message} on this node, whose ledger begins with block {first}"
            ))
            .hint(
                "if it is older, another node or the archive has it; a new one may still be waiting \
                 to be ordered",
            ),
        });
    };
    if let Some(path) = receipt {
        write_json(path, &receipt_bundle(api, group, trx).await?)?;
    }
    // Only posts have a content. It is encrypted in the trx itself.
    let decrypted = api.post_at(group, trx).await?.map(|post| Post::read(post).0);
    let content = decrypted.and_then(|post| post.content);
    let mut trx = found.as_object().cloned().unwrap_or_default();
    trx.extend(result(api, group, &found).await?.map(|result| ("Result".to_owned(), result)));
    Ok(Report::exact(&Post { trx, content }, None))
}

/// The JSON of `trx list`.
#[derive(Serialize)]
struct Page {
    trxs: Vec<Post>,
    /// The value of `--start` for the next page, if there is one.
    next: Option<String>,
}

async fn list(api: &Api, args: &TrxListArgs, format: Format) -> Result<Report> {
    let TrxListArgs { group, num, reverse, start, oldest } = args;
    // Scripts read a group page by page from its first post on.
    let latest = format == Format::Human && !reverse && !oldest && start.is_none();
    let backwards = latest || *reverse;
    let mut found = api.content(group, *num, backwards, start.as_deref()).await?;
    let mut next = found.last().map(|trx| show(trx, "TrxId"));
    if next.is_some() && api.content(group, 1, backwards, next.as_deref()).await?.is_empty() {
        next = None;
    }
    if latest {
        found.reverse();
    }
    let mut rows = table(["trx", "sent", "block", "sender", "content"])
        .with_ids(&["trx", "sender"])
        .with_times(&["sent", "block"]);
    let mut trxs = Vec::new();
    for trx in found {
        let time = text(&trx, "TimeStamp").parse().map(utc).unwrap_or_default();
        let (id, block, sender) =
            (show(&trx, "TrxId"), show(&trx, "BlockId"), show(&trx, "SenderPubkey"));
        let (post, text) = Post::read(trx);
        rows.add_row([id, time, block, sender, text]);
        trxs.push(post);
    }
    let mut human = if rows.is_empty() { "no posts".to_owned() } else { rows.to_string() };
    if let Some(next) = &next {
        let (which, flag) = if backwards { ("older", " --reverse") } else { ("newer", "") };
        let node =
            if api.url() == DEFAULT_API { String::new() } else { format!(" --api {}", api.url()) };
        human += &format!(
            "\nthere are more posts: --num N shows up to 1000, and this shows the {which} ones:\n  \
             quorate trx list {group}{flag} --num {num} --start {next}{node}"
        );
    }
    Ok(Report::exact(&Page { trxs, next }, Some(human)))
}

/// Writes a JSON file for `quorate verify`.
pub fn write_json(path: &Path, value: &Value) -> Result<()> {
    let text = crate::output::pretty(value);
    std::fs::write(path, text + "\n").map_err(|e| CliError::file("write", path, &e))
}
