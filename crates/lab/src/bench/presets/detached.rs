//! `quorate-lab bench detached`: a large value and many small ones, in consortia of four with default settings.

use std::cell::Cell;
use std::fs::File;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use futures::future::try_join_all;
use quorate_cli::error::Result;
use quorate_cli::output::{Report, spinner};
use quorate_client::KvApi;
use quorate_client::calls::detached::Destination;
use serde_json::json;
use tokio::time::{Instant, sleep};

use super::consortium::COMMITTED;
use crate::args::DetachedBenchArgs;
use crate::bench::failed;
use crate::bench::lines::Line;
use crate::bench::lines::copy::{self, random_file};
use crate::bench::measured::{Latencies, turns};
use crate::bench::process_usage::memory;
use crate::bench::report::{Figures, command};
use crate::bench::subject::network::{Links, Network, PATIENCE, POLL, Site};
use crate::bench::subject::{poll, rest};
use crate::bench::workload::maps::key;
use crate::product::product;

const MAP: &str = "files";
/// So many clients write in bulk, each so many values in a request, to so many keys.
const BULK: (usize, usize, u64) = (32, 100, 100_000);
/// The pause of the client whose latency counts.
const PAUSE: Duration = Duration::from_millis(20);

struct Bench {
    network: Network,
    http: reqwest::Client,
}

/// What a command that writes or reads a large value has taken.
#[derive(Default)]
struct Cost {
    seconds: f64,
    /// The highest resident memory, in bytes.
    client: u64,
}

impl Bench {
    async fn start(links: Links) -> Result<Self> {
        let mut network = Site { groups: 0, links, ..Site::new("bft", 4) }.start().await?;
        network.found().await?;
        let http = reqwest::Client::builder().no_proxy().build().map_err(failed)?;
        Ok(Self { network, http })
    }

    fn kv(&self, node: usize) -> KvApi {
        KvApi::new(self.network.group().members[node].api.clone(), Some(self.network.id()))
    }

    /// Writes each value in a transaction of its own, and waits until all are final.
    async fn write(
        &self,
        node: usize,
        values: impl Iterator<Item = (&String, String)>,
    ) -> Result<()> {
        let line = |(key, value)| json!({ "ops": [{ "op": "put", "map": MAP, "key": key, "value": value }] });
        let lines = Vec::from_iter(values.map(|pair| line(pair).to_string()));
        let (url, id) = (self.network.group().members[node].api.url(), self.network.id());
        let request = self.http.post(format!("{url}/api/v1/group/{id}/app/writes{COMMITTED}"));
        let answer = request
            .body(lines.join("\n"))
            .send()
            .await
            .map_err(failed)?
            .text()
            .await
            .map_err(failed)?;
        let is_whole = answer.matches("Committed").count() == lines.len();
        is_whole.then_some(()).ok_or_else(|| failed(format!("a write has failed: {answer:.300}")))
    }

    /// The writes a second of values of 100 bytes, which if detached have one reader beside the writer.
    async fn bulk(&self, are_detached: bool, length: Duration) -> Result<f64> {
        let (began, done, members) = (Instant::now(), Cell::new(0), &self.network.group().members);
        let client = async |number: usize| {
            let (node, readers) = (number % 4, [members[(number + 1) % 4].name.clone()]);
            while began.elapsed() < length {
                let keys = Vec::from_iter((0..BULK.1).map(|_| key(rand::random_range(0..BULK.2))));
                let mut values = Vec::from_iter(
                    keys.iter().map(|_| format!("{:0100x}", rand::random::<u128>())),
                );
                if are_detached {
                    let to = keys.iter().map(|key| Destination {
                        map: MAP,
                        key: key.as_bytes(),
                        readers: Some(&readers),
                    });
                    let all = Vec::from_iter(to.zip(values.iter().map(String::as_bytes)));
                    let references = self.kv(node).upload_all(&all).await?;
                    values = references
                        .iter()
                        .map(quorate_client::calls::detached::Reference::encode)
                        .collect();
                }
                self.write(node, keys.iter().zip(values)).await?;
                done.set(done.get() + BULK.1);
            }
            Result::<()>::Ok(())
        };
        try_join_all((0..BULK.0).map(client)).await?;
        let rate = done.get() as f64 / began.elapsed().as_secs_f64();
        rest(&self.network.pids(), 0.1).await.map(|_| rate)
    }

    /// Runs `quorate kv` at the first node.
    async fn command(&self, words: &[&str], input: Stdio) -> Result<Cost> {
        let (mut command, began) = (Command::new(product()?), Instant::now());
        command.arg("kv").args(words).args(["--group", self.network.id()]);
        command.env("QUORATE_API", self.network.group().members[0].api.url());
        let mut child = command.stdin(input).stdout(Stdio::null()).spawn().map_err(failed)?;
        let mut client = 0;
        loop {
            client = client.max(memory(child.id()).map_or(0, |(_, highest)| highest));
            match child.try_wait().map_err(failed)? {
                Some(status) if status.success() => {
                    return Ok(Cost { seconds: began.elapsed().as_secs_f64(), client });
                }
                Some(status) => {
                    return Err(failed(format!("`quorate kv {}` exited with {status}", words[0])));
                }
                None => sleep(POLL).await,
            }
        }
    }

    /// Writes a file for `p2` and `p3`, and reads it back. Also returns the seconds until all three hold it.
    async fn attach(&self, file: &Path, key: &str) -> Result<(Cost, f64)> {
        let (began, input) = (Instant::now(), File::open(file).map_err(failed)?);
        let put = ["put", MAP, key, "-", "--detached", "--reader", "p2", "--reader", "p3"];
        let written = self.command(&put, input.into()).await?;
        let is_held =
            async || Ok((self.kv(0).copies(MAP, key.as_bytes()).await?.pending == 0).then_some(()));
        poll(20 * POLL, 30 * PATIENCE, "a reader did not receive the detached value", is_held)
            .await?;
        Ok((written, began.elapsed().as_secs_f64()))
    }

    /// The resident memory of the largest node, in bytes.
    fn largest(&self) -> Result<u64> {
        self.network.pids().into_iter().try_fold(0, |most, pid| Ok(memory(pid)?.0.max(most)))
    }

    /// The latencies of a lone writer at the first node during some work, and the highest memory of a node.
    async fn during<T>(
        &self,
        work: impl Future<Output = Result<T>>,
    ) -> Result<(T, Latencies, u64)> {
        let (key, mut latencies, mut largest) = (key(0), Latencies::default(), 0);
        let watch = async {
            loop {
                let began = Instant::now();
                self.write(0, [(&key, format!("{began:?}"))].into_iter()).await?;
                latencies.push(began.elapsed());
                largest = largest.max(self.largest()?);
                sleep(PAUSE).await;
            }
        };
        let done = tokio::select! { done = work => done, failure = watch => failure };
        Ok((done?, latencies, largest))
    }
}

pub async fn run(args: &DetachedBenchArgs) -> Result<Report> {
    let (bar, length) = (spinner("copying the file"), Duration::from_secs(args.seconds));
    let mut bench = Bench::start(Links::Lines(Line::steady(args.mbit, args.trip_ms))).await?;
    let [empty, file] = ["empty", "large"].map(|name| bench.network.cluster.dir().join(name));
    random_file(&empty, 0).and_then(|()| random_file(&file, args.mib)).map_err(failed)?;
    let lines = bench.network.lines();
    let [once, twice] =
        [1, 2].map(|receivers| copy::seconds(lines, &file, receivers).map_err(failed));
    let (once, twice, (idle, _)) = (once?, twice?, bench.attach(&empty, "empty").await?);

    bar.set_message("writing it as a detached value");
    let quiet = async {
        sleep(length).await;
        Ok(())
    };
    let idle_node = bench.largest()?;
    let ((), alone, _) = bench.during(quiet).await?;
    // The copies had the processors to themselves, too.
    let (written, held) = bench.attach(&file, "large").await?;
    let (_, beside, writing) = bench.during(bench.attach(&file, "again")).await?;
    let (read, _, reading) =
        bench.during(bench.command(&["get", MAP, "large"], Stdio::null())).await?;
    bench.network.cluster.stop().await?;
    drop(bench);

    bar.set_message("writing small values in bulk");
    let (mut bench, mut rates) = (Bench::start(Links::Direct).await?, [0.0; 2]);
    for place in turns(2, 2) {
        rates[place] += bench.bulk(place == 1, length).await? / 2.0;
    }
    bench.network.cluster.stop().await?;
    bar.finish_and_clear();

    let [medians, tails] =
        [0.5, 0.99].map(|share| [&alone, &beside].map(|it| it.ms(share).unwrap_or_default()));
    let client = written.client.max(read.client).saturating_sub(idle.client);
    let [node_mb, client_mb] =
        [writing.max(reading).saturating_sub(idle_node), client].map(|bytes| bytes as f64 / 1e6);
    let row = |name: &str, [other, own]: [f64; 2]| {
        format!("{name} | {own:.1} | {other:.1} | {:.2}", own / other)
    };
    let rows = [
        row(
            "seconds until the write is final and two readers hold it, against a copy over one line",
            [once, written.seconds],
        ),
        row("until a third reader holds it, against copies over two lines at once", [twice, held]),
        row("a single write meanwhile, against one without: median, ms", medians),
        row("99 of 100", tails),
        row("writes a second of 100 bytes in bulk, against ordinary ones", rates),
    ];
    let figures = Figures::of(json!({
        "written_seconds": [once, written.seconds], "held_seconds": [twice, held], "median_ms": medians,
        "per_second": rates, "node_mb": node_mb, "client_mb": client_mb,
    }));
    let sizes = format!(
        "The value has {} MiB, and reading it took {:.1} s. The largest node grew by {node_mb:.0} MB, and the client by {client_mb:.0} MB.",
        args.mib, read.seconds
    );
    figures.table(["figure", "value", "against", "ratio"], rows).paragraph(sizes).publish(
        args.write.as_deref(),
        "detached",
        &command(),
    )
}
