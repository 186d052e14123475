//! A deterministic network of members, each with its log in memory.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;

use quorate_consensus::core::{Durable, Env, Time};
use quorate_consensus::raft::{LogRecord, NodeId, Phase, RaftMessage, Role, Seqno};
use quorate_crypto::cipher::SymmetricKey;
use quorate_crypto::hash::Digest;
use quorate_crypto::member::MemberKey;
use quorate_crypto::recipient::EncryptKey;
use quorate_ledger::chain::genesis::GenesisBlock;
use quorate_ledger::encoding::codec::Canonical as _;
use quorate_ledger::encoding::ids::GroupId;
use quorate_ledger::encoding::revision::Revision;
use quorate_ledger::service::ccf::maps::GENESIS_BLOCK;
use quorate_ledger::service::ccf::snapshot::{self, SnapshotError};
use quorate_ledger::service::ccf::{Head, LedgerSecret, Notary, TxId};
use quorate_ledger::service::stamp::Caller;
use quorate_ledger::state::blob::Blob;
use quorate_testbed::network::{Flight, Network};
pub use quorate_testbed::notary::HashKeys;
use quorate_testbed::notary::proves;

use crate::cft::api::{
    Address, Begin, Command, Config, Input, MemberChange, NodeStatus, Notice, Output, PeerRef,
    Reply, Ticket, TxStatus,
};
use crate::cft::driver::OpenError;
use crate::cft::keys::Keys;
use crate::cft::wire::Packet;
use crate::cft::{CftDriver, DeferredWork};
use crate::kv::{Error, Op, Wait};
use quorate_consensus::raft::durable::{Log, Recovered, SnapshotFile};

impl Keys for HashKeys {
    fn prove(&self, statement: &Digest) -> Vec<u8> {
        self.proof(statement)
    }

    fn check(&self, public_key: &[u8], statement: &Digest, proof: &[u8]) -> bool {
        proves(public_key, statement, proof)
    }

    fn check_receipt(&self, file: &Blob, _: &str) -> Result<Digest, SnapshotError> {
        snapshot::digest(file)
    }
}

/// The error for a damaged entry.
const ROTTEN: &str = "damaged";

/// A log in memory.
#[derive(Clone, Debug, Default)]
pub struct MemoryLog {
    pub base: Seqno,
    pub entries: Vec<Arc<[u8]>>,
    pub view: u64,
    pub voted_for: Option<NodeId>,
    pub commit_idx: Seqno,
    pub begins_with: Option<SnapshotFile>,
    /// The last transaction of the copy of its ledger files, if that copy is longer than the log.
    pub beyond: Option<(u64, Seqno)>,
    pub snapshots: Vec<SnapshotFile>,
    pub full: Rc<Cell<bool>>,
    /// Entries up to this one are damaged: reading them fails.
    pub rotten: Rc<Cell<Seqno>>,
    pub syncs: u64,
    /// Whether something was appended since the log was last tidied.
    pub untidy: Cell<bool>,
}

impl MemoryLog {
    fn last(&self) -> Seqno {
        self.base + self.entries.len() as u64
    }

    fn recovered(&self) -> Recovered {
        // A log is tidied when it is opened.
        self.untidy.set(false);
        let is_later =
            |file: &&SnapshotFile| file.seqno > self.base && file.evidence <= self.last();
        Recovered {
            kept: None,
            view: self.view,
            voted_for: self.voted_for,
            commit_idx: self.commit_idx.max(self.base),
            snapshot: self.begins_with.clone(),
            later: self.snapshots.last().filter(|file| is_later(file)).cloned(),
            last_idx: self.last(),
            beyond: self.beyond,
        }
    }
}

impl Durable<LogRecord> for MemoryLog {
    type Error = &'static str;

    fn append(&mut self, records: &[LogRecord]) -> Result<(), Self::Error> {
        if self.full.get() {
            return Err("no space left");
        }
        assert!(!self.untidy.replace(true), "the last append comes to its end first");
        self.syncs += 1;
        for record in records {
            match record {
                LogRecord::Vote { view, voted_for } => {
                    assert!(*view >= self.view, "views never go back");
                    (self.view, self.voted_for) = (*view, *voted_for);
                }
                LogRecord::Append(entry) => {
                    assert_eq!(entry.seqno, self.last() + 1, "the log has no gaps");
                    self.entries.push(entry.bytes.clone());
                }
                LogRecord::Truncate { after } => {
                    assert!(*after >= self.commit_idx.max(self.base), "nothing committed is cut");
                    let kept = usize::try_from(after - self.base).expect("small");
                    self.entries.truncate(kept);
                }
                LogRecord::Commit(seqno) => self.commit_idx = *seqno,
            }
        }
        Ok(())
    }
}

impl Log for MemoryLog {
    fn entries(
        &self,
        from: Seqno,
        to: Seqno,
        max_bytes: usize,
    ) -> Result<Vec<Arc<[u8]>>, Self::Error> {
        if from <= self.rotten.get() {
            return Err(ROTTEN);
        }
        let mut room = max_bytes;
        let mut found = Vec::new();
        for seqno in from.max(1)..=to {
            let at = seqno.checked_sub(self.base + 1).and_then(|at| usize::try_from(at).ok());
            let Some(bytes) = at.and_then(|at| self.entries.get(at)) else { break };
            if !found.is_empty() && bytes.len() > room {
                break;
            }
            room = room.saturating_sub(bytes.len());
            found.push(bytes.clone());
        }
        Ok(found)
    }

    fn is_damage(error: &Self::Error) -> bool {
        *error == ROTTEN
    }

    fn commit(&mut self, seqno: Seqno) -> Result<(), Self::Error> {
        assert!(seqno >= self.commit_idx);
        self.commit_idx = seqno;
        Ok(())
    }

    fn settle(&mut self) -> bool {
        self.untidy.set(false);
        true
    }

    fn settles_slowly(&self) -> bool {
        false
    }

    fn store_snapshot(&mut self, snapshot: &Arc<SnapshotFile>) -> Result<(), Self::Error> {
        self.snapshots.push(SnapshotFile::clone(snapshot));
        Ok(())
    }

    fn snapshot(&self) -> Result<Option<SnapshotFile>, Self::Error> {
        Ok(self.snapshots.last().or(self.begins_with.as_ref()).cloned())
    }

    fn install(&mut self, snapshot: &SnapshotFile) -> Result<(), Self::Error> {
        assert!(snapshot.seqno >= self.commit_idx.max(self.base), "nothing committed is dropped");
        if self.full.get() {
            return Err("no space left");
        }
        self.entries.clear();
        self.base = snapshot.seqno;
        self.commit_idx = snapshot.seqno;
        self.begins_with = Some(snapshot.clone());
        Ok(())
    }
}

pub type TestDriver = CftDriver<HashKeys, MemoryLog>;

pub struct Host {
    pub driver: Option<TestDriver>,
    pub keys: HashKeys,
    pub secret: Option<LedgerSecret>,
    pub log: MemoryLog,
    pub inputs: Vec<Input>,
    pub wake: Option<Time>,
    pub retired: bool,
    pub stopped: Option<String>,
}

/// The state of a node: name, last transaction, committed transaction, digest of the state, root,
/// last entries.
type Seen = (String, TxId, TxId, Digest, Digest, Vec<Arc<[u8]>>);

pub struct World {
    pub env: Env,
    pub hosts: BTreeMap<String, Host>,
    pub network: Network<String, Arc<[u8]>>,
    /// This node takes no turns. Everything that it receives waits, and is one turn afterwards.
    pub paused: Option<String>,
    pub replies: BTreeMap<Ticket, Result<Reply, Error>>,
    next_ticket: u64,
    /// Every transaction that was reported as final, with its status.
    pub finals: BTreeMap<TxId, TxStatus>,
    pub settings: fn(&mut Config),
    /// The bytes of snapshots that have arrived.
    pub downloaded: usize,
}

pub const GROUP: [u8; 16] = [9; 16];

/// The owner of the group.
pub fn owner() -> MemberKey {
    MemberKey::from_bytes(&[10; 32]).expect("a key")
}

pub fn peer(name: &str) -> PeerRef {
    PeerRef(name.as_bytes().into())
}

pub fn secret() -> LedgerSecret {
    LedgerSecret::new(SymmetricKey([5; 32]))
}

pub fn put(key: &str, value: &str) -> Op {
    Op::Put { map: "records".into(), key: key.into(), value: value.as_bytes().into() }
}

pub fn committed(timeout_ms: u64) -> Wait {
    Wait::Committed { timeout_ms }
}

pub fn write(ops: Vec<Op>, wait: Wait) -> Command {
    Command::Write {
        caller: Caller::Local,
        ops,
        idempotency: None,
        wait,
        session: None,
        shares: false,
    }
}

/// Sets `k` if it has a value, once, under an idempotency key.
pub fn compare(key: u8, from: &str, to: &str) -> Command {
    let (expected, value) = (Some(from.as_bytes().into()), Some(to.as_bytes().into()));
    let op = Op::CompareAndSet { map: "records".into(), key: b"k".to_vec(), expected, value };
    let (idempotency, wait) = (Some(vec![key]), committed(5_000));
    Command::Write {
        caller: Caller::Local,
        ops: vec![op],
        idempotency,
        wait,
        session: None,
        shares: false,
    }
}

pub fn other_than(leader: &str) -> &'static str {
    ["a", "b", "c"].into_iter().find(|name| *name != leader).expect("three")
}

impl World {
    pub fn new(seed: u64) -> Self {
        let now = Time(1_000_000);
        Self {
            env: quorate_testbed::env(seed ^ 0x5eed, now),
            hosts: BTreeMap::new(),
            network: Network::new(seed, now, 1..=1),
            paused: None,
            downloaded: 0,
            replies: BTreeMap::new(),
            next_ticket: 0,
            finals: BTreeMap::new(),
            settings: |_| {},
        }
    }

    /// A service of one node, "a".
    pub fn lone(seed: u64, settings: fn(&mut Config)) -> Self {
        Self::lone_at(seed, Revision::NEWEST, settings)
    }

    fn lone_at(seed: u64, revision: Revision, settings: fn(&mut Config)) -> Self {
        let mut world = Self::new(seed);
        world.settings = settings;
        let keys = HashKeys::founder("a", b"service key");
        let genesis = GenesisBlock::build(&owner(), GroupId::from_random(GROUP), 0);
        let genesis = [(GENESIS_BLOCK.to_vec(), genesis.to_bytes())].into();
        let begin = Begin::Create { genesis, revision, secret: secret() };
        world.open("a", keys, MemoryLog::default(), begin);
        world.run(20);
        world
    }

    /// A service of three nodes "a", "b" and "c". Node "a" leads.
    pub fn three(seed: u64, settings: fn(&mut Config)) -> Self {
        Self::three_at(seed, Revision::NEWEST, settings)
    }

    /// The same with this revision.
    pub fn three_at(seed: u64, revision: Revision, settings: fn(&mut Config)) -> Self {
        let mut world = Self::lone_at(seed, revision, settings);
        world.grow(["b", "c"]);
        world
    }

    /// [`Self::three`] and its leader.
    pub fn led(seed: u64, settings: fn(&mut Config)) -> (Self, String) {
        let world = Self::three(seed, settings);
        let leader = world.leader().expect("one leads");
        (world, leader)
    }

    pub fn config(&self, name: &str) -> Config {
        let group = GroupId::from_random(GROUP);
        let mut config = Config::new(group, peer(name), format!("{name}:80"));
        config.settings.election_timeout_ms = 1_000;
        config.settings.message_timeout_ms = 50;
        (self.settings)(&mut config);
        config
    }

    pub fn open(&mut self, name: &str, keys: HashKeys, log: MemoryLog, begin: Begin) {
        let secret = match &begin {
            Begin::Create { secret, .. }
            | Begin::Resume { secret }
            | Begin::Recover { secret, .. } => Some(secret.clone()),
            Begin::Join { .. } => None,
        };
        let config = self.config(name);
        let recovered = log.recovered();
        let opened = CftDriver::open(&mut self.env, config, begin, keys.clone(), recovered, log);
        let (driver, turn) = opened.expect("it opens");
        let host = Host {
            driver: Some(driver),
            keys,
            secret,
            log: MemoryLog::default(),
            inputs: Vec::new(),
            wake: turn.wake,
            retired: false,
            stopped: None,
        };
        self.hosts.insert(name.to_owned(), host);
        self.dispatch(name, turn.ahead);
        self.dispatch(name, turn.outputs);
    }

    /// Whether a node can be opened with this log. Other nodes do not notice.
    pub fn try_open(
        &mut self,
        name: &str,
        keys: HashKeys,
        log: MemoryLog,
        begin: Begin,
    ) -> Result<(), OpenError> {
        let (config, recovered) = (self.config(name), log.recovered());
        CftDriver::open(&mut self.env, config, begin, keys, recovered, log).map(|_| ())
    }

    /// Starts a new node, which asks to join.
    pub fn join(&mut self, name: &str, from_snapshot: bool) {
        let encrypt = EncryptKey::generate(&mut self.env.rng);
        let begin = Begin::Join { encrypt, from_snapshot };
        self.open(name, HashKeys::new(name), MemoryLog::default(), begin);
    }

    /// Adds a node as the operator, and waits until it is a member everywhere.
    pub fn add(&mut self, name: &str) {
        let node = self.id(name);
        self.run(1_000);
        let leader = self.leader().expect("a leader");
        self.answer_after(100, &leader, Command::Member(MemberChange::Add(node)))
            .expect("it is added");
        for _ in 0..100 {
            self.run(100);
            let configurations =
                self.member(name).map(|m| m.raft_state().configurations().to_vec());
            if configurations.is_some_and(|c| c.len() == 1 && c[0].nodes.contains(&node)) {
                return;
            }
        }
        panic!("{name} has not become a member");
    }

    /// Makes new nodes members, one after the other.
    pub fn grow<const N: usize>(&mut self, names: [&str; N]) {
        for name in names {
            self.join(name, false);
            self.add(name);
        }
    }

    /// Begins a new service of one node, "r", from this log.
    pub fn recover(&mut self, log: MemoryLog) {
        let begin = Begin::Recover { secret: secret(), endorsement: "link".into(), handover: None };
        self.open("r", HashKeys::founder("r", b"another service key"), log, begin);
    }

    pub fn id(&self, name: &str) -> NodeId {
        NodeId(HashKeys::new(name).node().0)
    }

    pub fn driver(&self, name: &str) -> &TestDriver {
        self.hosts[name].driver.as_ref().expect("it runs")
    }

    pub fn member(&self, name: &str) -> Option<&crate::cft::member::Member<HashKeys>> {
        self.hosts.get(name)?.driver.as_ref()?.member()
    }

    pub fn running(&self) -> Vec<String> {
        let running = self.hosts.iter().filter(|(_, host)| host.driver.is_some());
        running.map(|(name, _)| name.clone()).collect()
    }

    /// The leader of the highest view.
    pub fn leader(&self) -> Option<String> {
        let running = self.running().into_iter();
        let leaders = running.filter(|name| self.member(name).is_some_and(|m| m.leads()));
        leaders.max_by_key(|name| self.member(name).map(|m| m.raft_state().view()))
    }

    pub fn await_leader(&mut self, ms: u64) -> String {
        self.run_until(ms, |world| world.leader().is_some());
        self.leader().expect("just seen")
    }

    pub fn command(&mut self, name: &str, command: Command) -> Ticket {
        self.next_ticket += 1;
        let ticket = Ticket(self.next_ticket);
        let host = self.hosts.get_mut(name).expect("a host");
        assert!(host.driver.is_some(), "it runs");
        host.inputs.push(Input::Command(ticket, command));
        ticket
    }

    /// Lets exactly `ms` pass, by when the command must be answered.
    pub fn answer_after(&mut self, ms: u64, name: &str, command: Command) -> Result<Reply, Error> {
        let ticket = self.command(name, command);
        self.run(ms);
        self.replies[&ticket].clone()
    }

    /// Runs only until the command is answered.
    pub fn answer_within(&mut self, ms: u64, name: &str, command: Command) -> Result<Reply, Error> {
        let ticket = self.command(name, command);
        self.run_until(ms, |world| world.replies.contains_key(&ticket));
        self.replies[&ticket].clone()
    }

    pub fn written(&self, ticket: Ticket) -> (TxId, TxStatus) {
        match &self.replies[&ticket] {
            Ok(Reply::Written { tx, status, .. }) => (*tx, *status),
            other => panic!("{other:?}"),
        }
    }

    /// Commits a value under the keys "0", "1" and so on.
    pub fn fill(&mut self, name: &str, keys: u32, value: &str) {
        (0..keys).for_each(|key| _ = self.put(name, &key.to_string(), value));
    }

    /// Writes a value, and waits until it is committed.
    pub fn put(&mut self, name: &str, key: &str, value: &str) -> TxId {
        match &self.answer_within(10_000, name, write(vec![put(key, value)], committed(5_000))) {
            Ok(Reply::Written { tx, status: TxStatus::Committed, .. }) => *tx,
            other => panic!("{key}: {other:?}"),
        }
    }

    /// Ends a node. What it has not sent is lost; its log stays.
    pub fn kill(&mut self, name: &str) {
        let host = self.hosts.get_mut(name).expect("a host");
        host.log = host.driver.take().expect("it runs").into_log();
        host.inputs.clear();
        host.wake = None;
    }

    /// Starts a node again with its old identity and log.
    pub fn resume(&mut self, name: &str) {
        let host = self.hosts.remove(name).expect("a host");
        let secret = host.secret.expect("it is part of the service");
        self.open(name, host.keys, host.log, Begin::Resume { secret });
    }

    pub fn restart(&mut self, name: &str) {
        self.kill(name);
        self.resume(name);
    }

    pub fn kill_all<const N: usize>(&mut self, names: [&str; N]) {
        names.into_iter().for_each(|name| self.kill(name));
    }

    pub fn resume_all<const N: usize>(&mut self, names: [&str; N]) {
        names.into_iter().for_each(|name| self.resume(name));
    }

    pub fn isolate(&mut self, name: &str) {
        for other in self.hosts.keys().filter(|other| *other != name) {
            self.network.cut_links.insert((name.to_owned(), other.clone()));
            self.network.cut_links.insert((other.clone(), name.to_owned()));
        }
    }

    pub fn heal(&mut self) {
        self.network.cut_links.clear();
    }

    pub fn run_until(&mut self, ms: u64, done: impl Fn(&Self) -> bool) {
        let end = self.env.now.0 + ms;
        while !done(self) {
            assert!(self.env.now.0 < end, "nothing has happened for {ms} ms");
            self.run(1);
        }
    }

    /// Lets time pass.
    pub fn run(&mut self, ms: u64) {
        let end = self.env.now.0 + ms;
        loop {
            self.take_turns();
            let now = self.env.now.0;
            let awake = self.hosts.iter().filter(|(name, _)| self.paused.as_ref() != Some(name));
            let wakes = awake.filter_map(|(_, host)| host.wake).map(|wake| wake.0);
            let arrivals = self.network.next_arrival().map(|at| at.0);
            let next = wakes.chain(arrivals).filter(|at| *at > now).min().unwrap_or(end);
            self.network.now = Time(next.min(end));
            self.env.now = self.network.now;
            if next > end {
                return;
            }
            if next == end {
                self.take_turns();
                return;
            }
        }
    }

    fn take_turns(&mut self) {
        let now = self.env.now.0;
        while let Some(Flight { from, to, message: packet, .. }) = self.network.receive() {
            if self.hosts.get(&from).is_none_or(|host| host.driver.is_none()) {
                continue;
            }
            let Some(host) = self.hosts.get_mut(&to) else { continue };
            let (_, packet) = Packet::decode(&packet).expect("what members send decodes");
            if let Packet::SnapshotPart { bytes, .. } = &packet {
                self.downloaded += bytes.len();
            }
            host.inputs.push(Input::Packet(peer(&from), packet));
        }
        for name in self.hosts.keys().cloned().collect::<Vec<_>>() {
            let Some(host) = self.hosts.get_mut(&name) else { continue };
            let due = host.wake.is_some_and(|wake| wake.0 <= now);
            let paused = self.paused.as_ref() == Some(&name);
            if host.driver.is_none() || paused || (host.inputs.is_empty() && !due) {
                continue;
            }
            let mut inputs = std::mem::take(&mut host.inputs);
            inputs.push(Input::Wake);
            let turn = host.driver.as_mut().expect("it runs").turn(&mut self.env, inputs, None);
            host.wake = turn.wake;
            self.dispatch(&name, turn.ahead);
            self.dispatch(&name, turn.outputs);
            let host = self.hosts.get_mut(&name).expect("a host");
            let driver = host.driver.as_mut().expect("it runs");
            // A host may postpone this until the next turn that writes.
            if driver.chores() == DeferredWork::Many || !driver.stats().turns.is_multiple_of(2) {
                assert_eq!(driver.settle(self.env.now), None, "this disk never fails");
                assert_eq!(driver.chores(), DeferredWork::None);
            }
        }
    }

    fn dispatch(&mut self, name: &str, outputs: Vec<Output>) {
        for output in outputs {
            match output {
                Output::Send { to: Address::Peer(to), packet } => {
                    let to = String::from_utf8(to.0.to_vec()).expect("a name");
                    self.post(name, to, packet);
                }
                Output::Send { to: Address::Somebody, packet } => {
                    let others = self.running().into_iter().filter(|other| other != name);
                    let others: Vec<_> = others.filter(|o| self.member(o).is_some()).collect();
                    if !others.is_empty() {
                        let at = self.network.below(others.len() as u64);
                        let to = others[usize::try_from(at).expect("few")].clone();
                        self.post(name, to, packet);
                    }
                }
                Output::Send { to, .. } => panic!("nobody is called {to:?}"),
                Output::Reply(ticket, result) => {
                    self.note_final(&result);
                    assert!(self.replies.insert(ticket, result).is_none(), "answered twice");
                }
                Output::Notice(Notice::Admitted(admission)) => {
                    let host = self.hosts.get_mut(name).expect("a host");
                    host.secret = Some(admission.secret.clone());
                    host.keys.enter(&admission.service).expect("they belong together");
                }
                Output::Notice(Notice::Retired) => {
                    self.hosts.get_mut(name).expect("a host").retired = true;
                }
                Output::Notice(Notice::Stopped(reason)) => {
                    self.hosts.get_mut(name).expect("a host").stopped = Some(reason);
                }
                Output::Notice(_) => {}
                Output::Encode(encoding) => {
                    let host = self.hosts.get_mut(name).expect("a host");
                    host.inputs.push(Input::Encoded(encoding.run()));
                }
                Output::Examine(history) => {
                    let host = self.hosts.get_mut(name).expect("a host");
                    let log = host.driver.as_ref().expect("it runs").log();
                    let read = |from| log.entries(from, Seqno::MAX, 1_000);
                    let examined = history.examine(read);
                    host.inputs.push(Input::Examined(examined));
                }
            }
        }
    }

    /// Records a final status. Committed and Invalid must be the same at all nodes.
    fn note_final(&mut self, result: &Result<Reply, Error>) {
        let (Ok(Reply::Written { tx, status, .. }) | Ok(Reply::Status { tx, status })) = result
        else {
            return;
        };
        if matches!(status, TxStatus::Committed | TxStatus::Invalid) {
            let before = self.finals.insert(*tx, *status);
            assert!(before.is_none_or(|before| before == *status), "{tx} was {before:?}");
        }
    }

    fn post(&mut self, from: &str, to: String, packet: Arc<[u8]>) {
        assert_entries_are_theirs(&packet);
        self.network.send(from.to_owned(), to, packet);
    }

    /// Checks that all members have the same ledger, state and tree, and that nothing is in progress.
    pub fn assert_alike(&self) {
        let mut first: Option<Seen> = None;
        for name in self.running() {
            let member = self.member(&name).unwrap_or_else(|| panic!("{name} is a member"));
            assert_eq!(member.stopped(), None, "{name} goes on");
            let state = member.store().committed().digest();
            let root = member.chain().tree().root();
            let (last, commit) = (member.last_tx(), member.committed_tx());
            let log = self.driver(&name).log();
            let skip = log.entries.len().saturating_sub(50);
            let entries = log.entries[skip..].to_vec();
            let Some(other) = &first else {
                first = Some((name, last, commit, state, root, entries));
                continue;
            };
            assert_eq!((other.1, other.2), (last, commit), "{} and {name}", other.0);
            assert_eq!((other.3, other.4), (state, root), "{} and {name}", other.0);
            let common = other.5.len().min(entries.len());
            let tail = |list: &[Arc<[u8]>]| list[list.len() - common..].to_vec();
            assert_eq!(tail(&other.5), tail(&entries), "{} and {name}", other.0);
        }
        assert!(first.is_some(), "somebody runs");
    }

    pub fn assert_alike_after(&mut self, ms: u64) {
        self.run(ms);
        self.assert_alike();
    }

    /// The status of node `of` in the ledger of node `at`.
    pub fn node_status(&self, at: &str, of: &str) -> Option<NodeStatus> {
        let nodes = self.driver(at).ledger().nodes().expect("readable");
        nodes.into_iter().find(|node| node.node_id == self.id(of)).map(|node| node.status)
    }

    pub fn role(&self, name: &str) -> Option<Role> {
        self.member(name)?.raft_state().role()
    }

    pub fn phase(&self, name: &str) -> Option<Phase> {
        self.member(name)?.raft_state().phase()
    }

    pub fn value(&self, name: &str, key: &str) -> Option<String> {
        let value = self.member(name)?.store().committed().get("records", key.as_bytes())?;
        Some(String::from_utf8_lossy(&value).into_owned())
    }
}

/// Checks that the entries in a packet belong to the view and the place that the message names.
fn assert_entries_are_theirs(packet: &[u8]) {
    let (_, packet) = Packet::decode(packet).expect("what members send decodes");
    let Packet::Raft { messages, .. } = packet else { return };
    for message in messages {
        let RaftMessage::AppendEntries(append) = message else { continue };
        for (seqno, entry) in (append.prev_idx + 1..).zip(append.entries) {
            let id = Head::read(&entry.bytes).expect("an entry").id;
            let said = (append.term_of_idx, seqno);
            assert_eq!([(id.view, id.seqno), (entry.view, entry.seqno)], [said; 2], "what is sent");
        }
    }
}

/// Leaves the settings of a node as they are.
pub fn quiet(_: &mut Config) {}
