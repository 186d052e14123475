//! `quorate witness`: which groups a node records in which others, and the forks that it has found.

use quorate_client::Api;
use serde_json::{Value, json};

use super::standing::duration;
use crate::args::{WitnessCommand, WitnessPair};
use crate::error::{CliError, Result};
use crate::output::{Report, pretty, show, table};

const PATH: &str = "/api/v1/witnesses";

pub async fn run(api: &Api, command: WitnessCommand) -> Result<Report> {
    match command {
        WitnessCommand::Add { pair: WitnessPair { group, witness }, every } => {
            let body = json!({ "group_id": group, "witness_id": witness, "every_ms": every });
            let human = format!(
                "this node records the head of group {group} in group {witness}, every {} while it moves\n\
                 `quorate witness list` shows the last record",
                interval(every)
            );
            Ok(Report::new(api.post(PATH, &body).await?, human))
        }
        WitnessCommand::List => Ok(list(api.get(PATH).await?)),
        WitnessCommand::Remove(WitnessPair { group, witness }) => {
            let body = json!({ "group_id": group, "witness_id": witness });
            let human = format!(
                "this node no longer records group {group} in group {witness}; the records stay"
            );
            Ok(Report::new(api.post(&format!("{PATH}/remove"), &body).await?, human))
        }
        WitnessCommand::Fork { group, number, out } => {
            let proof = api.own(&group, &format!("forks/{number}")).await?;
            std::fs::write(&out, pretty(&proof)).map_err(|e| CliError::file("write", &out, &e))?;
            let human = format!(
                "wrote {0}; check it with `quorate verify fork {0} --seed SEED`",
                out.display()
            );
            Ok(Report::new(
                json!({ "file": out.display().to_string(), "finding": proof["finding"] }),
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

fn items<'a>(object: &'a Value, field: &str) -> &'a [Value] {
    object[field].as_array().map_or(&[], Vec::as_slice)
}

fn age(witness: &Value) -> String {
    witness["last"]["age_seconds"].as_u64().map(duration).unwrap_or_default()
}

fn list(value: Value) -> Report {
    let mut rows = table(["group", "witness", "every", "recorded height", "age", "state"])
        .with_ids(&["group", "witness"]);
    let mut failures = String::new();
    for witness in items(&value, "witnesses") {
        let (group, other) = (show(witness, "group_id"), show(witness, "witness_id"));
        let state = match &witness["failure"] {
            Value::Null => "works".to_owned(),
            failure => {
                failures += &format!("\n{group} in {other}: {}", show(failure, "message"));
                show(failure, "reason")
            }
        };
        let every = interval(witness["every_ms"].as_u64().unwrap_or_default());
        rows.add_row([group, other, every, show(&witness["last"], "height"), age(witness), state]);
    }
    let human = if rows.is_empty() {
        "this node records no group; `quorate witness add GROUP --in OTHER` begins".to_owned()
    } else {
        format!("{rows}{failures}")
    };
    Report::new(value, human)
}

/// The lines of `group status` about the group's witnesses and forks. Each begins with a line break.
pub fn status_lines(status: &Value) -> String {
    let mut lines = String::new();
    for witness in items(status, "witnesses") {
        lines += &format!("\nwitness {}: ", show(witness, "witness_id"));
        lines += &match &witness["last"] {
            Value::Null => "no record yet".to_owned(),
            last => format!("height {} recorded {} ago", show(last, "height"), age(witness)),
        };
        if witness["failure"].is_object() {
            lines += &format!("\n  fails: {}", show(&witness["failure"], "message"));
        }
    }
    for fork in items(status, "forks") {
        let (height, found) = (show(fork, "height"), show(fork, "found"));
        lines +=
            &format!("\n\nFORK: the group has two histories at height {height}, found at {found}");
        for signer in items(fork, "signed_both").iter().filter_map(Value::as_str) {
            lines += &format!("\n  signed both: {}", signer.escape_debug());
        }
        let (group, number) = (show(status, "group_id"), show(fork, "number"));
        lines += &format!(
            "\n  save the proof: quorate witness fork {group} --number {number} --out fork.json"
        );
    }
    lines
}
