//! A small network of whole replicas over journals in memory, for this crate's tests and for those
//! of its deliberate bugs. Time is virtual, and the seed determines everything.

#![allow(clippy::missing_panics_doc, reason = "for tests only")]

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use quorate_consensus::core::{Env, Recovered, Time, Topic, Verified};
use quorate_consensus::evidence::Evidence;
use quorate_consensus::ordering::Ordering;
use quorate_crypto::bls::BlsGeneration;
use quorate_crypto::cipher::SymmetricKey;
use quorate_crypto::hash::Digest;
use quorate_crypto::member::{MemberKey, MemberPublicKey};
use quorate_crypto::recipient::EncryptKey;
use quorate_ledger::chain::block::Block;
use quorate_ledger::chain::consensus_change::Contract;
use quorate_ledger::chain::genesis::GenesisBlock;
use quorate_ledger::chain::group::{Encryption, GroupDescriptor};
use quorate_ledger::chain::stored;
use quorate_ledger::chain::trx::TrxType;
use quorate_ledger::chain::view::{Protocol, View};
use quorate_ledger::encoding::codec::Canonical as _;
use quorate_ledger::encoding::format::Format;
use quorate_ledger::encoding::ids::{GroupId, TrxId};
use quorate_ledger::encoding::proto::{ActionType, AnnounceType};
use quorate_ledger::encoding::revision::Revision;
use quorate_ledger::governance::audience::{Audience, Credential};
use quorate_ledger::state::write_log::BlockWrites;
pub use quorate_testbed::env;
pub use quorate_testbed::journal::MemoryJournal;
use quorate_testbed::network::{Flight, Network, Next};
use rand_chacha::ChaCha20Rng;
use rand_core::{Rng as _, SeedableRng as _};

use crate::api::{Address, PeerRef, Ticket};
use crate::blocks::api::{Command, CommandError, GroupConfig, Input, Notice, Output, Reply};
use crate::blocks::pool::PoolLimits;
use crate::blocks::query::BlockLedger;
use crate::blocks::query::ledger::Stored;
use crate::blocks::query::search::SearchCriteria;
use crate::blocks::wire::{CommitteeMessage, Inbound, VerifyContext, verify};
use crate::blocks::{BlockDriver, OpenError, TurnOutput};
use crate::limits::SNAPSHOT_BLOCKS;

pub type Core = Ordering<BlsGeneration>;
pub type TestDriver = BlockDriver<Core, MemoryJournal>;

/// How [`Node::search`] shows a post that the node cannot read.
pub const UNREADABLE: &str = "(unreadable)";

/// The virtual time at which all tests begin.
pub const START: Time = Time(1_700_000_000_000);

/// One node of the network.
pub struct Node {
    pub config: GroupConfig,
    pub journal: MemoryJournal,
    pub driver: Option<TestDriver>,
    pub committed: Vec<(Digest, Arc<Block>)>,
    pub replies: BTreeMap<Ticket, Result<Reply, CommandError>>,
    pub evidence: Vec<Evidence>,
    pub views: Vec<Arc<View>>,
    pub stalled: Option<String>,
    pub trace: Vec<String>,
    /// How far the node's clock is ahead of the network's time, in milliseconds.
    pub ahead_ms: i64,
    env: Env,
}

pub fn member(seed: u64) -> MemberKey {
    MemberKey::generate(&mut ChaCha20Rng::seed_from_u64(seed))
}

pub fn descriptor(encryption: Encryption) -> GroupDescriptor {
    let owner = member(0);
    let group = GroupId(uuid::Uuid::from_u128(0x8000_4000_8000_0000_0000_0001));
    GroupDescriptor {
        id: group,
        name: "my_test_group".to_owned(),
        owner: owner.public(),
        consensus: Protocol::Poa,
        encryption,
        cipher_key: SymmetricKey([7; 32]),
        app_key: "test_app".to_owned(),
        genesis: GenesisBlock::build(&owner, group, 1_600_000_000_000_000_000),
    }
}

pub fn config(index: u64) -> GroupConfig {
    let mut rng = ChaCha20Rng::seed_from_u64(1_000 + index);
    GroupConfig {
        descriptor: descriptor(Encryption::Public),
        member: member(index),
        encrypt: EncryptKey::generate(&mut rng),
        create: index == 0,
        genesis_format: Some(Format::NEWEST),
        genesis_revision: Revision::NEWEST,
        from_checkpoint: false,
        anchor_head: Default::default(),
        anchor_hash: None,
        snapshot_blocks: SNAPSHOT_BLOCKS,
        checks_links: false,
        pool_limits: PoolLimits::default(),
        seen: None,
        key_source: None,
    }
}

pub fn peer(index: usize) -> PeerRef {
    PeerRef(Arc::from((index as u64).to_be_bytes()))
}

/// The packets that a node has received: from whom, and their bytes.
type Tapped = Vec<(usize, Arc<[u8]>)>;

/// A whole network in one thread.
pub struct Net {
    pub nodes: Vec<Node>,
    network: Network<usize, Arc<[u8]>>,
    /// The node whose incoming packets are kept, and these packets.
    tap: Option<(usize, Tapped)>,
    tickets: u64,
    /// Nodes whose gossip is lost.
    pub muted: BTreeSet<usize>,
    /// Pairs of sender and receiver between which votes and certified blocks are lost.
    pub lost_votes: BTreeSet<(usize, usize)>,
    /// Pairs of sender and receiver between which bundles of trxs are lost.
    pub lost_trxs: BTreeSet<(usize, usize)>,
    /// The newest block format that the owner allows in a consensus change.
    pub format: Option<Format>,
    /// The last block that the owner leaves blank in an upgrade.
    pub blanked: u64,
    encryption: Encryption,
}

quorate_testbed::deref_to!(Net, network: Network<usize, Arc<[u8]>>);

impl Net {
    /// A group of four producers. Node 1 has lost its record of what it has sent, and has then
    /// received again the statuses that the others sent before the loss.
    pub fn after_old_statuses() -> Self {
        let mut net = Self::with_committee(4, 4, 18);
        // So far node 1 has lost nothing. The test records the statuses that the others send to it
        // now.
        net.kill(1);
        net.run_for(30_000);
        net.start(1);
        let old = net.overhear(1, 20_000);
        let posts: Vec<TrxId> = (0..2).map(|n| net.post(0, &format!("{{\"n\":{n}}}"))).collect();
        net.run_until("ordered", |net| posts.iter().all(|id| net.everywhere(id)));
        net.kill(1);
        let mut recovered = net.nodes[1].journal.recover();
        recovered.notes.retain(|(topic, ..)| *topic == Topic::Group);
        recovered.amnesia = true;
        net.try_start_with(1, recovered).expect("opens");
        let before: BTreeSet<usize> = old.iter().map(|(from, _)| *from).collect();
        assert_eq!(before.len(), 3, "all others were heard before the loss");
        for (from, packet) in &old {
            net.deliver(*from, 1, packet);
        }
        net
    }

    pub fn new(size: usize, seed: u64) -> Self {
        Self::with_encryption(Encryption::Public, size, seed)
    }

    /// A group whose first node is the owner and only producer.
    pub fn with_encryption(encryption: Encryption, size: usize, seed: u64) -> Self {
        let mut net = Self {
            nodes: Vec::new(),
            network: Network::new(seed, START, 1..=20),
            tap: None,
            tickets: 0,
            muted: BTreeSet::new(),
            lost_votes: BTreeSet::new(),
            lost_trxs: BTreeSet::new(),
            format: None,
            blanked: 0,
            encryption,
        };
        for _ in 0..size {
            net.join();
        }
        net
    }

    /// As [`Self::new`], in an older block format. A consensus change raises it to format 4, or to [`Self::format`].
    pub fn with_format(format: Format, size: usize, seed: u64) -> Self {
        let mut net = Self::new(0, seed);
        for index in 0..size as u64 {
            net.join_with(GroupConfig { genesis_format: Some(format), ..config(index) });
        }
        net
    }

    /// A group whose committee is the first `n` of `size` nodes.
    pub fn with_committee(size: usize, n: usize, seed: u64) -> Self {
        Self::new(size, seed).with_producers(n)
    }

    /// Makes the first `n` nodes of a new group its committee.
    #[must_use]
    pub fn with_producers(self, n: usize) -> Self {
        let mut net = self;
        net.run_until("genesis everywhere", |net| {
            net.nodes.iter().all(|node| node.driver().status().ready)
        });
        if n > 1 {
            for index in 1..n {
                net.announce(index, AnnounceType::AsProducer);
            }
            net.run_until("announced", |net| {
                matches!(net.nodes[0].ledger().announced(AnnounceType::AsProducer), Ok(all) if all.len() == n)
            });
            net.change((0..n).collect(), 1);
            net.run_until("the new view is in force", |net| {
                net.nodes.iter().all(|node| {
                    let view = node.driver().replica().view();
                    view.is_some_and(|view| view.producers.len() == n)
                })
            });
        }
        net
    }

    pub fn join(&mut self) -> usize {
        let mut config = config(self.nodes.len() as u64);
        config.descriptor.encryption = self.encryption;
        self.join_with(config)
    }

    /// Joins with a state of the producers instead of all blocks.
    pub fn join_late(&mut self) -> usize {
        let config = GroupConfig { from_checkpoint: true, ..config(self.nodes.len() as u64) };
        self.join_with(config)
    }

    pub fn join_with(&mut self, config: GroupConfig) -> usize {
        let index = self.nodes.len();
        let seed = self.rng.next_u64();
        self.nodes.push(Node {
            config,
            journal: MemoryJournal::default(),
            driver: None,
            committed: Vec::new(),
            replies: BTreeMap::new(),
            evidence: Vec::new(),
            views: Vec::new(),
            stalled: None,
            trace: Vec::new(),
            ahead_ms: 0,
            env: env(seed, self.network.now),
        });
        self.start(index);
        index
    }

    /// Opens a node from its journal.
    pub fn start(&mut self, index: usize) {
        self.try_start(index).expect("opens");
        for other in 0..self.nodes.len() {
            if other != index {
                for (at, other) in [(index, other), (other, index)] {
                    if self.admits(at, other) {
                        self.input(at, Input::Connected(peer(other)));
                    }
                }
            }
        }
    }

    pub fn try_start(&mut self, index: usize) -> Result<(), OpenError> {
        let recovered = self.nodes[index].journal.recover();
        self.try_start_with(index, recovered)
    }

    pub fn try_start_with(&mut self, index: usize, recovered: Recovered) -> Result<(), OpenError> {
        let now = self.now;
        let node = &mut self.nodes[index];
        node.env.now = node.clock(now);
        let (config, journal) = (node.config.clone(), node.journal.clone());
        let (driver, turn) = TestDriver::open(&mut node.env, config, recovered, journal)?;
        node.driver = Some(driver);
        self.dispatch(index, turn);
        Ok(())
    }

    /// Ends a node's process. Everything that was not durable is lost.
    pub fn kill(&mut self, index: usize) {
        self.nodes[index].driver = None;
        self.network.set_timer(index, None);
    }

    pub fn input(
        &mut self,
        index: usize,
        input: Input<<Core as quorate_consensus::core::Core>::Message>,
    ) {
        let node = &mut self.nodes[index];
        node.env.now = node.clock(self.network.now);
        if let Some(driver) = &mut node.driver {
            let turn = driver.recorded_turn(&mut node.env, vec![input]);
            self.dispatch(index, turn);
        }
    }

    pub fn command(&mut self, index: usize, command: Command) -> Ticket {
        self.tickets += 1;
        let ticket = Ticket(self.tickets);
        self.input(index, Input::Command(ticket, command));
        ticket
    }

    pub fn reply(&self, index: usize, ticket: Ticket) -> Result<Reply, CommandError> {
        self.nodes[index].replies[&ticket].clone()
    }

    pub fn post(&mut self, index: usize, text: &str) -> TrxId {
        let command = Command::Submit { kind: TrxType::Post, payload: text.as_bytes().to_vec() };
        let ticket = self.command(index, command);
        match self.reply(index, ticket) {
            Ok(Reply::Accepted { trx_id }) => trx_id,
            other => panic!("post refused: {other:?}"),
        }
    }

    pub fn announce(&mut self, index: usize, kind: AnnounceType) -> TrxId {
        let command = Command::Announce { action: ActionType::Add, kind, memo: String::new() };
        let ticket = self.command(index, command);
        match self.reply(index, ticket) {
            Ok(Reply::Announced { trx_id, .. }) => trx_id,
            other => panic!("announcement refused: {other:?}"),
        }
    }

    pub fn change(&mut self, producers: Vec<usize>, start_from_epoch: u64) -> TrxId {
        self.change_to(producers, start_from_epoch, None)
    }

    /// Starts a consensus change that may also choose another protocol.
    pub fn change_to(
        &mut self,
        producers: Vec<usize>,
        start_from_epoch: u64,
        protocol: Option<Protocol>,
    ) -> TrxId {
        self.change_with(producers, start_from_epoch, protocol, 500)
    }

    /// Starts a consensus change that also chooses the epoch interval, in milliseconds.
    pub fn change_with(
        &mut self,
        producers: Vec<usize>,
        start_from_epoch: u64,
        protocol: Option<Protocol>,
        trx_epoch_tick: u64,
    ) -> TrxId {
        let keys = |index: &usize| self.nodes[*index].config.member.public();
        let command = Command::ChangeConsensus {
            producers: producers.iter().map(keys).collect(),
            start_from_epoch,
            trx_epoch_tick,
            agreement_tick_length: 5_000,
            agreement_tick_count: 10,
            contract: Contract {
                protocol,
                format: self.format,
                blanked: self.blanked,
                revision: None,
            },
        };
        let ticket = self.command(0, command);
        match self.reply(0, ticket) {
            Ok(Reply::ChangeStarted { trx_id, .. }) => trx_id,
            other => panic!("change refused: {other:?}"),
        }
    }

    fn dispatch(&mut self, from: usize, turn: TurnOutput) {
        let node = &mut self.nodes[from];
        let ahead = node.ahead_ms;
        self.network.set_timer(from, turn.wake.map(|at| Time(at.0.saturating_add_signed(-ahead))));
        node.stalled = turn.stalled;
        node.trace.extend(turn.trace.into_iter().map(|t| format!("{}: {}", t.line, t.text)));
        for output in turn.outputs {
            match output {
                Output::Send { to, packet } => self.route(from, &to, packet.bytes()),
                Output::Reply(ticket, reply) => {
                    self.nodes[from].replies.insert(ticket, reply);
                }
                Output::Notice(notice) => self.nodes[from].notice(notice),
            }
        }
    }

    fn route(&mut self, from: usize, to: &Address, packet: &Arc<[u8]>) {
        let is_reached =
            |index: &usize| matches!(to, Address::Peer(_)) || self.admits(from, *index);
        let others = (0..self.nodes.len()).filter(|index| *index != from).filter(is_reached);
        let others = others.collect::<Vec<_>>().into_iter();
        let targets: Vec<usize> = match to {
            Address::Everybody | Address::Followers if self.muted.contains(&from) => return,
            Address::Everybody => others.collect(),
            Address::Followers => {
                let view = self.nodes[from].views.last().expect("a producer has a view");
                others.filter(|index| view.index_of(&self.nodes[*index].key()).is_none()).collect()
            }
            Address::Somebody => {
                let others: Vec<usize> = others.collect();
                let draw = self.rng.next_u64() as usize;
                others.get(draw % others.len().max(1)).copied().into_iter().collect()
            }
            Address::Peer(peer) => others.filter(|index| self::peer(*index) == *peer).collect(),
            Address::Member(key) => {
                let holds = |index: &usize| self.nodes[*index].config.member.public() == *key;
                others.filter(holds).collect()
            }
        };
        for target in targets {
            self.network.send(from, target, Arc::clone(packet));
        }
    }

    /// Gives a packet to a node as if `from` had sent it.
    pub fn deliver(&mut self, from: usize, to: usize, packet: &[u8]) {
        let node = &self.nodes[to];
        let group = node.config.descriptor.id;
        let context = VerifyContext { group, views: node.views.clone(), known: None };
        let behind = node.driver.as_ref().map(BlockDriver::status).filter(|status| status.syncing);
        if let Ok(mut inbound) = verify(packet, &context) {
            if let (Inbound::Blocks(blocks), Some(status)) = (&mut inbound, behind) {
                blocks.iter_mut().for_each(|block| block.check(&context, status.head));
            }
            match &mut inbound {
                Inbound::Trxs { .. } if self.lost_trxs.contains(&(from, to)) => return,
                _ if !self.lost_votes.contains(&(from, to)) => {}
                Inbound::Blocks(_) => return,
                Inbound::Committee(frame) => {
                    let mut rest = frame.get().clone();
                    rest.payloads.retain(|payload| !matches!(payload, CommitteeMessage::Vote(_)));
                    *frame = Verified::assume(rest);
                }
                _ => {}
            }
            let shown = (peer(from), Some(self.credential(from, to)));
            let member = || Some(self.nodes[from].key());
            self.input(to, Input::of_peer(&self.audience(to), shown, member, inbound));
        }
    }

    /// What a node has proved to another one.
    fn credential(&self, of: usize, to: usize) -> Credential {
        let key = |node: usize| &self.nodes[node].config.descriptor.cipher_key;
        Credential { member: self.nodes[of].key(), has_key: key(of) == key(to) }
    }

    fn audience(&self, of: usize) -> Audience {
        self.nodes[of].driver.as_ref().map_or(Audience::Anybody, |it| it.replica().audience())
    }

    fn admits(&self, at: usize, other: usize) -> bool {
        self.audience(at).admits(Some(self.credential(other, at)))
    }

    /// Lets the next event happen.
    fn step(&mut self) {
        let next = self.network.advance(None).expect("a packet or a timer is pending");
        self.happen(next);
    }

    /// Lets all events up to `end` happen, and no later one.
    pub fn run_to(&mut self, end: Time) {
        while let Some(next) = self.network.advance(Some(end)) {
            self.happen(next);
        }
        self.now = end;
    }

    fn happen(&mut self, next: Next<usize, Arc<[u8]>>) {
        match next {
            Next::Arrival(Flight { from, to, message: packet, .. }) => {
                if let Some((_, kept)) = self.tap.as_mut().filter(|(of, _)| *of == to) {
                    kept.push((from, Arc::clone(&packet)));
                }
                self.deliver(from, to, &packet);
            }
            Next::Timer(index) => self.input(index, Input::Wake),
        }
    }

    /// Runs until `done` is true, for ten virtual minutes at most.
    pub fn run_until(&mut self, what: &str, mut done: impl FnMut(&Self) -> bool) {
        let end = self.now.after(600_000);
        let mut last = Time(0);
        while self.now <= end {
            // The condition may be expensive, so it is checked only once for each point in time.
            if self.now != last && done(self) {
                return;
            }
            last = self.now;
            self.step();
        }
        for (index, node) in self.nodes.iter().enumerate() {
            let tail = node.trace.len().saturating_sub(30);
            let status = node.driver.as_ref().map(BlockDriver::status);
            eprintln!("node {index}: {status:?}\n  {}", node.trace[tail..].join("\n  "));
        }
        panic!("never: {what}");
    }

    pub fn run_for(&mut self, ms: u64) {
        let end = self.now.after(ms);
        while self.now < end {
            self.step();
        }
    }

    /// The packets that a node receives in the next `ms`: from whom, and their bytes.
    pub fn overhear(&mut self, to: usize, ms: u64) -> Vec<(usize, Arc<[u8]>)> {
        self.tap = Some((to, Vec::new()));
        self.run_for(ms);
        self.tap.take().expect("just set").1
    }

    /// Whether all running nodes have this trx on their ledger.
    pub fn everywhere(&self, id: &TrxId) -> bool {
        self.nodes.iter().filter(|node| node.driver.is_some()).all(|node| node.has(id))
    }

    /// Checks that all nodes have the same blocks, as far as they have them, and that nobody has
    /// reported evidence.
    pub fn assert_agreement(&self) {
        for node in &self.nodes {
            let first: BTreeMap<_, _> =
                self.nodes[0].committed.iter().map(|(hash, b)| (b.header.id, hash)).collect();
            for (hash, block) in &node.committed {
                let id = block.header.id;
                assert!(first.get(&id).is_none_or(|first| *first == hash), "block {id} differs");
            }
            assert_eq!(node.evidence, [], "honest nodes accuse nobody");
        }
    }
}

/// Checks that a reader of the ledger gets the block and the writes that a notice has had.
fn assert_as_stored(read: &Stored, block: &Block, writes: &BlockWrites) {
    assert_eq!(*read.block, *block.to_bytes());
    assert_eq!(stored::block(&read.block).expect("a block"), *block);
    let bytes = read.writes.as_deref().expect("the ledger has the writes");
    assert_eq!(*bytes, *writes.to_bytes());
    let decoded = BlockWrites::from_bytes(bytes).expect("writes");
    assert!(decoded.writes.iter().eq(writes.writes.iter()));
    assert_eq!(decoded.keys, writes.keys);
}

impl Node {
    pub fn driver(&self) -> &TestDriver {
        self.driver.as_ref().expect("runs")
    }

    /// The time that the node's clock shows.
    fn clock(&self, now: Time) -> Time {
        Time(now.0.saturating_add_signed(self.ahead_ms))
    }

    pub fn key(&self) -> MemberPublicKey {
        self.config.member.public()
    }

    pub fn ledger(&self) -> BlockLedger<'_, impl quorate_consensus::core::Core, MemoryJournal> {
        self.driver().ledger()
    }

    pub fn has(&self, id: &TrxId) -> bool {
        self.ledger().trx(*id).is_ok()
    }

    /// The decrypted posts that a search finds, [`UNREADABLE`] for those that this node cannot read.
    pub fn search(&self, wanted: SearchCriteria) -> Vec<String> {
        let search = self.ledger().search(wanted).expect("a search");
        let posts = search.posts_in(self.driver().journal()).expect("readable blocks");
        let text = |content: Option<Vec<u8>>| {
            content.map_or_else(
                || UNREADABLE.to_owned(),
                |text| String::from_utf8(text).expect("text"),
            )
        };
        posts.into_iter().map(|(_, content)| text(content)).collect()
    }

    /// All decrypted posts from the first one on.
    pub fn posts(&self) -> Vec<String> {
        self.search(SearchCriteria { num: 1_000, ..SearchCriteria::default() })
    }

    fn notice(&mut self, notice: Notice) {
        match notice {
            Notice::Committed { block, certificate, writes } => {
                if let (Some(driver), Some(writes)) = (&self.driver, writes)
                    && let Ok(Some(stored)) = driver.ledger().stored_block(block.header.id)
                {
                    assert_eq!(*stored.certificate, *certificate.to_bytes());
                    assert_as_stored(&stored, &block, &writes);
                }
                assert_eq!(block.hash(), certificate.hash);
                let next = self
                    .committed
                    .last()
                    .map_or(block.header.id, |(_, last)| last.header.id.next());
                assert_eq!(block.header.id, next, "blocks are committed in order, once");
                self.committed.push((certificate.hash, block));
            }
            Notice::Began(_) => self.committed.clear(),
            Notice::Views(views) => self.views = views,
            Notice::Evidence(evidence) => self.evidence.push(evidence),
            _ => {}
        }
    }
}
