//! `quorate-lab bench far`: four partners in different cities, with default settings and a rule.
//!
//! Each caller sits beside its server. etcd's three members get lines of the same kind.

use std::cell::RefCell;
use std::path::Path;
use std::time::Duration;

use quorate_cli::error::{CliError, Result};
use quorate_cli::output::{Report, spinner};
use serde::Serialize;
use tokio::process::{Child, Command};
use tokio::time::{Instant, sleep};

use super::subject::{Partners, etcd_puts, filled_etcd, puts};
use crate::args::{FarBenchArgs, FarFigure};
use crate::bench::failed;
use crate::bench::generator::{Load, Pace, Target, Window};
use crate::bench::lines::{Line, Lines, copy};
use crate::bench::measured::{Measured, longest_gap, ms, turns};
use crate::bench::report::{Figures, command};
use crate::bench::subject::etcd::Etcd;
use crate::bench::subject::network::{Links, Network};
use crate::bench::workload::Workload;

const KEYS: u64 = 4096;
const CALLERS: usize = 256;
/// The light load. Its callers keep this pace while a write takes up to five seconds.
const LIGHT: Pace<'static> = Pace::Rate(50);
/// The start of each load does not count, because the callers connect and the leader adapts to them.
const WARM_UP: Duration = Duration::from_secs(1);
/// It puts a site 150 ms from all others.
const DETOUR: Duration = Duration::from_millis(130);
/// What a slow disk adds to each sync. It is well below the shortest timeout, so the leader does not look dead.
const SLOW_SYNC: Duration = Duration::from_millis(150);

#[derive(Serialize)]
struct Row {
    figure: String,
    value: f64,
    /// `None` if the command names no other system.
    against: Option<f64>,
}

impl Row {
    fn new(figure: &str, value: f64, against: Option<f64>) -> Self {
        Self { figure: figure.to_owned(), value, against }
    }

    fn cells(&self) -> String {
        let Self { figure, value, against } = self;
        match against {
            Some(against) => {
                format!("{figure} | {value:.1} | {against:.1} | {:.2}", value / against)
            }
            None => format!("{figure} | {value:.1} | - | -"),
        }
    }
}

/// Servers, and single puts in their protocol.
struct System {
    target: Target,
    puts: Workload<'static>,
}

impl System {
    fn of(network: &Network) -> Self {
        Self { target: network.target(), puts: puts(network.id(), KEYS) }
    }

    /// Leaves a node without callers.
    fn without(mut self, node: usize) -> Self {
        self.target.addresses.remove(node);
        self.target.pids.remove(node);
        self
    }

    fn load(&self, pace: Pace<'static>, window: Window) -> Load<'static> {
        let rotates = matches!(pace, Pace::Rate(_));
        Load { pace, rotates, ..Load::closed(self.target.clone(), CALLERS, window) }
    }

    async fn take(
        &self,
        pace: Pace<'static>,
        warm_up: Duration,
        length: Duration,
    ) -> Result<Measured> {
        self.load(pace, Window::Steady { warm_up, length }).run(&self.puts).await
    }
}

async fn partners(program: Option<&Path>) -> Result<Network> {
    Ok(Partners::filled(program, Links::Lines(Line::BETWEEN_CITIES), 4, KEYS).await?.network)
}

fn median(measured: &Measured) -> f64 {
    measured.latencies.ms(0.5).unwrap_or(f64::NAN)
}

/// Lets each system take a load twice, by turns, and returns their sums.
async fn by_turns(
    systems: &[System],
    pace: Pace<'static>,
    length: Duration,
) -> Result<Vec<Measured>> {
    let mut sums = Vec::from_iter(systems.iter().map(|_| Measured::default()));
    for place in turns(2, systems.len()) {
        sums[place].add(systems[place].take(pace, WARM_UP, length).await?);
    }
    Ok(sums)
}

/// Returns a row for each system that the command names beside this program, or one row without a comparison.
async fn beside_others(
    args: &FarBenchArgs,
    pace: Pace<'static>,
    name: &str,
    figure: fn(&Measured) -> f64,
) -> Result<Vec<Row>> {
    let mut networks = vec![partners(None).await?];
    let mut others = Vec::new();
    if let Some(program) = &args.against {
        networks.push(partners(Some(program)).await?);
        others.push("the earlier release");
    }
    let mut systems = Vec::from_iter(networks.iter().map(System::of));
    let lines = Lines::new(Line::BETWEEN_CITIES).map_err(failed)?;
    let etcd = match &args.etcd {
        Some(program) => Some(filled_etcd(program, KEYS, Some(&lines)).await?),
        None => None,
    };
    if let Some(etcd) = &etcd {
        systems.push(System { target: etcd.target(), puts: etcd_puts(KEYS) });
        others.push("etcd");
    }
    let sums = by_turns(&systems, pace, Duration::from_secs(args.seconds)).await?;
    networks.iter().try_for_each(|network| network.lines().check_no_bypass())?;
    lines.check_no_bypass()?;
    let own = figure(&sums[0]);
    if others.is_empty() {
        return Ok(vec![Row::new(name, own, None)]);
    }
    let row = |(other, sum)| Row::new(&format!("{name}, against {other}"), own, Some(figure(sum)));
    Ok(others.into_iter().zip(&sums[1..]).map(row).collect())
}

async fn lone_write(length: Duration) -> Result<Row> {
    let network = partners(None).await?;
    let followers = System::of(&network).without(network.leader().await?);
    let load = Load::closed(followers.target, 1, Window::Steady { warm_up: WARM_UP, length });
    let latency = median(&load.run(&followers.puts).await?);
    network.lines().check_no_bypass()?;
    let delay = copy::delay(network.lines()).map_err(failed)?;
    Ok(Row::new(
        "a single write at a follower, against the link's one-way delay: ms",
        latency,
        Some(ms(delay)),
    ))
}

/// Delays each sync of a process for as long as the returned tracer runs.
fn slow_down_disk(pid: u32) -> Result<Child> {
    let delay = format!("inject=fsync,fdatasync:delay_exit={}", SLOW_SYNC.as_micros());
    Command::new("strace")
        .args(["-f", "-qq", "-o", "/dev/null", "-e", "trace=fsync,fdatasync", "-e", &delay])
        .args(["-p", &pid.to_string()])
        .kill_on_drop(true)
        .spawn()
        .map_err(|error| failed(format!("the figure `slow` needs strace: {error}")))
}

/// The latency at the others before the leader becomes slow or distant, and `wait` later.
async fn hampered_leader(figure: FarFigure, wait: Duration, length: Duration) -> Result<Row> {
    let network = partners(None).await?;
    let leader = network.leader().await?;
    let others = System::of(&network).without(leader);
    let before = others.take(LIGHT, WARM_UP, length).await?;
    require_leader(&network, leader).await?;
    let (fault, tracer) = if figure == FarFigure::Slow {
        (
            "the leader's syncs have become 150 ms slower",
            Some(slow_down_disk(network.pids()[leader])?),
        )
    } else {
        network.lines().set_detour(leader, DETOUR);
        ("the leader has moved 150 ms away", None)
    };
    let after = others.take(LIGHT, wait, length).await?;
    if let Some(mut tracer) = tracer
        && tracer.try_wait().map_err(failed)?.is_some()
    {
        return Err(failed("strace exited early: `slow` requires permission to trace the leader"));
    }
    network.lines().check_no_bypass()?;
    let figure = format!("{} s after {fault}, against before: median ms", wait.as_secs());
    Ok(Row::new(&figure, median(&after), Some(median(&before))))
}

/// A fault that hits a follower would give a figure that is far too good.
async fn require_leader(network: &Network, leader: usize) -> Result<()> {
    let is_same = network.leader().await? == leader;
    is_same.then_some(()).ok_or_else(|| failed("the group has changed its leader without a fault"))
}

/// The longest time without an answer at the followers when the leader's node ends, in ms. No write may fail.
async fn pause(kills: bool, length: Duration) -> Result<f64> {
    let mut network = partners(None).await?;
    let leader = network.leader().await?;
    let answers = RefCell::new(Vec::new());
    let others = System::of(&network).without(leader);
    let load = others.load(LIGHT, Window::Drained(2 * length));
    let workload = puts(network.id(), KEYS).checked(|_, _| {
        answers.borrow_mut().push(Instant::now());
        Ok(())
    });
    let end_leader = async {
        sleep(length).await;
        require_leader(&network, leader).await?;
        let at = Instant::now();
        let node = &mut network.cluster.nodes_mut()[leader];
        if kills {
            node.kill();
        } else {
            node.stop().await?;
        }
        Ok::<_, CliError>(at)
    };
    let (_, at) = tokio::try_join!(load.run(&workload), end_leader)?;
    network.lines().check_no_bypass()?;
    let answers = answers.take();
    let last = answers.last().filter(|last| **last > at);
    Ok(longest_gap(
        &answers,
        at,
        *last.ok_or_else(|| failed("no write was acknowledged after the leader was stopped"))?,
    ))
}

/// Each figure gets a new consortium, so that its leader has learned nothing from an earlier load.
async fn measure(figure: FarFigure, args: &FarBenchArgs) -> Result<Vec<Row>> {
    let length = Duration::from_secs(args.seconds);
    Ok(match figure {
        FarFigure::Rate => {
            let name = "writes a second of 256 callers";
            beside_others(args, Pace::Closed, name, Measured::per_second).await?
        }
        FarFigure::Latency => {
            beside_others(args, LIGHT, "median ms at 50 writes a second", median).await?
        }
        FarFigure::Lone => vec![lone_write(length).await?],
        FarFigure::Distant | FarFigure::Slow => {
            vec![hampered_leader(figure, Duration::from_secs(args.after), length).await?]
        }
        FarFigure::Stop => vec![Row::new(
            "the pause when the leader stops, against a kill: ms",
            pause(false, length).await?,
            Some(pause(true, length).await?),
        )],
    })
}

pub async fn run(args: &FarBenchArgs) -> Result<Report> {
    let etcd_version = args.etcd.as_deref().map(Etcd::version).transpose()?;
    let bar = spinner("starting");
    let mut rows = Vec::new();
    for (done, &figure) in args.figures.iter().enumerate() {
        bar.set_message(format!("figure {} of {}", done + 1, args.figures.len()));
        rows.extend(measure(figure, args).await?);
    }
    bar.finish_and_clear();
    let mut figures = Figures::of(
        serde_json::json!({ "rows": rows, "etcd_version": etcd_version }),
    )
    .table(["figure", "value", "against", "ratio"], Vec::from_iter(rows.iter().map(Row::cells)));
    if let Some(version) = etcd_version {
        figures = figures.paragraph(format!("etcd has version {version}."));
    }
    figures.publish(args.write.as_deref(), "far", &command())
}
