//! Measures what members that only read cost the partners' lines.

use quorate_cli::cluster::Role;
use quorate_cli::error::Result;
use quorate_client::answers::consortium::MemberRole;

use super::subject::{COMMITTED, put};
use crate::bench::generator::{Load, Window};
use crate::bench::subject::network::{PATIENCE, POLL, Site};
use crate::bench::subject::poll;
use crate::bench::traffic::SentBytes;
use crate::bench::workload::maps::Writes;

/// The requests of each measurement, and the writes in each.
const LOAD: (u64, usize) = (40, 100);
const CALLERS: usize = 4;

/// For each of these ascending numbers of readers, the bytes that a partner sends for a write in bulk.
pub async fn bytes_for_a_write(partners: usize, readers: [usize; 2]) -> Result<Vec<f64>> {
    let mut network = Site { groups: 0, ..Site::new("bft", partners) }.start().await?;
    let (firms, target) = (network.found().await?, network.target());
    let (mut admitted, mut results) = (Vec::new(), Vec::new());
    for count in readers {
        while admitted.len() < count {
            let name = format!("u{}", admitted.len() + 1);
            network.cluster.spawn(&name, Role::User)?;
            network.cluster.ready().await?;
            let node = network.cluster.node(&name).api();
            firms.admit_as(MemberRole::Reader, &node, &name).await?;
            admitted.push(node);
        }
        let before = SentBytes::so_far(&network.cluster).await?;
        let writes = Writes::new(&firms.id, LOAD.1, &put);
        let writes = Writes { independent: true, query: COMMITTED, ..writes };
        let workload = writes.each(0..LOAD.0 * LOAD.1 as u64);
        let load = Load::closed(target.clone(), CALLERS, Window::Whole);
        let written = load.run(&workload).await?.acknowledged;
        let head = network.idle().await?;
        for reader in &admitted {
            let has_all = async || Ok((reader.status(&firms.id).await?.head >= head).then_some(()));
            poll(POLL, PATIENCE, "a reader is missing the last block", has_all).await?;
        }
        let sent = SentBytes::so_far(&network.cluster).await?.of_first(partners);
        results.push((sent - before.of_first(partners)) as f64 / written as f64 / partners as f64);
    }
    network.cluster.stop().await?;
    Ok(results)
}
