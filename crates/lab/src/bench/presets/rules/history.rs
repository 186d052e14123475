//! The time in which a new client verifies all writes to one key, in a short and in a long ledger.

use std::time::Instant;

use quorate_cli::error::Result;
use quorate_client::group::{Error, Group};
use serde::Serialize;

use crate::args::RulesArgs;
use crate::bench::failed;
use crate::bench::generator::Window;
use crate::bench::measured::{median, ms, turns};
use crate::bench::report::Figures;
use crate::bench::subject::network::{Network, PATIENCE, Site};
use crate::bench::workload::maps::{Writes, put};

const MAP: &str = "prices";
const KEY: &str = "bolts";
/// How many blocks of other writes follow each write to the key, in the two ledgers.
const BLOCKS_BETWEEN: [u64; 2] = [1, 10];
const WRITES_IN_A_BLOCK: u64 = 110;
/// Number of timed verifications in each round.
const SAMPLES: usize = 5;

/// Each pair has the figure of the short ledger, then that of the long one.
#[derive(Default, Serialize)]
struct Histories {
    versions: u16,
    blocks: [f64; 2],
    writes: [f64; 2],
    /// The first request to a node, which may have to index its ledger.
    first_ms: [f64; 2],
    median_ms: [f64; 2],
    proof_bytes: [f64; 2],
}

fn client(network: &Network) -> Result<Group> {
    Group::new(network.group().owner().api.clone(), &network.group().seed, None).map_err(failed)
}

async fn grow(network: &Network, args: &RulesArgs, between: u64) -> Result<()> {
    let mut writer = client(network)?;
    for version in 0..args.versions {
        writer.put(MAP, KEY, version.to_string()).await.map_err(failed)?;
        for _ in 0..between {
            let writes = Writes::new(network.id(), WRITES_IN_A_BLOCK as usize, &put);
            network.load(writes.random(args.keys).times(1), 1, Window::Whole).await?;
        }
    }
    Ok(())
}

/// The milliseconds from the seed to the whole history, and the bytes of its proofs.
async fn verify(network: &Network, versions: u16) -> Result<(f64, f64)> {
    let began = Instant::now();
    let (mut reader, mut pages, mut from) = (client(network)?, Vec::new(), None);
    while pages.is_empty() || from.is_some() {
        match reader.history(MAP, KEY, from, 100).await {
            Ok(page) => {
                from = page.next;
                pages.push(page);
            }
            Err(Error::Node(error)) if error.is_indexing() && began.elapsed() < PATIENCE => {}
            Err(error) => return Err(failed(error)),
        }
    }
    let ms = ms(began.elapsed());
    if pages.iter().map(|page| page.writes.len()).sum::<usize>() != usize::from(versions) {
        return Err(failed("the history is missing some of the benchmark's writes"));
    }
    Ok((ms, pages.iter().map(|page| page.proof.to_string().len() as f64).sum()))
}

pub async fn measure(args: &RulesArgs) -> Result<Figures> {
    let site = Site::new("bft", args.nodes.into());
    let mut networks: [Network; 2] = tokio::try_join!(site.start(), site.start())?.into();
    let versions = args.versions;
    let mut figures = Histories { versions, ..Histories::default() };
    for (place, network) in networks.iter().enumerate() {
        grow(network, args, BLOCKS_BETWEEN[place]).await?;
        figures.blocks[place] = network.idle().await? as f64;
        figures.writes[place] =
            (u64::from(versions) * (1 + BLOCKS_BETWEEN[place] * WRITES_IN_A_BLOCK)) as f64;
        (figures.first_ms[place], figures.proof_bytes[place]) = verify(network, versions).await?;
    }
    let mut times = [Vec::new(), Vec::new()];
    for place in turns(SAMPLES * usize::from(args.rounds), 2) {
        times[place].push(verify(&networks[place], versions).await?.0);
    }
    figures.median_ms = times.map(|times| median(times).unwrap_or_default());
    for network in &mut networks {
        network.cluster.stop().await?;
    }
    let row = |(name, [short, long]): (&str, [f64; 2])| {
        format!("{name} | {short:.0} | {long:.0} | {:.2}", long / short)
    };
    let rows = [
        ("writes in the ledger", figures.writes),
        ("blocks", figures.blocks),
        ("verifying the history, median, ms", figures.median_ms),
        ("- the first time at a node", figures.first_ms),
        ("its proofs, bytes", figures.proof_bytes),
    ];
    let conclusion = format!("The key has {versions} writes, spread over the whole ledger.");
    let columns = ["figure", "short ledger", "long ledger", "ratio"];
    Ok(Figures::of(figures).table(columns, rows.map(row)).paragraph(conclusion))
}
