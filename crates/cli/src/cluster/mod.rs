//! A network of real nodes on this machine, each a child process with its own data directory.
//!
//! `quorate dev`, the benchmarks and the cross-process tests all run on this.

mod cft;
mod consortium;
mod desk;
mod group;
mod poster;
mod process;
mod workdir;

use std::path::{Path, PathBuf};

use rand::RngExt as _;

use crate::error::{CliError, Result};

pub use cft::{CftGroup, CftMember};
pub use consortium::Consortium;
pub(crate) use desk::Desk;
pub use group::{CompletedChange, Group, GroupNode, hash_of, same_blocks};
pub use poster::{PostResults, Poster, note};
pub use process::{Listen, NodeProcess, NodeSpec, ProcessError, Ready, Role};
pub use workdir::{Workdir, janitor};

impl From<ProcessError> for CliError {
    fn from(error: ProcessError) -> Self {
        Self::failed(error.to_string())
    }
}

/// A network of node processes. Dropping it kills them.
#[derive(Debug)]
pub struct Cluster {
    // Dropped in this order: first the nodes, then the directory they write to.
    nodes: Vec<NodeProcess>,
    binary: PathBuf,
    password: String,
    log: String,
    settings: Vec<(String, String)>,
    workdir: Workdir,
}

impl Cluster {
    /// An empty network. `binary` is the `quorate` program. The data go to `keep`, or else to a
    /// temporary directory.
    pub fn new(binary: &Path, keep: Option<&Path>) -> Result<Self> {
        let workdir = match keep {
            Some(path) => Workdir::keep(path)?,
            None => Workdir::temporary(binary)?,
        };
        // Only this process and its nodes need the password.
        let password = hex::encode(rand::rng().random::<[u8; 16]>());
        Ok(Self {
            nodes: Vec::new(),
            binary: binary.to_owned(),
            password,
            log: "info".to_owned(),
            settings: Vec::new(),
            workdir,
        })
    }

    /// Sets the log filter of nodes that are started from now on.
    pub fn set_log(&mut self, filter: &str) {
        filter.clone_into(&mut self.log);
    }

    /// Sets the configuration of nodes that are started from now on, by dotted keys.
    pub fn set_settings(&mut self, settings: &[(&str, &str)]) {
        let owned = |(key, value): &(&str, &str)| ((*key).to_owned(), (*value).to_owned());
        self.settings = settings.iter().map(owned).collect();
    }

    /// Sets the keystore password of nodes that are started from now on, so that they can open existing data.
    pub(crate) fn set_password(&mut self, password: &str) {
        password.clone_into(&mut self.password);
    }

    /// The directory with the nodes' data and logs.
    pub fn dir(&self) -> &Path {
        self.workdir.path()
    }

    /// Password of the nodes' keystores.
    pub fn password(&self) -> &str {
        &self.password
    }

    /// Starts a node without waiting for it. It connects to the bootstrap node, if there is one.
    pub fn spawn(&mut self, name: &str, role: Role) -> Result<()> {
        self.spawn_wrapped(name, role, &[])
    }

    /// As [`Cluster::spawn`], through a wrapper program that must `exec` the node.
    pub fn spawn_wrapped(&mut self, name: &str, role: Role, wrapper: &[String]) -> Result<()> {
        let bootstrap = self.nodes.iter().find(|n| n.role() == Role::Bootstrap);
        // Without a bootstrap node, a node connects to those that were started before it.
        let known: Vec<&NodeProcess> = match bootstrap {
            Some(node) => vec![node],
            None => self.nodes.iter().filter(|n| n.has_been_ready()).collect(),
        };
        let peers = known.iter().filter_map(|n| n.info().listen.first().cloned()).collect();
        self.spawn_with_peers(name, role, wrapper, peers)
    }

    /// As [`Cluster::spawn_wrapped`], for a node that connects to these addresses.
    pub fn spawn_with_peers(
        &mut self,
        name: &str,
        role: Role,
        wrapper: &[String],
        peers: Vec<String>,
    ) -> Result<()> {
        let spec = NodeSpec { wrapper: wrapper.to_vec(), ..self.spec(name, role, peers) };
        self.nodes.push(NodeProcess::spawn(spec)?);
        Ok(())
    }

    /// Starts a node on the given addresses, without waiting for it.
    pub(crate) fn spawn_at(
        &mut self,
        name: &str,
        role: Role,
        listen: Listen,
        peers: Vec<String>,
    ) -> Result<()> {
        let spec = NodeSpec { listen: Some(listen), ..self.spec(name, role, peers) };
        self.nodes.push(NodeProcess::spawn(spec)?);
        Ok(())
    }

    fn spec(&self, name: &str, role: Role, peers: Vec<String>) -> NodeSpec {
        NodeSpec {
            binary: self.binary.clone(),
            wrapper: Vec::new(),
            name: name.to_owned(),
            role,
            dir: self.workdir.path().join(name),
            listen: None,
            peers,
            password: self.password.clone(),
            log: self.log.clone(),
            settings: self.settings.clone(),
        }
    }

    /// Waits until every node that was started is ready.
    ///
    /// # Errors
    /// If a node does not become ready. The error includes the end of its log.
    pub async fn ready(&mut self) -> Result<()> {
        for node in &mut self.nodes {
            node.ready().await?;
        }
        Ok(())
    }

    /// Starts a bootstrap node, `producers` nodes `p1`.. and `users` nodes `u1`.., and waits until
    /// all are ready.
    pub async fn start(&mut self, producers: usize, users: usize) -> Result<()> {
        self.spawn("bootstrap", Role::Bootstrap)?;
        self.ready().await?;
        for n in 1..=producers {
            self.spawn(&format!("p{n}"), Role::Producer)?;
        }
        for n in 1..=users {
            self.spawn(&format!("u{n}"), Role::User)?;
        }
        self.ready().await
    }

    /// Starts the nodes `p1`.., which connect to each other without a bootstrap node, and waits
    /// until all are ready.
    pub async fn start_peers(&mut self, count: usize) -> Result<()> {
        for n in 1..=count {
            self.spawn(&format!("p{n}"), Role::Producer)?;
            self.ready().await?;
        }
        Ok(())
    }

    /// All nodes.
    pub fn nodes(&self) -> &[NodeProcess] {
        &self.nodes
    }

    /// All nodes.
    pub fn nodes_mut(&mut self) -> &mut [NodeProcess] {
        &mut self.nodes
    }

    /// The node with this name.
    ///
    /// # Panics
    /// If there is none.
    pub fn node(&self, name: &str) -> &NodeProcess {
        self.nodes.iter().find(|n| n.name() == name).expect("the node was started")
    }

    /// The node with this name.
    ///
    /// # Panics
    /// If there is none.
    pub fn node_mut(&mut self, name: &str) -> &mut NodeProcess {
        self.nodes.iter_mut().find(|n| n.name() == name).expect("the node was started")
    }

    /// Nodes that take part in groups.
    pub fn members(&self) -> impl Iterator<Item = &NodeProcess> {
        self.nodes.iter().filter(|n| n.role() != Role::Bootstrap)
    }

    /// Stops every node gracefully.
    ///
    /// # Errors
    /// If a node does not exit cleanly. The other nodes are still stopped.
    pub async fn stop(&mut self) -> Result<()> {
        let mut result = Ok(());
        for node in self.nodes.iter_mut().rev() {
            let stopped = node.stop().await.map_err(CliError::from);
            result = result.and(stopped);
        }
        result
    }
}
