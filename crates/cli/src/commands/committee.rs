//! `quorate committee`: shows the committee of a `bft` group and votes on changes.

use quorate_client::Api;
use serde_json::{Value, json};

use crate::args::{AdmissionPolicy, CommitteeCommand, CommitteeSettings};
use crate::error::Result;
use crate::output::{Report, show, table, text};

pub async fn run(api: &Api, command: CommitteeCommand) -> Result<Report> {
    match command {
        CommitteeCommand::Show { group } => list(api, &group).await,
        CommitteeCommand::Add { group, member, weight } => {
            vote(api, &group, json!({ "action": "add", "member": member, "weight": weight })).await
        }
        CommitteeCommand::Remove { group, member } => {
            vote(api, &group, json!({ "action": "remove", "member": member })).await
        }
        CommitteeCommand::Leave { group } => vote(api, &group, json!({ "action": "leave" })).await,
        CommitteeCommand::Rotate { group } => {
            vote(api, &group, json!({ "action": "rotate" })).await
        }
        CommitteeCommand::Cancel { group } => {
            vote(api, &group, json!({ "action": "cancel" })).await
        }
        CommitteeCommand::Set(CommitteeSettings { group, faulty, rotate_after, admission }) => {
            let body = json!({
                "action": "settings",
                "faulty": faulty,
                "rotate_after": rotate_after,
                "admission": admission.map(AdmissionPolicy::name),
            });
            vote(api, &group, body).await
        }
    }
}

async fn list(api: &Api, group: &str) -> Result<Report> {
    let value = api.own(group, "committee").await?;
    let mut rows =
        table(["member", "weight", "orders", "next committee", "vote"]).with_ids(&["member"]);
    for member in value["members"].as_array().into_iter().flatten() {
        let place = member["place"].as_u64().map_or_else(String::new, |place| format!("#{place}"));
        let next = match (member["elected"].as_bool(), member["key_named"].as_bool()) {
            (Some(true), Some(true)) => "ready",
            (Some(true), _) => "key missing",
            _ => "",
        };
        // Equal votes have equal ids, so a prefix is enough to compare them.
        let vote: String = text(member, "vote").chars().take(8).collect();
        rows.add_row([
            show(member, "member"),
            show(member, "weight"),
            place,
            next.to_owned(),
            vote,
        ]);
    }
    let interval = match value["rotate_after"].as_u64() {
        Some(blocks) if blocks > 0 => format!("after {blocks} blocks"),
        _ => "on request".to_owned(),
    };
    let human = format!(
        "{rows}\nview {}; {} equal votes of those who order take effect; another committee {interval}; \
         admission: {}",
        value["view"],
        value["votes_needed"],
        text(&value, "admission"),
    );
    Ok(Report::new(value, human))
}

async fn vote(api: &Api, group: &str, body: Value) -> Result<Report> {
    let answer: Value = api.post(&format!("/api/v1/group/{group}/committee"), &body).await?;
    let human = format!(
        "said by trx {}; `quorate committee show {group}` shows what comes of it",
        show(&answer, "trx_id")
    );
    Ok(Report::new(answer, human))
}
