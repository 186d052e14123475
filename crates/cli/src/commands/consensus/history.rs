//! `quorate consensus history`: when the producers of a group changed, and who came and went.

use std::collections::BTreeMap;

use quorate_client::Api;
use quorate_client::answers::quorum::ChangeProof;
use quorate_client::at::format_time;
use quorate_ledger::chain::view_chain::{Link, ViewChain};
use serde::Serialize;

use super::unanswered;
use crate::commands::names;
use crate::error::Result;
use crate::output::{Report, inline, or_blank, table};

#[derive(Serialize)]
struct History {
    proofs: Vec<ChangeProof>,
    changes: Vec<Change>,
}

/// A request of the owner, or an election by the committee of a `bft` group.
#[derive(Default, Serialize)]
struct Change {
    /// `None` for an election.
    nonce: Option<u64>,
    req_id: Option<String>,
    result: String,
    /// The block that records it, and that block's time; `None` if the node cannot tell.
    block: Option<u64>,
    time: Option<String>,
    /// The producers that it lists, and how many participants have answered the owner.
    producers: Vec<String>,
    answered: Option<usize>,
    came: Vec<String>,
    went: Vec<String>,
}

pub async fn run(api: &Api, group: &str) -> Result<Report> {
    let proofs = api.proofs(group).await?;
    let chain = match api.views(group).await {
        Ok(views) => Some(views.encoded.decode("encoded")?),
        // The view chain holds the group's key, which not every token may read.
        Err(error) if error.status() == Some(403) => None,
        Err(error) => return Err(error.into()),
    };
    let (blocks, mut elections) = chain.as_ref().map(read_chain).unwrap_or_default();
    let (mut changes, mut silent) = (Vec::new(), String::new());
    for proof in &proofs {
        let req = proof.req.clone().unwrap_or_default();
        let nonce = req.nonce;
        let recorded = match blocks.get(&nonce) {
            Some(block) => Some(*block),
            None => block_of(api, group, proof).await,
        };
        let block = recorded.map(|(block, _)| block);
        changes.extend(
            elections.drain(..elections.partition_point(|election| election.block < block)),
        );
        changes.push(Change {
            nonce: Some(nonce),
            req_id: Some(inline(&req.req_id)),
            result: proof.result.clone(),
            block,
            time: recorded.map(|(_, time)| format_time(time)),
            producers: req.producer_pubkey_list,
            answered: Some(proof.repononsed_producer.len()),
            ..Change::default()
        });
        let missing = unanswered(proof);
        if !missing.is_empty() {
            silent.push_str(&format!("\nchange {nonce}{missing}"));
        }
    }
    changes.append(&mut elections);
    compare(&mut changes);
    let human = names::in_text(&names::fetch(api, group).await, &(render(&changes) + &silent));
    Ok(Report::of(&History { proofs, changes }, human))
}

/// The number and time of the block of each successful request by its nonce, and all elections.
fn read_chain(chain: &ViewChain) -> (BTreeMap<u64, (u64, i64)>, Vec<Change>) {
    let mut blocks = BTreeMap::from([(0, (0, chain.genesis.genesis.timestamp))]);
    let mut elections = Vec::new();
    for link in &chain.links {
        let (block, time) = (link.header().id.0, link.header().timestamp);
        match link {
            Link::Change(change) => {
                blocks.extend(change.bundle.req.as_ref().map(|req| (req.nonce, (block, time))));
            }
            Link::Succession(election) => elections.push(Change {
                result: "ELECTED".to_owned(),
                block: Some(block),
                time: Some(format_time(time)),
                producers: election.view.producers.iter().map(|p| p.member.to_string()).collect(),
                ..Change::default()
            }),
        }
    }
    (blocks, elections)
}

/// The number and time of the block that records a failed request, unless the node has pruned it.
async fn block_of(api: &Api, group: &str, proof: &ChangeProof) -> Option<(u64, i64)> {
    let header = api.receipt(group, proof.trx_id.as_ref()?).await.ok()?.receipt.header;
    Some((header.id.0, header.timestamp))
}

/// Fills in who came and went, and drops the elections that have kept all producers.
fn compare(changes: &mut Vec<Change>) {
    let without = |all: &[String], some: &[String]| -> Vec<String> {
        all.iter().filter(|key| !some.contains(key)).cloned().collect()
    };
    let mut before = Vec::new();
    changes.retain_mut(|change| {
        if matches!(change.result.as_str(), "SUCCESS" | "ELECTED") {
            change.came = without(&change.producers, &before);
            change.went = without(&before, &change.producers);
            before.clone_from(&change.producers);
        }
        change.nonce.is_some() || !change.came.is_empty() || !change.went.is_empty()
    });
}

/// A table of the changes, and below it a line for each producer that came or went.
fn render(changes: &[Change]) -> String {
    let mut rows = table(["nonce", "result", "request", "producers", "answered", "time"])
        .with_ids(&["request"])
        .with_times(&["time"]);
    let mut moves = String::new();
    for change in changes {
        let nonce = or_blank(change.nonce);
        let when = change.time.clone().unwrap_or_else(|| format!("change {nonce}"));
        rows.add_row([
            nonce,
            inline(&change.result),
            or_blank(change.req_id.as_ref()),
            change.producers.len().to_string(),
            or_blank(change.answered),
            or_blank(change.time.as_ref()),
        ]);
        for (verb, keys) in [("went", &change.went), ("came", &change.came)] {
            moves.extend(keys.iter().map(|key| format!("\n{when}  {verb}  {key}")));
        }
    }
    format!("{rows}{moves}")
}
