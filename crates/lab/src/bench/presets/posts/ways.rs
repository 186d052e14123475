//! What each way of `bench posts` measures, and which figure it compares.

use quorate_crypto::cipher::COMMITTED_OVERHEAD;

use super::Run;
use crate::args::{PostsArgs, PostsWay};
use crate::bench::lines::Line;
use crate::bench::subject::network::{Links, Site};

/// Number of writes in a request of the way `maps`.
const WRITES: usize = 100;
/// Lines between continents.
const FAR: Line = Line::steady(100, 100);
/// Lines that one core can fill. The second holds less than half of the smallest window of flow control.
const SLOW: [Line; 2] = [Line::steady(4, 100), Line::steady(2, 100)];

/// How clients hand in their posts or writes.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Requests {
    /// So many posts in a request.
    Lines(usize),
    /// One in a request.
    Single,
    /// One in a request, which its client has signed.
    Signed,
    /// One at a time, to a group that is idle otherwise.
    Lone,
    /// So many writes to random keys as one trx.
    Ops(usize),
    /// So many writes to random keys, each with an id and a result of its own.
    Writes(usize),
}

/// How many posts or writes the clients send.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Offer {
    /// So many are sent and in no block yet. A client repeats what a full pool refuses.
    UnderWay(usize),
    /// So many in a second, whatever becomes of them.
    PerSecond(usize),
}

/// One measurement.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Setup<'a> {
    pub site: Site<'a>,
    /// Whether it needs the program of `--against`.
    pub is_earlier: bool,
    /// Number of keys that are written first.
    pub keys: u64,
    /// Bytes of a post.
    pub size: usize,
    /// `None`: the groups are idle.
    pub requests: Option<Requests>,
    /// `None`: the benchmark searches for the best load.
    pub offer: Option<Offer>,
    /// Whether it ends with the kill and the restart of all producers.
    pub kills_all: bool,
}

/// The measurements of a way with their names. The others are compared with the first.
pub fn setups<'a>(
    way: PostsWay,
    args: &'a PostsArgs,
    settings: &'a [(&'a str, &'a str)],
) -> Vec<(String, Setup<'a>)> {
    let site = Site { settings, ..Site::new(&args.protocol, args.nodes.into()) };
    let rate = args.rate.map(|rate| Offer::PerSecond(rate as usize));
    let given = args.under_way.map(|most| Offer::UnderWay(most as usize)).or(rate);
    let under_way = |most| given.or(Some(Offer::UnderWay(most)));
    let many = Setup {
        site,
        is_earlier: false,
        keys: 0,
        size: args.size,
        requests: Some(Requests::Lines(args.in_a_request.into())),
        offer: given,
        kills_all: args.kill_all,
    };
    // These numbers under way keep two cores busy, and stay below the pools' limits.
    let full = Setup { offer: under_way(16_384), ..many };
    // Where blocks are slow, one is being made while the posts of the next ones travel.
    let deep = Setup { offer: under_way(49_152), ..many };
    let this = |ours: Setup<'a>| ("this".to_owned(), ours);
    let earlier = |ours: Setup<'a>| {
        let site = Site { program: args.against.as_deref(), ..ours.site };
        ("earlier".to_owned(), Setup { site, is_earlier: true, ..ours })
    };
    let both = |ours| vec![earlier(ours), this(ours)];
    let behind = |line: Line, setup: Setup<'a>| {
        let site = Site { links: Links::Lines(line), ..site };
        (line.to_string(), Setup { site, ..setup })
    };
    match way {
        PostsWay::Many => both(many),
        PostsWay::Single => both(Setup { requests: Some(Requests::Single), ..many }),
        PostsWay::Light => {
            both(Setup { requests: Some(Requests::Signed), offer: under_way(2048), ..many })
        }
        PostsWay::Lone => {
            both(Setup { requests: Some(Requests::Lone), offer: Some(Offer::UnderWay(1)), ..many })
        }
        PostsWay::Maps => {
            let [ops, writes] = [Requests::Ops(WRITES), Requests::Writes(WRITES)]
                .map(|requests| Setup { keys: args.keys, requests: Some(requests), ..full });
            vec![earlier(ops), this(ops), ("this, independent".to_owned(), writes)]
        }
        PostsWay::Committee => Vec::from_iter([site.nodes, 4 * site.nodes].map(|nodes| {
            (format!("{nodes} producers"), Setup { site: Site { nodes, ..site }, ..deep })
        })),
        PostsWay::Far => vec![behind(Line { trip_ms: 0, ..FAR }, deep), behind(FAR, deep)],
        PostsWay::Overload => Vec::from_iter(SLOW.map(|line| {
            behind(line, Setup { offer: Some(Offer::PerSecond(2 * capacity(line, args))), ..many })
        })),
        PostsWay::Idle => {
            let site = Site { groups: args.groups.into(), ..site };
            vec![(
                format!("{} groups", args.groups),
                Setup { site, requests: None, kills_all: false, ..many },
            )]
        }
    }
}

/// The posts per second that such lines carry, if each has only the encrypted posts of its sender's clients.
fn capacity(line: Line, args: &PostsArgs) -> usize {
    let rate = line.rate().expect("the slow links have a limit");
    usize::from(args.nodes) * rate as usize / (args.size + COMMITTED_OVERHEAD)
}

/// The figure that the way is about. `first` is its first measurement, if this is a later one.
pub fn result(
    way: PostsWay,
    args: &PostsArgs,
    setup: &Setup<'_>,
    it: &Run,
    first: Option<&Run>,
) -> String {
    let ratio = |figure: fn(&Run) -> f64, of: &str| {
        first.map_or_else(String::new, |first| format!("{:.2} of {of}", figure(it) / figure(first)))
    };
    match way {
        _ if setup.kills_all => format!("{} of {} acknowledged posts lost", it.lost, it.posts),
        PostsWay::Lone => ratio(|it| it.p50_ms, "the latency"),
        PostsWay::Committee => ratio(|it| it.cpu_us, "the CPU time"),
        PostsWay::Overload => {
            let Links::Lines(line) = setup.site.links else { unreachable!("the way has lines") };
            format!("{:.2} of the capacity", it.per_second / capacity(line, args) as f64)
        }
        PostsWay::Idle => {
            format!("{:.1} % of a core; {:.0} bytes to disk", it.core_percent, it.disk_bytes)
        }
        _ => ratio(|it| it.per_second, "the rate"),
    }
}
