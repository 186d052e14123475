//! Real nodes behind lines of 2 Mbit/s with a round trip of 100 ms.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use futures::future::join_all;
use quorate_cli::cluster::NodeSpec;
use quorate_client::calls::kv::WriteOptions;
use quorate_tests::prelude::*;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep_until};

/// The time for one byte.
const BYTE: Duration = Duration::from_micros(4);
const DELAY: Duration = Duration::from_millis(50);

/// All lines. Their buffers have no limit, so only the nodes keep the queues short.
#[derive(Default)]
struct Lines {
    are_slow: AtomicBool,
    carried: AtomicUsize,
}

impl Lines {
    /// Puts a line in front of a node's address, and returns the line's.
    async fn to(self: &Arc<Self>, address: &str) -> String {
        let port: u16 =
            address.split('/').nth(4).and_then(|port| port.parse().ok()).expect("a TCP address");
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let own = listener.local_addr().expect("bound").port();
        let lines = Arc::clone(self);
        tokio::spawn(async move {
            while let Ok((near, _)) = listener.accept().await {
                let Ok(far) = TcpStream::connect(("127.0.0.1", port)).await else { continue };
                let _ = (near.set_nodelay(true), far.set_nodelay(true));
                let (near, far) = (near.into_split(), far.into_split());
                tokio::spawn(Arc::clone(&lines).carry(near.0, far.1));
                tokio::spawn(Arc::clone(&lines).carry(far.0, near.1));
            }
        });
        address.replace(&format!("/tcp/{port}/"), &format!("/tcp/{own}/"))
    }

    async fn carry(self: Arc<Self>, mut from: OwnedReadHalf, mut to: OwnedWriteHalf) {
        let (enter, mut on_line) = mpsc::unbounded_channel::<(Instant, Vec<u8>)>();
        tokio::spawn(async move {
            while let Some((arrives, bytes)) = on_line.recv().await {
                sleep_until(arrives).await;
                if to.write_all(&bytes).await.is_err() {
                    return;
                }
            }
        });
        let (mut buffer, mut free) = ([0; 8192], Instant::now());
        while let Ok(count @ 1..) = from.read(&mut buffer).await {
            let mut arrives = Instant::now();
            if self.are_slow.load(Ordering::Relaxed) {
                free = free.max(arrives) + BYTE * count as u32;
                arrives = free + DELAY;
            }
            self.carried.fetch_add(count, Ordering::Relaxed);
            let _ = enter.send((arrives, buffer[..count].to_vec()));
        }
    }

    /// Fails unless the lines have carried at most twice the bytes that they had to since the last call.
    fn assert_carried(&self, needed: usize) {
        let carried = self.carried.swap(0, Ordering::Relaxed);
        eprintln!("the lines have carried {carried} bytes for {needed}");
        // Two nodes may have found each other without a line.
        assert!((needed / 3..2 * needed).contains(&carried), "{carried} bytes for {needed}");
    }
}

/// Four nodes, each of which dials the earlier ones through lines.
async fn nodes(net: &Net, lines: &Arc<Lines>) -> Vec<NodeProcess> {
    let (mut nodes, mut peers) = (Vec::new(), Vec::new());
    for name in ["p1", "p2", "p3", "p4"] {
        let spec = NodeSpec {
            binary: binary().to_owned(),
            wrapper: Vec::new(),
            name: name.to_owned(),
            role: Role::Producer,
            dir: net.dir().join(name),
            listen: None,
            peers: peers.clone(),
            password: net.password().to_owned(),
            log: "info".to_owned(),
            settings: Vec::new(),
        };
        let mut node = NodeProcess::spawn(spec).expect("it starts");
        node.ready().await.expect("it is ready");
        peers.push(lines.to(&node.info().listen[0]).await);
        nodes.push(node);
    }
    nodes
}

#[test]
fn a_burst_crosses_slow_lines_about_once() {
    const POST: usize = 50_000;
    const VALUE: usize = 100_000;
    run(async {
        let (net, lines) = (network(), Arc::<Lines>::default());
        let nodes = nodes(&net, &lines).await;
        let mut group = Group::create_of("bft", &nodes[0], "slow").await.expect("a group");
        for node in &nodes[1..] {
            group.join(node).await.expect("a node joins");
        }
        group.produce(&["p1", "p2", "p3", "p4"]).await.expect("all of them produce");
        let service = CftGroup::form(&nodes, "slow").await.expect("a service forms");
        lines.are_slow.store(true, Ordering::Relaxed);
        lines.carried.store(0, Ordering::Relaxed);

        // Each line needs 2.4 s, which is longer than every timer that repeats something.
        let post = note(&"x".repeat(POST));
        let clients = group.members.iter().flat_map(|member| [&member.api; 12]);
        let answers = join_all(clients.map(|api| api.post_content(&group.id, &post))).await;
        let accepted: Vec<String> = answers.into_iter().flatten().collect();
        everywhere(&group, &accepted).await;
        lines.assert_carried(3 * POST * accepted.len());

        // A follower forwards the writes, and the leader sends them to three nodes.
        let leader = service.leader().await.expect("a leader").name.clone();
        let follower = service.nodes.iter().find(|node| node.name != leader).expect("a follower");
        let (keys, options) = (["a", "b", "c", "d", "e"], WriteOptions::default());
        let writes = keys.map(|key| follower.kv.put("m", key, vec![7; VALUE], &options));
        let written = join_all(writes).await.into_iter().flatten().count();
        service.level(&["p1", "p2", "p3", "p4"]).await.expect("all nodes have the writes");
        lines.assert_carried(4 * VALUE * written);
    });
}
