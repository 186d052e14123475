//! The modelled clients, which post and measure the latency until each post is in a block.

use std::collections::BTreeMap;

use quorate_crypto::cipher::SymmetricKey;
use quorate_crypto::member::MemberKey;
use quorate_ledger::block::Block;
use quorate_ledger::ids::{GroupId, TrxId};
use quorate_ledger::proto::Trx;
use quorate_ledger::trx::{self, TrxType};
use quorate_replica::blocks::api::CommandError;
use rand::{Rng, SeedableRng};
use rand_chacha::ChaCha20Rng;

use super::engine::{BEGIN_MS, Engine, EngineEvent, Job, Threads};

/// Number of members that sign posts, as in the load benchmark.
const SIGNERS: usize = 64;
/// Delay before a client retries a post that a full pool has refused, in microseconds, as in the
/// load benchmark.
const BACK_OFF_US: u64 = 1_000_000;
/// Interval at which a client on the nodes' machine polls the head, in microseconds, as in the load
/// benchmark.
pub(super) const WATCH_US: u64 = 10_000;

/// The offered load.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Demand {
    /// A closed loop with this many posts in flight. A client posts again when it sees its post in
    /// a block.
    UnderWay(usize),
    /// An open loop with this many evenly spaced posts per second.
    Rate(u64),
}

struct PendingPost {
    at: u64,
    home: usize,
}

/// The clients of all nodes.
pub(super) struct Load {
    demand: Demand,
    group: GroupId,
    cipher: SymmetricKey,
    signers: Vec<MemberKey>,
    payload: usize,
    rng: ChaCha20Rng,
    made: u64,
    posted: BTreeMap<TrxId, PendingPost>,
    /// Latencies since they were last taken, microseconds.
    pub latencies: Vec<u64>,
    /// Posts refused because a pool was full.
    pub refused: u64,
}

impl Load {
    pub fn new(
        demand: Demand,
        group: GroupId,
        cipher: SymmetricKey,
        payload: usize,
        seed: u64,
    ) -> Self {
        let mut rng = ChaCha20Rng::seed_from_u64(seed ^ 0x6c6f_6164);
        Self {
            demand,
            group,
            cipher,
            signers: (0..SIGNERS).map(|_| MemberKey::generate(&mut rng)).collect(),
            payload,
            rng,
            made: 0,
            posted: BTreeMap::new(),
            latencies: Vec::new(),
            refused: 0,
        }
    }

    /// Makes and signs the next post.
    pub fn make(&mut self, now: u64) -> Trx {
        let key = &self.signers[self.made as usize % SIGNERS];
        self.made += 1;
        let payload = vec![b'x'; self.payload];
        let data = trx::encrypt_payload(&self.cipher, &mut self.rng, &payload);
        let mut id = [0; 16];
        self.rng.fill_bytes(&mut id);
        let id = TrxId(uuid::Builder::from_random_bytes(id).into_uuid());
        let time = (BEGIN_MS * 1_000_000 + now * 1_000) as i64;
        trx::build(key, self.group, TrxType::Post, data, id, time, 0)
    }
}

impl Engine {
    /// Starts the clients.
    pub fn begin_load(&mut self) {
        match self.load.demand {
            Demand::UnderWay(count) => (0..count).for_each(|_| self.post()),
            Demand::Rate(_) => self.at(self.now, EngineEvent::Post),
        }
        if self.conditions.one_machine {
            self.at(self.now, EngineEvent::Look);
        }
    }

    /// Makes a post of the open loop, and schedules the next.
    pub fn next_post(&mut self) {
        if let Demand::Rate(rate) = self.load.demand {
            self.post();
            self.at(self.now + 1_000_000 / rate.max(1), EngineEvent::Post);
        }
    }

    /// Makes and sends a new post.
    fn post(&mut self) {
        let post = Box::new(self.load.make(self.now));
        self.again(post);
    }

    /// Sends a post to the next running node, round-robin.
    pub fn again(&mut self, post: Box<Trx>) {
        let count = self.nodes.len();
        let first = self.load.made as usize % count;
        let up = (first..first + count).map(|node| node % count).find(|node| self.is_up(*node));
        let Some(node) = up else { return };
        let id = post.id().expect("it was made here");
        let (at, home) = (self.now, node);
        self.load.posted.entry(id).or_insert(PendingPost { at, home }).home = home;
        self.offer(node, post);
    }

    /// Offers a post to a node. A client that shares the nodes' machine first spends processor time
    /// on it.
    pub fn offer(&mut self, node: usize, post: Box<Trx>) {
        if self.conditions.one_machine {
            self.push_client(Job::Client { node, post });
        } else {
            self.arrive_at_api(node, post);
        }
    }

    pub fn arrive_at_api(&mut self, node: usize, post: Box<Trx>) {
        if !self.is_up(node) {
            return self.again(post);
        }
        let life = self.nodes[node].life;
        self.push(node, Threads::Api, Job::Api { node, life, post });
    }

    /// Schedules a retry of a refused post. An open loop does not retry if the pool was full.
    ///
    /// # Panics
    /// If the reason is neither a full pool nor a node that is not ready, since all posts are
    /// valid.
    pub fn refused(&mut self, node: usize, post: Box<Trx>, error: &CommandError) {
        let known = self.blocks.len();
        assert!(
            matches!(error, CommandError::PoolFull { .. } | CommandError::NotReady),
            "a good post was refused after {known} blocks: {error}"
        );
        self.load.refused += 1;
        if matches!((self.load.demand, error), (Demand::Rate(_), CommandError::PoolFull { .. })) {
            self.load.posted.remove(&post.id().expect("it was made here"));
            return;
        }
        self.at(self.now + BACK_OFF_US, EngineEvent::Again { node, post });
    }

    /// Notifies a node's clients of a final block. Clients that share the nodes' machine all watch
    /// the first node.
    pub fn committed(&mut self, at: usize, block: &Block) {
        let one_machine = self.conditions.one_machine;
        if one_machine && at != 0 {
            return;
        }
        let mine = |id: &TrxId| {
            let posted = self.load.posted.get(id);
            posted.is_some_and(|posted| one_machine || posted.home == at)
        };
        let ids = block.trxs.iter().filter_map(|trx| trx.id()).filter(mine).collect();
        let moment = if one_machine { self.now.next_multiple_of(WATCH_US) } else { self.now };
        self.at(moment, EngineEvent::Seen { ids });
    }

    /// Records the latencies of posts that clients have seen in a block. A closed loop replaces
    /// each with a new post.
    pub fn seen(&mut self, ids: &[TrxId]) {
        for id in ids {
            let Some(posted) = self.load.posted.remove(id) else { continue };
            self.load.latencies.push(self.now - posted.at);
            if let Demand::UnderWay(_) = self.load.demand {
                self.post();
            }
        }
    }
}
