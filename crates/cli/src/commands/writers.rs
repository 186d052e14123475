//! `quorate kv writers`: shows and changes which members may write which keys.

use std::time::Duration;

use quorate_client::Api;
use serde_json::{Value, json};

use crate::args::{RuleArgs, WritersCommand};
use crate::error::{CliError, Result};
use crate::output::{Report, table, text};

pub async fn run(api: &Api, command: WritersCommand) -> Result<Report> {
    match command {
        WritersCommand::List { group } => Ok(report(api.own(&group, "writers").await?)),
        WritersCommand::Set { rule, member, everyone, .. } => {
            change(api, rule, json!({ "action": "set", "writers": member, "everyone": everyone }))
                .await
        }
        WritersCommand::Remove(rule) => {
            let (now, prefix) = (
                api.own(&rule.group, "writers").await?,
                rule.prefix.as_deref().unwrap_or_default(),
            );
            if !items(&now, "rules")
                .iter()
                .any(|known| known["map"] == *rule.map && known["prefix"] == prefix)
            {
                let message =
                    format!("there is no rule for map {:?} and prefix {prefix:?}", rule.map);
                return Err(
                    CliError::failed(message).hint("`quorate kv writers list` shows the rules")
                );
            }
            change(api, rule, json!({ "action": "remove" })).await
        }
    }
}

/// Orders a change or a vote, and shows the rules after its block.
async fn change(api: &Api, rule: RuleArgs, mut body: Value) -> Result<Report> {
    let RuleArgs { map, prefix, group, timeout } = rule;
    (body["map"], body["prefix"]) = (map.into(), prefix.unwrap_or_default().into());
    let answer: Value = api.post(&format!("/api/v1/group/{group}/writers"), &body).await?;
    let trx = text(&answer, "trx_id");
    super::trx::ordered(api, &group, trx, Duration::from_secs(timeout)).await?;
    let mut now = api.own(&group, "writers").await?;
    now["trx_id"] = trx.into();
    Ok(report(now))
}

fn items<'a>(object: &'a Value, field: &str) -> &'a [Value] {
    object[field].as_array().map_or(&[], Vec::as_slice)
}

fn report(value: Value) -> Report {
    let mut rows = table(["map", "prefix", "writer", "state"]).with_ids(&["writer"]);
    for rule in items(&value, "rules").iter().chain(items(&value, "votes")) {
        let state = match items(rule, "voters").len() {
            0 => "in force".to_owned(),
            votes => format!("{votes} of {} votes", value["votes_needed"]),
        };
        let mut writers: Vec<&str> =
            items(rule, "writers").iter().filter_map(Value::as_str).collect();
        if rule["remove"] == true {
            writers.push("(no rule)");
        } else if writers.is_empty() {
            writers.push(if rule["everyone"] == true { "everyone" } else { "none" });
        }
        let cell = |field| super::kv::cell(text(rule, field).as_bytes());
        for writer in writers {
            rows.add_row([cell("map"), cell("prefix"), writer.to_owned(), state.clone()]);
        }
    }
    let human = if rows.is_empty() {
        "no rules: every member may write".to_owned()
    } else {
        rows.to_string()
    };
    Report::new(value, human)
}
