//! `quorate group`.

use quorate_client::Api;
use serde_json::{Value, json};

use crate::args::GroupCommand;
use crate::commands::{checkpoint, consensus, join, leave, peer, standing, users};
use crate::error::{CliError, Result};
use crate::output::{Report, plain, show, table, text};

pub async fn run(api: &Api, command: GroupCommand) -> Result<Report> {
    match command {
        GroupCommand::Create { name, app_key, consensus, private, no_chain_url, block_format } => {
            let mut body = json!({
                "group_name": name,
                "consensus_type": consensus,
                "encryption_type": if private { "private" } else { "public" },
                "app_key": app_key,
                "include_chain_url": !no_chain_url,
            });
            if let Some(format) = block_format {
                body["block_format"] = format.into();
            }
            let created: Value = api.post("/api/v1/group", &body).await?;
            let group = text(&created, "group_id");
            let mut human = format!(
                "created group {group}\n\nothers join with\n  quorate group join '{}'",
                text(&created, "seed"),
            );
            if consensus == "poa" {
                human += "\n\nthe group is ordered by poa, in epochs of 500 ms and without a leader; other kinds are\n  \
                          --consensus bft    a leader orders each write at once: for a database of several parties\n  \
                          --consensus cft    the fastest, for the nodes of one operator";
            }
            if private {
                human += &format!(
                    "\n\nthey ask to read posts with\n  quorate announce {group} --as user\n\
                     and you let them with\n  quorate group user add {group} KEY"
                );
            }
            Ok(Report::new(created, human))
        }
        GroupCommand::Join { seed, from_checkpoint } => {
            join::run(api, &seed, from_checkpoint).await
        }
        GroupCommand::Seed { group, no_chain_url } => {
            let seed = api.seed(&group, !no_chain_url).await?;
            let human = text(&seed, "seed").to_owned();
            Ok(Report::new(seed, human))
        }
        GroupCommand::List => list(api).await,
        GroupCommand::Status { group, check, strict } => status(api, &group, check, strict).await,
        GroupCommand::User(command) => users::run(api, command).await,
        GroupCommand::Upgrade { group } => consensus::upgrade(api, &group).await,
        GroupCommand::Checkpoint { group, out } => checkpoint::download(api, &group, &out).await,
        GroupCommand::Prune { group } => {
            let pruned = api.prune_group(&group).await?;
            let first = show(&pruned, "first");
            let human = format!("the ledger on this node begins with block {first} now");
            Ok(Report::new(pruned, human))
        }
        GroupCommand::Leave { group, clear, yes } => leave::run(api, &group, clear, yes).await,
    }
}

async fn status(api: &Api, group: &str, check: bool, strict: bool) -> Result<Report> {
    let status = api.status(group).await?;
    let health = standing::health(&status);
    let mut absent = peer::absent(api).await;
    if let Some(absent) = &mut absent {
        absent.retain(|member| member.group_id == status.group_id);
    }
    let human = standing::status(&status, &health, absent.as_deref().unwrap_or_default());
    let fails = (check && !health.works) || (strict && health.state != "ok");
    let mut status = status.json;
    (status["works"], status["unreachable"]) = (json!(health.works), json!(absent));
    if status["health"].is_null() {
        status["health"] = json!(health);
    }
    if fails {
        return Err(CliError::failed(human).with(status));
    }
    Ok(Report::new(status, human))
}

async fn list(api: &Api) -> Result<Report> {
    let groups = api.groups_value().await?;
    let mut rows =
        table(["group", "name", "kind", "block", "role", "key"]).with_ids(&["group", "key"]);
    let list = groups.get("groups").and_then(Value::as_array);
    for group in list.into_iter().flatten() {
        let owner = text(group, "owner_pubkey") == text(group, "user_pubkey");
        rows.add_row([
            show(group, "group_id"),
            show(group, "group_name"),
            kind(api, group).await,
            show(group, "currt_top_block"),
            if owner { "owner".to_owned() } else { "member".to_owned() },
            show(group, "user_pubkey"),
        ]);
    }
    let human = if rows.is_empty() {
        "no groups yet: `quorate group create --name NAME`, or join one by its seed".to_owned()
    } else {
        rows.to_string()
    };
    let human = human + &unopened(&groups);
    Ok(Report::new(groups, human))
}

/// How a group is ordered now, and whether it is private.
async fn kind(api: &Api, group: &Value) -> String {
    // `consensus_type` is the protocol with which the group began.
    let status = api.own(text(group, "group_id"), "status").await.unwrap_or_default();
    let protocol = status["protocol"].as_str().unwrap_or_else(|| text(group, "consensus_type"));
    let private = text(group, "encryption_type") == "PRIVATE";
    plain(protocol).to_lowercase() + if private { " private" } else { "" }
}

/// Groups that the node could not open, and why.
fn unopened(groups: &Value) -> String {
    let list = groups.get("unopened").and_then(Value::as_array);
    let lines = list.into_iter().flatten().map(|group| {
        format!(
            "\nnot open: {} {}\n  {}\n  mend the cause and `quorate group join SEED`, or `quorate group \
             leave {} --clear`",
            text(group, "group_id"),
            text(group, "group_name"),
            text(group, "reason"),
            text(group, "group_id"),
        )
    });
    lines.collect()
}
