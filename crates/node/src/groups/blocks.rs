//! A `poa` or `bft` group on this node: its handle, and the worker that dispatches its driver's outputs.
//!
//! Packets, commands and queries wait in a [`Port`], each with a limit. When the queue for packets
//! is full, further ones are dropped, because the protocols repeat what is important. Trxs have a
//! queue of their own, behind the other packets. When the queue for commands or queries is full,
//! further ones are refused.

mod door;
mod generations;
mod keeper;
mod lag;
mod limit;
mod names;
mod notices;
mod permissions;
mod proposing;
mod recent;
mod seed_anchor;
mod signing;
mod waiters;
mod writes;

use std::collections::VecDeque;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{self, AtomicBool, AtomicU64};
use std::time::{Duration, Instant};

use arc_swap::{ArcSwap, ArcSwapOption};
use parking_lot::Mutex;
use quorate_client::answers::own::LeaderTerm;
use quorate_consensus::core::Core;
use quorate_consensus::ordering;
use quorate_crypto::bls::BlsGeneration;
use quorate_crypto::cipher::SymmetricKey;
use quorate_crypto::hash::Digest;
use quorate_ledger::anchor::Anchor;
use quorate_ledger::block::Block;
use quorate_ledger::certificate::Certificate;
use quorate_ledger::certificate::TakeoverDraft;
use quorate_ledger::format::Format;
use quorate_ledger::group::GroupDescriptor;
use quorate_ledger::heads::{Heads, Nonce};
use quorate_ledger::ids::{BlockId, GroupId, TrxId, ViewNumber};
use quorate_ledger::invitation::InvitationTicket;
use quorate_ledger::proto::{ActionType, AnnounceItem, AnnounceType, Trx};
use quorate_ledger::stored;
use quorate_ledger::trx::TrxType;
use quorate_ledger::view::View;
use quorate_p2p::Network;
use quorate_replica::api::{PeerRef, QueryError, Ticket};
use quorate_replica::blocks::api::{
    Command, CommandError, Decided, GroupConfig, GroupStatus, Input, Output, REFUSED, Reply,
};
use quorate_replica::blocks::author::{Author, Draft};
use quorate_replica::blocks::query::BlockLedger;
use quorate_replica::blocks::wire::{VerifiedLookup, VerifyContext};
use quorate_replica::blocks::{BlockDriver, OpenError as ReplicaError};
use quorate_replica::driver::TurnOutput;
use quorate_replica::executor::CheckedTrx;
use quorate_replica::incident::Sink;
use quorate_replica::limits::SNAPSHOT_BLOCKS;
use quorate_storage::disk::{DiskError, RealDisk};
use quorate_storage::error::OpenError as StoreError;
use quorate_storage::posts::Tail;
use quorate_storage::store::{GroupStore, Options};
use tokio::sync::{broadcast, oneshot, watch};

use super::{
    AskError, AtOnce, Busy, Callers, Class, Died, Host, NextTurn, QueueLimits, SharedIndex,
    Sightings, Timer, Worker, log_stall, rng, send, waiting,
};
use crate::clock::now_ms;
use crate::dropped::Drops;
use crate::groups::parallel::Followers;
use crate::keystore::{GroupKeys, Keystore, KeystoreError};
use crate::limits::{MAX_EPOCHS, MAX_EVENTS, MAX_LEADERS};
use generations::GenerationStore;
use keeper::ProducerKeyStore;
pub(crate) use lag::Lag;
pub(crate) use limit::Retention;
pub use names::with_names;
pub use permissions::Permissions;
use recent::Recent;
pub use seed_anchor::UnreachedAnchor;
use signing::BatchSigner;

/// The ordering protocols, with real signatures.
pub type Ordering = ordering::Ordering<BlsGeneration>;
/// The messages of the ordering protocols.
pub type Message = <Ordering as Core>::Message;
type GroupDriver = BlockDriver<Ordering, GroupStore<RealDisk>>;

/// The limits of what waits for the thread.
const LIMITS: QueueLimits = QueueLimits {
    packets: 16_384,
    packet_bytes: 64 * 1024 * 1024,
    // A checked trx is decoded and decrypted, and takes three to five times its bytes in the network.
    trx_bytes: 16 * 1024 * 1024,
    commands: 8192,
    queries: 4096,
    turn_inputs: 4096,
    turn_queries: 64,
    // A turn often has shares to check, which takes longer than waking a thread. So the group's
    // thread takes all turns.
    at_once: AtOnce::NOTHING,
    // Packets arrive all the time, and nobody waits for an answer before the next interval. So the
    // thread sleeps at once.
    look: Duration::ZERO,
};

type CommandAnswer = oneshot::Sender<Result<Reply, CommandError>>;
/// What callers can read of a group.
pub type Ledger<'a> = BlockLedger<'a, Ordering, GroupStore<RealDisk>>;

/// Takes the work for a group's thread, and has what is needed to check packets before.
pub struct Port {
    host: Arc<Host<BlockWorker>>,
    author: Arc<Author>,
    context: ArcSwap<VerifyContext>,
    permissions: ArcSwapOption<Permissions>,
    unreached: ArcSwapOption<UnreachedAnchor>,
    /// See [`Port::behind`]. May be stale. A stale value costs time, never correctness.
    behind: AtomicU64,
    /// See [`Port::keeps_trxs`]. May be stale. Then trxs are checked without need, or have to be
    /// sent again.
    keeps_trxs: AtomicBool,
    /// Until this time, in milliseconds since the Unix epoch, posts are refused before they are signed.
    full_until: AtomicU64,
    recent: Arc<Recent>,
    /// The last [`MAX_EPOCHS`] epochs that were decided here, oldest first.
    epochs: Mutex<VecDeque<Decided>>,
    /// The last [`MAX_LEADERS`] leaders that this node has seen, oldest first.
    leaders: Mutex<VecDeque<LeaderTerm>>,
    waiters: waiters::Waiters,
    decoded: writes::DecodedWrites,
    pub(crate) sightings: Sightings,
    pub(crate) door: door::Door,
}

/// Value of `behind` when the group is up to date. Larger than any block id.
const NOT_BEHIND: u64 = u64::MAX;

impl Port {
    fn new(descriptor: &GroupDescriptor, author: Arc<Author>) -> Self {
        let group = descriptor.id;
        let recent = Arc::new(Recent::default());
        let checked = Arc::clone(&recent);
        let known: VerifiedLookup = Arc::new(move |digest| checked.contains(digest));
        let context = VerifyContext { group, views: Vec::new(), known: Some(known) };
        Self {
            host: Host::new(LIMITS),
            author,
            context: ArcSwap::from_pointee(context),
            permissions: ArcSwapOption::empty(),
            unreached: ArcSwapOption::empty(),
            behind: AtomicU64::new(NOT_BEHIND),
            keeps_trxs: AtomicBool::new(false),
            full_until: AtomicU64::new(0),
            recent,
            epochs: Mutex::default(),
            leaders: Mutex::default(),
            waiters: waiters::Waiters::default(),
            decoded: writes::DecodedWrites::default(),
            sightings: Sightings::default(),
            door: door::Door::new(descriptor.cipher_key.clone()),
        }
    }

    fn note_epoch(&self, decided: Decided) {
        let mut epochs = self.epochs.lock();
        epochs.push_back(decided);
        if epochs.len() > MAX_EPOCHS {
            epochs.pop_front();
        }
    }

    fn note_leader(&self, led: LeaderTerm) {
        let mut leaders = self.leaders.lock();
        let last = leaders.back().map(|last| (last.view, last.regency));
        if last != Some((led.view, led.regency)) {
            leaders.push_back(led);
        }
        if leaders.len() > MAX_LEADERS {
            leaders.pop_front();
        }
    }

    /// What is needed to check packets.
    #[must_use]
    pub fn context(&self) -> Arc<VerifyContext> {
        self.context.load_full()
    }

    /// Sets the views whose frames are accepted.
    fn set_views(&self, views: Vec<Arc<View>>) {
        let context = VerifyContext { views, ..VerifyContext::clone(&self.context.load()) };
        self.context.store(Arc::new(context));
    }

    /// The head of the group while it is behind, else `None`. While it is behind, other threads
    /// check the trxs of fetched blocks before the group's thread gets them.
    #[must_use]
    pub(crate) fn behind(&self) -> Option<BlockId> {
        let head = self.behind.load(atomic::Ordering::Relaxed);
        (head != NOT_BEHIND).then_some(BlockId(head))
    }

    /// Whether the group keeps trxs of other nodes' clients: this node is a producer whose pool has room.
    #[must_use]
    pub(crate) fn keeps_trxs(&self) -> bool {
        self.keeps_trxs.load(atomic::Ordering::Relaxed)
    }

    /// Trxs whose signatures were checked recently, and need no second check.
    #[must_use]
    pub(crate) fn recent(&self) -> &Recent {
        &self.recent
    }

    /// Opens the payload of a trx on the calling thread.
    pub(crate) fn prepare(&self, trx: &CheckedTrx) {
        self.author.prepare(trx);
    }

    /// Fails while this node's clients send more than the group orders.
    fn check_room(&self) -> Result<(), CommandError> {
        match self.full_until.load(atomic::Ordering::Relaxed).saturating_sub(now_ms()) {
            0 => Ok(()),
            retry_ms => Err(CommandError::PoolFull { retry_ms }),
        }
    }

    /// Queues a checked packet that had `size` bytes in the network. Drops it if there is no room.
    pub(crate) fn packet(&self, input: Input<Message>, size: usize) {
        self.host.packet(Class::Protocol, input, size);
    }

    /// Queues checked trxs that had `size` bytes in the network, behind all other packets. Drops
    /// them if there is no room.
    pub(crate) fn trxs(&self, input: Input<Message>, size: usize) {
        self.host.packet(Class::Trxs, input, size);
    }

    /// Tells the group that a peer has connected.
    pub(crate) fn connected(&self, peer: PeerRef) {
        self.packet(Input::Connected(peer), 0);
    }
}

/// Why a group cannot be opened.
#[derive(Debug, thiserror::Error)]
pub enum GroupError {
    /// Its directory cannot be used.
    #[error("group {group}: {source}")]
    Disk {
        /// The group.
        group: GroupId,
        /// The error of the disk.
        source: DiskError,
    },
    /// Its data are damaged.
    #[error("group {group}: {source}; run `quorate doctor --repair` on its data directory")]
    Store {
        /// The group.
        group: GroupId,
        /// What is damaged.
        source: StoreError,
    },
    /// The recovered data are not a ledger of this group.
    #[error("group {group}: {source}; run `quorate doctor` on its data directory")]
    Replica {
        /// The group.
        group: GroupId,
        /// What is wrong.
        source: ReplicaError,
    },
    /// An error of the keystore.
    #[error(transparent)]
    Keystore(#[from] KeystoreError),
    /// No thread could be started.
    #[error("group {group}: no thread: {source}")]
    Thread {
        /// The group.
        group: GroupId,
        /// The error of the operating system.
        source: std::io::Error,
    },
}

/// A block that has become final on this node.
#[derive(Clone, Debug)]
pub struct Committed {
    /// The group.
    pub group: GroupId,
    /// The block.
    pub block: Arc<Block>,
    /// Its certificate.
    pub certificate: Arc<Certificate>,
}

/// The state of a group that can be read at any time without its thread.
#[derive(Clone, Debug)]
pub struct Live {
    /// The group's status.
    pub status: GroupStatus,
    /// If the driver is stalled: why nothing can be made durable now.
    pub stalled: Option<String>,
}

/// What is needed to open a group.
pub(crate) struct Opening {
    /// The group.
    pub descriptor: GroupDescriptor,
    /// The anchor of the seed with which this node has joined.
    pub anchor: Option<Anchor>,
    /// The invitation, if the seed has one.
    pub invitation: Option<InvitationTicket>,
    /// The member's keys.
    pub keys: GroupKeys,
    /// Whether this node has created the group. Then the genesis documents are made if there are
    /// none.
    pub create: bool,
    /// The block format with which it does, if not the first one of the protocol.
    pub genesis_format: Option<Format>,
    /// Whether the node takes the state from the producers instead of executing all blocks.
    pub from_checkpoint: bool,
    /// Size of all files of the group, in bytes, above which the node removes old blocks. 0: never.
    pub max_ledger: u64,
    /// Whether posts that wait at the same time share one signature.
    pub batch_signatures: bool,
    /// The node's archive. Blocks that it must have and lacks are not removed.
    pub archive: Arc<dyn Retention>,
    /// The parallel chains of the node, which may need old blocks.
    pub parallel: Arc<Followers>,
    /// Takes the group's turns, if the node records them.
    pub recording: Option<Box<dyn Sink>>,
    /// Directory of the group's store.
    pub dir: PathBuf,
    /// The key that encrypts the group's secrets on the disk.
    pub sealing_key: SymmetricKey,
    /// The keystore, which also stores the keys of a producer without which the group could order
    /// nothing.
    pub keystore: Arc<Keystore>,
    /// The network to which packets go.
    pub network: Network,
    /// The channel to which final blocks go.
    pub events: broadcast::Sender<Committed>,
    /// The channel to which dropped trxs go.
    pub drops: Drops,
    /// How long packets wait for their check.
    pub lag: Arc<Lag>,
    /// Called with the reason if the group's thread ends because of a mistake in the program.
    pub died: Died,
}

/// Handle of an open group.
pub struct Group {
    descriptor: GroupDescriptor,
    keys: GroupKeys,
    dir: PathBuf,
    /// What searches for posts have read of the last blocks.
    pub posts: Arc<Tail>,
    /// Which blocks have written each key.
    pub key_index: SharedIndex,
    author: Arc<Author>,
    signer: Arc<BatchSigner>,
    sent_proposals: proposing::SentProposals,
    /// See [`Opening::batch_signatures`].
    batches_posts: bool,
    /// See [`Opening::from_checkpoint`].
    pub(crate) from_checkpoint: bool,
    /// The invitation with which this node has joined.
    pub invitation: Option<InvitationTicket>,
    port: Arc<Port>,
    live: Arc<ArcSwap<Live>>,
}

/// A channel for [`Opening::events`].
#[must_use]
pub(crate) fn events() -> broadcast::Sender<Committed> {
    broadcast::Sender::new(MAX_EVENTS)
}

/// Ids of the trxs in an encoded block, for the index of the store.
pub(crate) fn trx_ids(block: &[u8]) -> Vec<[u8; 16]> {
    let ids = stored::trx_ids(block).unwrap_or_default();
    ids.iter().map(|id| *id.0.as_bytes()).collect()
}

impl Group {
    /// What the last epochs have included, newest first, as far as this node has decided them since its start.
    #[must_use]
    pub fn epochs(&self, most: usize) -> Vec<Decided> {
        self.port.epochs.lock().iter().rev().take(most).cloned().collect()
    }

    /// The last leaders, newest first, as far as this node has seen them since its start as a producer.
    #[must_use]
    pub fn leaders(&self) -> Vec<LeaderTerm> {
        self.port.leaders.lock().iter().rev().copied().collect()
    }

    /// Opens a group from its directory and starts its thread. This reads the ledger, so it may
    /// take a while.
    pub(crate) fn open(opening: Opening) -> Result<Self, GroupError> {
        let group = opening.descriptor.id;
        let disk =
            RealDisk::open(&opening.dir).map_err(|source| GroupError::Disk { group, source })?;
        let options = || Options::new(opening.sealing_key.clone(), rng(), trx_ids);
        let damaged = |source| match source {
            // An error of the disk does not mean that the data are damaged.
            StoreError::Disk(source) => GroupError::Disk { group, source },
            source => GroupError::Store { group, source },
        };
        let (mut store, mut recovered) = GroupStore::open(disk, options()).map_err(damaged)?;
        let generations = GenerationStore::new(Arc::clone(&opening.keystore), group)?;
        let mut keeper = ProducerKeyStore::new(opening.keystore, group)?;
        if keeper.give_back(&mut store, &recovered).map_err(|error| damaged(error.into()))? {
            (store, recovered) = GroupStore::open(store.into_disk(), options()).map_err(damaged)?;
        }
        store.write_snapshots_aside(RealDisk::existing(&opening.dir));
        keeper.begin()?;
        generations.give_back(&mut recovered);
        let config = GroupConfig {
            descriptor: opening.descriptor.clone(),
            member: opening.keys.member.clone(),
            encrypt: opening.keys.encrypt.clone(),
            create: opening.create,
            genesis_format: opening.genesis_format,
            from_checkpoint: opening.from_checkpoint,
            snapshot_blocks: SNAPSHOT_BLOCKS,
        };
        let mut timer = Timer::start();
        let (mut driver, first) = GroupDriver::open(&mut timer.env, config, recovered, store)
            .map_err(|source| GroupError::Replica { group, source })?;
        if let Some(sink) = opening.recording {
            driver.record(sink);
        }
        let author = Arc::clone(driver.replica().author());
        let port = Arc::new(Port::new(&opening.descriptor, Arc::clone(&author)));
        let unreached = opening.anchor.map(|anchor| UnreachedAnchor { anchor, is_refuted: false });
        port.unreached.store(unreached.map(Arc::new));
        // The first turn tells who leads.
        let status = GroupStatus { leadership: None, ..driver.status() };
        let live = Live { status, stalled: None };
        quorate_p2p::clocks::check_block(group, live.status.last_update);
        let live = Arc::new(ArcSwap::from_pointee(live));
        let mut worker = BlockWorker {
            group,
            label: group.to_string(),
            driver,
            timer,
            port: Arc::clone(&port),
            live: Arc::clone(&live),
            network: opening.network,
            keeper,
            generations,
            events: opening.events,
            drops: opening.drops,
            lag: opening.lag,
            lagged: false,
            callers: Callers::new(),
            limit: limit::Limit {
                group,
                most: opening.max_ledger,
                dir: opening.dir.clone(),
                parallel: opening.parallel,
                archive: opening.archive,
            }
            .start(),
        };
        waiting::opened(group);
        // The first outputs are dispatched before the caller has the handle, so that the first
        // answers are there at once.
        worker.publish_audience(true);
        worker.dispatch(first);
        opening.invitation.iter().for_each(|ticket| worker.join_with(ticket, &opening.keys));
        worker.limit_ledger();
        port.host
            .start(group, worker, opening.died)
            .map_err(|source| GroupError::Thread { group, source })?;
        Ok(Self {
            descriptor: opening.descriptor,
            keys: opening.keys,
            dir: opening.dir,
            posts: Arc::default(),
            signer: BatchSigner::new(Arc::clone(&author), Arc::clone(&port)),
            batches_posts: opening.batch_signatures,
            from_checkpoint: opening.from_checkpoint,
            invitation: opening.invitation,
            key_index: Arc::default(),
            sent_proposals: Mutex::default(),
            author,
            port,
            live,
        })
    }

    /// Its id.
    #[must_use]
    pub fn id(&self) -> GroupId {
        self.descriptor.id
    }

    /// The group's descriptor, as its seed has it.
    #[must_use]
    pub const fn descriptor(&self) -> &GroupDescriptor {
        &self.descriptor
    }

    /// This node's keys in the group.
    #[must_use]
    pub const fn keys(&self) -> &GroupKeys {
        &self.keys
    }

    /// Directory of the group's store.
    #[must_use]
    pub fn dir(&self) -> &Path {
        &self.dir
    }

    /// The group's status, and whether it is stalled.
    #[must_use]
    pub fn live(&self) -> Arc<Live> {
        self.live.load_full()
    }

    /// The port that takes packets for the group.
    #[must_use]
    pub fn port(&self) -> Arc<Port> {
        Arc::clone(&self.port)
    }

    /// Why nothing sent now would be ordered, if this node's clock is at fault. The clock of an
    /// only producer is never at fault, because it is the clock of the group.
    fn clock_fault(&self) -> Option<String> {
        let status = &self.live().status;
        let alone = self.port.context().views.last().is_some_and(|view| view.producers.len() == 1);
        if status.producing && alone {
            None
        } else {
            quorate_p2p::clocks::fault(status.last_update)
        }
    }

    /// Gives the group a command, and takes its result out of the reply with `pick`. The reply
    /// comes when everything that it promises is durable.
    async fn command<T>(
        &self,
        command: Command,
        pick: fn(Reply) -> Option<T>,
    ) -> Result<T, AskError> {
        let queue = |answer| self.port.host.commands([((command, answer), false)]);
        self.ask(|answer| queue(answer).map_err(|(_, busy)| busy), pick).await
    }

    /// Waits for the reply to the command that `queue` gives the group.
    async fn ask<T>(
        &self,
        queue: impl FnOnce(CommandAnswer) -> Result<(), Busy>,
        pick: fn(Reply) -> Option<T>,
    ) -> Result<T, AskError> {
        if let Some(why) = self.clock_fault() {
            return Err(AskError::Clock(why));
        }
        self.reach_anchor().await?;
        let (answer, wait) = oneshot::channel();
        queue(answer)?;
        let reply = wait.await.map_err(|_| AskError::Stopped)?;
        let reply = reply.map_err(|error| self.named_error(error))?;
        Ok(pick(reply).expect("each command has one kind of reply"))
    }

    /// Gives the group a command that leads to a trx, and returns the id of that trx.
    pub async fn order(&self, command: Command) -> Result<TrxId, AskError> {
        self.command(command, |reply| reply.trx_id()).await
    }

    /// Announces this node's member. Returns the signed item and its trx.
    pub async fn announce(
        &self,
        action: ActionType,
        kind: AnnounceType,
        memo: String,
    ) -> Result<(AnnounceItem, TrxId), AskError> {
        let pick = |reply| match reply {
            Reply::Announced { item, trx_id } => Some((*item, trx_id)),
            _ => None,
        };
        self.command(Command::Announce { action, kind, memo }, pick).await
    }

    /// The heads that `n - f` producers have signed for a caller's nonce, and their view. It returns when the ledger
    /// of this node has reached all of them, so a read that follows is fresh unless it finds a later view.
    pub async fn fresh_heads(&self, nonce: Nonce) -> Result<(ViewNumber, Heads), AskError> {
        let pick =
            |reply| if let Reply::Heads(view, heads) = reply { Some((view, heads)) } else { None };
        self.command(Command::FreshHeads(nonce), pick).await
    }

    /// See [`Command::SignTakeover`].
    pub async fn sign_takeover(&self, signed: &TakeoverDraft) -> Result<(), AskError> {
        let command =
            Command::SignTakeover(signed.header().hash(), signed.takeover().clone().into());
        self.command(command, |_| Some(())).await
    }

    /// See [`Command::GiveUpVote`].
    pub async fn give_up_vote(&self, block: Digest) -> Result<(), AskError> {
        self.command(Command::GiveUpVote(block), |_| Some(())).await
    }

    /// See [`Command::Resume`].
    pub async fn resume(&self) -> Result<(), AskError> {
        self.command(Command::Resume, |_| Some(())).await
    }

    /// Orders a post of this node's member. The post is encrypted and signed here, because the
    /// group's thread has other work that no other thread can do.
    pub async fn post(&self, payload: Vec<u8>) -> Result<TrxId, AskError> {
        self.post_as(self.fresh_id(), payload).await
    }

    /// As [`Self::post`], with this id.
    pub async fn post_as(&self, id: TrxId, payload: Vec<u8>) -> Result<TrxId, AskError> {
        self.port.check_room()?;
        let now = i64::try_from(now_ms().saturating_mul(1_000_000)).unwrap_or(i64::MAX);
        let kind = TrxType::Post;
        let draft = if self.author.is_private(kind) {
            let readers = self.read(|ledger| ledger.readers()).await?;
            let author = Arc::clone(&self.author);
            // The payload's key is encrypted for each reader, which takes long if there are many.
            let make = move || author.draft(&mut rng(), now, kind, &payload, &readers);
            tokio::task::spawn_blocking(make).await.map_err(|_| AskError::Stopped)??
        } else {
            self.author.draft(&mut rand::rng(), now, kind, &payload, &[])?
        };
        self.order_draft(draft.with_id(id), self.batches_posts).await
    }

    /// Signs and orders a trx of this node's member. With `may_batch` it shares its signature with the
    /// others that wait, if the format of the blocks allows that.
    async fn order_draft(&self, draft: Draft, may_batch: bool) -> Result<TrxId, AskError> {
        let format = self.port.context.load().views.last().map(|view| view.format);
        if !may_batch || format < Some(Format::WITH_REFUSALS) {
            return self.order(Command::SubmitChecked(self.author.sign(draft))).await;
        }
        self.ask(|answer| self.signer.submit(draft, answer), |reply| reply.trx_id()).await
    }

    /// Checks and orders a trx that a light client has signed.
    pub async fn order_signed(&self, trx: Trx) -> Result<TrxId, AskError> {
        if self.port.check_room().is_err() {
            // The replica refuses new content before it checks the signature.
            return self.order(Command::SubmitSigned(trx.into())).await;
        }
        let trx = CheckedTrx::new(trx, self.id());
        let trx = trx.map_err(|error| CommandError::Invalid(error.to_string()))?;
        self.port.prepare(&trx);
        self.order(Command::SubmitChecked(trx)).await
    }

    /// Runs `read` on the group's thread between two turns. The group orders nothing meanwhile, so
    /// `read` must be short.
    pub async fn read<T: Send + 'static>(
        &self,
        read: impl FnOnce(&Ledger<'_>) -> Result<T, QueryError> + Send + 'static,
    ) -> Result<T, AskError> {
        self.check_seed()?;
        Ok(self.port.host.read(|worker| read(&worker.driver.ledger())).await??)
    }

    /// Tells the group's peers that this member leaves, and ends the thread. Blocks until it has
    /// ended.
    pub fn stop(&self) {
        if self.port.host.stop() {
            waiting::closed(self.id(), self.live().status.waiting_for.as_ref());
        }
    }
}

/// The state that the group's thread owns.
struct BlockWorker {
    group: GroupId,
    label: String,
    driver: GroupDriver,
    timer: Timer,
    port: Arc<Port>,
    live: Arc<ArcSwap<Live>>,
    network: Network,
    keeper: ProducerKeyStore,
    generations: GenerationStore,
    events: broadcast::Sender<Committed>,
    drops: Drops,
    lag: Arc<Lag>,
    /// Whether the last turn has told the replica of a lag.
    lagged: bool,
    callers: Callers<CommandAnswer>,
    /// Tells the task that limits the group's files about the ledger, if there is a limit.
    limit: Option<watch::Sender<limit::Extent>>,
}

impl Worker for BlockWorker {
    type Input = Input<Message>;
    type Command = (Command, CommandAnswer);

    fn turn(&mut self, mut inputs: Vec<Self::Input>, commands: Vec<Self::Command>) {
        for (command, caller) in commands {
            inputs.push(Input::Command(self.callers.add(caller), command));
        }
        if self.timer.tick() {
            inputs.push(Input::Wake);
        }
        if !inputs.is_empty() {
            let lag_ms = self.lag.ms(Instant::now());
            if std::mem::replace(&mut self.lagged, lag_ms > 0) || lag_ms > 0 {
                inputs.push(Input::Lag(lag_ms));
            }
            let turn = self.driver.recorded_turn(&mut self.timer.env, inputs);
            self.dispatch(turn);
            self.limit_ledger();
        }
    }

    fn next(&self) -> NextTurn {
        NextTurn { wait: self.timer.wait(), ..NextTurn::default() }
    }

    fn end(&mut self) {
        self.timer.tick();
        // No caller has this ticket.
        let goodbye = vec![Input::Command(Ticket(0), Command::Leave)];
        let turn = self.driver.recorded_turn(&mut self.timer.env, goodbye);
        self.dispatch(turn);
        self.port.waiters.close();
        self.keeper.end(&self.driver);
        tracing::info!(group = %self.group, "group stopped");
    }
}

impl BlockWorker {
    fn dispatch(&mut self, turn: TurnOutput) {
        self.keeper.follow(&self.driver);
        self.generations.follow(self.port.author.key_ring());
        // Before the outputs, so that a removed member's streams do not get the blocks of this turn.
        self.publish_permissions();
        self.publish_audience(false);
        self.compare_with_anchor();
        for trace in &turn.trace {
            tracing::trace!(group = %self.group, line = trace.line, "{}", trace.text);
        }
        for output in turn.outputs {
            match output {
                // Asking for the bytes signs the packet, so it is signed on this thread.
                Output::Send { to, packet } => {
                    send(&self.network, self.group, &to, Arc::clone(packet.bytes()))
                }
                Output::Reply(ticket, reply) => {
                    if let Some(answer) = self.callers.waiting.remove(&ticket) {
                        let _ = answer.send(reply);
                    }
                }
                Output::Notice(notice) => self.notice(notice),
            }
        }
        if let Some(reason) = &turn.stalled {
            // The disk may stay full for longer than any caller waits.
            for (ticket, answer) in std::mem::take(&mut self.callers.waiting) {
                let _ = answer.send(Err(self.driver.answer_stalled(ticket, reason)));
            }
        }
        self.timer.wake = turn.wake;
        self.publish(turn.stalled);
    }

    fn publish(&self, stalled: Option<String>) {
        let status = self.driver.status();
        let behind = if status.syncing { status.head.0 } else { NOT_BEHIND };
        self.port.behind.store(behind, atomic::Ordering::Relaxed);
        let keeps_trxs = self.driver.replica().keeps_gossip();
        self.port.keeps_trxs.store(keeps_trxs, atomic::Ordering::Relaxed);
        let backlog = self.driver.replica().retry_ms();
        let full_until =
            backlog.map_or(0, |retry_ms| self.timer.env.now.0.saturating_add(retry_ms));
        self.port.full_until.store(full_until, atomic::Ordering::Relaxed);
        let before = self.live.load();
        if before.status == status && before.stalled == stalled {
            return;
        }
        if (before.status.head, before.status.syncing) != (status.head, status.syncing) {
            let (head, epoch, behind) = (status.head, status.epoch, status.syncing);
            tracing::debug!(group = %self.group, %head, %epoch, behind, "head");
        }
        log_stall(self.group, before.stalled.as_deref(), stalled.as_deref());
        if let Some(led) = status.leadership
            && (before.status.leadership, before.status.view) != (status.leadership, status.view)
        {
            let (leader, regency) = (led.leader, led.regency);
            let producer = self.driver.replica().view().and_then(|view| view.producer(leader));
            if let Some(producer) = producer {
                let (leader, since) = (producer.member, self.timer.env.now.0);
                self.port.note_leader(LeaderTerm { view: status.view.0, regency, leader, since });
            }
            tracing::info!(group = %self.group, %leader, regency, "a producer leads");
            metrics::gauge!("quorate_regency", "group" => self.label.clone()).set(regency as f64);
        }
        if before.status.silence != status.silence {
            keeper::tell(self.group, status.silence);
        }
        if before.status.admission != status.admission {
            self.tell_admission(status.admission.as_ref());
        }
        if status.refused && !before.status.refused {
            tracing::warn!(group = %self.group, "{REFUSED}");
        }
        let (was, is) = (before.status.waiting_for.as_ref(), status.waiting_for.as_ref());
        waiting::tell(self.group, was, is);
        let label = || self.label.clone();
        metrics::gauge!("quorate_epoch", "group" => label()).set(status.epoch.0 as f64);
        metrics::gauge!("quorate_block", "group" => label()).set(status.head.0 as f64);
        metrics::gauge!("quorate_pool_trxs", "group" => label()).set(status.pool as f64);
        metrics::gauge!("quorate_view", "group" => label()).set(status.view.0 as f64);
        metrics::gauge!("quorate_stalled", "group" => label()).set(f64::from(stalled.is_some()));
        metrics::gauge!("quorate_syncing", "group" => label()).set(f64::from(status.syncing));
        let moved = before.status.head != status.head;
        self.live.store(Arc::new(Live { status, stalled }));
        if moved {
            self.port.waiters.head_moved();
        }
    }
}
