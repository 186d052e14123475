//! Measures the proof of a map in the past, whose blocks also have writes to other maps.

use quorate_cli::error::Result;
use quorate_client::At;
use quorate_client::calls::ledger::{Claimed, ProofRequest};
use serde_json::json;
use tokio::time::Instant;

use super::subject::put;
use crate::bench::generator::Window;
use crate::bench::measured::{median, ms, turns};
use crate::bench::subject::network::Site;
use crate::bench::workload::maps::{Writes, key};

/// Two maps, and how many writes to another map share each of their blocks.
const MAPS: [(&str, u64); 2] = [("quiet", 99), ("busy", 990)];
/// The blocks that write each key of a map once, and the keys in each.
const SPREAD: (u64, u64) = (20, 10);
const SAMPLES: usize = 15;

/// The median milliseconds of the proof for each of [`MAPS`], after all their keys have been overwritten.
pub async fn proof_ms(partners: usize) -> Result<[f64; 2]> {
    let mut network = Site { groups: 0, ..Site::new("bft", partners) }.start().await?;
    let (firms, mut blocks) = (network.found().await?, [0; 2]);
    for (place, (map, others)) in MAPS.into_iter().enumerate() {
        let size = SPREAD.1 + others;
        let write = |number: u64| match number % size < SPREAD.1 {
            true => {
                json!({ "op": "put", "map": map, "key": key(number), "value": "1" }).to_string()
            }
            false => put(number),
        };
        for _ in 0..2 {
            blocks[place] = network.idle().await?;
            let writes = Writes::new(&firms.id, size as usize, &write);
            network.load(writes.each(0..SPREAD.0 * size), 1, Window::Whole).await?;
        }
    }
    let (api, mut times) = (&firms.partners[0], [Vec::new(), Vec::new()]);
    let anchor = Some(api.anchor(&firms.id).await?.anchor);
    for place in turns(SAMPLES, 2) {
        let claim = Claimed::Past(MAPS[place].0, None, At::Block(blocks[place]));
        let began = Instant::now();
        api.prove(&firms.id, &ProofRequest { anchor, ..ProofRequest::of(claim) }).await?;
        times[place].push(ms(began.elapsed()));
    }
    network.cluster.stop().await?;
    Ok(times.map(|times| median(times).unwrap_or_default()))
}
