//! Machines on one switch, each a network namespace.
//!
//! A process holds each namespace and ends when its standard input closes. So namespaces, with their
//! links and packet filters, are gone with the process of the test, however that ends. Nothing here has
//! a name outside the test, and nothing can be reached from outside.
//!
//! The test runs in the namespace of the switch. It reaches the API of each node through a forwarder,
//! which connects from inside the node's namespace: to the node it is a caller on its own machine.

use std::fs::File;
use std::io::{BufRead as _, BufReader};
use std::net::TcpListener;
use std::os::fd::AsFd as _;
use std::os::unix::process::CommandExt as _;
use std::process::Child;
use std::thread::JoinHandle;

use quorate_cli::cluster::{Listen, NodeSpec, Workdir};
use quorate_tests::prelude::*;
use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};
use tokio::io::copy_bidirectional;
use tokio::net::TcpStream;
use tokio::sync::oneshot;

/// Port of the peer-to-peer network on every machine.
const PEERS: u16 = 7002;
/// API ports: this and the machine's number, since all of them meet in the test's namespace.
const API: u16 = 8100;

/// Drops all packets between the machines in the set `island` and the others. Neither side gets an error.
const FILTER: &str = "
table bridge lab {
    set island { type ifname; }
    chain forward {
        type filter hook forward priority 0;
        iifname @island oifname != @island drop
        iifname != @island oifname @island drop
    }
}";

/// Runs a test on machines of its own.
pub fn on<T: Future<Output = ()>>(test: impl FnOnce(Lab) -> T + Send) {
    // A thread of its own, since it stays in the namespace.
    std::thread::scope(|scope| {
        let test = || {
            let switch = Namespace::new();
            enter(&switch.file());
            run(async { test(Lab::new(switch)).await });
        };
        if let Err(panic) = scope.spawn(test).join() {
            std::panic::resume_unwind(panic);
        }
    });
}

/// A network namespace.
struct Namespace {
    holder: Child,
}

impl Namespace {
    fn new() -> Self {
        let mut holder = Command::new("unshare")
            .args(["--net", "sh", "-c", "ip link set lo up && echo ready && exec cat"])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .process_group(0)
            .spawn()
            .expect("unshare is part of util-linux");
        let mut line = String::new();
        let stdout = holder.stdout.take().expect("it is a pipe");
        BufReader::new(stdout).read_line(&mut line).expect("a pipe can be read");
        assert!(
            line == "ready\n",
            "no network namespace can be made here. This test needs root with the capabilities \
             CAP_SYS_ADMIN and CAP_NET_ADMIN, and the packages iproute2 and nftables: run \
             `make test-network` as root, in a container with --privileged"
        );
        Self { holder }
    }

    fn path(&self) -> String {
        format!("/proc/{}/ns/net", self.holder.id())
    }

    fn file(&self) -> File {
        File::open(self.path()).expect("its holder runs")
    }

    /// The beginning of a command line that runs a program inside.
    fn inside(&self) -> Vec<String> {
        vec!["nsenter".to_owned(), format!("--net={}", self.path())]
    }
}

impl Drop for Namespace {
    fn drop(&mut self) {
        drop(self.holder.stdin.take());
        // An error means that it has ended already.
        let _ = self.holder.wait();
    }
}

/// Moves this thread, and what it starts, into a namespace.
fn enter(namespace: &File) {
    move_into_link_name_space(namespace.as_fd(), Some(LinkNameSpaceType::Network))
        .expect("root may enter a namespace that it made");
}

fn shell(program: &[String], arguments: &str) {
    let mut words = program.iter().map(String::as_str).chain(arguments.split_whitespace());
    let mut command = Command::new(words.next().expect("a program"));
    let output = command.args(words).output().expect("iproute2 and nftables are installed");
    let error = output.errors();
    assert!(output.status.success(), "{program:?} {arguments}: {error}");
}

/// Connects a port of the test's namespace with the same port of a machine's loopback interface.
struct Forwarder {
    stop: Option<oneshot::Sender<()>>,
    thread: Option<JoinHandle<()>>,
}

impl Forwarder {
    fn start(namespace: File, port: u16) -> Self {
        let listener = TcpListener::bind(("127.0.0.1", port)).expect("nobody else is here");
        listener.set_nonblocking(true).expect("a socket can wait for tokio");
        let (stop, mut stopped) = oneshot::channel();
        let thread = std::thread::spawn(move || {
            enter(&namespace);
            run(async {
                let listener = tokio::net::TcpListener::from_std(listener).expect("a listener");
                loop {
                    let mut client = tokio::select! {
                        accepted = listener.accept() => accepted.expect("a connection").0,
                        _ = &mut stopped => return,
                    };
                    tokio::spawn(async move {
                        // Without a node there, the client's connection closes.
                        if let Ok(mut node) = TcpStream::connect(("127.0.0.1", port)).await {
                            let _ = client.set_nodelay(true);
                            let _ = node.set_nodelay(true);
                            let _ = copy_bidirectional(&mut client, &mut node).await;
                        }
                    });
                }
            });
        });
        Self { stop: Some(stop), thread: Some(thread) }
    }
}

impl Drop for Forwarder {
    fn drop(&mut self) {
        drop(self.stop.take());
        let _ = self.thread.take().map(JoinHandle::join);
    }
}

/// A machine on the switch.
struct Machine {
    name: String,
    /// Its port of the switch.
    port: String,
    address: String,
    _forwarder: Forwarder,
    namespace: Namespace,
}

/// Machines, the switch between them, and a node on each.
pub struct Lab {
    // Dropped in this order: the nodes, then the machines that they run on.
    nodes: Vec<NodeProcess>,
    machines: Vec<Machine>,
    dir: Workdir,
    _switch: Namespace,
}

impl Lab {
    fn new(switch: Namespace) -> Self {
        shell(&[], "ip link add switch type bridge forward_delay 0 stp_state 0");
        shell(&[], "ip link set switch up");
        let dir = Workdir::temporary(binary()).expect("there is place for the nodes");
        let filter = dir.path().join("filter.nft");
        std::fs::write(&filter, FILTER).expect("there is place for the filter");
        shell(&[], &format!("nft --file {}", filter.display()));
        Self { nodes: Vec::new(), machines: Vec::new(), dir, _switch: switch }
    }

    /// Adds a machine, and starts a node on it that knows the address of the first one only. Returns
    /// when it is ready.
    pub async fn start(&mut self, name: &str, role: Role) {
        let number = self.machines.len() + 1;
        let namespace = Namespace::new();
        let (port, address) = (format!("port{number}"), format!("10.77.0.{number}"));
        let holder = namespace.holder.id();
        shell(&[], &format!("ip link add {port} type veth peer name eth0 netns {holder}"));
        shell(&[], &format!("ip link set {port} master switch up"));
        shell(&namespace.inside(), &format!("ip address add {address}/16 dev eth0"));
        shell(&namespace.inside(), "ip link set eth0 up");
        let api = API + u16::try_from(number).expect("few machines");
        let forwarder = Forwarder::start(namespace.file(), api);
        let first = self.machines.first().zip(self.nodes.first());
        let peers = first.map(|(machine, node)| {
            format!("/ip4/{}/tcp/{PEERS}/p2p/{}", machine.address, node.info().peer_id)
        });
        let spec = NodeSpec {
            binary: binary().to_owned(),
            wrapper: namespace.inside(),
            name: name.to_owned(),
            role,
            dir: self.dir.path().join(name),
            listen: Some(Listen {
                api: format!("127.0.0.1:{api}"),
                peers: format!("/ip4/0.0.0.0/tcp/{PEERS}"),
            }),
            peers: peers.into_iter().collect(),
            password: "lab".to_owned(),
            log: std::env::var("QUORATE_TEST_LOG").unwrap_or_else(|_| "info".to_owned()),
            settings: Vec::new(),
        };
        let mut node = NodeProcess::spawn(spec).expect("a node starts");
        node.ready().await.expect("a node becomes ready");
        self.nodes.push(node);
        self.machines.push(Machine {
            name: name.to_owned(),
            port,
            address,
            _forwarder: forwarder,
            namespace,
        });
    }

    /// All nodes.
    pub fn nodes(&self) -> &[NodeProcess] {
        &self.nodes
    }

    /// The node of a name.
    pub fn node(&self, name: &str) -> &NodeProcess {
        self.nodes.iter().find(|node| node.name() == name).expect("the node was started")
    }

    /// Kills these nodes.
    pub fn kill(&mut self, names: &[&str]) {
        for node in self.nodes.iter_mut().filter(|node| names.contains(&node.name())) {
            node.kill();
        }
    }

    /// Starts these nodes again, with the settings that they had. Returns when all are ready.
    pub async fn restart(&mut self, names: &[&str]) {
        let named = |node: &&mut NodeProcess| names.contains(&node.name());
        for node in self.nodes.iter_mut().filter(named) {
            node.start().expect("the node starts again");
        }
        for node in self.nodes.iter_mut().filter(named) {
            node.ready().await.expect("the node is ready again");
        }
    }

    /// Drops all packets between these machines and the others from now on. Neither side gets an error, and
    /// connections stay open on both.
    pub fn cut(&self, names: &[&str]) {
        let ports = names.iter().map(|name| format!("\"{}\"", self.machine(name).port));
        let ports = ports.collect::<Vec<_>>().join(",");
        shell(&[], &format!("nft add element bridge lab island {{ {ports} }}"));
    }

    /// Lets all packets pass again.
    pub fn heal(&self) {
        shell(&[], "nft flush set bridge lab island");
    }

    /// Gives a machine another address, while its node runs.
    pub fn readdress(&mut self, name: &str, last: u8) {
        let machine = self.machine(name);
        let address = format!("10.77.1.{last}");
        shell(&machine.namespace.inside(), "ip address flush dev eth0");
        shell(&machine.namespace.inside(), &format!("ip address add {address}/16 dev eth0"));
    }

    /// Stops all nodes that run.
    pub async fn stop(&mut self) {
        for node in self.nodes.iter_mut().filter(|node| node.pid().is_some()) {
            node.stop().await.expect("every node stops well");
        }
    }

    fn machine(&self, name: &str) -> &Machine {
        self.machines.iter().find(|machine| machine.name == name).expect("the machine is there")
    }
}
