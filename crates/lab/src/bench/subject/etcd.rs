//! An etcd cluster of three local processes, and its gRPC client.
//!
//! The message types follow etcd's published interface (`etcdserverpb`), with only the fields that
//! the benchmark needs.

use std::fs::File;
use std::net::{SocketAddr, TcpListener};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use bytes::Bytes;
use prost::Message;
use quorate_cli::cluster::Workdir;
use quorate_cli::error::{CliError, Result};
use quorate_cli::output::print_note;
use quorate_cli::wait::{look, until};

use crate::bench::failed;
use crate::bench::generator::Target;
use crate::bench::lines::Lines;
use crate::bench::wire::{Pool, Request};
use crate::product::product;

/// Timeout for a leader election; many times the usual election timeout.
const LIMIT: Duration = Duration::from_secs(30);
const INSTALL: &str = "run `.ci/setup etcd`, and pass `--etcd target/etcd/usr/bin/etcd`";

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
    #[prost(bytes = "vec", tag = "5")]
    value: Vec<u8>,
}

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

/// `MoveLeaderRequest` and `MemberRemoveRequest`, which are encoded alike.
#[derive(Clone, PartialEq, Message)]
struct MemberRequest {
    #[prost(uint64, tag = "1")]
    id: u64,
}

/// A `Put` of one key, or a `Txn` of several.
pub fn put<'a>(rows: impl Iterator<Item = (&'a str, &'a [u8])>) -> Request {
    let put = |(key, value): (&str, &[u8])| PutRequest { key: key.into(), value: value.into() };
    let success = Vec::from_iter(rows.map(|row| RequestOp { put: Some(put(row)) }));
    match &success[..] {
        [RequestOp { put: Some(only) }] => Request::grpc("/etcdserverpb.KV/Put", only),
        _ => Request::grpc("/etcdserverpb.KV/Txn", &TxnRequest { success }),
    }
}

/// A read, which is linearizable by default.
pub fn get(key: &str) -> Request {
    Request::grpc("/etcdserverpb.KV/Range", &RangeRequest { key: key.into() })
}

/// The value in the answer to a read.
pub fn value(answer: &[u8]) -> Option<Vec<u8>> {
    RangeResponse::decode(answer).ok()?.kvs.pop().map(|kv| kv.value)
}

/// An etcd cluster. Its processes are killed when it is dropped or this program exits.
pub struct Etcd {
    /// The address for clients and the process of each member.
    members: Vec<(SocketAddr, Child)>,
    dir: Workdir,
}

impl Etcd {
    /// The version of the etcd executable. It prints a warning for a version that makes a comparison unfair.
    pub fn version(program: &Path) -> Result<String> {
        let output = Command::new(program).arg("--version").output().map_err(|e| {
            CliError::file("run", program, &e)
                .hint(format!("{INSTALL}; `bench kv --systems quorate` needs no etcd"))
        })?;
        let text = String::from_utf8_lossy(&output.stdout);
        let version = text.lines().find_map(|line| line.strip_prefix("etcd Version: "));
        let version = version.unwrap_or("unknown").trim();
        if version.starts_with("3.4.") {
            print_note(&format!(
                "warning: etcd {version} reads slowly after a burst of writes, so compare with 3.5 or later: {INSTALL}"
            ));
        }
        Ok(version.to_owned())
    }

    /// Starts three members, and waits for their leader. With `lines` each member gets a site there.
    pub async fn start(
        program: &Path,
        election_timeout: Duration,
        lines: Option<&Lines>,
    ) -> Result<Self> {
        // The entrances come first, because they could take a port that is only known to be free.
        let entrances = lines.into_iter().flat_map(|lines| [(); 3].map(|()| lines.add_site()));
        let entrances = entrances.collect::<std::io::Result<Vec<_>>>().map_err(failed)?;
        let ports = free_ports(6)?;
        let announced = Vec::from_iter((0..3).map(|n: usize| {
            let port = entrances.get(n).map_or(ports[n].port(), |entrance| entrance.port);
            format!("http://127.0.0.1:{port}")
        }));
        let mut etcd = Self { members: Vec::new(), dir: Workdir::temporary(&product()?)? };
        for n in 0..3 {
            let place = etcd.dir.path().join(format!("m{n}"));
            let child = spawn(program, &place, n, &ports, &announced, election_timeout)?;
            etcd.members.push((ports[3 + n], child));
        }
        if let Some(lines) = lines {
            for (entrance, (_, child)) in entrances.iter().zip(&etcd.members) {
                lines.place(entrance.site, child.id());
            }
            for (entrance, address) in entrances.into_iter().zip(&ports) {
                lines.open(entrance, address.port()).map_err(failed)?;
            }
        }
        etcd.leader().await?;
        Ok(etcd)
    }

    pub fn target(&self) -> Target {
        let (addresses, pids) = self.members.iter().map(|(at, child)| (*at, child.id())).unzip();
        Target { addresses, pids }
    }

    /// Waits until every member knows a leader, and returns the leader's index.
    pub async fn leader(&self) -> Result<usize> {
        let agreed = async || {
            let all = [self.ids(0).await?, self.ids(1).await?, self.ids(2).await?];
            let leader = all.iter().position(|(own, leader)| own == leader);
            Ok::<_, CliError>(leader.filter(|_| all.iter().all(|(_, leader)| *leader != 0)))
        };
        let what = "the members of etcd agreeing on a leader";
        Ok(until(what, LIMIT, || async { look(agreed().await) }).await?)
    }

    pub fn kill(&mut self, member: usize) {
        let (_, child) = &mut self.members[member];
        // An error means that it has ended already.
        let _ = child.kill();
        let _ = child.wait();
    }

    /// Transfers leadership to another member and then removes the old leader, as etcd's manual
    /// recommends.
    pub async fn retire(&self, leader: usize) -> Result<()> {
        let next = (leader + 1) % self.members.len();
        let ((old, _), (new, _)) = (self.ids(leader).await?, self.ids(next).await?);
        self.call(leader, "Maintenance/MoveLeader", &MemberRequest { id: new }).await?;
        self.call(next, "Cluster/MemberRemove", &MemberRequest { id: old }).await.map(drop)
    }

    /// The id of a member, and that of its leader or 0.
    async fn ids(&self, member: usize) -> Result<(u64, u64)> {
        let answer = self.call(member, "Maintenance/Status", &()).await?;
        let StatusResponse { header, leader } = StatusResponse::decode(answer).map_err(failed)?;
        Ok((header.unwrap_or_default().member_id, leader))
    }

    async fn call(&self, member: usize, method: &str, message: &impl Message) -> Result<Bytes> {
        let request = Request::grpc(&format!("/etcdserverpb.{method}"), message);
        let answer = Pool::new(self.members[member].0, None).call(&request).await;
        answer.map_err(|error| failed(format!("etcd's {method}: {error}")))
    }
}

impl Drop for Etcd {
    fn drop(&mut self) {
        (0..self.members.len()).for_each(|member| self.kill(member));
    }
}

fn spawn(
    program: &Path,
    place: &Path,
    n: usize,
    ports: &[SocketAddr],
    announced: &[String],
    election_timeout: Duration,
) -> Result<Child> {
    std::fs::create_dir_all(place).map_err(|e| CliError::file("make", place, &e))?;
    let log = place.with_extension("log");
    let log = File::create(&log).map_err(|e| CliError::file("write", &log, &e))?;
    let (peer, client) = (format!("http://{}", ports[n]), format!("http://{}", ports[3 + n]));
    let peers = Vec::from_iter(announced.iter().enumerate().map(|(n, url)| format!("m{n}={url}")));
    // `setpriv` makes etcd exit even if this process is killed. etcd has no flag for that.
    Command::new("setpriv")
        .args(["--pdeathsig", "KILL"])
        .arg(program)
        .args(["--name", &format!("m{n}"), "--initial-cluster", &peers.join(",")])
        .args(["--initial-cluster-state", "new", "--initial-cluster-token", "bench"])
        .args(["--listen-peer-urls", &peer, "--initial-advertise-peer-urls", &announced[n]])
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
