//! The clients, which send trxs and measure the time until each is in a block.

use std::collections::BTreeMap;

use prost::Message as _;
use quorate_consensus::core::Time;
use quorate_crypto::cipher::SymmetricKey;
use quorate_crypto::member::MemberKey;
use quorate_ledger::chain::block::Block;
use quorate_ledger::chain::generation::Generations as _;
use quorate_ledger::chain::group::GroupDescriptor;
use quorate_ledger::chain::result::TrxResult;
use quorate_ledger::chain::trx::{self, TrxType};
use quorate_ledger::encoding::ids::{GroupId, TrxId};
use quorate_ledger::encoding::proto::{MapWrite, MapWriteBatch, MapWriteOp, Trx};
use quorate_replica::api::Ticket;
use quorate_replica::blocks::api::{Command, CommandError, Input, Reply};
use quorate_replica::executor::CheckedTrx;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha20Rng;

use super::members::{Event, TimedWorld};
use super::stage::{Driver, MAP};
use super::threads::{Job, TICK_US, Threads};
use crate::world::WorldEvent;

/// Number of light clients that sign posts, as in the load benchmark.
const SIGNERS: usize = 64;
/// Number of keys that a consortium writes in turn; so few that the rule soon finds old values.
const KEYS: u64 = 1_000;
/// Delay before a client retries a trx that a node has refused, in ms, as in the load benchmark.
const BACK_OFF_MS: u64 = 1_000;

/// The offered load.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Demand {
    /// A closed loop with this many trxs in flight. A client sends the next when it sees its trx in a block.
    UnderWay(usize),
    /// An open loop with this many evenly spaced trxs per second.
    Rate(u64),
}

/// Makes signed trxs of one kind and size.
pub(super) struct Load {
    group: GroupId,
    cipher: SymmetricKey,
    signers: Vec<MemberKey>,
    kind: TrxType,
    /// The post, or the value of each write.
    content: Vec<u8>,
    rng: ChaCha20Rng,
    made: u64,
}

impl Load {
    /// Posts of light clients.
    pub fn posts(group: &GroupDescriptor, bytes: usize, seed: u64) -> Self {
        let mut rng = ChaCha20Rng::seed_from_u64(seed ^ 0x6c6f_6164);
        let signers = (0..SIGNERS).map(|_| MemberKey::generate(&mut rng)).collect();
        let (cipher, content) = (group.cipher_key.clone(), vec![b'x'; bytes]);
        Self { group: group.id, cipher, signers, kind: TrxType::Post, content, rng, made: 0 }
    }

    /// Writes of the partners of a consortium, of which `driver` is one. A value is never shorter than the fields
    /// that the rule reads.
    pub fn puts(
        group: GroupId,
        driver: &Driver,
        signers: Vec<MemberKey>,
        bytes: usize,
        seed: u64,
    ) -> Self {
        let keys = driver.replica().author().key_ring();
        let cipher = keys.key_in_force().expect("a partner has the group's key").clone();
        let value = |note: &str| format!(r#"{{"qty":1,"status":"open","note":"{note}"}}"#);
        let content = value(&"x".repeat(bytes.saturating_sub(value("").len()))).into_bytes();
        let rng = ChaCha20Rng::seed_from_u64(seed ^ 0x6c6f_6164);
        Self { group, cipher, signers, kind: TrxType::MapWrite, content, rng, made: 0 }
    }

    pub const fn payload_bytes(&self) -> usize {
        self.content.len()
    }

    /// Makes and signs the next trx.
    pub fn make(&mut self, now: Time) -> Trx {
        let signer = &self.signers[self.made as usize % self.signers.len()];
        let mut payload = self.content.clone();
        if self.kind == TrxType::MapWrite {
            let (map, key) = (MAP.to_owned(), format!("{:08}", self.made % KEYS).into_bytes());
            let write =
                MapWrite { map, key, op: MapWriteOp::Put as i32, value: payload, expected: None };
            payload = MapWriteBatch { entries: vec![write] }.encode_to_vec();
        }
        self.made += 1;
        let data = trx::encrypt_payload(&self.cipher, &mut self.rng, &payload);
        let id = TrxId::from_random(self.rng.random());
        trx::build(signer, self.group, self.kind, data, id, now.0 as i64 * 1_000_000, 0)
    }
}

/// A trx whose client has not seen it in a block.
struct Pending {
    trx: CheckedTrx,
    /// When the client first sent it.
    since: u64,
    /// The node that the client asks and watches.
    node: usize,
}

/// The clients of all nodes. Times are in microseconds.
pub(super) struct Clients {
    load: Load,
    began: u64,
    pending: BTreeMap<TrxId, Pending>,
    /// The trxs of the commands that have no answer yet.
    asked: BTreeMap<Ticket, TrxId>,
    pub latencies: Vec<u64>,
    /// How often a node has refused a trx.
    pub refused: u64,
}

pub(super) enum ClientEvent {
    /// The open loop sends its next trx.
    Next,
    /// A client repeats a trx that was refused.
    Again(TrxId),
    /// Clients see their trxs in a block.
    Seen(Vec<TrxId>),
}

impl TimedWorld {
    pub(super) const fn clients(&mut self) -> &mut Clients {
        self.play.clients.as_mut().expect("the load has begun")
    }

    /// Starts the clients.
    pub(super) fn begin_load(&mut self, load: Load) {
        let (pending, asked, latencies) = Default::default();
        self.play.clients =
            Some(Clients { load, began: self.now, pending, asked, latencies, refused: 0 });
        self.play.blocks.clear();
        match self.play.scenario.demand {
            Demand::UnderWay(count) => (0..count).for_each(|_| self.send_new()),
            Demand::Rate(_) => self.act(ClientEvent::Next),
        }
    }

    pub(super) fn act(&mut self, event: ClientEvent) {
        match event {
            ClientEvent::Next => {
                let Demand::Rate(rate) = self.play.scenario.demand else { return };
                self.send_new();
                let next = self.clients().began + self.clients().load.made * 1_000_000 / rate;
                self.plan_client(next, ClientEvent::Next);
            }
            ClientEvent::Again(id) => self.request(id),
            ClientEvent::Seen(ids) => {
                for id in ids {
                    let Some(Pending { since, .. }) = self.clients().pending.remove(&id) else {
                        continue;
                    };
                    let latency = self.now - since;
                    self.clients().latencies.push(latency);
                    if let Demand::UnderWay(_) = self.play.scenario.demand {
                        self.send_new();
                    }
                }
            }
        }
    }

    fn plan_client(&mut self, time: u64, event: ClientEvent) {
        self.at(time, WorldEvent::Play(Event::Client(event)));
    }

    /// Sends a new trx. The nodes take turns, so each partner of a consortium writes at its own node.
    fn send_new(&mut self) {
        let (now, since, nodes) = (self.clock(0), self.now, self.nodes.len());
        let Clients { load, pending, .. } = self.clients();
        let node = load.made as usize % nodes;
        let trx = CheckedTrx::new(load.make(now), load.group).expect("the trx is well-formed");
        let id = trx.id;
        pending.insert(id, Pending { trx, since, node });
        self.request(id);
    }

    /// Sends a pending trx to its node, or to the next one if that is down. A client that shares the nodes' machine
    /// first spends processor time on it.
    fn request(&mut self, id: TrxId) {
        let Some(first) = self.clients().pending.get(&id).map(|it| it.node) else { return };
        let node = if self.is_up(first) { first } else { (first + 1) % self.nodes.len() };
        self.clients().pending.entry(id).and_modify(|it| it.node = node);
        if self.play.scenario.conditions.one_machine {
            self.work(
                node,
                Threads::Client,
                self.play.scenario.costs.client_post,
                Job::Request(id),
            );
        } else {
            self.serve(node, id);
        }
    }

    /// Lets a node's API check a trx and pass it to the replica.
    pub(super) fn serve(&mut self, node: usize, id: TrxId) {
        let Some(trx) = self.clients().pending.get(&id).map(|it| it.trx.clone()) else { return };
        self.tickets += 1;
        let ticket = Ticket(self.tickets);
        self.clients().asked.insert(ticket, id);
        let (checking, admitting) = self.play.prices.request();
        let input = Input::Command(ticket, Command::SubmitChecked(trx));
        self.work(node, Threads::Api, checking, Job::Give(Box::new((input, admitting))));
    }

    /// Makes the clients of a node that has crashed repeat their trxs at another.
    pub(super) fn fail_over(&mut self, node: usize) {
        let lost = self.clients().pending.iter().filter(|(_, it)| it.node == node);
        let lost: Vec<TrxId> = lost.map(|(id, _)| *id).collect();
        lost.into_iter().for_each(|id| self.request(id));
    }

    /// Handles a node's answer. An open loop gives up a trx that a full pool has refused.
    pub(super) fn answered(
        &mut self,
        node: usize,
        ticket: Ticket,
        reply: Result<Reply, CommandError>,
    ) {
        let id = self.play.clients.as_mut().and_then(|clients| clients.asked.remove(&ticket));
        match (id, reply) {
            (_, Ok(_)) | (Some(_), Err(CommandError::IdTaken { is_ordered: false })) => {}
            (Some(id), Err(CommandError::IdTaken { is_ordered: true })) => {
                self.act(ClientEvent::Seen(vec![id]));
            }
            (Some(id), Err(CommandError::PoolFull { .. })) => {
                self.clients().refused += 1;
                match self.play.scenario.demand {
                    Demand::Rate(_) => drop(self.clients().pending.remove(&id)),
                    Demand::UnderWay(_) => {
                        self.in_ms(
                            BACK_OFF_MS,
                            WorldEvent::Play(Event::Client(ClientEvent::Again(id))),
                        );
                    }
                }
            }
            (_, Err(error)) => {
                self.fail("validity", format!("n{node} refuses a good trx: {error}"))
            }
        }
    }

    /// Shows a node's clients a block that is final there. Clients on the nodes' machine see it at their next poll.
    pub(super) fn show(&mut self, node: usize, block: &Block) {
        let Some(Clients { pending, .. }) = &self.play.clients else { return };
        let is_watched = |id: &TrxId| pending.get(id).is_some_and(|it| it.node == node);
        let ids = block.items().map(|item| item.id).filter(is_watched).collect();
        if let Some(result) = block.results.iter().find(|result| **result != TrxResult::Done) {
            return self.fail("validity", format!("a good trx has the result {result:?}"));
        }
        self.plan_client(self.next_poll(), ClientEvent::Seen(ids));
    }

    /// When a client learns what a node shows now.
    pub(super) const fn next_poll(&self) -> u64 {
        if self.play.scenario.conditions.one_machine {
            self.now.next_multiple_of(TICK_US)
        } else {
            self.now
        }
    }
}
