//! `quorate-lab bench indexes`: proved lists and writes in a consortium of four with default settings.

mod ordered;

use std::path::Path;
use std::time::Duration;

use quorate_cli::cluster::Consortium;
use quorate_cli::error::Result;
use quorate_cli::output::{Report, spinner};
use quorate_client::answers::rules::IndexChange;
use quorate_client::calls::consortium::ProposalOptions;
use quorate_client::group::{Group, Options};
use quorate_consensus::modsmart::pacemaker::MIN_TIMEOUT_MS;
use quorate_ledger::state::index::Filter;
use serde_json::json;
use tokio::time::{Instant, sleep};

use super::consortium::COMMITTED;
use crate::args::IndexesBenchArgs;
use crate::bench::failed;
use crate::bench::generator::Window;
use crate::bench::measured::{Measured, median, ms, turns};
use crate::bench::report::{Figures, command};
use crate::bench::subject::network::{Network, PATIENCE, POLL, Site};
use crate::bench::subject::rest;
use crate::bench::workload::maps::{Writes, key};

/// The large map, and one with a tenth of its keys.
const MAPS: [&str; 2] = ["orders", "few"];
/// The orders of one customer.
const MATCHES: u64 = 5;
/// So many lists in each of so many turns.
const LISTS: (usize, usize) = (50, 10);
/// The name of each load, its map, and whether a write gives its order to another customer.
const LOADS: [(&str, &str, bool); 3] = [
    ("without an index", MAPS[1], false),
    ("with two indexes, of which a write moves one", MAPS[0], false),
    ("with two indexes, of which a write moves both", MAPS[0], true),
];

/// Writes an order of 100 bytes.
fn put(map: &str, number: u64, customer: u64) -> String {
    let (status, note) =
        (["open", "sent", "late", "paid"][rand::random_range(0..4)], rand::random::<u128>());
    let value =
        format!(r#"{{"customer":"{customer:07}","status":"{status}","note":"{note:052x}"}}"#);
    json!({ "op": "put", "map": map, "key": key(number), "value": value }).to_string()
}

struct Bench {
    network: Network,
    firms: Consortium,
}

impl Bench {
    async fn start(program: Option<&Path>) -> Result<Self> {
        let mut network = Site { program, groups: 0, ..Site::new("bft", 4) }.start().await?;
        let firms = network.found().await?;
        Ok(Self { network, firms })
    }

    async fn fill(&self, map: &str, keys: u64) -> Result<()> {
        self.network.fill(keys, &|number| put(map, number, number / MATCHES)).await?;
        rest(&self.network.pids(), 0.1).await.map(drop)
    }

    /// Adds an index. Returns the milliseconds from block to block until all indexes are ready.
    async fn index(&self, field: &str) -> Result<Vec<f64>> {
        let (api, id) = (&self.firms.partners[0], &self.firms.id);
        let change =
            IndexChange { map: MAPS[0].to_owned(), field: Some(field.to_owned()), remove: false };
        let act = api.change_index(id, &change, &ProposalOptions::default()).await?;
        self.firms.approve(&Consortium::id_of(act.answer.proposed)?, None).await?;
        let (mut gaps, mut last) = (Vec::new(), (api.status(id).await?.head, Instant::now()));
        while last.1.elapsed() < PATIENCE {
            let head = api.status(id).await?.head;
            if head > last.0 {
                gaps.push(ms(last.1.elapsed()) / (head - last.0) as f64);
                last = (head, Instant::now());
            }
            if api.indexes(id).await?.indexes.iter().all(|index| index.ready) {
                return self.network.idle().await.map(|_| gaps);
            }
            sleep(POLL).await;
        }
        Err(failed("the group stopped producing blocks before its index was ready"))
    }

    /// Adds the milliseconds in which a client gets and verifies some customers' orders, and the sizes of the files.
    async fn lists(&self, keys: u64, [times, sizes]: &mut [Vec<f64>; 2]) -> Result<()> {
        let api = &self.firms.partners[0];
        let anchor = api.anchor(&self.firms.id).await?.anchor.to_string();
        let mut reader = Group::open(api.clone(), &anchor, Options::default()).map_err(failed)?;
        for _ in 0..LISTS.0 {
            let condition = format!("customer={:07}", rand::random_range(0..keys / MATCHES))
                .parse()
                .map_err(failed)?;
            let (filter, began) =
                (Filter { conditions: vec![condition], ..Filter::default() }, Instant::now());
            let found = reader.entries_where(MAPS[0], &filter).await.map_err(failed)?;
            times.push(ms(began.elapsed()));
            sizes.push(found.proof.to_string().len() as f64);
            if found.values.len() as u64 != MATCHES {
                return Err(failed(format!("a list has {} entries", found.values.len())));
            }
        }
        Ok(())
    }
}

pub async fn run(args: &IndexesBenchArgs) -> Result<Report> {
    if args.ordered {
        return ordered::run(args).await;
    }
    let (bar, [large, small], few) = (spinner("writing all keys"), MAPS, args.keys / 10);
    let mut bench = Bench::start(None).await?;
    bench.fill(small, few).await?;
    bench.fill(large, args.keys).await?;

    bar.set_message("building two indexes");
    let mut gaps = bench.index("customer").await?;
    let (blocks, seconds) = (gaps.len(), gaps.iter().sum::<f64>() / 1e3);
    gaps.extend(bench.index("status").await?);
    gaps.sort_by(f64::total_cmp);
    let [usual, seldom, longest] = [50, 99, 100].map(|percent| {
        gaps.get(gaps.len().saturating_sub(1) * percent / 100).copied().unwrap_or_default()
    });

    bar.set_message("listing, in turn with a smaller consortium");
    let (mut lesser, mut lists) = (Bench::start(None).await?, <[[Vec<f64>; 2]; 2]>::default());
    lesser.fill(large, few).await?;
    lesser.index("customer").await?;
    rest(&[bench.network.pids(), lesser.network.pids()].concat(), 0.1).await?;
    for place in turns(LISTS.1, 2) {
        let (subject, keys) = [(&lesser, few), (&bench, args.keys)][place];
        subject.lists(keys, &mut lists[place]).await?;
    }
    lesser.network.cluster.stop().await?;
    let [[few_ms, few_bytes], [list_ms, list_bytes]] =
        lists.map(|both| both.map(|all| median(all).unwrap_or_default()));

    bar.set_message("writing in bulk");
    let mut sums: [Measured; 3] = Default::default();
    for place in turns(4, LOADS.len()) {
        let (_, map, moves) = LOADS[place];
        let put = |number| {
            put(map, number, if moves { rand::random_range(0..few) } else { number } / MATCHES)
        };
        let writes = Writes {
            independent: true,
            query: COMMITTED,
            ..Writes::new(&bench.firms.id, 100, &put)
        };
        let window = Window::Drained(Duration::from_secs(args.seconds));
        sums[place].add(bench.network.load(writes.random(few), 32, window).await?);
    }
    bench.network.cluster.stop().await?;
    bar.finish_and_clear();

    let (rates, timeout, keys) =
        (sums.map(|sum| sum.per_second()), MIN_TIMEOUT_MS as f64, args.keys);
    let mut rows = vec![
        format!("a verified list of {MATCHES} among {few} keys, ms | {few_ms:.2} | 1"),
        format!("the same among {keys} keys | {list_ms:.2} | {:.2}", list_ms / few_ms),
        format!("its file, bytes | {list_bytes:.0} | {:.2}", list_bytes / few_bytes),
        format!(
            "from block to block while an index is built: median, ms, and of a leader's shortest timeout | {usual:.0} | {:.2}",
            usual / timeout
        ),
        format!("99 of 100 | {seldom:.0} | {:.2}", seldom / timeout),
        format!("the longest | {longest:.0} | {:.2}", longest / timeout),
    ];
    let of_load = |((name, ..), rate): (&(&str, &str, bool), f64)| {
        format!("writes a second in bulk, {name} | {rate:.0} | {:.2}", rate / rates[0])
    };
    rows.extend(LOADS.iter().zip(rates).map(of_load));
    let figures = Figures::of(json!({
        "list_ms": [few_ms, list_ms], "list_bytes": [few_bytes, list_bytes], "per_second": rates,
        "median_block_ms": usual, "longest_block_ms": longest,
    }));
    let built =
        format!("The first index over {keys} keys took {blocks} blocks and {seconds:.0} s.");
    figures.table(["figure", "value", "ratio"], rows).paragraph(built).publish(
        args.write.as_deref(),
        "indexes",
        &command(),
    )
}
