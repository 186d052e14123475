//! `quorate block`.

use quorate_client::Api;

use super::trx::write_json;
use super::verify::block_bundle;
use crate::args::BlockCommand;
use crate::error::{CliError, Result};
use crate::output::Report;

pub async fn run(api: &Api, command: BlockCommand) -> Result<Report> {
    let BlockCommand::Get { group, block, bundle } = command;
    let Some(value) = api.block(&group, block).await? else {
        let first = first_block(api, &group).await;
        return Err(if block < first {
            CliError::failed(format!(
                "this node's ledger of group {group} begins with block {first}"
            ))
            .hint(format!("another node or the archive has block {block}"))
        } else {
            CliError::failed(format!("there is no block {block} in group {group} yet"))
                .hint("`quorate group list` shows the last block of each group")
        });
    };
    if let Some(path) = bundle {
        write_json(&path, &block_bundle(api, &group, block).await?)?;
    }
    Ok(Report::plain(value))
}

/// The first block in the node's ledger; 0 if the node does not report it. It is above 1 if the
/// node has pruned the group or has joined with a state.
pub async fn first_block(api: &Api, group: &str) -> u64 {
    api.own(group, "status").await.unwrap_or_default()["first"].as_u64().unwrap_or_default()
}
