//! `quorate group`.

use quorate_client::Api;
use quorate_client::answers::quorum::{CreatedGroup, GroupInfo, UnopenedGroup};
use quorate_ledger::format::Format;
use serde_json::json;

use crate::args::GroupCommand;
use crate::commands::{checkpoint, consensus, join, leave, peer, standing, users};
use crate::error::{CliError, Result};
use crate::output::{Report, inline, plain, print_note, table};

pub async fn run(api: &Api, command: GroupCommand) -> Result<Report> {
    match command {
        GroupCommand::Create { name, app_key, consensus, private, no_chain_url, block_format } => {
            let body = json!({
                "group_name": name,
                "consensus_type": consensus,
                "encryption_type": if private { "private" } else { "public" },
                "app_key": app_key,
                "include_chain_url": !no_chain_url,
                "block_format": block_format,
            });
            let created: CreatedGroup = api.post("/api/v1/group", &body).await?;
            let CreatedGroup { group_id: group, seed, .. } = &created;
            let mut human =
                format!("created group {group}\n\nothers join with\n  quorate group join '{seed}'");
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
            Ok(Report::new(json!(created), human))
        }
        GroupCommand::Join { seed, from_checkpoint } => {
            join::run(api, &seed, from_checkpoint).await
        }
        GroupCommand::Seed { group, no_chain_url } => {
            let seed = api.seed(&group, !no_chain_url).await?;
            Ok(Report::new(json!(seed), seed.seed))
        }
        GroupCommand::Anchor { group } => anchor(api, &group).await,
        GroupCommand::List => list(api).await,
        GroupCommand::Status { group, check, strict } => status(api, &group, check, strict).await,
        GroupCommand::User(command) => users::run(api, command).await,
        GroupCommand::Upgrade { group, block_format, blank_up_to } => {
            consensus::upgrade(api, &group, block_format, blank_up_to).await
        }
        GroupCommand::Checkpoint { group, out } => checkpoint::download(api, &group, &out).await,
        GroupCommand::Prune { group } => {
            let pruned = api.prune_group(&group).await?;
            let human = format!("the ledger on this node begins with block {} now", pruned.first);
            Ok(Report::new(json!(pruned), human))
        }
        GroupCommand::Leave { group, clear, yes } => leave::run(api, &group, clear, yes).await,
    }
}

/// Prints only the anchor on standard output, so that scripts can take it.
async fn anchor(api: &Api, group: &str) -> Result<Report> {
    let found = api.anchor(group).await.map_err(|error| match error.status() {
        Some(404) => CliError::from(error).hint("anchors need a node of release 0.4 or later"),
        _ => error.into(),
    })?;
    match found.format.map(Format) {
        Some(_) if found.producers == 1 => print_note(
            "warning: the group has one producer, which alone can sign any later history for this anchor",
        ),
        Some(format) if !format.has_history() && found.producers < 4 => print_note(&format!(
            "warning: in block format {format} one of the {} producers alone can sign a block. After `quorate group \
             upgrade {group}` all of them must",
            found.producers
        )),
        _ => {}
    }
    Ok(Report::new(json!(found), found.anchor.to_string()))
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
    let groups = api.groups().await?;
    let mut rows =
        table(["group", "name", "kind", "block", "role", "key"]).with_ids(&["group", "key"]);
    for group in &groups.groups {
        rows.add_row([
            group.group_id.clone(),
            inline(&group.group_name),
            kind(api, group).await,
            group.currt_top_block.to_string(),
            if group.owner_pubkey == group.user_pubkey { "owner" } else { "member" }.to_owned(),
            group.user_pubkey.clone(),
        ]);
    }
    let human = if rows.is_empty() {
        "no groups yet: `quorate group create --name NAME`, or join one by its seed".to_owned()
    } else {
        rows.to_string()
    };
    let unopened: String = groups.unopened.iter().map(unopened).collect();
    Ok(Report::new(groups.json, human + &unopened))
}

/// How a group is ordered now, and whether it is private.
async fn kind(api: &Api, group: &GroupInfo) -> String {
    // `consensus_type` is the protocol with which the group began.
    let status = api.status(&group.group_id).await.ok();
    let protocol = status.as_ref().and_then(|status| status.blocks()?.protocol.as_ref());
    let private = group.encryption_type == "PRIVATE";
    plain(protocol.unwrap_or(&group.consensus_type)).to_lowercase()
        + if private { " private" } else { "" }
}

/// A group that the node could not open, and why.
fn unopened(UnopenedGroup { group_id, group_name, reason, .. }: &UnopenedGroup) -> String {
    format!(
        "\nnot open: {group_id} {}\n  {reason}\n  mend the cause and `quorate group join SEED`, or `quorate \
         group leave {group_id} --clear`",
        group_name.as_deref().unwrap_or_default(),
    )
}
