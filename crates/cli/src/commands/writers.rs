//! `quorate kv writers`: shows and changes which members may write which keys.

use quorate_client::Api;
use quorate_client::answers::Received;
use quorate_client::answers::own::{Writers, WritersChange};
use serde_json::{Value, json};

use super::{names, proposal};
use crate::args::{RuleArgs, WritersCommand};
use crate::error::{CliError, Result};
use crate::output::{Report, or_blank, table};

pub async fn run(api: &Api, command: WritersCommand) -> Result<Report> {
    match command {
        WritersCommand::List { group } => Ok(report(api.writers(&group).await?)),
        WritersCommand::Set { rule, member, everyone, .. } => {
            change(api, rule, json!({ "action": "set", "writers": member, "everyone": everyone }))
                .await
        }
        WritersCommand::Remove(rule) => {
            let prefix = rule.prefix.as_deref().unwrap_or_default();
            let rules = api.writers(&rule.group).await?.answer.rules;
            if !rules.iter().any(|known| known.map == rule.map && known.prefix == prefix) {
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
    let RuleArgs { map, prefix, group, flags } = rule;
    (body["map"], body["prefix"]) = (map.into(), prefix.unwrap_or_default().into());
    let body = proposal::options(api, &group, &flags).await?.added_to(body);
    let answer: WritersChange = api.post(&format!("/api/v1/group/{group}/writers"), &body).await?;
    if let Some(report) = proposal::outcome(api, &group, &answer, &flags).await? {
        return Ok(report);
    }
    let trx_id = answer.trx_id;
    super::trx::ordered(api, &group, &trx_id, flags.waiting.for_block()).await?;
    let mut now = api.writers(&group).await?;
    now.json["trx_id"] = trx_id.into();
    Ok(report(now))
}

fn report(now: Received<Writers>) -> Report {
    let mut rows = table(["map", "prefix", "writer", "state"]).with_ids(&["writer"]);
    let in_force = now.rules.iter().map(|rule| (rule, false, "in force".to_owned()));
    let open = now.votes.iter().map(|vote| {
        let state = format!("{} of {} votes", vote.voters.len(), or_blank(now.votes_needed));
        (&vote.rule, vote.remove, state)
    });
    for (rule, remove, state) in in_force.chain(open) {
        let mut writers: Vec<String> =
            rule.writers.iter().map(|key| names::of(&now.names, key)).collect();
        if remove {
            writers.push("(no rule)".to_owned());
        } else if writers.is_empty() {
            writers.push(if rule.everyone { "everyone" } else { "none" }.to_owned());
        }
        let [map, prefix] = [&rule.map, &rule.prefix].map(|text| super::kv::cell(text.as_bytes()));
        writers.iter().for_each(|writer| rows.add_row([&map, &prefix, writer, &state]));
    }
    let human = if rows.is_empty() {
        "no rules: every member may write".to_owned()
    } else {
        rows.to_string()
    };
    Report::new(now.json, human)
}
