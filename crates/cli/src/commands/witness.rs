//! `quorate witness`: which groups a node records in which others, and the forks that it has found.

use quorate_client::Api;
use quorate_client::answers::Received;
use quorate_client::answers::own::{ForkProof, FoundFork, GroupStatus, WitnessList};
use serde_json::json;

use super::standing::duration;
use crate::args::{WitnessCommand, WitnessPair};
use crate::error::{CliError, Result};
use crate::output::{Report, inline, or_blank, pretty, table};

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

fn list(list: Received<WitnessList>) -> Report {
    let mut rows = table(["group", "witness", "every", "recorded height", "age", "state"])
        .with_ids(&["group", "witness"]);
    let mut failures = String::new();
    for witness in &list.witnesses {
        let (group, other, last) = (&witness.group_id, &witness.witness_id, witness.last.as_ref());
        let state = witness.failure.as_ref().map_or("works", |failure| {
            failures += &format!("\n{group} in {other}: {}", inline(&failure.message));
            &failure.reason
        });
        let height = or_blank(last.map(|last| last.height));
        let age = or_blank(last.map(|last| duration(last.age_seconds)));
        rows.add_row([group.as_str(), other, &interval(witness.every_ms), &height, &age, state]);
    }
    let human = if rows.is_empty() {
        "this node records no group; `quorate witness add GROUP --in OTHER` begins".to_owned()
    } else {
        format!("{rows}{failures}")
    };
    Report::new(list.json, human)
}

/// The lines of `group status` about the group's witnesses and forks. Each begins with a line break.
pub fn status_lines(status: &GroupStatus) -> String {
    let (mut lines, group) = (String::new(), &status.group_id);
    for witness in &status.witnesses {
        lines += &format!("\nwitness {}: ", witness.witness_id);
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
