//! What each way of `bench posts` measures, and which figure it compares.

use quorate_cli::args::{PostsArgs, PostsWay};
use quorate_crypto::cipher::COMMITTED_OVERHEAD;

use super::Figures;
use super::load::Pace;
use super::requests::Requests;
use crate::bench::lines::Line;

/// Number of writes in a request of the way `maps`.
const WRITES: usize = 100;
/// Lines between continents.
const FAR: Line = Line { mbit: 100, trip_ms: 100 };
/// Lines that one core can fill. The second holds less than half of the smallest window of flow control.
const SLOW: [Line; 2] = [Line { mbit: 4, trip_ms: 100 }, Line { mbit: 2, trip_ms: 100 }];

/// The nodes and groups of a measurement.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Site {
    pub is_earlier: bool,
    pub format: u8,
    /// `ledger.batch_signatures`.
    pub shares_signatures: bool,
    pub nodes: usize,
    pub groups: usize,
    /// Number of keys that are written first.
    pub keys: u64,
    pub line: Option<Line>,
}

/// One measurement.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Setup {
    pub site: Site,
    /// `None`: the groups are idle.
    pub requests: Option<Requests>,
    /// `None`: the benchmark searches for the best load.
    pub pace: Option<Pace>,
    pub kills_all: bool,
}

/// The measurements of a way with their names. The others are compared with the first.
pub fn setups(way: PostsWay, args: &PostsArgs) -> Vec<(String, Setup)> {
    let site = Site {
        is_earlier: false,
        format: 5,
        shares_signatures: false,
        nodes: args.nodes.into(),
        groups: 1,
        keys: 0,
        line: None,
    };
    let under_way =
        |most| Some(Pace::UnderWay(args.under_way.map_or(most, |given| given as usize)));
    let many = Setup {
        site,
        requests: Some(Requests::Lines(args.in_a_request.into())),
        pace: args.under_way.and(under_way(0)),
        kills_all: false,
    };
    // These numbers under way keep two cores busy, and stay below the pools' limits.
    let full = Setup { pace: under_way(16_384), ..many };
    // Where blocks are slow, one is being made while the posts of the next ones travel.
    let deep = Setup { pace: under_way(49_152), ..many };
    let single = Setup {
        site: Site { shares_signatures: true, ..site },
        requests: Some(Requests::Single),
        ..many
    };
    let this = |ours: Setup| ("this".to_owned(), ours);
    let earlier = |ours: Setup| {
        let site = Site { is_earlier: true, format: 4, ..ours.site };
        ("earlier".to_owned(), Setup { site, ..ours })
    };
    let both = |ours| vec![earlier(ours), this(ours)];
    let behind = |line: Line, setup: Setup| {
        let site = Site { line: Some(line), ..site };
        (format!("{} Mbit/s, {} ms", line.mbit, line.trip_ms), Setup { site, ..setup })
    };
    match way {
        PostsWay::Many => vec![earlier(single), this(many)],
        PostsWay::Single => both(single),
        PostsWay::Format4 => both(Setup { site: Site { format: 4, ..single.site }, ..single }),
        PostsWay::Light => {
            both(Setup { requests: Some(Requests::Signed), pace: under_way(2048), ..many })
        }
        PostsWay::Lone => {
            both(Setup { requests: Some(Requests::Lone), pace: Some(Pace::UnderWay(1)), ..many })
        }
        PostsWay::Maps => {
            let site = Site { keys: args.keys, ..site };
            let [ops, writes] = [Requests::Ops(WRITES), Requests::Writes(WRITES)]
                .map(|requests| Setup { site, requests: Some(requests), ..full });
            vec![earlier(ops), this(ops), ("this, independent".to_owned(), writes)]
        }
        PostsWay::Committee => Vec::from_iter([site.nodes, 4 * site.nodes].map(|nodes| {
            (format!("{nodes} producers"), Setup { site: Site { nodes, ..site }, ..deep })
        })),
        PostsWay::Far => vec![behind(Line { trip_ms: 0, ..FAR }, deep), behind(FAR, deep)],
        PostsWay::Overload => Vec::from_iter(SLOW.map(|line| {
            behind(line, Setup { pace: Some(Pace::PerSecond(2 * capacity(line, args))), ..many })
        })),
        PostsWay::Idle => {
            let site = Site { groups: args.groups.into(), ..site };
            vec![(format!("{} groups", args.groups), Setup { site, requests: None, ..many })]
        }
        PostsWay::Killed => vec![this(Setup { kills_all: true, ..full })],
    }
}

/// The posts per second that such lines carry, if each has only the encrypted posts of its sender's clients.
fn capacity(line: Line, args: &PostsArgs) -> usize {
    usize::from(args.nodes) * line.rate() as usize / (args.size + COMMITTED_OVERHEAD)
}

/// The figure that the way is about. `first` is its first measurement, if this is a later one.
pub fn result(
    way: PostsWay,
    args: &PostsArgs,
    site: Site,
    it: &Figures,
    first: Option<&Figures>,
) -> String {
    let ratio = |figure: fn(&Figures) -> f64, of: &str| {
        first.map_or_else(String::new, |first| format!("{:.2} of {of}", figure(it) / figure(first)))
    };
    match way {
        PostsWay::Lone => ratio(|it| it.p50_ms, "the latency"),
        PostsWay::Committee => ratio(|it| it.cpu_us, "the processor time"),
        PostsWay::Overload => {
            let most = capacity(site.line.expect("the way has lines"), args);
            format!("{:.2} of the capacity", it.per_second / most as f64)
        }
        PostsWay::Idle => {
            format!("{:.1} % of a core; {:.0} bytes to disk", it.core_percent, it.disk_bytes)
        }
        PostsWay::Killed => format!("{} of {} acknowledged posts lost", it.lost, it.posts),
        _ => ratio(|it| it.per_second, "the rate"),
    }
}
