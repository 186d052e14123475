//! `quorate-lab bench indexes --ordered`: proved pages of an ordered index, and what the index adds to a write.

use std::cell::Cell;
use std::path::Path;
use std::time::Duration;

use quorate_cli::cluster::Consortium;
use quorate_cli::error::Result;
use quorate_cli::output::{Report, print_note};
use quorate_client::answers::rules::{IndexChange, OrderedIndexChange};
use quorate_client::calls::consortium::ProposalOptions;
use quorate_client::group::{Group, Options};
use quorate_ledger::state::ordered::RangeQuery;
use serde_json::json;
use tokio::time::Instant;

use super::Bench;
use crate::args::IndexesBenchArgs;
use crate::bench::failed;
use crate::bench::generator::Window;
use crate::bench::measured::{median, ms, turns};
use crate::bench::presets::consortium::COMMITTED;
use crate::bench::process_usage::{cpu_of, written_bytes};
use crate::bench::report::{Figures, command};
use crate::bench::subject::rest;
use crate::bench::workload::maps::{Writes, key};

const INDEX: &str = "newest";
/// The maps with an ordered index, with an index on the buyer, and without an index.
const ORDERED: &str = "orders";
const EQUAL: &str = "equal";
const PLAIN: &str = "plain";
const BUYERS: u64 = 4;
/// Each partner's quota in bytes: enough for the most orders that `--keys` allows.
const STOCK_QUOTA: u64 = 16 << 30;
const PAGE_ROWS: usize = 20;
/// The number of pages that the client reads from one consortium before it turns to the other.
const PAGES_IN_A_TURN: usize = 50;
const PAGE_ROUNDS: usize = 10;
const WRITE_ROUNDS: usize = 5;
/// The number of orders in a request, and the number of callers.
const ORDERS_AT_ONCE: usize = 100;
const CALLERS: usize = 16;
/// The nodes are idle when together they use less than this share of a core.
const AT_REST: f64 = 0.1;

/// Writes an order of about 1 KB. A later number is placed later.
fn put(map: &str, number: u64) -> String {
    let buyer = number % BUYERS;
    let placed = 1_700_000_000 + number;
    let note = rand::random::<u128>();
    let value = format!(r#"{{"buyer":"firm {buyer}","placed":{placed},"note":"{note:0950x}"}}"#);
    json!({ "op": "put", "map": map, "key": key(number), "value": value }).to_string()
}

/// What one node spends on one write.
struct Cost {
    cpu_us: f64,
    disk_bytes: f64,
}

/// A proved page, as its client sees it.
struct Read {
    ms: f64,
    bytes: f64,
}

impl Bench {
    /// Starts a consortium of this release with both indexes.
    async fn with_indexes() -> Result<Self> {
        let bench = Self::start(None).await?;
        let (founder, id) = (&bench.firms.partners[0], &bench.firms.id);
        let options = ProposalOptions::default();
        let ordered = json!({
            "map": ORDERED, "name": INDEX, "where": ["buyer"], "sort": "placed", "type": "number",
        });
        let ordered: OrderedIndexChange = serde_json::from_value(ordered).map_err(failed)?;
        let act = founder.change_ordered_index(id, &ordered, &options).await?;
        bench.firms.approve(&Consortium::id_of(act.answer.proposed)?, None).await?;
        bench.add_equality_index().await?;
        Ok(bench)
    }

    async fn add_equality_index(&self) -> Result<()> {
        let field = Some("buyer".to_owned());
        let change = IndexChange { map: EQUAL.to_owned(), field, remove: false };
        let options = ProposalOptions::default();
        let act = self.firms.partners[0].change_index(&self.firms.id, &change, &options).await?;
        self.firms.approve(&Consortium::id_of(act.answer.proposed)?, None).await.map(drop)
    }

    async fn stock(&self, orders: u64) -> Result<()> {
        // A million orders exceed the partners' default quotas.
        let options = ProposalOptions::default();
        let quota = Some(STOCK_QUOTA);
        let act = self.firms.partners[0].set_quota(&self.firms.id, None, quota, &options).await?;
        self.firms.approve(&Consortium::id_of(act.answer.proposed)?, None).await?;
        print_note(&format!("writing {orders} orders"));
        let put = |number| put(ORDERED, number);
        let writes =
            Writes { query: COMMITTED, ..Writes::new(&self.firms.id, ORDERS_AT_ONCE, &put) };
        self.network.load(writes.each(0..orders), CALLERS, Window::Whole).await?;
        rest(&self.network.pids(), AT_REST).await
    }

    /// Reads and verifies the newest orders of random buyers.
    async fn newest(&self) -> Result<Vec<Read>> {
        let api = &self.firms.partners[0];
        let anchor = api.anchor(&self.firms.id).await?.anchor.to_string();
        let mut reader = Group::open(api.clone(), &anchor, Options::default()).map_err(failed)?;
        let mut reads = Vec::new();
        for _ in 0..PAGES_IN_A_TURN {
            let buyer = format!("buyer=firm {}", rand::random_range(0..BUYERS));
            let query = RangeQuery {
                conditions: vec![buyer.parse().map_err(failed)?],
                descending: true,
                limit: Some(PAGE_ROWS),
                ..RangeQuery::new(INDEX)
            };
            let began = Instant::now();
            let page = reader.range(ORDERED, &query).await.map_err(failed)?;
            reads
                .push(Read { ms: ms(began.elapsed()), bytes: page.proof.to_string().len() as f64 });
            if page.rows.len() != PAGE_ROWS {
                return Err(failed(format!("a page has {} rows", page.rows.len())));
            }
        }
        Ok(reads)
    }

    /// Places new orders from the number `next` on. The cost includes the work that the load leaves behind.
    async fn place(&self, map: &str, next: &Cell<u64>, length: Duration) -> Result<Cost> {
        let pids = self.network.pids();
        let written = || pids.iter().map(|pid| written_bytes(*pid)).sum::<Result<u64>>();
        let put = |_| put(map, next.replace(next.get() + 1));
        let writes = Writes::new(&self.firms.id, ORDERS_AT_ONCE, &put);
        let writes = Writes { independent: true, query: COMMITTED, ..writes };
        let cpu_before = cpu_of(&pids)?;
        let written_before = written()?;
        let measured =
            self.network.load(writes.random(1), CALLERS, Window::Drained(length)).await?;
        rest(&pids, AT_REST).await?;
        let node_writes = (measured.acknowledged.max(1) * pids.len() as u64) as f64;
        Ok(Cost {
            cpu_us: (cpu_of(&pids)? - cpu_before) * 1e6 / node_writes,
            disk_bytes: (written()? - written_before) as f64 / node_writes,
        })
    }
}

fn middle<T>(values: &[T], figure: impl Fn(&T) -> f64) -> f64 {
    median(values.iter().map(figure).collect()).unwrap_or(f64::NAN)
}

/// The pages of a consortium with a hundredth of the orders, and of one with all of them.
async fn pages(orders: u64) -> Result<[Vec<Read>; 2]> {
    let least = BUYERS * PAGE_ROWS as u64;
    let mut benches = Vec::new();
    for stock in [orders / 100, orders] {
        let bench = Bench::with_indexes().await?;
        bench.stock(stock.max(least)).await?;
        benches.push(bench);
    }
    let mut reads: [Vec<Read>; 2] = Default::default();
    for place in turns(PAGE_ROUNDS, benches.len()) {
        reads[place].extend(benches[place].newest().await?);
    }
    Ok(reads)
}

/// The costs of writes with the ordered index, with the equality index, without an index, and without an index in the
/// earlier release.
async fn writes(earlier: Option<&Path>, length: Duration) -> Result<[Vec<Cost>; 4]> {
    // A write costs more in a larger state, so the two releases need consortia that get the same load.
    let indexed = Bench::with_indexes().await?;
    let plain = Bench::with_indexes().await?;
    let mut loads = vec![(&indexed, ORDERED), (&indexed, EQUAL), (&plain, PLAIN)];
    let other;
    if earlier.is_some() {
        other = Bench::start(earlier).await?;
        other.add_equality_index().await?;
        loads.push((&other, PLAIN));
    }
    print_note("placing orders");
    let next = Cell::new(0);
    let mut costs: [Vec<Cost>; 4] = Default::default();
    for place in turns(WRITE_ROUNDS, loads.len()) {
        let (bench, map) = loads[place];
        costs[place].push(bench.place(map, &next, length).await?);
    }
    Ok(costs)
}

pub async fn run(args: &IndexesBenchArgs) -> Result<Report> {
    let [few, many] = pages(args.keys).await?;
    let [ordered, equal, plain, earlier] =
        writes(args.against.as_deref(), Duration::from_secs(args.seconds)).await?;

    let mut figures = Figures::of(json!({}));
    let mut row = |name: &str, label: &str, values: [f64; 2]| {
        let [value, against] = values;
        figures.set(name, values);
        format!("{label} | {value:.2} | {against:.2} | {:.2}", value / against)
    };
    let reads = |figure: fn(&Read) -> f64| [&many, &few].map(|it| middle(it, figure));
    let cpu = |pair: [&[Cost]; 2]| pair.map(|it| middle(it, |cost| cost.cpu_us));
    let disk = |pair: [&[Cost]; 2]| pair.map(|it| middle(it, |cost| cost.disk_bytes));
    let newest = format!("the newest {PAGE_ROWS} of {} orders / of a hundredth, ms", args.keys);
    let mut rows = vec![
        row("page_ms", &newest, reads(|it| it.ms)),
        row("page_bytes", "their proof, bytes", reads(|it| it.bytes)),
        row("cpu_us", "a write with an ordered / an equality index, us", cpu([&ordered, &equal])),
        row("disk_bytes", "its disk bytes", disk([&ordered, &equal])),
    ];
    if !earlier.is_empty() {
        let label = "a write without an index / in the earlier release, us";
        rows.push(row("plain_cpu_us", label, cpu([&plain, &earlier])));
        rows.push(row("plain_disk_bytes", "its disk bytes", disk([&plain, &earlier])));
    }
    let figures = figures.table(["figure", "value", "against", "ratio"], rows);
    figures.publish(args.write.as_deref(), "ordered", &command())
}
