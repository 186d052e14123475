//! `quorate block`.

use quorate_client::Api;
use quorate_client::answers::ledger::CertifiedBlock;
use quorate_client::answers::quorum::ShownBlock;
use quorate_client::calls::ledger::Claimed;
use quorate_ledger::chain::anchor::Anchor;
use quorate_ledger::chain::block::{Block, BlockInfo};
use quorate_ledger::encoding::proto::ProtoBlock;
use quorate_ledger::proofs::anchored::Facts;
use quorate_ledger::proofs::{BlockFile, ViewsFile};
use serde::Serialize;
use serde_json::Value;

use super::verified::{self, Checked, Verified};
use super::{proof_file, sealed_block};
use crate::args::BlockCommand;
use crate::error::{CliError, Result};
use crate::output::{Report, to_json};

pub async fn run(api: &Api, command: BlockCommand) -> Result<Report> {
    let BlockCommand::Get { group, block, bundle, proof } = command;
    let Some(found) = api.block(&group, block).await? else {
        let first = first_block(api, &group).await;
        return Err(if block < first {
            CliError::failed(format!(
                "this node's ledger of group {group} begins with block {first}"
            ))
            .hint(format!("get block {block} from another node or from the archive"))
        } else {
            CliError::failed(format!("there is no block {block} in group {group} yet"))
                .hint("`quorate group list` shows the last block of each group")
        });
    };
    if let Some(path) = bundle {
        if block == 0 {
            return Err(of_genesis());
        }
        let mut file = proof_file::fetch(api, &group, Claimed::Block(block), proof).await?;
        // A file for an anchor is for a stranger, and stays small.
        if let Some(anchor) = proof.anchor {
            let report = proved(api, (&group, block), found.answer, (&file, anchor)).await?;
            super::trx::write_json(&path, &file)?;
            return Ok(report);
        }
        sealed_block::add(api, &group, block, &mut file).await?;
        super::trx::write_json(&path, &file)?;
    }
    Ok(Report::plain(found.json))
}

/// A block as the node shows it, after a check from an anchor.
#[derive(Serialize)]
struct ProvedBlock {
    #[serde(flatten)]
    block: ShownBlock,
    #[serde(flatten)]
    verified: Verified,
    /// The proof leads to the block's hash, and often without the block's own certificate.
    unproved: [&'static str; 3],
}

/// Reports the block that a file proves. Of `shown` it takes only the fields about the certificate.
async fn proved(
    api: &Api,
    (group, id): (&str, u64),
    shown: ShownBlock,
    (file, anchor): (&Value, Anchor),
) -> Result<Report> {
    let Checked { block: header, standing, facts } =
        verified::check(api, file, anchor, None).await?;
    if header.id.0 != id || !matches!(facts, Facts::Block) {
        return Err(verified::other_proof());
    }
    let whole = api.certified(group, id).await?;
    let block: Block = whole.block.decode("block").map_err(verified::refused)?;
    if block.header != header || !block.body_fits() {
        return Err(CliError::failed("the block that the node returned does not match its proof")
            .hint("try another node with --api URL"));
    }
    let certificate = whole.certificate.decode("certificate").map_err(verified::refused)?;
    let proved = ProtoBlock {
        group_id: header.group.to_string(),
        block_id: id,
        epoch: header.epoch.0,
        prev_hash: header.previous.0.to_vec(),
        trxs: block.items().map(|item| item.stored_trx().into_owned()).collect(),
        time_stamp: header.timestamp,
        block_hash: header.hash().0.to_vec(),
        producer_pubkey: shown.block.producer_pubkey,
        producer_sign: shown.block.producer_sign,
    };
    Ok(Report::plain(to_json(&ProvedBlock {
        block: ShownBlock { block: proved, info: Some(BlockInfo::new(&header, &certificate)) },
        verified: Verified::of(id, standing),
        unproved: ["ProducerPubkey", "ProducerSign", "Quorate.certificate"],
    })))
}

fn of_genesis() -> CliError {
    CliError::usage("block 0 is the genesis block: it needs no proof other than the group's seed")
        .hint("`quorate seed inspect URL` verifies the seed")
}

/// The part of a proof file that leads back to the seed.
async fn views_file(api: &Api, group: &str) -> Result<ViewsFile> {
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
