//! A `cft` group of three local quorate nodes.

use std::fmt::Write as _;
use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use quorate_cli::cluster::{CftGroup, Cluster, NodeProcess};
use quorate_cli::error::{CliError, Result};
use quorate_client::answers::kv::StreamAnswer;
use quorate_client::calls::kv::{Consistency, escape};
use serde_json::json;

use crate::bench::wire::{Prepared, Transport};

/// The map is public, so that quorate stores the values unencrypted, as etcd does.
const MAP: &str = "public:bench";
/// Commit timeout of a write, in milliseconds; long enough to outlast an election.
const COMMIT_WAIT_MS: u64 = 15_000;

/// The quorate nodes and their group.
pub struct Quorate {
    cluster: Cluster,
    group: CftGroup,
}

impl Quorate {
    /// Starts three nodes with these settings, and a group on them.
    pub async fn start(
        program: &Path,
        dir: &Path,
        election_timeout: Duration,
        settings: &[(String, String)],
    ) -> Result<Self> {
        let mut cluster = Cluster::new(program, Some(dir))?;
        cluster.set_log("warn");
        let election = format!("{}ms", election_timeout.as_millis());
        let mut all: Vec<(&str, &str)> =
            vec![("service.election_timeout", &election), ("service.message_timeout", "100ms")];
        all.extend(settings.iter().map(|(key, value)| (key.as_str(), value.as_str())));
        cluster.set_settings(&all);
        cluster.start_peers(3).await?;
        let group = CftGroup::form(cluster.nodes(), "bench kv").await?;
        Ok(Self { cluster, group })
    }

    /// The nodes' API addresses.
    pub fn endpoints(&self) -> Result<Vec<SocketAddr>> {
        let address = |node: &NodeProcess| {
            let url = node.info().api.as_str();
            let address = url.strip_prefix("http://").unwrap_or(url).parse();
            address.map_err(|_| CliError::failed(format!("{url} is no address of this machine")))
        };
        self.cluster.nodes().iter().map(address).collect()
    }

    /// Process ids.
    pub fn pids(&self) -> Vec<u32> {
        self.cluster.nodes().iter().filter_map(NodeProcess::pid).collect()
    }

    /// Waits for a leader and returns its index.
    pub async fn leader(&self) -> Result<usize> {
        let leader = self.group.leader().await?;
        let place = self.cluster.nodes().iter().position(|n| n.name() == leader.name);
        Ok(place.expect("every node of the group is one of the cluster"))
    }

    /// Kills a node.
    pub fn kill(&mut self, node: usize) {
        self.cluster.nodes_mut()[node].kill();
    }

    /// Removes the leader from the group, which makes it transfer leadership.
    pub async fn retire(&self, leader: usize) -> Result<()> {
        let name = self.cluster.nodes()[leader].name();
        self.group.change(&[], &[name]).await
    }

    /// A write of a value, acknowledged when it is committed.
    pub fn put(at: SocketAddr, group: &str, key: &str, value: &[u8]) -> Prepared {
        let path = format!("{}?wait=committed&timeout_ms={COMMIT_WAIT_MS}", path(group, key));
        let headers = [("content-type", "application/octet-stream")];
        let said = json!({
            "ops": [{ "op": "put", "map": MAP, "key": BASE64.encode(key),
                "value": BASE64.encode(value) }],
            "encoding": "base64", "wait": "committed", "timeout_ms": COMMIT_WAIT_MS,
        });
        Prepared::new("PUT", &at.to_string(), &path, &headers, value.to_owned()).on_stream(&said)
    }

    /// One write for a stream, or several that may share entries for HTTP. The values are in base64.
    pub fn put_all<'a>(
        at: SocketAddr,
        group: &str,
        rows: impl ExactSizeIterator<Item = (String, &'a str)>,
    ) -> Prepared {
        let is_single = rows.len() == 1;
        let mut text = String::with_capacity(512 * rows.len());
        for (key, value) in rows {
            let (begin, key) = (if is_single { "" } else { "\n{" }, BASE64.encode(key));
            let op =
                format_args!(r#"{{"op":"put","map":"{MAP}","key":"{key}","value":"{value}"}}"#);
            write!(text, r#"{begin}"ops":[{op}],"encoding":"base64""#).expect("a text takes all");
            if is_single {
                write!(text, r#","wait":"committed","timeout_ms":{COMMIT_WAIT_MS}"#)
                    .expect("a text takes all");
            }
            text.push('}');
        }
        if is_single {
            return Prepared::only_on_stream(text);
        }
        let query = format!("share=true&wait=committed&timeout_ms={COMMIT_WAIT_MS}");
        let path = format!("/api/v1/group/{group}/app/writes?{query}");
        Prepared::new("POST", &at.to_string(), &path, &[], text)
    }

    /// A linearizable read.
    pub fn get(at: SocketAddr, group: &str, key: &str) -> Prepared {
        let path = format!("{}?consistency={}", path(group, key), Consistency::Linearizable.name());
        let said = json!({
            "ops": [{ "op": "get", "map": MAP, "key": BASE64.encode(key) }],
            "encoding": "base64",
        });
        Prepared::new("GET", &at.to_string(), &path, &[], Vec::new()).on_stream(&said)
    }

    /// The value in the answer to a read.
    pub fn value(answer: &[u8], wire: Transport) -> Option<Vec<u8>> {
        if wire != Transport::Stream {
            return Some(answer.to_owned());
        }
        let answer: StreamAnswer = serde_json::from_slice(answer).ok()?;
        BASE64.decode(answer.results.into_iter().next()?.value??).ok()
    }

    /// The group's id.
    pub fn group(&self) -> &str {
        &self.group.id
    }

    /// Stops all nodes gracefully.
    pub async fn stop(&mut self) -> Result<()> {
        self.cluster.stop().await
    }
}

fn path(group: &str, key: &str) -> String {
    format!("/api/v1/group/{group}/app/kv/{}/{key}", escape(MAP))
}
