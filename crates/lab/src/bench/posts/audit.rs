//! Takes the figures of a load from the verified ledger.

use std::collections::HashMap;

use quorate_cli::cluster::Group;
use quorate_cli::commands::seed;
use quorate_cli::error::{CliError, Result};
use quorate_ledger::proofs::{BlockFile, ReceiptFile, ViewsFile};
use tokio::time::Instant;
use uuid::Uuid;

use super::Figures;
use super::load::Run;
use crate::bench::figures::failed;

/// One receipt is checked for so many posts.
const RECEIPT_EVERY: usize = 1000;

/// Verifies each block of the load with the seed alone, and finds each acknowledged post there.
pub async fn figures(group: &Group, run: Run, size: usize) -> Result<Figures> {
    let Run { acknowledged, seen, measured, usage: [before, after] } = run;
    let (api, trust) = (&group.members[group.members.len() - 1].api, seed::trust(&group.seed)?);
    let chain = ViewsFile { group_id: None, views: api.views(&group.id).await?.encoded };
    let ids = || acknowledged.iter().flat_map(|(at, ids)| ids.iter().map(|id| (*id, *at)));
    let mut missing: HashMap<Uuid, Instant> = ids().collect();
    let (posts, mut waits) = (missing.len() as f64, Vec::new());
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
                waits.extend(waited);
            }
        }
    }
    if !missing.is_empty() {
        let lost = missing.len();
        return Err(CliError::failed(format!("the ledger lacks {lost} acknowledged posts")));
    }
    let mut receipts = 0.0;
    for (id, _) in ids().step_by(RECEIPT_EVERY) {
        let receipt = api.receipt(&group.id, &id.to_string()).await?.encoded;
        let (chain, trx_id) = (chain.clone(), Some(id.to_string()));
        let file = ReceiptFile { chain, trx_id, receipt, ..ReceiptFile::default() };
        file.check(&trust).map_err(failed)?;
        receipts += 1.0;
    }
    waits.sort_unstable();
    let percentile = |share: usize| {
        waits.get(waits.len() * share / 100).map_or(0.0, |wait| wait.as_secs_f64() * 1e3)
    };
    let handled = posts * group.members.len() as f64;
    Ok(Figures {
        per_second: waits.len() as f64 / (measured.end - measured.start).as_secs_f64(),
        p50_ms: percentile(50),
        p99_ms: percentile(99),
        cpu_us: 1e6 * (after.cpu_seconds - before.cpu_seconds) / handled,
        written: (after.written - before.written) as f64 / handled / size as f64,
        sent: (after.sent - before.sent) as f64 / handled / size as f64,
        posts,
        receipts,
    })
}
