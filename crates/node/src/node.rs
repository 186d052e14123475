//! A running node: starts everything, holds the groups, stops everything.
//!
//! ```text
//! <data>/lock                      held while a node runs
//! <data>/keystore/                 see [`crate::keystore`] (unless configured elsewhere)
//! <data>/descriptors/<gid>.json    sealed seed of a group, and whether this node is in it
//! <data>/groups/<gid>/             the group's store
//! ```

mod address;
mod files;
mod groups;
mod left;
mod main_service;
mod opening;
mod parts;
mod record;
mod unopened;

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use arc_swap::ArcSwapOption;
use futures::future::LocalBoxFuture;
use parking_lot::{Mutex, RwLock};
use quorate_crypto::member::MemberKey;
use quorate_ledger::format::Format;
use quorate_ledger::group::Encryption;
use quorate_ledger::ids::GroupId;
use quorate_ledger::seed::{ChainUrl, Seed, SeedError};
use quorate_ledger::view::Protocol;
use quorate_p2p::{Network, NetworkError, Settings};
use tokio::sync::{SetOnce, broadcast, watch};

use crate::archive::{self, Archive};
use crate::audit;
use crate::bootstrap;
use crate::config::NodeConfig;
use crate::dropped::Drops;
pub use crate::groups::Hosted;
use crate::groups::blocks::{Committed, GroupError, events};
use crate::groups::cft::{Service, ServiceError};
use crate::groups::parallel::Followers;
use crate::incident::Ring;
use crate::keystore::{Keystore, KeystoreError, password_of};
use crate::resources::DiskMonitor;
use crate::telemetry;
use crate::tokens::{Grant, TokenError, Tokens};
use crate::verify::Verifier;
use crate::witness::{self, Forks, Witnesses};
pub use address::address_of;
pub(crate) use files::{Files, GroupRecord, make_private};
pub use files::{lock, stored_groups};
use groups::stop_group;
pub use record::StoredGroup;

use crate::limits::MAX_GROUPS;
pub(crate) use opening::ends_node;
pub use unopened::Unopened;

/// The purpose of a node.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum NodeKind {
    /// Hosts groups.
    Full,
    /// Only tells others where nodes are.
    Bootstrap,
}

impl NodeKind {
    /// Name as the API writes it.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Full => "peer",
            Self::Bootstrap => "bootstrap",
        }
    }
}

/// Why a node cannot start, or cannot do what was asked.
#[derive(Debug, thiserror::Error)]
pub enum NodeError {
    /// An error of the keystore.
    #[error(transparent)]
    Keystore(#[from] KeystoreError),
    /// An error of the network.
    #[error(transparent)]
    Network(#[from] NetworkError),
    /// An error of a group.
    #[error(transparent)]
    Group(#[from] GroupError),
    /// An error of a `cft` group.
    #[error(transparent)]
    Service(#[from] ServiceError),
    /// A seed is invalid.
    #[error(transparent)]
    Seed(#[from] SeedError),
    /// Another process uses the data directory.
    #[error("the data directory {0} is used by a running node; stop it or use another one")]
    Locked(PathBuf),
    /// A file or directory of the node cannot be used.
    #[error("{path}: {source}")]
    Io {
        /// The path.
        path: PathBuf,
        /// The error of the operating system.
        source: std::io::Error,
    },
    /// A descriptor is damaged.
    #[error("{path} is damaged: {why}; restore it from a backup, or remove it and join again")]
    Descriptor {
        /// The file.
        path: PathBuf,
        /// What is wrong.
        why: String,
    },
    /// The list of tokens cannot be read.
    #[error(transparent)]
    Tokens(#[from] TokenError),
    /// The group has been joined already.
    #[error("group with group_id <{0}> already exist")]
    AlreadyExists(GroupId),
    /// This node is not a member of the group.
    #[error("group <{0}> not exist")]
    NotFound(GroupId),
    /// The group must be left before its data can be removed.
    #[error("Can not clear joined group")]
    Joined,
    /// A backup is reading the data of a group that this node has left.
    #[error("a backup reads the data of group <{0}>; try again when it is done")]
    Reserved(GroupId),
    /// This node is a member of the group, but could not open it.
    #[error("group <{id}> could not be opened on this node: {reason}")]
    NotOpen {
        /// The group.
        id: GroupId,
        /// Why, and what to do.
        reason: String,
        /// Whether the operator must recover the service from the ledger on this node.
        recover: bool,
    },
    /// Opening the group panicked.
    #[error("group {0}: opening it failed by a mistake of the program; the node's log says more")]
    Panicked(GroupId),
    /// This release does not support it.
    #[error("{0}")]
    Unsupported(String),
    /// A group of quorum cannot be continued on this node.
    #[error("the group cannot be taken over: {0}")]
    TakeOver(&'static str),
    /// A `cft` group cannot be private.
    #[error(
        "cft groups have no users who could be approved: choose consensus_type poa or bft for a \
         private group, or encryption_type public"
    )]
    PrivateService,
    /// The node hosts as many groups as it may.
    #[error("this node hosts {MAX_GROUPS} groups already; leave one first")]
    TooManyGroups,
    /// A background task has ended.
    #[error("the node is stopping")]
    Stopping,
}

/// The properties of a new group.
#[derive(Clone, Debug)]
pub struct NewGroup {
    /// Its name, 2 to 100 characters.
    pub name: String,
    /// Key of the application that uses the group, 4 to 20 characters.
    pub app_key: String,
    /// Who can read the posts.
    pub encryption: Encryption,
    /// The protocol that orders the group.
    pub consensus: Protocol,
    /// The format of its blocks. `None`: the first one of the protocol, which earlier releases know.
    pub format: Option<Format>,
}

/// Why a node ends: who has asked for it, or which mistake in the program was the reason.
pub type ExitReason = Result<String, String>;

/// A data directory that no other process uses, with the settings that name it.
#[derive(Debug)]
pub struct Claim {
    config: NodeConfig,
    lock: std::fs::File,
}

impl Claim {
    /// Creates the directory if there is none, and locks it.
    ///
    /// # Errors
    /// [`NodeError::Locked`], or the directory cannot be used.
    pub fn new(config: NodeConfig) -> Result<Self, NodeError> {
        Ok(Self { lock: files::claim(&config.data_dir)?, config })
    }
}

/// The state that all parts of a node share.
pub struct Inner {
    pub(crate) kind: NodeKind,
    pub(crate) config: NodeConfig,
    pub(crate) network: Network,
    pub(crate) tokens: Tokens,
    pub(crate) identity: MemberKey,
    pub(crate) events: broadcast::Sender<Committed>,
    pub(crate) drops: Drops,
    pub(crate) stop: watch::Sender<Option<ExitReason>>,
    pub(crate) api_addr: SocketAddr,
    pub(crate) started: Instant,
    pub(crate) keystore: Arc<Keystore>,
    pub(crate) parallel: Arc<Followers>,
    pub(crate) archive: Arc<Archive>,
    pub(crate) incidents: Arc<Ring>,
    pub(crate) witnesses: Witnesses,
    pub(crate) forks: Forks,
    pub(crate) disk: Arc<DiskMonitor>,
    verifier: Verifier,
    files: Files,
    groups: RwLock<BTreeMap<GroupId, Hosted>>,
    /// Set when the node has opened the groups of its last run.
    opened: SetOnce<()>,
    /// Groups of which this node is a member and that could not be opened.
    unopened: RwLock<BTreeMap<GroupId, Unopened>>,
    /// Whether a task is trying to open them again.
    reopens: AtomicBool,
    /// Groups that this node has left, while a backup reads their files.
    reserved: Mutex<BTreeSet<GroupId>>,
    /// The service at `/node` and `/app`.
    main: ArcSwapOption<Service>,
    /// Held while a group is created, joined, left or cleared, so that these happen one after the
    /// other.
    changes: tokio::sync::Mutex<()>,
}

/// Handle of a running node. Clones refer to the same node.
#[derive(Clone)]
pub struct Node {
    inner: Arc<Inner>,
}

impl std::fmt::Debug for Node {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Node({})", self.inner.network.peer_id())
    }
}

impl Node {
    /// Starts a node in the present tokio runtime, which needs at least one worker thread, and
    /// opens all groups of which the node is a member. It serves no HTTP, and listens for peers only
    /// on the addresses in `network.listen`.
    ///
    /// # Errors
    /// [`NodeError`].
    pub async fn start(config: NodeConfig, kind: NodeKind) -> Result<Self, NodeError> {
        let api_addr = config.api.listen;
        let node = Self::prepare(Claim::new(config)?, kind, api_addr).await?;
        node.open_groups().await?;
        Ok(node)
    }

    /// The first half of [`Node::start`]: opens the keys and starts the network. A server that
    /// listens at `api_addr` can then answer health checks during [`Node::open_groups`].
    ///
    /// # Errors
    /// [`NodeError`].
    // The compiler builds an `async fn` in the crate that awaits it. With the box it builds it once, here.
    #[inline(never)]
    #[must_use]
    pub fn prepare(
        claim: Claim,
        kind: NodeKind,
        api_addr: SocketAddr,
    ) -> LocalBoxFuture<'static, Result<Self, NodeError>> {
        Box::pin(Self::prepare_unboxed(claim, kind, api_addr))
    }

    async fn prepare_unboxed(
        Claim { config, lock }: Claim,
        kind: NodeKind,
        api_addr: SocketAddr,
    ) -> Result<Self, NodeError> {
        telemetry::metrics();
        let (witnesses, forks) =
            (Witnesses::open(&config.data_dir)?, Forks::open(&config.data_dir));
        quorate_p2p::clocks::keep_in(&config.data_dir);
        let keystore = Arc::new(open_keystore(&config).await?);
        let files = Files::new(&config.data_dir, &keystore, Some(lock));
        files.seal_earlier_seeds(&keystore);
        let identity = keystore.node_key()?;
        tracing::debug!("the keystore is open");
        let tokens = Tokens::of(&config, Arc::clone(&keystore))?;
        let settings = match kind {
            NodeKind::Full => settings(&config),
            NodeKind::Bootstrap => bootstrap::settings(settings(&config)),
        };
        let network = Network::start(settings, &identity).await?;
        network.remember(&config.data_dir).await?;
        let verifier = Verifier::start(network.clone())
            .map_err(|source| NodeError::Io { path: PathBuf::from("threads"), source })?;
        let stop = watch::Sender::new(None);
        let archive = Arc::new(Archive::new(config.archive.clone(), &config.data_dir));
        let incidents = Ring::start(&config)
            .map(Arc::new)
            .map_err(|source| NodeError::Io { path: PathBuf::from("threads"), source })?;
        let parallel =
            Followers::new(config.parallel.clone(), Arc::clone(&incidents), stop.clone());
        let inner = Arc::new(Inner {
            kind,
            disk: DiskMonitor::start(&config),
            config,
            network,
            tokens,
            identity,
            events: events(),
            drops: Drops::default(),
            stop,
            api_addr,
            started: Instant::now(),
            keystore,
            parallel: Arc::new(parallel),
            archive,
            incidents,
            witnesses,
            forks,
            verifier,
            files,
            groups: RwLock::default(),
            opened: SetOnce::new(),
            unopened: RwLock::default(),
            reopens: AtomicBool::new(false),
            reserved: Mutex::default(),
            main: ArcSwapOption::empty(),
            changes: tokio::sync::Mutex::new(()),
        });
        let node = Self { inner };
        node.end_with_network();
        Ok(node)
    }

    /// The second half of [`Node::start`], which can take minutes.
    ///
    /// # Errors
    /// [`NodeError`]. The node has then stopped.
    ///
    /// # Panics
    /// If it is called twice.
    #[inline(never)]
    #[must_use]
    pub fn open_groups(&self) -> LocalBoxFuture<'_, Result<(), NodeError>> {
        Box::pin(async {
            let full = self.inner.kind == NodeKind::Full;
            if full && let Err(error) = self.restore().await {
                self.close().await;
                return Err(error);
            }
            self.inner.network.open();
            tracing::debug!(groups = self.groups().len(), "the groups are open");
            self.reopen_later();
            if full {
                tokio::spawn(archive::keep(self.clone()));
                tokio::spawn(crate::health::report_regularly(self.clone()));
                witness::start(self);
            }
            self.inner.opened.set(()).expect("a node starts once");
            Ok(())
        })
    }

    /// Ends the node when its network's thread has ended. Otherwise it would run on without any peer.
    fn end_with_network(&self) {
        let (network, stop) = (self.inner.network.clone(), self.inner.stop.clone());
        tokio::spawn(async move {
            network.ended().await;
            stop.send_if_modified(|end| {
                // If the node has already begun to stop, it has stopped its network itself.
                let alone = end.is_none();
                if alone {
                    *end = Some(Err("the network's thread has ended".to_owned()));
                }
                alone
            });
        });
    }

    pub(crate) fn inner(&self) -> &Inner {
        &self.inner
    }

    /// Whether the node is still opening the groups of its last run.
    pub fn is_starting(&self) -> bool {
        !self.inner.opened.initialized()
    }

    /// Returns when the node has opened the groups of its last run.
    pub async fn started(&self) {
        self.inner.opened.wait().await;
    }

    /// The node's identity in the network.
    #[must_use]
    pub fn peer_id(&self) -> String {
        self.inner.network.peer_id().to_string()
    }

    /// The addresses on which the node listens, with its identity. Other nodes take them as
    /// `--peer`.
    #[must_use]
    pub fn listen_addrs(&self) -> Vec<String> {
        self.inner.network.listen_addresses().iter().map(ToString::to_string).collect()
    }

    /// A seed URL of a group. With `with_url` it has this node's chain API URL and a token for it, which ends
    /// with the caller's token `by`.
    ///
    /// # Errors
    /// [`NodeError`].
    pub fn seed(
        &self,
        group: &Hosted,
        with_url: bool,
        by: Option<&Grant>,
    ) -> Result<String, NodeError> {
        let urls = if with_url { vec![self.chain_url(group, by)?] } else { Vec::new() };
        let owner = group.is_owner().then_some(&group.keys().member);
        let seed = match owner {
            Some(key) => Seed::new(group.descriptor().clone(), urls, Some(key)),
            None => {
                // Other members pass on the seed that the owner has signed.
                let record =
                    self.inner.files.read(group.id())?.ok_or(NodeError::NotFound(group.id()))?;
                Seed { urls, ..Seed::parse(&record.seed)? }
            }
        };
        Ok(seed.to_url()?)
    }

    fn chain_url(&self, group: &Hosted, by: Option<&Grant>) -> Result<ChainUrl, TokenError> {
        let base = match &self.inner.config.api.public_url {
            Some(url) => url.trim_end_matches('/').to_owned(),
            None => format!("http://{}", self.rpc_address()),
        };
        let denial = match group {
            Hosted::Group(group) => group.permissions().and_then(|lists| lists.latest_denial(None)),
            Hosted::Service(_) => None,
        };
        Ok(ChainUrl { base, jwt: Some(self.inner.tokens.for_seed(group.id(), denial, by)?) })
    }

    /// Waits until the node has to end, and returns the reason. The caller then calls
    /// [`Node::shutdown`].
    ///
    /// # Errors
    /// A mistake in the program. The node should be started again.
    pub async fn ended(&self) -> ExitReason {
        let mut stop = self.inner.stop.subscribe();
        let end = stop.wait_for(Option::is_some).await.ok().and_then(|end| end.clone());
        end.unwrap_or_else(|| Ok("the node has stopped".to_owned()))
    }

    /// Tells all parts, and all who wait for [`Node::ended`], that the node stops. The groups still
    /// answer until [`Node::shutdown`].
    pub async fn announce_stop(&self) {
        let unasked = self.inner.stop.send_if_modified(|why| {
            let first = why.is_none();
            if first {
                *why = Some(Ok("stopped".to_owned()));
            }
            first
        });
        // The API records the stops that its callers ask for.
        if unasked {
            let record = audit::AuditRecord::new("stop node", "signal", serde_json::json!({}));
            record.store_or_warn(&self.inner.config.data_dir).await;
        }
    }

    /// Stops the node: closes the groups, and tells peers that it leaves.
    pub async fn shutdown(&self) {
        self.announce_stop().await;
        self.close().await;
        tracing::info!("node stopped");
    }

    async fn close(&self) {
        // Wait for a group that is being opened, which would otherwise keep its files open.
        let _last = self.inner.changes.lock().await;
        let groups = std::mem::take(&mut *self.inner.groups.write());
        self.inner.main.store(None);
        for group in groups.into_values() {
            self.stop_parallel(group.id()).await;
            stop_group(group).await;
        }
        self.inner.network.stop().await;
        let inner = Arc::clone(&self.inner);
        // The thread has already reported any panic.
        let _ = tokio::task::spawn_blocking(move || {
            inner.verifier.stop();
            inner.incidents.stop();
            quorate_p2p::clocks::flush();
        })
        .await;
        self.inner.files.unlock();
    }
}

fn settings(config: &NodeConfig) -> Settings {
    let network = &config.network;
    Settings {
        name: network.name.clone(),
        version: crate::release::version(),
        listen: network.listen.clone(),
        external: network.external.clone(),
        bootstrap: network.bootstrap.clone(),
        max_peers: network.max_peers,
        mdns: network.mdns,
        relay: network.relay,
        relays: network.relays.clone(),
        closed: true,
    }
}

/// Opens the keystore. This takes a second of scrypt, so it does not run on a thread of the
/// runtime.
async fn open_keystore(config: &NodeConfig) -> Result<Keystore, NodeError> {
    let password = password_of(config)?;
    let dir = config.keystore_dir();
    let factor = config.keystore.work_factor;
    let open = tokio::task::spawn_blocking(move || Keystore::open(dir, &password, factor)).await;
    Ok(open.map_err(|_| NodeError::Stopping)??)
}

/// The wall clock, nanoseconds since the Unix epoch.
pub fn now_ns() -> i64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    i64::try_from(since.as_nanos()).unwrap_or(i64::MAX)
}
