//! Takes the figures of a load from the verified ledger.

use std::collections::HashMap;

use quorate_cli::cluster::Group;
use quorate_cli::commands::seed;
use quorate_cli::error::Result;
use quorate_ledger::proofs::{BlockFile, ReceiptFile, ViewsFile};
use tokio::time::Instant;
use uuid::Uuid;

use super::Figures;
use super::load::{Load, Pace, Run};
use crate::bench::figures::failed;

/// One receipt is checked for so many posts.
const RECEIPT_EVERY: usize = 1000;

/// Verifies each block of the load with the seed alone, and finds each acknowledged post there.
pub async fn figures(group: &Group, load: &Load, run: Run) -> Result<Figures> {
    let Run { acknowledged, seen, measured, usage } = run;
    let (api, trust) = (&group.members[group.members.len() - 1].api, seed::trust(&group.seed)?);
    let chain = ViewsFile { group_id: None, views: api.views(&group.id).await?.encoded };
    let ids = || acknowledged.iter().flat_map(|(at, ids)| ids.iter().map(|id| (*id, *at)));
    let mut missing: HashMap<Uuid, Instant> = ids().collect();
    let (posts, mut waits, mut ordered) = (missing.len() * load.requests.per_id(), Vec::new(), 0);
    for pair in seen.windows(2) {
        for id in pair[0].head + 1..=pair[1].head {
            let served = api.certified(&group.id, id).await?;
            let file = BlockFile {
                chain: chain.clone(),
                block: served.block,
                certificate: served.certificate,
            };
            let block = file.check(&trust).map_err(failed)?.block;
            let sent = block.items().filter_map(|item| missing.remove(&item.id.0));
            let waited =
                Vec::from_iter(sent.map(|sent| pair[1].at.saturating_duration_since(sent)));
            if measured.contains(&pair[1].at) {
                ordered += waited.len() * load.requests.per_id();
            }
            // The posts that are still under way at the end count, as they may be the slowest.
            if pair[1].at >= measured.start {
                waits.extend(waited);
            }
        }
    }
    let mut receipts = 0;
    for (id, _) in ids().filter(|(id, _)| !missing.contains_key(id)).step_by(RECEIPT_EVERY) {
        let receipt = api.receipt(&group.id, &id.to_string()).await?.encoded;
        let (chain, trx_id) = (chain.clone(), Some(id.to_string()));
        let file = ReceiptFile { chain, trx_id, receipt, ..ReceiptFile::default() };
        file.check(&trust).map_err(failed)?;
        receipts += 1;
    }
    waits.sort_unstable();
    let percentile = |share: usize| {
        waits.get(waits.len() * share / 100).map_or(0.0, |wait| wait.as_secs_f64() * 1e3)
    };
    let handled = (posts * group.members.len()) as f64;
    Ok(Figures {
        under_way: if let Pace::UnderWay(most) = load.pace { Some(most) } else { None },
        per_second: ordered as f64 / load.length.as_secs_f64(),
        p50_ms: percentile(50),
        p99_ms: percentile(99),
        cpu_us: 1e6 * usage.cpu_seconds / handled,
        passed: usage.passed as f64 / handled,
        written: usage.written as f64 / handled,
        sent: usage.sent as f64 / handled,
        posts,
        lost: missing.len(),
        receipts,
        ..Figures::default()
    })
}
