//! The arguments of the benchmarks.

use std::path::PathBuf;

use clap::{Args, Subcommand, ValueEnum};
use quorate_cli::input::time;

/// `quorate-lab bench`.
#[derive(Debug, Subcommand)]
pub enum BenchCommand {
    /// Measure writes, reads and proofs of four partners with default settings and a rule, compared with an earlier
    /// release and etcd.
    Consortium(ConsortiumBenchArgs),
    /// Measure the highest sustained rate and the latencies of the purchasing example, compared with an earlier
    /// release.
    Purchasing(PurchasingBenchArgs),
    /// Compare four partners with etcd at a round-trip time of 40 ms, including when the leader becomes distant or
    /// stops.
    Far(FarBenchArgs),
    /// Measure list proofs, the write overhead of indexes, and the blocks that build an index.
    Indexes(IndexesBenchArgs),
    /// Measure detached values: files and small documents between distant partners, and many small values in bulk.
    Detached(DetachedBenchArgs),
    /// Measure posts and writes in a poa or bft group: in large committees, over slow links and during a crash. Also
    /// measure idle groups.
    Posts(PostsArgs),
    /// Compare writes and reads of a cft group and of etcd, with three nodes each on this
    /// machine.
    Kv(KvArgs),
    /// Measure how long a node takes to open a long ledger, and to read its newest posts.
    Ledger(LedgerArgs),
    /// Measure a node whose state does not fit in memory, and the slowdown from storing the state in a file.
    Memory(MemoryArgs),
    /// Measure what a rule costs in throughput, how long the most expensive block takes, and how long a client takes to
    /// verify the history of a key.
    Rules(RulesArgs),
    /// Measure the lag of `source postgres` under pgbench load, and the memory use of the source and the audit.
    Source(SourceBenchArgs),
}

/// Flags of `bench consortium`.
#[derive(Args, Clone, Debug)]
pub struct ConsortiumBenchArgs {
    /// Binary of an earlier release to compare with. Both consortiums run the same loads in turn.
    #[arg(long, value_name = "PROGRAM")]
    pub against: Option<PathBuf>,
    /// The etcd executable. Three etcd nodes run the single-write and linearizable-read loads.
    #[arg(long, value_name = "FILE")]
    pub etcd: Option<PathBuf>,
    /// Number of keys. The benchmark writes each before it measures.
    #[arg(long, default_value_t = 600_000, value_parser = clap::value_parser!(u64).range(1..=10_000_000))]
    pub keys: u64,
    /// Number of partners.
    #[arg(long, default_value_t = 4, value_parser = clap::value_parser!(u16).range(1..=16))]
    pub nodes: u16,
    /// Also measure a partner's outgoing traffic per write, once with this many readers and once with a tenth as many.
    #[arg(long, value_parser = clap::value_parser!(u16).range(1..=45))]
    pub readers: Option<u16>,
    /// Shell command of a client that also runs the single-put load (repeat for several). It receives a node's URL,
    /// the anchor, the number of keys and the duration in seconds, and must print its verified writes per second.
    #[arg(long = "client", value_name = "COMMAND")]
    pub clients: Vec<String>,
    /// Instead of the usual loads, offer this many writes of 1 KB per second, with idempotency keys, to a map with two
    /// indexes. With `--keys 240000 --seconds 100` the load runs long enough for the nodes to commit their state files
    /// to disk.
    #[arg(long, value_name = "RATE", conflicts_with_all = ["readers", "clients"], value_parser = clap::value_parser!(u32).range(1..=100_000))]
    pub steady: Option<u32>,
    /// Number of times that each system runs each load. The result is the median.
    #[arg(long, default_value_t = 2, value_parser = clap::value_parser!(u16).range(1..=100))]
    pub rounds: u16,
    /// Duration of each concurrent write load, in seconds. Linearizable reads run for half as long, and the other loads for a tenth.
    #[arg(long, default_value_t = 30, value_parser = time::seconds(1..=3600))]
    pub seconds: u64,
    /// Write the result into the section `consortium` or `steady` of this Markdown file.
    #[arg(long, value_name = "FILE")]
    pub write: Option<PathBuf>,
}

/// Flags of `bench purchasing`.
#[derive(Args, Clone, Debug)]
pub struct PurchasingBenchArgs {
    /// Binary of an earlier release to compare with. Both consortiums run the same loads in turn.
    #[arg(long, value_name = "PROGRAM")]
    pub against: Option<PathBuf>,
    /// Number of 1 KB orders to write first. The default is large enough for the state to be stored in a file.
    #[arg(long, default_value_t = 220_000, value_parser = clap::value_parser!(u64).range(2000..=5_000_000))]
    pub stock: u64,
    /// Duration of the trial at each rate, in seconds. The latency measurements run three times as long.
    #[arg(long, default_value_t = 12, value_parser = time::seconds(1..=3600))]
    pub seconds: u64,
    /// How long the final loads wait for the node to commit its state file to disk, in seconds; 0 skips these loads.
    #[arg(long, value_name = "SECONDS", default_value_t = 400, value_parser = time::seconds(0..=3600))]
    pub commit_wait: u64,
    /// Write the result into the section `purchasing` of this Markdown file.
    #[arg(long, value_name = "FILE")]
    pub write: Option<PathBuf>,
}

/// A figure of `bench far`.
#[derive(Clone, Copy, PartialEq, Eq, Debug, ValueEnum)]
pub enum FarFigure {
    /// Writes per second with 256 clients.
    Rate,
    /// Latency at 50 writes per second.
    Latency,
    /// Latency of a single write at a follower of an idle group.
    Lone,
    /// Latency at the other partners after the leader has become distant.
    Distant,
    /// Latency at the other partners after the leader's disk has become slow. Requires `strace`.
    Slow,
    /// The pause when the leader stops, and when it is killed.
    Stop,
}

/// Flags of `bench far`.
#[derive(Args, Clone, Debug)]
pub struct FarBenchArgs {
    /// The figures to measure.
    #[arg(value_enum, default_values_t = FarFigure::value_variants().to_vec())]
    pub figures: Vec<FarFigure>,
    /// The etcd executable. Three etcd nodes run the `rate` and `latency` loads in turn with quorate.
    #[arg(long, value_name = "FILE")]
    pub etcd: Option<PathBuf>,
    /// Binary of an earlier release to compare with in the `rate` and `latency` loads.
    #[arg(long, value_name = "PROGRAM")]
    pub against: Option<PathBuf>,
    /// Duration of each write phase, in seconds.
    #[arg(long, default_value_t = 5, value_parser = time::seconds(1..=3600))]
    pub seconds: u64,
    /// Measure `distant` and `slow` this many seconds after the fault has begun.
    #[arg(long, value_name = "SECONDS", default_value_t = 60, value_parser = time::seconds(1..=3600))]
    pub after: u64,
    /// Write the result into the section `far` of this Markdown file.
    #[arg(long, value_name = "FILE")]
    pub write: Option<PathBuf>,
}

/// Flags of `bench indexes`.
#[derive(Args, Clone, Debug)]
pub struct IndexesBenchArgs {
    /// Number of keys in the indexed map.
    #[arg(long, default_value_t = 1_000_000, value_parser = clap::value_parser!(u64).range(100..=10_000_000))]
    pub keys: u64,
    /// Duration of each write phase, in seconds.
    #[arg(long, default_value_t = 8, value_parser = time::seconds(1..=3600))]
    pub seconds: u64,
    /// Measure an ordered index instead: a proved page among orders of 1 KB, and the cost of a write.
    #[arg(long)]
    pub ordered: bool,
    /// Binary of an earlier release, to compare the cost of a write without an index.
    #[arg(long, value_name = "PROGRAM", requires = "ordered")]
    pub against: Option<PathBuf>,
    /// Write the result into the section `indexes` or `ordered` of this Markdown file.
    #[arg(long, value_name = "FILE")]
    pub write: Option<PathBuf>,
}

/// A measurement of `bench detached`.
#[derive(Clone, Copy, PartialEq, Eq, Debug, ValueEnum)]
pub enum DetachedPart {
    /// A large file for a distant partner, and the latency of other writes meanwhile.
    File,
    /// Orders with two small documents between cities, also while one partner is offline.
    Papers,
    /// Values of 100 bytes in bulk requests, on loopback.
    Bulk,
}

/// Flags of `bench detached`.
#[derive(Args, Clone, Debug)]
pub struct DetachedBenchArgs {
    /// What to measure.
    #[arg(value_enum, default_values_t = DetachedPart::value_variants().to_vec())]
    pub parts: Vec<DetachedPart>,
    /// Size of the file, in MiB.
    #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(u64).range(1..=1024))]
    pub mib: u64,
    /// Bandwidth of the limited link, in Mbit/s. The file is also sent over an unlimited link.
    #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(u32).range(1..=10_000))]
    pub mbit: u32,
    /// Duration of each write phase, in seconds.
    #[arg(long, default_value_t = 6, value_parser = time::seconds(1..=600))]
    pub seconds: u64,
    /// Write the result into the section `detached` of this Markdown file.
    #[arg(long, value_name = "FILE")]
    pub write: Option<PathBuf>,
}

/// A measurement of `bench posts`.
#[derive(Clone, Copy, PartialEq, Eq, Debug, ValueEnum)]
pub enum PostsWay {
    /// Many posts per request.
    Many,
    /// One post per request.
    Single,
    /// Light clients sign each post.
    Light,
    /// The latency of one post at a time.
    Lone,
    /// 100 writes to a map per request: as one transaction, and as independent writes.
    Maps,
    /// CPU time per post with four times as many producers.
    Committee,
    /// Links of 100 Mbit/s, without delay and with a round trip of 100 ms.
    Far,
    /// Twice as many posts as slow links can carry.
    Overload,
    /// Groups without posts.
    Idle,
}

impl PostsWay {
    /// Its name on the command line.
    pub fn name(self) -> String {
        self.to_possible_value().expect("none is hidden").get_name().to_owned()
    }
}

/// Flags of `bench posts`.
#[derive(Args, Clone, Debug)]
pub struct PostsArgs {
    /// What to measure.
    #[arg(value_enum, default_values = ["many", "single", "light", "lone"])]
    pub ways: Vec<PostsWay>,
    /// Binary of an earlier release to compare with in `many`, `single`, `light`, `lone` and `maps`.
    #[arg(long, value_name = "PROGRAM")]
    pub against: Option<PathBuf>,
    /// The ordering protocol.
    #[arg(long, default_value = "bft", value_parser = ["poa", "bft"])]
    pub protocol: String,
    /// Number of producers.
    #[arg(long, default_value_t = 4, value_parser = clap::value_parser!(u16).range(1..=16))]
    pub nodes: u16,
    /// Number of posts per request in `many`.
    #[arg(long, default_value_t = 256, value_parser = clap::value_parser!(u16).range(1..=4096))]
    pub in_a_request: u16,
    /// Size of a post's payload in bytes.
    #[arg(long, default_value_t = 256)]
    pub size: usize,
    /// Number of posts or writes to keep in flight (sent, but not yet in a block). Without it, `many` and `single`
    /// search for the best load with a p99 under 1 s.
    #[arg(long, group = "offer", value_name = "POSTS", value_parser = clap::value_parser!(u32).range(1..=1_000_000))]
    pub under_way: Option<u32>,
    /// Offer this many posts or writes per second instead, and do not retry those that a node refuses.
    #[arg(long, group = "offer", value_parser = clap::value_parser!(u32).range(1..=1_000_000))]
    pub rate: Option<u32>,
    /// End each load by killing all producers, and check that no acknowledged post is lost.
    #[arg(long, requires = "offer")]
    pub kill_all: bool,
    /// Override a setting of the nodes (repeat for several).
    #[arg(long = "set", value_name = "KEY=VALUE", value_parser = setting)]
    pub settings: Vec<(String, String)>,
    /// Number of keys in `maps`. The benchmark writes each before it measures.
    #[arg(long, default_value_t = 1_000_000, value_parser = clap::value_parser!(u64).range(1..=10_000_000))]
    pub keys: u64,
    /// Number of groups in `idle`.
    #[arg(long, default_value_t = 200, value_parser = clap::value_parser!(u16).range(1..=1000))]
    pub groups: u16,
    /// Number of rounds of each measurement. The table shows the round with the median rate.
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u16).range(1..=100))]
    pub rounds: u16,
    /// Length of each load in seconds.
    #[arg(long, default_value_t = 30, value_parser = time::seconds(1..=3600))]
    pub seconds: u64,
    /// Write the result into the section `WAY-PROTOCOL` of this Markdown file, where WAY is the first measurement.
    #[arg(long, value_name = "FILE")]
    pub write: Option<PathBuf>,
}

/// A measurement of `bench rules`.
#[derive(Clone, Copy, PartialEq, Eq, Debug, ValueEnum)]
pub enum RulesPart {
    /// Writes per second with and without a rule.
    Throughput,
    /// The execution of the most expensive blocks, without nodes.
    Block,
    /// The time to verify a key's history, in a short ledger and in one that is ten times longer.
    History,
}

impl RulesPart {
    /// Its name.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Throughput => "throughput",
            Self::Block => "block",
            Self::History => "history",
        }
    }
}

/// Flags of `bench rules`.
#[derive(Args, Clone, Debug)]
pub struct RulesArgs {
    /// What to measure.
    #[arg(value_enum, default_values = ["throughput", "block", "history"])]
    pub parts: Vec<RulesPart>,
    /// Number of keys that the loads write.
    #[arg(long, default_value_t = 20_000, value_parser = clap::value_parser!(u64).range(1..=10_000_000))]
    pub keys: u64,
    /// Number of producers in a group.
    #[arg(long, default_value_t = 4, value_parser = clap::value_parser!(u16).range(1..=16))]
    pub nodes: u16,
    /// Number of clients, each with one request in flight.
    #[arg(long, default_value_t = 200, value_parser = clap::value_parser!(u64).range(1..=10_000))]
    pub clients: u64,
    /// How often each measurement is repeated.
    #[arg(long, default_value_t = 6, value_parser = clap::value_parser!(u16).range(1..=100))]
    pub rounds: u16,
    /// Length of each load in seconds.
    #[arg(long, default_value_t = 2, value_parser = time::seconds(1..=3600))]
    pub seconds: u64,
    /// Number of writes to the key whose history is verified.
    #[arg(long, default_value_t = 50, value_parser = clap::value_parser!(u16).range(1..))]
    pub versions: u16,
    /// Write each result into its section `rules-PART` of this Markdown file.
    #[arg(long, value_name = "FILE")]
    pub write: Option<PathBuf>,
}

/// A measurement of `bench memory`.
#[derive(Clone, Copy, PartialEq, Eq, Debug, ValueEnum)]
pub enum MemoryPart {
    /// Load, read, prove and restart a node under a memory limit, and join a second one.
    Large,
    /// Writes and reads per second with states smaller and larger than the cache.
    Speed,
}

/// Flags of `bench memory`.
#[derive(Args, Clone, Debug)]
pub struct MemoryArgs {
    /// What to measure.
    pub part: MemoryPart,
    /// The group's protocol.
    #[arg(long, default_value = "bft", value_parser = ["poa", "bft", "cft"])]
    pub protocol: String,
    /// For `large`: number of keys with values of 1 KB. The benchmark requires ten times their size in disk space.
    #[arg(long, default_value_t = 5_000_000, value_parser = clap::value_parser!(u64).range(10..=30_000_000))]
    pub keys: u64,
    /// For `large`: each node's memory in MB. As root this sets a cgroup limit, otherwise `memory.limit`.
    #[arg(long, default_value_t = 512, value_parser = clap::value_parser!(u64).range(128..=1_000_000))]
    pub cap: u64,
    /// For `speed`: the `memory.cache` setting in MB. The benchmark gives that node a state ten times this size.
    #[arg(long, default_value_t = 32, value_parser = clap::value_parser!(u64).range(1..=3000))]
    pub cache: u64,
    /// For `speed`: number of times that each node runs each load.
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u16).range(1..=100))]
    pub rounds: u16,
    /// Length of each load of writes in seconds. A short load underestimates the cost of writing the state file.
    #[arg(long, default_value_t = 30, value_parser = time::seconds(1..=3600))]
    pub seconds: u64,
    /// Write the result into a section of this Markdown file.
    #[arg(long, value_name = "FILE")]
    pub write: Option<PathBuf>,
}

/// Flags of `bench source`.
#[derive(Args, Clone, Debug)]
pub struct SourceBenchArgs {
    /// Number of rows in the smaller table of the memory measurement. The larger table has ten times as many.
    #[arg(long, default_value_t = 1_000_000, value_parser = clap::value_parser!(u64).range(1..=10_000_000))]
    pub rows: u64,
    /// Number of pgbench clients. The tables contain 100,000 accounts per client.
    #[arg(long, default_value_t = 2, value_parser = clap::value_parser!(u16).range(1..=64))]
    pub clients: u16,
    /// Length of each run of pgbench in seconds.
    #[arg(long, default_value_t = 15, value_parser = time::seconds(1..=3600))]
    pub seconds: u64,
    /// Directory of the PostgreSQL binaries. Default: the newest version in Debian's installation directory.
    #[arg(long, value_name = "DIR")]
    pub postgres: Option<PathBuf>,
    /// Write the result into the section `source` of this Markdown file.
    #[arg(long, value_name = "FILE")]
    pub write: Option<PathBuf>,
}

/// Flags of `bench ledger`.
#[derive(Args, Clone, Debug)]
pub struct LedgerArgs {
    /// Number of posts in the ledger.
    #[arg(long, default_value_t = 10_000_000, value_parser = clap::value_parser!(u64).range(1..))]
    pub posts: u64,
    /// Write the result into the section `ledger` of this Markdown file.
    #[arg(long, value_name = "FILE")]
    pub write: Option<PathBuf>,
}

/// Flags of `bench kv`.
#[derive(Args, Clone, Debug)]
pub struct KvArgs {
    /// The systems to measure, in this order in each round.
    #[arg(long, value_enum, value_delimiter = ',', default_value = "quorate,etcd")]
    pub systems: Vec<KvSystem>,
    /// Numbers of writing clients, each with one write in flight. A single client is always
    /// measured, too.
    #[arg(long, value_delimiter = ',', default_value = "64,256,1000", value_name = "COUNTS")]
    pub clients: Vec<usize>,
    /// Number of reading clients.
    #[arg(long, default_value_t = 64)]
    pub readers: usize,
    /// Length of each measurement in seconds.
    #[arg(long, default_value_t = 5, value_parser = time::seconds(1..))]
    pub seconds: u64,
    /// Number of rounds. Each round measures each system once.
    #[arg(long, default_value_t = 3, value_parser = clap::builder::RangedU64ValueParser::<usize>::new().range(1..=100))]
    pub rounds: usize,
    /// Number of keys. The benchmark writes each before it measures.
    #[arg(long, default_value_t = 4096, value_parser = clap::builder::RangedU64ValueParser::<usize>::new().range(1..=10_000_000))]
    pub keys: usize,
    /// Size of a value in bytes.
    #[arg(long, default_value_t = 256)]
    pub size: usize,
    /// Transport between the clients and quorate. etcd always uses gRPC.
    #[arg(long, value_enum, default_value_t = KvWire::Stream)]
    pub wire: KvWire,
    /// Election timeout of both systems in milliseconds.
    #[arg(long, default_value_t = 1000, value_parser = time::milliseconds(500..=60_000))]
    pub election_timeout: u64,
    /// Override a setting of the quorate nodes (repeat for several).
    #[arg(long = "set", value_name = "KEY=VALUE", value_parser = setting)]
    pub settings: Vec<(String, String)>,
    /// Also measure how long writes stall when the leader is killed.
    #[arg(long)]
    pub kill_leader: bool,
    /// Also measure how long writes stall when the leader retires.
    #[arg(long)]
    pub retire_leader: bool,
    /// Instead, measure the throughput that snapshots cost, by alternating between a group that
    /// takes them and one that does not.
    #[arg(long, conflicts_with_all = ["systems", "kill_leader", "retire_leader", "write"])]
    pub snapshots: bool,
    /// Instead, measure writes to scattered keys of a large store, with 1 and with 100 writes per request. The 100
    /// writes share ledger entries in quorate, and form one `Txn` in etcd.
    #[arg(long, conflicts_with_all = ["snapshots", "kill_leader", "retire_leader", "wire"])]
    pub packed: bool,
    /// The etcd executable.
    #[arg(long, value_name = "FILE", default_value = "etcd")]
    pub etcd: PathBuf,
    /// Write the result into the section `kv` of this Markdown file.
    #[arg(long, value_name = "FILE")]
    pub write: Option<PathBuf>,
}

fn setting(text: &str) -> Result<(String, String), String> {
    let (key, value) = text.split_once('=').ok_or("expected KEY=VALUE")?;
    Ok((key.to_owned(), value.to_owned()))
}

impl KvArgs {
    /// Number of failovers that a round measures.
    pub fn events(&self) -> usize {
        usize::from(self.kill_leader) + usize::from(self.retire_leader)
    }
}

/// A system that `bench kv` measures.
#[derive(Clone, Copy, PartialEq, Eq, Debug, ValueEnum)]
pub enum KvSystem {
    /// A cft group of quorate.
    Quorate,
    /// The etcd that `--etcd` names.
    Etcd,
}

impl KvSystem {
    /// Its name.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Quorate => "quorate",
            Self::Etcd => "etcd",
        }
    }
}

/// The transport between `bench kv` and the quorate nodes.
#[derive(Clone, Copy, PartialEq, Eq, Debug, ValueEnum)]
pub enum KvWire {
    /// HTTP/1.1 with a connection per client.
    Http1,
    /// HTTP/2 with many clients on a connection, like gRPC.
    Http2,
    /// A websocket that many clients share, with their waiting requests batched into one message.
    Stream,
}

impl KvWire {
    /// Its name.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Http1 => "HTTP/1.1",
            Self::Http2 => "HTTP/2",
            Self::Stream => "streams",
        }
    }
}
