//! `quorate block`.

use quorate_client::Api;
use quorate_client::answers::ledger::CertifiedBlock;
use quorate_client::calls::ledger::Claimed;
use quorate_ledger::proofs::{BlockFile, ViewsFile};

use super::{proof_file, sealed_block};
use crate::args::BlockCommand;
use crate::error::{CliError, Result};
use crate::output::Report;

pub async fn run(api: &Api, command: BlockCommand) -> Result<Report> {
    let BlockCommand::Get { group, block, bundle, proof } = command;
    let Some(found) = api.block(&group, block).await? else {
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
        if block == 0 {
            return Err(of_genesis());
        }
        let older = async || block_file(api, &group, block).await;
        let mut file =
            proof_file::fetch(api, &group, (Claimed::Block(block), proof), older).await?;
        // A file for an anchor is for a stranger, and stays small.
        if proof.anchor.is_none() && !proof_file::has_key(&file) {
            sealed_block::add(api, &group, block, &mut file).await?;
        }
        proof_file::write(&path, &file)?;
    }
    Ok(Report::plain(found.json))
}

fn of_genesis() -> CliError {
    CliError::usage("block 0 is the genesis block: the seed alone proves it")
        .hint("`quorate seed inspect URL` checks it")
}

/// The part of a proof file that leads back to the seed.
pub(super) async fn views_file(api: &Api, group: &str) -> Result<ViewsFile> {
    Ok(ViewsFile { group_id: Some(group.to_owned()), views: api.views(group).await?.encoded })
}

/// A block with its trxs and the view chain, for `verify block`.
///
/// # Errors
/// If `block` is 0, or the node does not return the block or the views.
pub async fn block_file(api: &Api, group: &str, block: u64) -> Result<BlockFile> {
    if block == 0 {
        return Err(of_genesis());
    }
    let CertifiedBlock { block, certificate } = api.certified(group, block).await?;
    Ok(BlockFile { chain: views_file(api, group).await?, block, certificate })
}

/// The first block in the node's ledger; 0 if the node does not report it. It is above 1 if the
/// node has pruned the group or has joined with a state.
pub async fn first_block(api: &Api, group: &str) -> u64 {
    api.status(group).await.ok().and_then(|status| Some(status.blocks()?.first)).unwrap_or_default()
}
