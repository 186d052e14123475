//! Runs the members of the chain as a node does: a turn whenever the main ledger changes or a timer is
//! due, and none while a commit waits for the main group's answer.

use quorate_consensus::core::{Env, Time};
use quorate_crypto::hash::Digest;
use quorate_crypto::member::MemberKey;
use quorate_ledger::encoding::proto::{ParallelAction, ParallelItem};
use quorate_ledger::parallel::derive::{MainBlock, Rules};
use quorate_ledger::parallel::{Outcome, Title};
use quorate_replica::main_group::{ChainRecord, MainGroup, MainHeights};
use quorate_replica::parallel::member::Status;
use quorate_replica::parallel::{ChainDriver, Config, Output, falsify};
use quorate_storage::store::GroupStore;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha20Rng;

use super::{ChainWorld, MainProtocol, item, replica, title};
use crate::disk::FaultyDisk;
use crate::store;
use crate::world::{MS, World};

/// How long a member that cannot run waits before its next attempt, in ms.
const RETRY_MS: u64 = 200;

/// A member of the chain, with its disk.
pub struct Host {
    /// The machine whose replica it reads.
    pub node: usize,
    /// Whether that replica gives it no answers.
    pub link_down: bool,
    /// If set, its commits fail with this reason before they reach the replica.
    pub refuses: Option<String>,
    /// Whether it computes wrong results.
    pub wrong: bool,
    /// The heights that it has submitted, in order.
    pub sent: Vec<u64>,
    /// How often it has undone blocks because the main group has rolled back.
    pub rollbacks: u64,
    pub(super) key: MemberKey,
    pub(super) interval: u32,
    /// The disk with its blocks.
    pub disk: FaultyDisk,
    pub(super) member: Option<ChainDriver<GroupStore<FaultyDisk>>>,
    locked: bool,
    /// Whether it runs whenever its machine does.
    enabled: bool,
    /// How often its machine had started when the member was opened.
    life: u64,
    /// When its next turn is due, in microseconds of the world's clock.
    wake: u64,
    /// The time of its last turn, by its own clock.
    time: Time,
    /// The main ledger when it last looked.
    seen: Option<MainHeights>,
    /// The ticket of the commit whose answer it waits for.
    awaits: Option<u64>,
}

impl Host {
    pub(super) fn new(node: usize, interval: u32, keys: &mut ChaCha20Rng) -> Self {
        Self {
            node,
            link_down: false,
            refuses: None,
            wrong: false,
            sent: Vec::new(),
            rollbacks: 0,
            key: MemberKey::generate(keys),
            interval,
            disk: FaultyDisk::new(keys.random()),
            member: None,
            locked: false,
            enabled: false,
            life: 0,
            wake: 0,
            time: Time(0),
            seen: None,
            awaits: None,
        }
    }

    /// The member's status.
    ///
    /// # Panics
    /// If the member does not run.
    #[must_use]
    pub fn status(&self) -> &Status {
        self.member.as_ref().expect("it runs").status()
    }

    /// Locks or unlocks the member's key.
    pub fn lock(&mut self, locked: bool) {
        self.locked = locked;
        if let Some(member) = &mut self.member {
            member.set_key(self.time, (!locked).then(|| self.key.public()));
        }
    }

    /// Cuts the member's power until [`ChainWorld::start`].
    pub fn stop(&mut self) {
        self.enabled = false;
        self.crash();
    }

    pub(super) fn crash(&mut self) {
        (self.member, self.awaits) = (None, None);
        self.disk.crash();
    }

    pub(super) fn wake(&self) -> Option<u64> {
        (self.enabled && self.awaits.is_none()).then_some(self.wake)
    }

    fn ends<P: MainProtocol>(&self, main: &World<P>) -> Option<MainHeights> {
        P::ledger(replica(main, self.node)?)?.ends().ok()
    }

    fn has_lost_power<P: MainProtocol>(&self, main: &World<P>) -> bool {
        self.member.is_some() && (!main.is_up(self.node) || main.nodes[self.node].life != self.life)
    }

    /// Whether the member's machine has crashed, answered it or changed its ledger.
    pub(super) fn has_news<P: MainProtocol>(&self, main: &World<P>) -> bool {
        self.has_lost_power(main)
            || match self.awaits {
                Some(ticket) => main.answers.contains_key(&ticket),
                None => self.member.is_some() && self.ends(main) != self.seen,
            }
    }
}

impl<P: MainProtocol> ChainWorld<P> {
    /// Starts a member on the disk that it has.
    pub fn start(&mut self, host: usize) {
        self.hosts[host].enabled = true;
        self.open(host);
    }

    /// Starts all members.
    pub fn start_all(&mut self) {
        (0..self.hosts.len()).for_each(|host| self.start(host));
    }

    fn open(&mut self, index: usize) {
        let host = &mut self.hosts[index];
        host.wake = self.main.now + RETRY_MS * MS;
        if !self.main.is_up(host.node) {
            return;
        }
        let config = Config {
            rules: Rules { title: title(), interval: host.interval },
            start: self.start,
            key: (!host.locked).then(|| host.key.public()),
            settings: self.settings,
        };
        let now = self.main.clock(host.node);
        let opened = store::open_chain(&host.disk, self.rng.random());
        let member = opened.map_err(|error| error.to_string()).and_then(|opened| {
            ChainDriver::open(now, config, opened.recovered, opened.store)
                .map_err(|e| e.to_string())
        });
        match member {
            Ok(mut member) => {
                if index == 0 {
                    member.record(Box::new(self.recording.clone()));
                }
                host.time = now;
                host.member = Some(member);
                (host.life, host.wake) = (self.main.nodes[host.node].life, self.main.now);
            }
            Err(_) if host.disk.is_dead() || host.disk.fails() => host.crash(),
            Err(why) => self.main.fail("starts_again", format!("member {index}: {why}")),
        }
    }

    /// Does what is due for a member.
    pub(super) fn attend(&mut self, index: usize) {
        let (host, now) = (&mut self.hosts[index], self.main.now);
        if host.has_lost_power(&self.main) {
            host.crash();
        }
        if let Some(ticket) = host.awaits {
            let Some(answer) = self.main.answers.remove(&ticket) else { return };
            host.awaits = None;
            if let Err(why) = answer {
                return self.refuse(index, why);
            }
        }
        if !host.enabled || (host.wake > now && !host.has_news(&self.main)) {
            return;
        }
        host.seen = host.ends(&self.main);
        if host.member.is_none() {
            self.open(index);
        } else if self.main.nodes[host.node].paused_until > now {
            host.wake = now + RETRY_MS * MS;
        } else {
            self.turn(index);
        }
    }

    fn refuse(&mut self, index: usize, why: String) {
        self.main.tell(|| format!("the commit of member {index} fails: {why}"));
        let host = &mut self.hosts[index];
        host.member.as_mut().expect("it runs").refused(self.main.clock(host.node), why);
        host.wake = self.main.now + self.settings.retry_ms * MS;
    }

    fn turn(&mut self, index: usize) {
        let host = &mut self.hosts[index];
        let (node, now) = (host.node, self.main.clock(host.node));
        host.time = now;
        let member = host.member.as_mut().expect("it runs");
        let before = member.status().clone();
        let tip = |member: &ChainDriver<GroupStore<FaultyDisk>>| {
            host.disk.at_its_best(|| {
                member.ledger().block(before.produced).ok().flatten().map(|b| b.main)
            })
        };
        let was_stalled = member.ledger().durable().is_none();
        let old_tip = tip(member);
        let turn = {
            let ledger = P::ledger(replica(&self.main, node).expect("its machine runs"));
            let mut env = Env { now, rng: ChaCha20Rng::from_rng(&mut self.rng) };
            member.recorded_turn(
                &mut env,
                &Link { ledger: ledger.filter(|_| !host.link_down), wrong: host.wrong },
            )
        };
        if host.disk.is_dead() {
            return host.crash();
        }
        if old_tip.is_some() && member.ledger().durable().is_some() && tip(member) != old_tip {
            host.rollbacks += 1;
            self.main.counts.add("chain_rolled_back");
        }
        let wake = turn.wake.expect("a member always has a next turn");
        host.wake = self.main.now + wake.0.saturating_sub(now.0) * MS;
        if *host.status() != before {
            self.main.tell(|| format!("member {index} on n{node}: {:?}", host.status()));
        }
        self.check_member(index);
        for Output::Commit(outcomes) in turn.outputs {
            // After a stall the commit may be from an earlier turn than the status.
            if !was_stalled {
                self.check_commit(index, &outcomes);
            }
            let host = &mut self.hosts[index];
            if let Some(why) = host.refuses.clone() {
                return self.refuse(index, why);
            }
            host.sent.extend(outcomes.iter().map(|outcome| outcome.height));
            let (key, outcomes) = (host.key.clone(), outcomes.iter().map(Outcome::say).collect());
            let commit = ParallelItem { outcomes, ..item(ParallelAction::Commit) };
            self.hosts[index].awaits = self.submit(node, &key, commit);
        }
    }
}

/// Adds the faults of one member to the answers of its main group.
struct Link<M> {
    ledger: Option<M>,
    wrong: bool,
}

impl<M: MainGroup> Link<M> {
    fn ask<T>(&self, read: impl FnOnce(&M) -> Result<T, M::Error>) -> Result<T, String> {
        read(self.ledger.as_ref().ok_or("the main group does not answer")?)
            .map_err(|error| error.to_string())
    }
}

impl<M: MainGroup> MainGroup for Link<M> {
    type Error = String;

    fn ends(&self) -> Result<MainHeights, String> {
        self.ask(M::ends)
    }

    fn hash(&self, block: u64) -> Result<Option<Digest>, String> {
        self.ask(|ledger| ledger.hash(block))
    }

    fn blocks(&self, title: &Title, first: u64, most: usize) -> Result<Vec<MainBlock>, String> {
        let mut blocks = self.ask(|ledger| ledger.blocks(title, first, most))?;
        if self.wrong {
            falsify(&mut blocks);
        }
        Ok(blocks)
    }

    fn standing(
        &self,
        title: &Title,
        first: u64,
        count: usize,
    ) -> Result<Option<ChainRecord>, String> {
        self.ask(|ledger| ledger.standing(title, first, count))
    }
}
