//! Parallel chains over a main chain that forks.
//!
//! The main chain is a tree of blocks ([`tree`]); each of its nodes sees one branch. Real members of a parallel chain
//! ([`quorate_replica::parallel`]) follow those nodes, with real stores on simulated disks. The main chain's side runs
//! the rules of real main groups. Only the time is virtual: ten hours take seconds.

pub mod tree;

use quorate_consensus::core::{Env, Time};
use quorate_crypto::member::MemberKey;
use quorate_ledger::ids::{BlockId, TrxId};
use quorate_ledger::parallel::derive::Rules;
use quorate_ledger::parallel::{Item, Payment, Title};
use quorate_ledger::proto::{MapWrite, MapWriteBatch, MapWriteOp, ParallelPart};
use quorate_ledger::state::{State, Value};
use quorate_replica::executor::parallel::{Final, Founded, assets, final_height, founded};
use quorate_replica::parallel::block::trx_ids;
use quorate_replica::parallel::commits::Settings;
use quorate_replica::parallel::member::Status;
use quorate_replica::parallel::{ChainDriver, Config, Output};
use quorate_storage::store::GroupStore;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use uuid::Builder;

use self::tree::{Submitted, Tree, View};
use crate::disk::FaultyDisk;
use crate::store;

/// Time between two blocks of the main chain, in ms.
pub const BLOCK_MS: u64 = 15_000;

/// A node of the main chain.
#[derive(Clone, Copy, Debug)]
pub struct MainNode {
    /// The last block that it has.
    tip: usize,
    /// Nodes of one side hear each other.
    pub side: usize,
    /// Whether it runs.
    pub runs: bool,
}

/// A machine with a member of the parallel chain.
pub struct Host {
    /// Its node of the main chain.
    pub main: usize,
    /// The node does not answer.
    pub link_down: bool,
    /// The main group refuses commits with this reason.
    pub refuses: Option<String>,
    /// It computes something else than the others.
    pub wrong: bool,
    /// Its key is locked.
    pub locked: bool,
    /// When it sent which heights, and in which trx.
    pub sent: Vec<(Time, Vec<u64>, TrxId)>,
    key: MemberKey,
    interval: u32,
    disk: FaultyDisk,
    member: Option<ChainDriver<GroupStore<FaultyDisk>>>,
    wake: Time,
}

impl Host {
    /// Where its member stands.
    ///
    /// # Panics
    /// If it does not run.
    #[must_use]
    pub fn status(&self) -> &Status {
        self.member.as_ref().expect("it runs").status()
    }
}

/// A main chain, and one parallel chain.
pub struct World {
    /// The nodes of the main chain.
    pub mains: Vec<MainNode>,
    /// The machines of the parallel chain.
    pub hosts: Vec<Host>,
    /// Chance that a main block has a trx for the parallel chain.
    pub busy: f64,
    /// Whether blocks of the main chain are final at once. Then it must not fork.
    pub settles: bool,
    now: Time,
    next_block: Time,
    tree: Tree,
    pool: Vec<(usize, Submitted)>,
    title: Title,
    rng: ChaCha8Rng,
}

impl World {
    /// A main chain of so many nodes, and a parallel chain with a member for each interval of empty blocks; member
    /// `i` follows node `i`. No member runs yet.
    ///
    /// # Panics
    /// Never.
    #[must_use]
    pub fn new(seed: u64, mains: usize, intervals: &[u32]) -> Self {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let title: Title = "store".parse().expect("a title");
        let key = |_| MemberKey::from_bytes(&rng.random()).expect("almost every number is a key");
        let keys: Vec<_> = (0..intervals.len()).map(key).collect();
        let members = keys.iter().map(MemberKey::public).collect();
        let found = Item::Create { title: title.clone(), members, interval: intervals[0] };
        let tree = Tree::new(&keys.iter().map(MemberKey::public).collect::<Vec<_>>(), found);
        let hosts =
            keys.into_iter().zip(intervals).enumerate().map(|(index, (key, interval))| Host {
                main: index,
                link_down: false,
                refuses: None,
                wrong: false,
                locked: false,
                sent: Vec::new(),
                key,
                interval: *interval,
                disk: FaultyDisk::new(seed + index as u64),
                member: None,
                wake: Time(0),
            });
        Self {
            mains: vec![MainNode { tip: 0, side: 0, runs: true }; mains],
            hosts: hosts.collect(),
            busy: 0.3,
            settles: false,
            now: Time(0),
            next_block: Time(BLOCK_MS),
            tree,
            pool: Vec::new(),
            title,
            rng,
        }
    }

    /// The time, in ms since the beginning.
    #[must_use]
    pub const fn now(&self) -> u64 {
        self.now.0
    }

    /// Starts a machine, on the disk that it has.
    ///
    /// # Panics
    /// If its data cannot be opened.
    pub fn start(&mut self, host: usize) {
        let (now, title) = (self.now, self.title.clone());
        let host = &mut self.hosts[host];
        let opened = store::open_with(&host.disk, now.0, false, trx_ids).expect("a good disk");
        let config = Config {
            rules: Rules { title, interval: host.interval },
            start: 0,
            key: (!host.locked).then(|| host.key.public()),
            settings: Settings::default(),
        };
        let member = ChainDriver::open(now, config, opened.recovered, opened.store);
        host.member = Some(member.expect("its own data"));
        host.wake = now;
    }

    /// Starts all machines.
    pub fn start_all(&mut self) {
        (0..self.hosts.len()).for_each(|host| self.start(host));
    }

    /// The power of a machine goes.
    pub fn crash(&mut self, host: usize) {
        let host = &mut self.hosts[host];
        host.member = None;
        host.disk.crash();
    }

    /// Unlocks or locks the key of a running member.
    pub fn lock(&mut self, host: usize, locked: bool) {
        let host = &mut self.hosts[host];
        host.locked = locked;
        let key = (!locked).then(|| host.key.public());
        host.member.as_mut().expect("it runs").set_key(key);
    }

    /// The record of the parallel chain, as a node of the main chain sees it.
    ///
    /// # Panics
    /// Never: the chain is founded in the first block.
    #[must_use]
    pub fn founded(&self, main: usize) -> Founded {
        founded(self.tree.state(self.mains[main].tip), &self.title).expect("founded at first")
    }

    /// The last final height, as a node of the main chain sees it.
    #[must_use]
    pub fn agreed(&self, main: usize) -> u64 {
        self.founded(main).next_height() - 1
    }

    /// A final outcome, as a node of the main chain sees it.
    #[must_use]
    pub fn settled(&self, main: usize, height: u64) -> Option<Final> {
        final_height(self.tree.state(self.mains[main].tip), &self.title, height)
    }

    /// Height of the last block of a node of the main chain.
    #[must_use]
    pub fn main_height(&self, main: usize) -> u64 {
        self.tree.height(self.mains[main].tip)
    }

    /// Plays for so long.
    pub fn run(&mut self, ms: u64) {
        let (end, mut turns) = (self.now.after(ms), 0);
        loop {
            let wakes =
                self.hosts.iter().filter(|host| host.member.is_some()).map(|host| host.wake);
            let next = wakes.chain([self.next_block]).min().expect("one at least").max(self.now);
            turns = if next == self.now { turns + 1 } else { 0 };
            assert!(turns < 10_000, "time stands still at {} ms", self.now.0);
            if next > end {
                self.now = end;
                return;
            }
            self.now = next;
            if self.next_block <= self.now {
                self.next_block = self.now.after(BLOCK_MS);
                self.mine();
            }
            for host in 0..self.hosts.len() {
                if self.hosts[host].member.is_some() && self.hosts[host].wake <= self.now {
                    self.turn(host);
                }
            }
        }
    }

    /// The nodes of each side hear of the longest branch, and one of them adds a block.
    fn mine(&mut self) {
        let mut sides: Vec<usize> =
            self.mains.iter().filter(|main| main.runs).map(|main| main.side).collect();
        sides.sort_unstable();
        sides.dedup();
        for side in sides {
            let hears = |main: &MainNode| main.runs && main.side == side;
            let tips = self.mains.iter().filter(|main| hears(main)).map(|main| main.tip);
            let longest = tips.max_by_key(|tip| (self.tree.height(*tip), std::cmp::Reverse(*tip)));
            let longest = longest.expect("a side has nodes");
            let mut trxs = Vec::new();
            if self.rng.random_bool(self.busy) {
                trxs.push(self.write());
                trxs.push(self.movement());
            }
            let mains = &self.mains;
            let (heard, rest) = std::mem::take(&mut self.pool)
                .into_iter()
                .partition(|(main, _)| hears(&mains[*main]));
            self.pool = rest;
            let heard: Vec<(usize, Submitted)> = heard;
            trxs.extend(heard.into_iter().map(|(_, trx)| trx));
            let timestamp = i64::try_from(self.now.0).unwrap_or(i64::MAX) * 1_000_000;
            let tip = self.tree.add(longest, timestamp, trxs);
            for main in self.mains.iter_mut().filter(|main| hears(main)) {
                main.tip = tip;
            }
        }
        for host in &mut self.hosts {
            host.wake = self.now;
        }
    }

    fn id(&mut self) -> TrxId {
        TrxId(Builder::from_random_bytes(self.rng.random()).into_uuid())
    }

    /// A trx that writes to the parallel chain.
    fn write(&mut self) -> Submitted {
        let (key, value): ([u8; 1], [u8; 8]) = (self.rng.random(), self.rng.random());
        let write = MapWrite {
            map: "stock".to_owned(),
            key: key.to_vec(),
            value: value.to_vec(),
            ..MapWrite::default()
        };
        let writes = Some(MapWriteBatch { entries: vec![write] });
        let part = ParallelPart { title: self.title.to_string(), writes };
        let sender = self.hosts[0].key.public();
        Submitted { id: self.id(), sender, item: Item::Write(vec![part]) }
    }

    /// A payment among the members, in the main chain, in the parallel chain or between them. Some are more than there
    /// is, and some deposits ask for a value in the chain that is not there.
    fn movement(&mut self) -> Submitted {
        let key = |rng: &mut ChaCha8Rng| rng.random_range(0..self.hosts.len());
        let (from, to) = (key(&mut self.rng), key(&mut self.rng));
        let (sender, to) = (self.hosts[from].key.public(), self.hosts[to].key.public());
        let amount = self.rng.random_range(1..tree::ISSUED / 2);
        let payment = Payment { asset: tree::asset(), to, amount };
        let title = self.title.clone();
        let item = match self.rng.random_range(0..6) {
            0 => Item::Pay(None, payment),
            1 => Item::Pay(Some(title), payment),
            2 | 3 => Item::Withdraw(title, payment),
            4 => Item::Deposit(title, payment, MapWriteBatch::default()),
            _ => {
                let write = MapWrite {
                    map: "stock".to_owned(),
                    key: b"none".to_vec(),
                    op: MapWriteOp::CompareAndSet as i32,
                    expected: Some(Vec::new()),
                    ..MapWrite::default()
                };
                Item::Deposit(title, payment, MapWriteBatch { entries: vec![write] })
            }
        };
        Submitted { id: self.id(), sender, item }
    }

    /// Whether nothing of the asset has come into being or got lost: balances and what is held for the parallel chain
    /// are what was issued, and the members have no more in the parallel chain than is held for it. Returns what is on
    /// its way between the two.
    ///
    /// # Panics
    /// If that does not hold, or the member does not run.
    #[must_use]
    pub fn check_assets(&self, host: usize) -> u64 {
        let member = self.hosts[host].member.as_ref().expect("it runs");
        let main = self.mains[self.hosts[host].main];
        let sum = |state: &State, map: &str| -> u64 {
            let amount = |value: &Value| u64::from_be_bytes(value[..].try_into().expect("8 bytes"));
            state.iter(map).map(|(_, value)| amount(value)).sum()
        };
        let state = self.tree.state(main.tip);
        let held = sum(state, assets::HELD);
        let issued = tree::ISSUED * self.hosts.len() as u64;
        assert_eq!(sum(state, assets::ASSETS) + held, issued);
        let claims = sum(member.ledger().state().expect("it has begun"), assets::ASSETS);
        held.checked_sub(claims).expect("members have no more than is held for them")
    }

    fn turn(&mut self, index: usize) {
        let now = self.now;
        let host = &mut self.hosts[index];
        let tip = self.mains[host.main].tip;
        let silent = host.link_down || !self.mains[host.main].runs;
        let view = View { tree: &self.tree, tip, silent, wrong: host.wrong, settles: self.settles };
        let member = host.member.as_mut().expect("the caller looked");
        let turn = member.turn(&mut Env { now, rng: SeedableRng::seed_from_u64(0) }, &view);
        host.wake = turn.wake.expect("a member always has a next turn");
        let status = member.status().clone();
        for Output::Commit(outcomes) in turn.outputs {
            let heights: Vec<_> = outcomes.iter().map(|outcome| outcome.height).collect();
            assert!((1..=20).contains(&heights.len()), "a commit of {} heights", heights.len());
            // Members that have never agreed read no further, and go on committing what they have.
            let halted = status.produced == Settings::default().halt_after;
            assert!(halted || status.main == status.main_last, "it has not caught up: {status:?}");
            if let Some(why) = self.hosts[index].refuses.clone() {
                let member = self.hosts[index].member.as_mut().expect("it runs");
                member.refused(now, why);
                self.hosts[index].wake = now.after(1_000);
                continue;
            }
            let id = self.id();
            let host = &mut self.hosts[index];
            host.sent.push((now, heights, id));
            let item = Item::Commit(self.title.clone(), outcomes);
            let sender = host.key.public();
            self.pool.push((host.main, Submitted { id, sender, item }));
        }
    }

    /// The block of the main chain's branch that a node sees, by its id.
    #[must_use]
    pub fn on_branch(&self, main: usize, block: BlockId) -> Option<quorate_crypto::hash::Digest> {
        let tip = self.mains[main].tip;
        self.tree.ancestor(tip, block.0).map(|node| self.tree.point(node).hash)
    }

    /// The state of a member's chain, as a digest.
    ///
    /// # Panics
    /// If the member does not run or has not begun.
    #[must_use]
    pub fn digest(&self, host: usize) -> quorate_crypto::hash::Digest {
        let member = self.hosts[host].member.as_ref().expect("it runs");
        member.ledger().state().expect("it has begun").digest()
    }
}
