//! `quorate witness`: who witnesses the groups of a node, which logs it witnesses, and the forks that it has found.

use quorate_client::Api;
use quorate_client::answers::Received;
use quorate_client::answers::own::{
    ForkProof, FoundFork, GroupStatus, SignedCheckpoint, Witness, WitnessList, WitnessedLog,
};
use serde_json::{Value, json};

use super::standing::duration;
use crate::args::{WitnessCommand, WitnessPair};
use crate::error::{CliError, Result};
use crate::output::{Report, inline, or_blank, pretty, table};

const PATH: &str = "/api/v1/witnesses";

pub async fn run(api: &Api, command: WitnessCommand) -> Result<Report> {
    match command {
        WitnessCommand::Add { pair, url, every } => add(api, &pair, url, every).await,
        WitnessCommand::List => Ok(list(api.get(PATH).await?)),
        WitnessCommand::Remove(pair) => {
            let (path, body) = request(&pair);
            let group = pair.group.unwrap_or_default();
            let human = match (pair.witness, pair.key) {
                (Some(other), _) => format!(
                    "this node no longer records group {group} in group {other}; the records stay"
                ),
                (_, Some(key)) => format!("this node no longer asks {} to cosign group {group}", key.name()),
                _ => "this node takes no more checkpoints with that key; it remembers the log's last one".to_owned(),
            };
            Ok(Report::new(api.post(&format!("{path}/remove"), &body).await?, human))
        }
        WitnessCommand::Key { group } => {
            let key = match group {
                Some(group) => log_key(api, &group).await?,
                None => own_key(api).await?,
            };
            Ok(Report::new(json!({ "key": key }), inline(&key)))
        }
        WitnessCommand::Fork { group, number, out } => {
            let proof: Received<ForkProof> =
                api.get(&format!("/api/v1/group/{group}/forks/{number}")).await?;
            std::fs::write(&out, pretty(&proof.json))
                .map_err(|e| CliError::file("write", &out, &e))?;
            let human = format!(
                "wrote {0}; check it with `quorate verify fork {0} --seed SEED`",
                out.display()
            );
            Ok(Report::new(
                json!({ "file": out.display().to_string(), "finding": proof.finding }),
                human,
            ))
        }
    }
}

fn interval(ms: u64) -> String {
    let whole = [(3_600_000, "h"), (60_000, "min"), (1000, "s")]
        .into_iter()
        .find(|(unit, _)| ms.is_multiple_of(*unit));
    let (unit, name) = whole.unwrap_or((1, "ms"));
    format!("{} {name}", ms / unit)
}

/// The path and the body that name who witnesses what.
fn request(pair: &WitnessPair) -> (String, Value) {
    if let Some(key) = &pair.log {
        return (format!("{PATH}/logs"), json!({ "key": key, "origin": pair.origin }));
    }
    let witness = pair.witness.clone().or_else(|| pair.key.as_ref().map(ToString::to_string));
    (PATH.to_owned(), json!({ "group_id": pair.group, "witness_id": witness }))
}

async fn log_key(api: &Api, group: &str) -> Result<String> {
    Ok(api.get::<SignedCheckpoint>(&format!("/api/v1/group/{group}/tlog")).await?.key)
}

async fn own_key(api: &Api) -> Result<String> {
    let key = api.get::<WitnessList>(PATH).await?.key;
    key.ok_or_else(|| CliError::failed("this node cosigns no checkpoints").hint("update the node"))
}

async fn add(api: &Api, pair: &WitnessPair, url: Option<String>, every: u64) -> Result<Report> {
    let (path, mut body) = request(pair);
    let Some(group) = &pair.group else {
        let log: Received<WitnessedLog> = api.post(&path, &body).await?;
        let human = format!(
            "this node cosigns the checkpoints of {}\nits key: {}\nits URL: {}{PATH}",
            inline(&log.origin),
            inline(&own_key(api).await?),
            api.url()
        );
        return Ok(Report::new(log.json, human));
    };
    (body["every_ms"], body["url"]) = (every.into(), url.into());
    let (added, every) = (api.post(&path, &body).await?, interval(every));
    let human = match &pair.witness {
        Some(other) => format!(
            "this node records the head of group {group} in group {other}, every {every} while it moves\n\
             `quorate witness list` shows the last record"
        ),
        None => format!(
            "this node asks the server to cosign group {group}, every {every} while it moves\n\
             the server's operator needs this key: {}\n\
             `quorate witness list` shows whether it cosigns",
            inline(&log_key(api, group).await?)
        ),
    };
    Ok(Report::new(added, human))
}

/// The id of a group, or the name in a server's key.
fn name(witness: &Witness) -> &str {
    witness.witness_id.split('+').next().unwrap_or_default()
}

fn list(list: Received<WitnessList>) -> Report {
    let mut rows = table(["group", "witness", "every", "recorded height", "age", "state"])
        .with_ids(&["group", "witness"]);
    let mut notes = String::new();
    for witness in &list.witnesses {
        let (group, other, last) = (&witness.group_id, name(witness), witness.last.as_ref());
        if let Some(url) = &witness.url {
            notes +=
                &format!("\n{group}: --key {} --url {}", inline(&witness.witness_id), inline(url));
        }
        let state = witness.failure.as_ref().map_or("works", |failure| {
            notes += &format!("\n{group} in {}: {}", inline(other), inline(&failure.message));
            &failure.reason
        });
        let height = or_blank(last.map(|last| last.height));
        let age = or_blank(last.map(|last| duration(last.age_seconds)));
        rows.add_row([group.as_str(), other, &interval(witness.every_ms), &height, &age, state]);
    }
    let mut human = if rows.is_empty() {
        "this node records no group; `quorate witness add GROUP --in OTHER` begins".to_owned()
    } else {
        format!("{rows}{notes}")
    };
    for WitnessedLog { origin, keys, last } in &list.logs {
        human += &format!("\n\nlog {}: ", inline(origin));
        human += &last.as_ref().map_or("nothing cosigned yet".to_owned(), |last| {
            format!("size {} cosigned {} ago", last.size, duration(last.age_seconds))
        });
        human.extend(keys.iter().map(|key| format!("\n  --log {}", inline(key))));
        if keys.is_empty() {
            human +=
                "\n  not served: its keys were removed, or the node was restored from a backup";
        }
    }
    Report::new(list.json, human)
}

/// The lines of `group status` about the group's witnesses and forks. Each begins with a line break.
pub fn status_lines(status: &GroupStatus) -> String {
    let (mut lines, group) = (String::new(), &status.group_id);
    for witness in &status.witnesses {
        lines += &format!("\nwitness {}: ", inline(name(witness)));
        lines += &match &witness.last {
            None => "no record yet".to_owned(),
            Some(last) => {
                format!("height {} recorded {} ago", last.height, duration(last.age_seconds))
            }
        };
        if let Some(failure) = &witness.failure {
            lines += &format!("\n  fails: {}", inline(&failure.message));
        }
    }
    for FoundFork { number, found, height, signed_both, .. } in &status.forks {
        lines +=
            &format!("\n\nFORK: the group has two histories at height {height}, found at {found}");
        for signer in signed_both {
            lines += &format!("\n  signed both: {}", signer.escape_debug());
        }
        lines += &format!(
            "\n  save the proof: quorate witness fork {group} --number {number} --out fork.json"
        );
    }
    lines
}
