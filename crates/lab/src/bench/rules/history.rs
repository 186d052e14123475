//! The time in which a new client verifies all writes to one key, in a short and in a long ledger.

use std::time::{Duration, Instant};

use quorate_cli::args::RulesArgs;
use quorate_cli::error::{CliError, Result};
use quorate_client::group::{Error, Group};
use serde::Serialize;

use super::{Section, form};
use crate::bench::figures::{failed, median};
use crate::bench::state::network::Network;

const MAP: &str = "prices";
const KEY: &str = "bolts";
/// How many blocks of other writes follow each write to the key, in the two ledgers.
const BLOCKS_BETWEEN: [u64; 2] = [1, 10];
const WRITES_IN_A_BLOCK: u64 = 110;
/// Number of timed verifications in each round.
const SAMPLES: usize = 5;
/// How long a node may take to index its ledger.
const PATIENCE: Duration = Duration::from_secs(120);

/// Each pair has the figure of the short ledger, then that of the long one.
#[derive(Default, Serialize)]
struct Figures {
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

async fn grow(network: &Network, versions: u16, between: u64) -> Result<()> {
    let mut writer = client(network)?;
    for version in 0..versions {
        writer.put(MAP, KEY, version.to_string()).await.map_err(failed)?;
        for _ in 0..between {
            network.write_block(WRITES_IN_A_BLOCK).await?;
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
    let ms = began.elapsed().as_secs_f64() * 1e3;
    if pages.iter().map(|page| page.writes.len()).sum::<usize>() != usize::from(versions) {
        return Err(CliError::failed("the history has not all writes of the benchmark"));
    }
    Ok((ms, pages.iter().map(|page| page.proof.to_string().len() as f64).sum()))
}

pub async fn measure(args: &RulesArgs) -> Result<Section> {
    let mut networks: [Network; 2] = tokio::try_join!(form(args), form(args))?.into();
    let versions = args.versions;
    let mut figures = Figures { versions, ..Figures::default() };
    for (place, network) in networks.iter().enumerate() {
        grow(network, versions, BLOCKS_BETWEEN[place]).await?;
        figures.blocks[place] = network.idle().await? as f64;
        figures.writes[place] =
            (u64::from(versions) * (1 + BLOCKS_BETWEEN[place] * WRITES_IN_A_BLOCK)) as f64;
        (figures.first_ms[place], figures.proof_bytes[place]) = verify(network, versions).await?;
    }
    let mut times = [Vec::new(), Vec::new()];
    for sample in 0..SAMPLES * usize::from(args.rounds) {
        for place in [sample % 2, 1 - sample % 2] {
            times[place].push(verify(&networks[place], versions).await?.0);
        }
    }
    figures.median_ms = times.map(|times| median(times).unwrap_or_default());
    for network in &mut networks {
        network.stop().await?;
    }
    let row = |(name, [short, long]): (&str, [f64; 2])| {
        [
            name.to_owned(),
            format!("{short:.0}"),
            format!("{long:.0}"),
            format!("{:.2}", long / short),
        ]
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
    Ok(Section::new(&figures, (columns, &rows.map(row)), &conclusion))
}
