//! Compares the blocks that a copy has read with those of the node.
//!
//! A group that is restored from a backup, or recovered from an old ledger, gives the numbers of lost blocks to
//! new ones.

use quorate_client::Api;
use quorate_client::stream::StreamEvent;
use serde_json::json;

use super::position::{Mark, Position, offset_of};
use crate::args::{Selection, SinkArgs};
use crate::commands::stream::follower::{Follower, is_behind};
use crate::error::{CliError, Result};
use crate::output::print_note;

fn blocks() -> Selection {
    Selection { kinds: vec!["block".to_owned()], once: true, ..Selection::default() }
}

/// The heartbeat that opens a stream; `None` from nodes of releases that send none.
async fn opening(api: &Api, group: &str, from: String) -> Result<Option<StreamEvent>> {
    let first = Follower::new(api, group, from, &blocks()).await?.next().await?;
    Ok(first.filter(|event| event.kind == "heartbeat"))
}

/// The offset that `latest` stands for now, if the node tells it.
pub async fn latest(api: &Api, group: &str) -> Result<Option<String>> {
    Ok(opening(api, group, "latest".to_owned()).await?.and_then(|event| event.offset))
}

/// The `rewind` event that takes a copy back to a block that it shares with the node. `None` if no
/// block of the node contradicts the copy: a node with a shorter ledger may just be catching up.
///
/// # Errors
/// If the node does not answer, or has another history and no block of the copy. `another_copy` is the advice then.
pub async fn rewind(
    api: &Api,
    args: &SinkArgs,
    position: &Position,
    another_copy: &str,
) -> Result<Option<StreamEvent>> {
    let (mut replaced, mut common) = (None, None);
    for mark in position.marks.iter().rev() {
        // A copy can go back to block 0 only if the node still has block 1.
        let hash = match opening(api, &args.group, mark.block.max(1).to_string()).await {
            Err(error) if is_behind(&error) => continue,
            other => other?.and_then(|event| event.hash),
        };
        if hash.is_none() {
            break;
        }
        if mark.block == 0 || hash == mark.hash {
            common = Some(mark);
            break;
        }
        replaced = Some(mark);
    }
    let Some(replaced) = replaced else { return Ok(None) };
    let found = format!(
        "the node has another history: its block {} is not the one that was copied",
        replaced.block
    );
    let Some(common) = common else {
        return Err(CliError::failed(format!(
            "{found}, and the copy knows no earlier block that the node has"
        ))
        .hint(format!("name a node with the whole ledger with --api URL, or {another_copy}")));
    };
    if args.selection.seed.is_some() {
        verify_replacement(api, args, replaced).await?;
    }
    print_note(&format!("{found}; going back from {} to block {}", position.offset, common.block));
    Ok(Some(StreamEvent {
        offset: Some(common.block.to_string()),
        hash: common.hash.clone(),
        kind: "rewind".to_owned(),
        data: json!({ "from": position.offset.to_string() }).to_string(),
    }))
}

/// Checks that the producers have signed another block in place of a mark's, so that a node alone cannot make a
/// copy withdraw events.
async fn verify_replacement(api: &Api, args: &SinkArgs, mark: &Mark) -> Result<()> {
    let selection = Selection { seed: args.selection.seed.clone(), ..blocks() };
    let mut follower =
        Follower::new(api, &args.group, (mark.block - 1).to_string(), &selection).await?;
    while let Some(event) = follower.next().await? {
        let is_at_mark = offset_of(&event).is_some_and(|offset| offset.block == mark.block);
        match event.kind.as_str() {
            "heartbeat" => {}
            "block" if is_at_mark && event.hash != mark.hash => return Ok(()),
            _ => break,
        }
    }
    Err(CliError::failed(format!(
        "the node claims another block {}, and does not prove it",
        mark.block
    ))
    .hint("name another node with --api URL"))
}
