//! An etcd cluster of three local processes, and its gRPC client.
//!
//! The message types follow etcd's published interface (`etcdserverpb`), with only the fields that
//! the benchmark needs.

use std::fs::File;
use std::net::{SocketAddr, TcpListener};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use prost::Message;
use quorate_cli::error::{CliError, Result};
use quorate_cli::wait::{Polled, until};

use crate::bench::wire::{Channel, Prepared, Transport, WireError, grpc_frame};

/// Timeout for a leader election; many times the usual election timeout.
const LIMIT: Duration = Duration::from_secs(30);
/// The headers that gRPC requires in every request.
const HEADERS: [(&str, &str); 2] = [("content-type", "application/grpc"), ("te", "trailers")];
/// The gRPC method that writes a key.
const PUT: &str = "/etcdserverpb.KV/Put";
/// The gRPC method that carries out several operations as one transaction.
const TXN: &str = "/etcdserverpb.KV/Txn";
/// The gRPC method that reads keys. It is linearizable by default.
const RANGE: &str = "/etcdserverpb.KV/Range";

#[derive(Clone, PartialEq, Message)]
struct PutRequest {
    #[prost(bytes = "vec", tag = "1")]
    key: Vec<u8>,
    #[prost(bytes = "vec", tag = "2")]
    value: Vec<u8>,
}

#[derive(Clone, PartialEq, Message)]
struct TxnRequest {
    /// The operations if all comparisons hold. The benchmark has none.
    #[prost(message, repeated, tag = "2")]
    success: Vec<RequestOp>,
}

#[derive(Clone, PartialEq, Message)]
struct RequestOp {
    #[prost(message, optional, tag = "2")]
    put: Option<PutRequest>,
}

#[derive(Clone, PartialEq, Message)]
struct RangeRequest {
    #[prost(bytes = "vec", tag = "1")]
    key: Vec<u8>,
}

#[derive(Clone, PartialEq, Message)]
struct RangeResponse {
    #[prost(message, repeated, tag = "2")]
    kvs: Vec<KeyValue>,
}

#[derive(Clone, PartialEq, Message)]
struct KeyValue {
    #[prost(bytes = "vec", tag = "1")]
    key: Vec<u8>,
    #[prost(bytes = "vec", tag = "5")]
    value: Vec<u8>,
}

#[derive(Clone, PartialEq, Message)]
struct StatusRequest {}

#[derive(Clone, PartialEq, Message)]
struct StatusResponse {
    #[prost(message, optional, tag = "1")]
    header: Option<ResponseHeader>,
    #[prost(uint64, tag = "4")]
    leader: u64,
}

#[derive(Clone, PartialEq, Message)]
struct ResponseHeader {
    #[prost(uint64, tag = "2")]
    member_id: u64,
}

#[derive(Clone, PartialEq, Message)]
struct MoveLeaderRequest {
    #[prost(uint64, tag = "1")]
    target: u64,
}

#[derive(Clone, PartialEq, Message)]
struct MemberRemoveRequest {
    #[prost(uint64, tag = "1")]
    id: u64,
}

/// An etcd cluster. Its processes are killed when it is dropped or this program exits.
pub struct Etcd {
    members: Vec<EtcdMember>,
}

struct EtcdMember {
    client: SocketAddr,
    child: Child,
    id: u64,
}

impl Etcd {
    /// The version of the etcd executable.
    pub fn version(program: &Path) -> Result<String> {
        let output = Command::new(program).arg("--version").output().map_err(|e| {
            CliError::file("run", program, &e)
                .hint("install it with `.ci/setup etcd`, or leave it out with --systems quorate")
        })?;
        let text = String::from_utf8_lossy(&output.stdout);
        let version = text.lines().find_map(|line| line.strip_prefix("etcd Version: "));
        Ok(version.unwrap_or("unknown").trim().to_owned())
    }

    /// Starts three members with their data in `dir`.
    pub async fn start(program: &Path, dir: &Path, election_timeout: Duration) -> Result<Self> {
        let ports = free_ports(6)?;
        let peers: Vec<String> = (0..3).map(|n| format!("m{n}=http://{}", ports[n])).collect();
        let mut group = Self { members: Vec::new() };
        for n in 0..3 {
            let place = dir.join(format!("m{n}"));
            let child = spawn(program, &place, n, &ports, &peers.join(","), election_timeout)?;
            group.members.push(EtcdMember { client: ports[3 + n], child, id: 0 });
        }
        group.leader().await?;
        for member in &mut group.members {
            member.id = status(member.client)
                .await
                .map_err(|e| CliError::failed(format!("etcd: {e}")))?
                .header
                .map(|h| h.member_id)
                .unwrap_or_default();
        }
        Ok(group)
    }

    /// The members' client addresses.
    pub fn endpoints(&self) -> Vec<SocketAddr> {
        self.members.iter().map(|m| m.client).collect()
    }

    /// Process ids.
    pub fn pids(&self) -> Vec<u32> {
        self.members.iter().map(|m| m.child.id()).collect()
    }

    /// Waits until every member knows a leader, and returns the leader's index.
    pub async fn leader(&mut self) -> Result<usize> {
        let late = until("the members of etcd agreeing on a leader", LIMIT, || async {
            let mut leader = None;
            for (n, member) in self.members.iter().enumerate() {
                match status(member.client).await {
                    Ok(s) if s.leader == 0 => return Polled::NotYet("no leader".to_owned()),
                    Ok(s) => {
                        if s.header.is_some_and(|h| h.member_id == s.leader) {
                            leader = Some(n);
                        }
                    }
                    Err(error) => return Polled::NotYet(error.to_string()),
                }
            }
            leader.map_or_else(|| Polled::NotYet("no leader".to_owned()), Polled::Done)
        });
        Ok(late.await?)
    }

    /// Kills a member.
    pub fn kill(&mut self, member: usize) {
        let child = &mut self.members[member].child;
        // An error means that it has ended already.
        let _ = child.kill();
        let _ = child.wait();
    }

    /// Transfers leadership to another member and then removes the old leader, as etcd's manual
    /// recommends.
    pub async fn retire(&mut self, leader: usize) -> Result<()> {
        let next = (leader + 1) % self.members.len();
        let (from, to) = (&self.members[leader], &self.members[next]);
        let failed = |e: WireError| CliError::failed(format!("etcd does not retire: {e}"));
        let hand_over = grpc_frame(&MoveLeaderRequest { target: to.id });
        call(from.client, "/etcdserverpb.Maintenance/MoveLeader", hand_over)
            .await
            .map_err(failed)?;
        let remove = grpc_frame(&MemberRemoveRequest { id: from.id });
        call(to.client, "/etcdserverpb.Cluster/MemberRemove", remove).await.map_err(failed)?;
        Ok(())
    }

    /// A write of a value.
    pub fn put(at: SocketAddr, key: &str, value: &[u8]) -> Prepared {
        let message = PutRequest { key: key.into(), value: value.to_owned() };
        Prepared::new("POST", &at.to_string(), PUT, &HEADERS, grpc_frame(&message))
    }

    /// A `Put` of one key, or a `Txn` of several.
    pub fn put_all<'a>(at: SocketAddr, rows: impl Iterator<Item = (String, &'a [u8])>) -> Prepared {
        let put =
            |(key, value): (String, &[u8])| PutRequest { key: key.into(), value: value.into() };
        let success = Vec::from_iter(rows.map(|row| RequestOp { put: Some(put(row)) }));
        let (path, body) = match &success[..] {
            [RequestOp { put: Some(only) }] => (PUT, grpc_frame(only)),
            _ => (TXN, grpc_frame(&TxnRequest { success })),
        };
        Prepared::new("POST", &at.to_string(), path, &HEADERS, body)
    }

    /// A linearizable read.
    pub fn get(at: SocketAddr, key: &str) -> Prepared {
        let message = RangeRequest { key: key.into() };
        Prepared::new("POST", &at.to_string(), RANGE, &HEADERS, grpc_frame(&message))
    }

    /// The value in the answer to a read.
    pub fn value(answer: &[u8]) -> Option<Vec<u8>> {
        RangeResponse::decode(answer).ok()?.kvs.pop().map(|kv| kv.value)
    }

    /// Kills all members.
    pub fn stop(&mut self) {
        for member in 0..self.members.len() {
            self.kill(member);
        }
    }
}

impl Drop for Etcd {
    fn drop(&mut self) {
        self.stop();
    }
}

fn spawn(
    program: &Path,
    place: &Path,
    n: usize,
    ports: &[SocketAddr],
    peers: &str,
    election_timeout: Duration,
) -> Result<Child> {
    std::fs::create_dir_all(place).map_err(|e| CliError::file("make", place, &e))?;
    let log: PathBuf = place.with_extension("log");
    let log = File::create(&log).map_err(|e| CliError::file("write", &log, &e))?;
    let (peer, client) = (format!("http://{}", ports[n]), format!("http://{}", ports[3 + n]));
    // `setpriv` makes etcd exit even if this process is killed. etcd has no flag for that.
    Command::new("setpriv")
        .args(["--pdeathsig", "KILL"])
        .arg(program)
        .args(["--name", &format!("m{n}"), "--initial-cluster", peers])
        .args(["--initial-cluster-state", "new", "--initial-cluster-token", "bench"])
        .args(["--listen-peer-urls", &peer, "--initial-advertise-peer-urls", &peer])
        .args(["--listen-client-urls", &client, "--advertise-client-urls", &client])
        .args(["--heartbeat-interval", "100", "--election-timeout"])
        .arg(election_timeout.as_millis().to_string())
        .args(["--quota-backend-bytes", "8589934592", "--logger", "zap", "--log-level", "error"])
        .arg("--data-dir")
        .arg(place)
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(log)
        .spawn()
        .map_err(|e| CliError::file("start", program, &e))
}

/// Loopback ports that are free at the moment.
fn free_ports(count: usize) -> Result<Vec<SocketAddr>> {
    let failed = |e: std::io::Error| CliError::failed(format!("no free port: {e}"));
    let taken: Vec<TcpListener> = (0..count)
        .map(|_| TcpListener::bind("127.0.0.1:0"))
        .collect::<std::io::Result<_>>()
        .map_err(failed)?;
    taken.iter().map(|t| t.local_addr().map_err(failed)).collect()
}

async fn status(at: SocketAddr) -> Result<StatusResponse, WireError> {
    let answer =
        call(at, "/etcdserverpb.Maintenance/Status", grpc_frame(&StatusRequest {})).await?;
    StatusResponse::decode(answer).map_err(|e| WireError::Lost(e.to_string()))
}

async fn call(at: SocketAddr, path: &str, body: bytes::Bytes) -> Result<bytes::Bytes, WireError> {
    let request = Prepared::new("POST", &at.to_string(), path, &HEADERS, body);
    Channel::connect(at, Transport::Grpc).await?.call(&request).await
}
