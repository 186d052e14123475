//! A network of quorate nodes `p1`.., all of which are the producers of its groups.

use std::path::{Path, PathBuf};
use std::time::Duration;

use futures::{StreamExt as _, TryStreamExt as _, stream};
use quorate_cli::cluster::{CftGroup, Cluster, Consortium, Group, GroupNode, NodeProcess, Role};
use quorate_cli::error::Result;
use quorate_client::calls::quorum::ConsensusChange;
use tokio::time::Instant;

use super::poll;
use crate::bench::failed;
use crate::bench::generator::{Load, Target, Window};
use crate::bench::lines::{Line, Lines};
use crate::bench::measured::Measured;
use crate::bench::process_usage::{cpu_of, memory};
use crate::bench::workload::maps::Writes;
use crate::bench::workload::{Reaction, Workload};
use crate::product::product;

/// The shortest epoch interval, in milliseconds.
pub const INTERVAL_MS: u64 = 500;
/// Polling interval.
pub const POLL: Duration = Duration::from_millis(10);
/// Timeout for steps that take a few blocks.
pub const PATIENCE: Duration = Duration::from_secs(120);
/// How many groups are formed at the same time. More would make their consensus changes time out.
const FORMED_AT_ONCE: usize = 8;
/// Number of keys in each trx that fills a map.
const FILLED_AT_ONCE: usize = 1000;
/// Most operations in flight during [`Network::load`]: about three full blocks.
const IN_FLIGHT: usize = 40_000;
/// Pause before a client of [`Network::load`] repeats a request that a full pool has refused.
const BACK_OFF: Duration = Duration::from_millis(200);

/// How the nodes reach each other.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Links {
    /// Each node dials the earlier ones.
    Direct,
    /// As [`Self::Direct`], but the last two nodes do not listen, so they reach each other only through the others.
    Relayed,
    /// Each node dials the earlier ones through such a line.
    Lines(Line),
}

/// The nodes and groups that a benchmark wants.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Site<'a> {
    /// The program of the nodes, if it is not this release's.
    pub program: Option<&'a Path>,
    pub protocol: &'a str,
    pub nodes: usize,
    pub groups: usize,
    /// The epoch interval. With `None` the groups stay as `p1` has created them.
    pub interval_ms: Option<u64>,
    pub links: Links,
    /// The nodes' configuration by dotted keys.
    pub settings: &'a [(&'a str, &'a str)],
    /// The words before the command of each node with direct links.
    pub wrapper: &'a [String],
}

impl<'a> Site<'a> {
    /// One group on nodes with default settings.
    pub const fn new(protocol: &'a str, nodes: usize) -> Self {
        Self {
            program: None,
            protocol,
            nodes,
            groups: 1,
            interval_ms: Some(INTERVAL_MS),
            links: Links::Direct,
            settings: &[],
            wrapper: &[],
        }
    }

    pub async fn start(self) -> Result<Network> {
        let program = self.program.map_or_else(product, |program| Ok(program.to_owned()))?;
        let (mut cluster, mut lines) = (Cluster::new(&program, None)?, None);
        cluster.set_log("warn");
        cluster.set_settings(self.settings);
        let names = Vec::from_iter((1..=self.nodes).map(|n| format!("p{n}")));
        match self.links {
            Links::Direct | Links::Relayed => {
                for (index, name) in names.iter().enumerate() {
                    if self.links == Links::Relayed && index + 2 == self.nodes {
                        cluster.set_settings(&[self.settings, &[("network.listen", "")]].concat());
                    }
                    cluster.spawn_wrapped(name, Role::Producer, self.wrapper)?;
                    cluster.ready().await?;
                }
            }
            Links::Lines(line) => {
                lines = Some(Lines::start_peers(&mut cluster, self.nodes, line).await?);
            }
        }
        let (groups, cft) = if self.protocol == "cft" {
            (Vec::new(), Some(CftGroup::form(cluster.nodes(), "bench").await?))
        } else {
            let forming = stream::iter(0..self.groups).map(|_| self.form(&cluster, &names));
            (forming.buffered(FORMED_AT_ONCE).try_collect().await?, None)
        };
        Ok(Network { cluster, groups, cft, lines })
    }

    async fn form(&self, cluster: &Cluster, names: &[String]) -> Result<Group> {
        let mut group = Group::create_of(self.protocol, cluster.node("p1"), "bench").await?;
        let Some(epoch_tick) = self.interval_ms else { return Ok(group) };
        for name in &names[1..] {
            group.join(cluster.node(name)).await?;
        }
        group.announce(&names[1..]).await?;
        group.change(&ConsensusChange { epoch_tick, ..group.committee(names) }).await?;
        Ok(group)
    }
}

/// The running nodes of a [`Site`]. Dropping it kills them.
pub struct Network {
    pub cluster: Cluster,
    /// The groups of the protocols `poa` and `bft`.
    pub groups: Vec<Group>,
    /// The group of the protocol `cft`.
    pub cft: Option<CftGroup>,
    pub lines: Option<Lines>,
}

impl Network {
    /// Founds a consortium whose partners are the members of all nodes, and adds it to the groups.
    pub async fn found(&mut self) -> Result<Consortium> {
        let nodes = self.cluster.nodes();
        let mut firms = Consortium::found(&nodes[0].api(), "bench", nodes[0].name()).await?;
        for node in &nodes[1..] {
            firms.admit(&node.api(), node.name()).await?;
        }
        let mut members = Vec::new();
        for node in nodes {
            let key = node.api().group(&firms.id).await?.user_pubkey;
            members.push(GroupNode { name: node.name().to_owned(), api: node.api(), key });
        }
        let late = "not all partners have become producers";
        poll(POLL, PATIENCE, late, async || {
            let producers = members[0].api.consensus(&firms.id).await?.producers.len();
            Ok((producers == members.len()).then_some(()))
        })
        .await?;
        self.groups.push(Group { id: firms.id.clone(), seed: firms.seed.clone(), members });
        Ok(firms)
    }

    /// The first `poa` or `bft` group.
    pub fn group(&self) -> &Group {
        &self.groups[0]
    }

    /// The lines of a site with [`Links::Lines`].
    pub fn lines(&self) -> &Lines {
        self.lines.as_ref().expect("the site has lines")
    }

    /// The id of the first group of any protocol.
    pub fn id(&self) -> &str {
        self.cft.as_ref().map_or_else(|| &self.group().id, |group| &group.id)
    }

    /// Waits until all running members of the first `bft` group name the same leader, and returns its index.
    pub async fn leader(&self) -> Result<usize> {
        let members = &self.group().members;
        poll(POLL, PATIENCE, "the members do not agree on a leader", async || {
            let mut named = Vec::new();
            for member in members {
                if let Ok(status) = member.api.status(self.id()).await {
                    named.push(
                        members.iter().position(|it| status.leader.as_ref() == Some(&it.key)),
                    );
                }
            }
            named.dedup();
            Ok(if named.len() == 1 { named[0] } else { None })
        })
        .await
    }

    /// The directory in which a node has the files of the first group.
    pub fn dir(&self, node: &str) -> PathBuf {
        self.cluster.node(node).dir().join("groups").join(self.id())
    }

    pub fn pids(&self) -> Vec<u32> {
        self.cluster.members().filter_map(NodeProcess::pid).collect()
    }

    /// The APIs of all nodes.
    pub fn target(&self) -> Target {
        let address = |node: &NodeProcess| node.info().api.strip_prefix("http://")?.parse().ok();
        let addresses = self.cluster.members().map(|node| address(node).expect("a local URL"));
        Target { addresses: addresses.collect(), pids: self.pids() }
    }

    /// The present and the highest resident memory of a node, in bytes.
    pub fn memory(&self, node: &str) -> Result<(u64, u64)> {
        memory(self.cluster.node(node).pid().ok_or_else(|| failed(format!("{node} has ended")))?)
    }

    /// Waits until all pools are empty and all producers have the same head, and returns that.
    pub async fn idle(&self) -> Result<u64> {
        let late = "the producers have not ordered all that they have accepted";
        poll(POLL, PATIENCE, late, async || {
            let mut heads = Vec::new();
            for member in &self.group().members {
                let status = member.api.status(self.id()).await.ok();
                heads.push(status.filter(|status| status.pool == 0).map(|status| status.head));
            }
            Ok(heads[0].filter(|_| heads.iter().all(|head| *head == heads[0])))
        })
        .await
    }

    /// Runs a closed loop on all producers, and measures it until all of them have its last block.
    pub async fn load(
        &self,
        workload: Workload<'_>,
        clients: usize,
        window: Window,
    ) -> Result<Measured> {
        self.idle().await?;
        let load =
            Load::closed(self.target(), clients.min(IN_FLIGHT / workload.operations), window);
        let (before, began) = (cpu_of(&self.pids())?, Instant::now());
        let measured = load.run(&workload.when_busy(Reaction::Repeat(BACK_OFF))).await?;
        self.idle().await?;
        let seconds = began.elapsed().as_secs_f64();
        Ok(Measured { seconds, server_cpu_seconds: cpu_of(&self.pids())? - before, ..measured })
    }

    /// Writes each of so many keys once. `put` makes the operation for the key with a number.
    pub async fn fill(&self, keys: u64, put: &dyn Fn(u64) -> String) -> Result<()> {
        // So many writes at once can take longer than a request waits by default.
        let writes = Writes::new(self.id(), FILLED_AT_ONCE, put);
        let writes = Writes { query: "?timeout_ms=60000", ..writes }.each(0..keys);
        self.load(writes, usize::MAX, Window::Whole).await.map(drop)
    }
}

/// Kills all nodes at once, and starts them again.
pub async fn restart_all(cluster: &mut Cluster) -> Result<()> {
    cluster.nodes_mut().iter_mut().for_each(NodeProcess::kill);
    cluster.nodes_mut().iter_mut().try_for_each(NodeProcess::start)?;
    cluster.ready().await
}
