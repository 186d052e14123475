//! Networks of the program under test, in which a step that fails ends the test.

use std::ops::{Deref, DerefMut};
use std::process::Output;

use quorate_cli::cluster::{CftGroup, Cluster, Group, NodeProcess, NodeSpec, Role};
use quorate_client::Api;
use serde_json::Value;

use crate::binary;
use crate::command::{Ended as _, json_of, quorate, quorate_with};

/// Settings with which a `cft` group soon replaces a lost leader.
pub const ELECTIONS: [(&str, &str); 2] =
    [("service.election_timeout", "1000ms"), ("service.message_timeout", "100ms")];

/// A [`Cluster`] with the steps that tests share.
pub struct Net(Cluster);

impl Deref for Net {
    type Target = Cluster;

    fn deref(&self) -> &Cluster {
        &self.0
    }
}

impl DerefMut for Net {
    fn deref_mut(&mut self) -> &mut Cluster {
        &mut self.0
    }
}

/// An empty network.
pub fn network() -> Net {
    Net(Cluster::new(binary(), None).expect("there is place for a network"))
}

/// The nodes `p1`.., without a bootstrap node.
pub async fn peers(count: usize) -> Net {
    peers_with(count, &[]).await
}

/// As [`peers`], with these settings.
pub async fn peers_with(count: usize, settings: &[(&str, &str)]) -> Net {
    let mut net = network();
    net.set_settings(settings);
    net.start_peers(count).await.expect("the nodes start");
    net
}

/// A bootstrap node, the nodes `p1`.. and the nodes `u1`...
pub async fn bootstrapped(producers: usize, users: usize) -> Net {
    let mut net = network();
    net.start(producers, users).await.expect("the network starts");
    net
}

/// A `poa` group of all nodes of a [`bootstrapped`] network, in which the nodes `p1`.. produce.
pub async fn formed(producers: usize, users: usize) -> (Net, Group) {
    let net = bootstrapped(producers, users).await;
    let names: Vec<&str> = net.members().map(NodeProcess::name).collect();
    let group = net.group("poa", "formed", &names).await;
    if producers > 1 {
        group.produce(&names[..producers]).await.expect("all of them produce");
    }
    (net, group)
}

/// A `cft` group of so many nodes, with quick [`ELECTIONS`].
pub async fn service_of(nodes: usize) -> (Net, CftGroup) {
    let net = peers_with(nodes, &ELECTIONS).await;
    let group = net.service("service").await;
    (net, group)
}

impl Net {
    /// Starts a further node, and waits until all are ready.
    pub async fn add(&mut self, name: &str, role: Role) {
        self.add_wrapped(name, role, &[]).await;
    }

    /// As [`Net::add`], through a program that must `exec` the node.
    pub async fn add_wrapped(&mut self, name: &str, role: Role, wrapper: &[String]) {
        self.spawn_wrapped(name, role, wrapper).expect("a node starts");
        self.ready().await.expect("the node is ready");
    }

    /// Kills a node if it runs.
    pub fn kill(&mut self, node: &str) {
        self.node_mut(node).kill();
    }

    /// Stops a node, which must end well.
    pub async fn stop_node(&mut self, node: &str) {
        self.node_mut(node).stop().await.expect("the node stops well");
    }

    /// Stops all nodes, which must end well.
    pub async fn stop(&mut self) {
        self.0.stop().await.expect("every node stops well");
    }

    /// Kills a node if it runs, starts it again, and waits until it is ready.
    pub async fn restart(&mut self, node: &str) {
        self.node_mut(node).restart().await.expect("the node is ready again");
    }

    /// Starts nodes that are down at the same time, and waits until all are ready.
    pub async fn start_together(&mut self, nodes: &[impl AsRef<str>]) {
        for node in nodes {
            self.node_mut(node.as_ref()).start().expect("the node starts again");
        }
        self.ready().await.expect("the nodes are ready again");
    }

    /// The node of a data directory on other ports and without its wrapper, as after a move to another machine.
    pub async fn moved(&self, name: &str, peer: &str, settings: &[(&str, &str)]) -> NodeProcess {
        let spec = NodeSpec {
            binary: binary().to_owned(),
            wrapper: Vec::new(),
            name: name.to_owned(),
            role: Role::Producer,
            dir: self.dir().join(name),
            listen: None,
            peers: vec![self.node(peer).info().listen[0].clone()],
            password: self.password().to_owned(),
            log: "info".to_owned(),
            settings: settings.iter().map(|&(key, value)| (key.into(), value.into())).collect(),
        };
        let mut node = NodeProcess::spawn(spec).expect("it starts");
        node.ready().await.expect("it is ready");
        node
    }

    /// Stops a node, copies its data directory, and starts it again.
    pub async fn take_copy(&mut self, node: &str) {
        self.stop_node(node).await;
        let dir = self.data_dir(node);
        crate::command::says(std::process::Command::new("cp").args([
            "-a",
            &dir,
            &format!("{dir}.copy"),
        ]));
        self.restart(node).await;
    }

    /// Stops a node, and replaces its data directory by that copy.
    pub async fn set_back(&mut self, node: &str) {
        self.stop_node(node).await;
        let dir = self.data_dir(node);
        std::fs::remove_dir_all(&dir).expect("removed");
        std::fs::rename(format!("{dir}.copy"), dir).expect("renamed");
    }

    /// A group with blocks that the first of these nodes creates and the others join.
    pub async fn group(&self, protocol: &str, name: &str, nodes: &[&str]) -> Group {
        let group = Group::create_of(protocol, self.node(nodes[0]), name).await;
        let mut group = group.expect("a group");
        for node in &nodes[1..] {
            group.join(self.node(node)).await.expect("a node joins");
        }
        group
    }

    /// A `cft` group of all nodes.
    pub async fn service(&self, name: &str) -> CftGroup {
        CftGroup::form(self.nodes(), name).await.expect("a service forms")
    }

    /// A client of a node.
    pub fn api(&self, node: &str) -> Api {
        self.node(node).api()
    }

    /// The URL of a node's API.
    pub fn url(&self, node: &str) -> String {
        self.node(node).info().api.clone()
    }

    /// The data directory of a node, as an argument.
    pub fn data_dir(&self, node: &str) -> String {
        self.node(node).dir().display().to_string()
    }

    /// A path beside the data directories, as an argument.
    pub fn file(&self, name: &str) -> String {
        self.dir().join(name).display().to_string()
    }

    /// Runs a command with `--output json` at a node.
    pub fn try_at(&self, node: &str, arguments: &[&str]) -> Output {
        quorate(&[arguments, &["--api", &self.url(node), "--output", "json"]].concat())
    }

    /// The object of a command that must succeed at a node.
    #[track_caller]
    pub fn at(&self, node: &str, arguments: &[&str]) -> Value {
        json_of(&self.try_at(node, arguments).succeeded())
    }

    /// Runs a command that knows the nodes' password.
    pub fn with_password(&self, arguments: &[&str]) -> Output {
        quorate_with(arguments, &[("QUORATE_KEYSTORE_PASSWORD", self.password())])
    }

    /// Runs a command with `--output json` as the operator of `p1`, whose environment has its API and password.
    pub fn try_run(&self, arguments: &[&str]) -> Output {
        let api = self.url("p1");
        let variables = [("QUORATE_KEYSTORE_PASSWORD", self.password()), ("QUORATE_API", &api)];
        quorate_with(&[arguments, &["--output", "json"]].concat(), &variables)
    }

    /// The object of a command that must succeed for the operator of `p1`.
    #[track_caller]
    pub fn run(&self, arguments: &[&str]) -> Value {
        json_of(&self.try_run(arguments).succeeded())
    }
}
