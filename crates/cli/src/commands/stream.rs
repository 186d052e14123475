//! Commands that print events: `quorate stream`, `para stream` and `ledger show`.

pub mod checks;
pub mod follower;

use quorate_client::stream::StreamEvent;
use quorate_client::{Api, KvApi};
use quorate_ledger::ccf::TxId;
use serde_json::Value;
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

use self::follower::Follower;
use super::trx::{UNREADABLE, describe};
use crate::args::{Format, ParaStream, Selection, ShowArgs, StreamArgs};
use crate::error::{CliError, Result};
use crate::output::{one_line, print_line, text};

/// `quorate stream`.
///
/// # Errors
/// If the node refuses, or something does not verify.
pub async fn run(api: &Api, args: &StreamArgs, format: Format) -> Result<()> {
    let follower = Follower::new(api, &args.group, args.from.clone(), &args.selection).await?;
    each(follower, |event| print(event, format, None)).await
}

/// `quorate para stream`.
///
/// # Errors
/// If the node refuses.
pub async fn chain(api: &Api, args: ParaStream, format: Format) -> Result<()> {
    let ParaStream { group, chain, from, map, prefix, kinds, once } = args;
    let selection = Selection { map, prefix, kinds, once, ..Selection::default() };
    let follower = Follower::new(api, &group, from, &selection).await?.of_chain(&chain);
    each(follower, |event| print(event, format, None)).await
}

/// Calls `tell` with every event except heartbeats.
pub(super) async fn each(
    mut follower: Follower<'_>,
    mut tell: impl FnMut(&StreamEvent),
) -> Result<()> {
    while let Some(event) = follower.next_reconnecting().await? {
        if event.kind != "heartbeat" {
            tell(&event);
        }
    }
    Ok(())
}

/// `quorate ledger show`.
///
/// # Errors
/// If the node refuses, or does not have the block.
pub async fn ledger(api: &Api, args: &ShowArgs, format: Format) -> Result<()> {
    let (before, end) = (args.first.saturating_sub(1), args.first.saturating_add(args.count));
    let path = format!(
        "/api/v1/group/{}/stream?from={before}&type=post,write,block&follow=false&state=false&overwritten=true",
        args.group
    );
    let mut events = api.events(&path).await?;
    let (mut inside, mut shown) = (Vec::new(), false);
    while let Some(event) = events.next().await? {
        if event.kind == "missing" {
            let begins = event.number("last") + 1;
            return Err(CliError::failed(format!("the ledger of this node begins with {begins}"))
                .hint("ask another node with --api URL, or begin with a later entry"));
        }
        let block =
            event.offset.as_deref().and_then(|offset| offset.split(':').next()?.parse().ok());
        if block.is_some_and(|block: u64| block >= end) {
            break;
        }
        shown = true;
        if format == Format::Json || event.kind == "error" {
            print(&event, format, None);
        } else if event.kind == "block" {
            let data: Value = serde_json::from_str(&event.data).unwrap_or_default();
            print_line(&visible(&heading(&data)));
            if data["writes_unknown"] == true {
                print_line("  this node does not know what the block has written");
            }
            for failed in data["failed"].as_array().into_iter().flatten() {
                let (trx, result) = (text(failed, "trx_id"), describe(&failed["result"]));
                print_line(&visible(&format!("  trx {trx}: {result}")));
            }
            for line in inside.drain(..).filter_map(|event| human(&event, None)) {
                print_line(&format!("  {line}"));
            }
        } else {
            inside.push(event);
        }
    }
    if shown {
        return Ok(());
    }
    Err(CliError::failed(format!("the ledger of this node ends before {}", args.first))
        .hint("`quorate group status GROUP` shows where it ends"))
}

/// A time in nanoseconds since the Unix epoch, as RFC 3339.
pub(super) fn date(nanoseconds: i128) -> String {
    let time = OffsetDateTime::from_unix_timestamp_nanos(nanoseconds).ok();
    time.and_then(|time| time.format(&Rfc3339).ok()).unwrap_or_default()
}

/// The heading above the contents of a block.
fn heading(block: &Value) -> String {
    if let Some(id) = block["transaction_id"].as_str() {
        return format!("transaction {id}");
    }
    let time = text(block, "time").parse().map(date).unwrap_or_default();
    format!("block {}  {time}  {}", block["block_id"], text(block, "hash"))
}

/// The id of the named `cft` group, or else of the node's main service.
pub(super) async fn service_group(api: &Api, named: Option<&str>) -> Result<String> {
    let groups: Value = api.get("/api/v1/groups").await?;
    let mut groups = groups["groups"].as_array().into_iter().flatten();
    let is_service = |group: &&Value| text(group, "consensus_type") == "CFT";
    if let Some(name) = named {
        let found = groups.find(|group| text(group, "group_id") == name);
        if found.is_some_and(|group| !is_service(&group)) {
            return Err(CliError::usage("this group is not of the kind cft")
                .hint("`quorate stream GROUP` follows groups of every kind"));
        }
        return Ok(name.to_owned());
    }
    let services: Vec<_> = groups.filter(is_service).map(|group| text(group, "group_id")).collect();
    match services[..] {
        [] => Err(CliError::usage("this node is in no group of kind cft")
            .hint("`quorate group create --name NAME --consensus cft` makes one")),
        [only] => Ok(only.to_owned()),
        _ => main_service(api, &services).await,
    }
}

/// Finds the main service among `groups`. The API does not name it, but a node's id differs from
/// group to group.
async fn main_service(api: &Api, groups: &[&str]) -> Result<String> {
    let main = KvApi::new(api.clone(), None).state().await?;
    for &group in groups {
        // The main service has just answered, so a group that fails here is another one.
        let state = KvApi::new(api.clone(), Some(group)).state().await;
        if state.is_ok_and(|state| state["node_id"] == main["node_id"]) {
            return Ok(group.to_owned());
        }
    }
    Err(CliError::usage("this node is in several groups of kind cft")
        .hint("name one with --group; `quorate group list` shows them"))
}

/// The entry of a transaction in the ledger of a `cft` group, in base64.
///
/// # Errors
/// If the node does not have it.
pub async fn entry(api: &Api, group: Option<&str>, id: &str) -> Result<Value> {
    let id: TxId = id.parse().map_err(|_| {
        CliError::usage(format!("{id} is no transaction id")).hint("an id is VIEW.SEQNO")
    })?;
    let group = service_group(api, group).await?;
    let before = id.seqno.saturating_sub(1);
    let path =
        format!("/api/v1/group/{group}/stream?from={before}&type=block&proof=true&follow=false");
    let mut events = api.events(&path).await?;
    while let Some(event) = events.next().await? {
        let data: Value = serde_json::from_str(&event.data).unwrap_or_default();
        if event.kind == "block" && text(&data, "transaction_id") == id.to_string() {
            return Ok(data["entry"].clone());
        }
        if event.kind == "state_end" || event.kind == "block" {
            break;
        }
    }
    Err(CliError::failed(format!("the node does not have the entry of transaction {id}")))
}

/// Prints an event on one line. If the selection has a single `map`, the line omits its name, and
/// tells who has written and what was there before.
pub(super) fn print(event: &StreamEvent, format: Format, map: Option<&str>) {
    if format == Format::Json {
        return print_line(&one_line(&event.to_json()));
    }
    if let Some(line) = human(event, map) {
        print_line(&line);
    }
}

/// Formats an event for the terminal; `None` if it is not shown.
fn human(event: &StreamEvent, map: Option<&str>) -> Option<String> {
    let (data, content) = event.fields().unwrap_or_default();
    let bytes = |name| field(&data, name);
    let place = event.offset.as_deref().unwrap_or("-");
    let line = match event.kind.as_str() {
        "write" | "state" => {
            let of = map.map_or_else(|| format!("{}  ", text(&data, "map")), |_| String::new());
            let more = if map.is_some() && data.get("trx_id").is_some() {
                origin(&data)
            } else {
                String::new()
            };
            if data["deleted"] == true {
                format!("{place}  {of}{} deleted{more}", bytes("key"))
            } else {
                format!("{place}  {of}{} = {}{more}", bytes("key"), bytes("value"))
            }
        }
        "post" => {
            let content = match content {
                Some(content) => content.to_owned(),
                None if data["unreadable"] == true => UNREADABLE.to_owned(),
                None => format!("base64:{}", text(&data, "content_base64")),
            };
            format!("{place}  post of {}: {content}", text(&data, "sender"))
        }
        // The follower has already said what is missing.
        "state_end" | "missing" => return None,
        kind => format!("{place}  {kind} {}", event.data),
    };
    Some(visible(&line))
}

/// The field `key`, `value` or `before` of a write, for the terminal.
fn field(data: &Value, name: &str) -> String {
    match (name, &data[name]) {
        (_, Value::String(text)) => text.clone(),
        ("value", _) if data["unreadable"] == true => UNREADABLE.to_owned(),
        ("before", _) if data["before_unreadable"] == true => UNREADABLE.to_owned(),
        _ => format!("base64:{}", text(data, &format!("{name}_base64"))),
    }
}

/// What a key had before a write, and as much as is known of its time, sender and transaction.
fn origin(data: &Value) -> String {
    let before = match data.get("before") {
        Some(Value::Null) => "no value before".to_owned(),
        None if data["before_unknown"] == true => "value before unknown".to_owned(),
        _ => format!("was {}", field(data, "before")),
    };
    let time = text(data, "time").parse().ok().map(date);
    let sender = data["sender"].as_str().map(|sender| match data["caller"].as_str() {
        Some(caller) => format!("by {caller} at node {sender}"),
        None => format!("by {sender}"),
    });
    let trx = data["trx_id"].as_str().map(|id| format!("trx {id}"));
    let parts: Vec<_> = [Some(before), time, sender, trx].into_iter().flatten().collect();
    format!("  ({})", parts.join(", "))
}

/// Escapes control characters, so that text from nodes and members can neither control the terminal nor add lines.
fn visible(text: &str) -> String {
    let shown =
        |c: char| if c.is_control() { c.escape_default().to_string() } else { c.to_string() };
    text.chars().map(shown).collect()
}
