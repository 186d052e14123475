//! The results of `bench kv` as JSON, text and Markdown.

use quorate_cli::args::{KvArgs, KvSystem};
use serde_json::{Value, json};

use super::failover::FailoverResult;
use super::generator::Measured;
use super::packed::{PACKED, WRITES};
use crate::bench::figures::{command_line, human_table, markdown_table, median};

/// One measurement of one system in one round.
#[derive(Clone, Debug)]
pub struct Point {
    /// The system.
    pub system: KvSystem,
    /// `write`, `packed` or `read`.
    pub kind: &'static str,
    /// Number of clients.
    pub clients: usize,
    /// Writes or reads per second.
    pub per_second: f64,
    /// Throughput and latencies of the requests.
    pub measured: Measured,
    /// Processor time of the load generator, microseconds per write or read.
    pub client_us: f64,
    /// Processor time of all three servers, microseconds per write or read.
    pub server_us: f64,
}

/// One failover of one system.
#[derive(Clone, Debug)]
pub struct Failover {
    /// The system.
    pub system: KvSystem,
    /// `kill-leader` or `retire-leader`.
    pub event: &'static str,
    /// The clients' measurements.
    pub seen: FailoverResult,
}

/// All results of a run.
#[derive(Clone, Debug)]
pub struct Figures {
    args: KvArgs,
    /// Version of etcd, if it took part.
    pub etcd_version: Option<String>,
    /// Median time of a sync of the raw disk, in microseconds.
    pub sync_us: f64,
    /// The measurements under steady load.
    pub points: Vec<Point>,
    /// The measurements of failovers.
    pub failovers: Vec<Failover>,
}

/// A row of the table: one kind of load with one number of clients, medians over the rounds.
struct Row {
    kind: &'static str,
    clients: usize,
    /// One cell for each measured system.
    cells: Vec<(KvSystem, Cell)>,
}

#[derive(Clone, Copy)]
struct Cell {
    rate: f64,
    p50_ms: f64,
    p99_ms: f64,
    client_us: f64,
    server_us: f64,
}

impl Figures {
    /// Empty results for a run with these arguments.
    pub fn new(args: &KvArgs) -> Self {
        Self {
            args: args.clone(),
            etcd_version: None,
            sync_us: 0.0,
            points: Vec::new(),
            failovers: Vec::new(),
        }
    }

    fn rows(&self) -> Vec<Row> {
        let mut keys: Vec<(&'static str, usize)> = Vec::new();
        for point in &self.points {
            if !keys.contains(&(point.kind, point.clients)) {
                keys.push((point.kind, point.clients));
            }
        }
        let cells = |kind, clients| {
            let cell = |system: &KvSystem| Some((*system, self.cell(*system, kind, clients)?));
            self.args.systems.iter().filter_map(cell).collect()
        };
        keys.iter()
            .map(|&(kind, clients)| Row { kind, clients, cells: cells(kind, clients) })
            .collect()
    }

    fn cell(&self, system: KvSystem, kind: &str, clients: usize) -> Option<Cell> {
        let of = |what: fn(&Point) -> f64| {
            let points = self
                .points
                .iter()
                .filter(|p| p.system == system && p.kind == kind && p.clients == clients);
            median(points.map(what).collect())
        };
        Some(Cell {
            rate: of(|p| p.per_second)?,
            p50_ms: of(|p| p.measured.quantile_ms(0.50))?,
            p99_ms: of(|p| p.measured.quantile_ms(0.99))?,
            client_us: of(|p| p.client_us)?,
            server_us: of(|p| p.server_us)?,
        })
    }

    /// The figures of `--packed`, each with its goal and its ratio. Each load counts with its best number of clients.
    fn goals(&self) -> Vec<(&'static str, Option<u32>, f64)> {
        let rows = self.rows();
        let best = |system, kind| {
            let cells = rows.iter().filter(|row| row.kind == kind).flat_map(|row| &row.cells);
            cells.filter(|(of, _)| *of == system).map(|(_, cell)| cell.rate).reduce(f64::max)
        };
        let figures = [
            ("request for request", Some(2), "write", "write"),
            ("packed, over etcd's Put", Some(5), PACKED, "write"),
            ("packed, over etcd's Txn", None, PACKED, PACKED),
        ];
        let ratio = |(name, goal, ours, theirs)| {
            Some((name, goal, best(KvSystem::Quorate, ours)? / best(KvSystem::Etcd, theirs)?))
        };
        figures.into_iter().filter(|_| self.args.packed).filter_map(ratio).collect()
    }

    fn goal_lines(&self) -> Vec<[String; 3]> {
        let line = |(name, goal, ratio): (&str, Option<u32>, f64)| {
            [
                name.to_owned(),
                goal.map_or("-".to_owned(), |it| it.to_string()),
                format!("{ratio:.2}"),
            ]
        };
        self.goals().into_iter().map(line).collect()
    }

    /// The results as JSON.
    pub fn to_json(&self) -> Value {
        let rows: Vec<Value> = self.rows().iter().map(Row::to_json).collect();
        let points: Vec<Value> = self.points.iter().map(Point::to_json).collect();
        let failovers: Vec<Value> = self.failovers.iter().map(Failover::to_json).collect();
        let goal = |(figure, goal, ratio)| json!({ "figure": figure, "goal": goal, "ratio": round(ratio) });
        json!({
            "goals": Vec::from_iter(self.goals().into_iter().map(goal)),
            "command": command_line(),
            "keys": self.args.keys,
            "value_bytes": self.args.size,
            "seconds": self.args.seconds,
            "rounds": self.args.rounds,
            "election_timeout_ms": self.args.election_timeout,
            "wire": self.args.wire.name(),
            "etcd_version": self.etcd_version,
            "disk_sync_us": round(self.sync_us),
            "rows": rows,
            "runs": points,
            "failovers": failovers,
        })
    }

    /// The results as tables for a terminal.
    pub fn human(&self) -> String {
        let load = human_table(HEADINGS, &self.lines());
        let mut text = format!("{load}\n{}", self.notes());
        if !self.failovers.is_empty() {
            text += &format!("\n{}", human_table(LOST, &self.losses()));
        }
        if !self.goals().is_empty() {
            text += &format!("\n{}", human_table(GOALS, &self.goal_lines()));
        }
        text
    }

    /// The results as a Markdown section.
    pub fn markdown(&self) -> String {
        let title = if self.args.packed {
            "with many keys: single and packed writes".to_owned()
        } else {
            format!("over {}: committed writes and linearizable reads", self.args.wire.name())
        };
        let mut text = format!("## Key-value {title}, beside etcd\n\n`{}`\n\n", command_line());
        text += &format!("{}\n{}\n", markdown_table(HEADINGS, &self.lines()), self.notes());
        if !self.failovers.is_empty() {
            text += &format!("\n{}", markdown_table(LOST, &self.losses()));
        }
        if !self.goals().is_empty() {
            text += &format!("\n{}", markdown_table(GOALS, &self.goal_lines()));
        }
        text
    }

    fn lines(&self) -> Vec<[String; 9]> {
        self.rows().iter().flat_map(Row::lines).collect()
    }

    fn losses(&self) -> Vec<[String; 7]> {
        self.failovers.iter().map(Failover::line).collect()
    }

    fn notes(&self) -> String {
        let etcd = self.etcd_version.as_ref().map(|v| format!(" etcd is version {v}, in gRPC;"));
        let setup = format!(
            "Medians of {} rounds of {} s each, {} keys with values of {} bytes, three nodes on \
             this machine ({} cores), one system at a time.",
            self.args.rounds,
            self.args.seconds,
            self.args.keys,
            self.args.size,
            std::thread::available_parallelism().map_or(0, usize::from),
        );
        let systems = format!(
            "{} quorate over {}{}; both with an election timeout of {} ms. A sync of the raw disk \
             takes {:.0} us.",
            etcd.unwrap_or_default().trim(),
            self.args.wire.name(),
            self.args.settings.iter().map(|(k, v)| format!(", {k} = {v}")).collect::<String>(),
            self.args.election_timeout,
            self.sync_us,
        );
        let packed = self.args.packed.then(|| {
            format!(
                "\nA packed request has {WRITES} writes to scattered keys: `POST /app/writes?share=true`, or etcd's \
                 `Txn`. Its rate and processor time count each write."
            )
        });
        format!("{setup}\n{systems}{}", packed.unwrap_or_default())
    }
}

const HEADINGS: [&str; 9] = [
    "load",
    "clients",
    "system",
    "per second",
    "p50 ms",
    "p99 ms",
    "CPU us/request (servers + clients)",
    "ratio to etcd",
    "p99 / p99 of etcd",
];

const GOALS: [&str; 3] = ["writes per second / etcd's", "goal", "measured"];

const LOST: [&str; 7] =
    ["event", "system", "gap ms", "gap before ms", "writes", "failed", "procedure ms"];

impl Row {
    /// A figure of a cell, divided by the same figure of etcd.
    fn ratio(&self, cell: Cell, figure: fn(Cell) -> f64) -> Option<f64> {
        let etcd = self.cells.iter().find(|(system, _)| *system == KvSystem::Etcd)?.1;
        Some(figure(cell) / figure(etcd))
    }

    fn lines(&self) -> Vec<[String; 9]> {
        let text = |ratio: Option<f64>| ratio.map_or_else(|| "-".to_owned(), |r| format!("{r:.2}"));
        let line = |(system, cell): &(KvSystem, Cell)| {
            [
                self.kind.to_owned(),
                self.clients.to_string(),
                system.name().to_owned(),
                format!("{:.0}", cell.rate),
                format!("{:.2}", cell.p50_ms),
                format!("{:.2}", cell.p99_ms),
                format!("{:.0} + {:.0}", cell.server_us, cell.client_us),
                text(self.ratio(*cell, |cell| cell.rate)),
                text(self.ratio(*cell, |cell| cell.p99_ms)),
            ]
        };
        self.cells.iter().map(line).collect()
    }

    fn to_json(&self) -> Value {
        let mut row = json!({ "load": self.kind, "clients": self.clients });
        for (system, cell) in &self.cells {
            row[system.name()] = json!({
                "per_second": round(cell.rate),
                "p50_ms": round(cell.p50_ms),
                "p99_ms": round(cell.p99_ms),
                "client_cpu_us": round(cell.client_us),
                "server_cpu_us": round(cell.server_us),
                "ratio_to_etcd": self.ratio(*cell, |cell| cell.rate).map(round),
                "p99_ratio_to_etcd": self.ratio(*cell, |cell| cell.p99_ms).map(round),
            });
        }
        row
    }
}

impl Point {
    fn to_json(&self) -> Value {
        json!({
            "system": self.system.name(),
            "load": self.kind,
            "clients": self.clients,
            "count": self.measured.latencies_us.len(),
            "per_second": round(self.per_second),
            "p50_ms": round(self.measured.quantile_ms(0.50)),
            "p99_ms": round(self.measured.quantile_ms(0.99)),
            "max_ms": round(self.measured.quantile_ms(1.0)),
            "client_cpu_us": round(self.client_us),
            "server_cpu_us": round(self.server_us),
        })
    }
}

impl Failover {
    fn line(&self) -> [String; 7] {
        [
            self.event.to_owned(),
            self.system.name().to_owned(),
            format!("{:.0}", self.seen.gap_ms),
            format!("{:.0}", self.seen.usual_gap_ms),
            self.seen.sent.to_string(),
            self.seen.failed.to_string(),
            format!("{:.0}", self.seen.event_ms),
        ]
    }

    fn to_json(&self) -> Value {
        json!({
            "event": self.event,
            "system": self.system.name(),
            "gap_ms": round(self.seen.gap_ms),
            "gap_before_ms": round(self.seen.usual_gap_ms),
            "writes": self.seen.sent,
            "failed": self.seen.failed,
            "first_failure": self.seen.failure,
            "procedure_ms": round(self.seen.event_ms),
        })
    }
}

fn round(value: f64) -> f64 {
    (value * 1000.0).round() / 1000.0
}
