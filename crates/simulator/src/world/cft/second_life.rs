//! Some seeds lose all disks but one, recover the group from it \[7.6\], and run all phases again
//! with new nodes. This is the seed's *second life*. The same properties apply, starting from the
//! recovered log.
//!
//! | property | how it is checked |
//! |---|---|
//! | committed entries up to the cut stay | they are the checker's committed log |
//! | receipts of the first life verify with the new service | the final checks request receipts from before the cut |
//! | dropped transactions stay invalid | the history has every id that a client has received |
//! | no view or id is used twice | the checker keeps the earlier leaders and entries |
//!
//! This module has its own random generator, so that old seeds keep their first half.

use quorate_consensus::raft::Seqno;
use quorate_ledger::service::ccf::signature::ServiceSecrets;
use rand::{RngExt, SeedableRng};
use rand_chacha::{ChaCha8Rng, ChaCha20Rng};

use super::{CftWorld, clients, id_of, operator};
use crate::cft::keys::NodeKeys;
use crate::faults::{self, DiskDamage, Outage};
use crate::world::{MS, Machine, Plan};

/// Share of the seeds with a second life.
const SHARE: f64 = 0.25;
/// Maximum time that clients write before the disaster, in ms, so that it interrupts some writes.
const LAST_MOMENTS_MS: u64 = 400;
/// Offset of the new nodes' key numbers, above those of all earlier nodes.
const KEYS: u64 = 1 << 20;

/// The state of a seed's second life.
pub(super) struct SecondLife {
    rng: ChaCha8Rng,
    wanted: bool,
    /// Seqno of the last recovered entry; `None` before the disaster.
    cut: Option<Seqno>,
    /// The secrets of the old service; `None` before the disaster.
    former: Option<ServiceSecrets>,
}

/// The endorsement of the old service key, and that key's signature over the new certificate.
type ServiceLink = (String, Option<Vec<u8>>);

impl SecondLife {
    /// Seeds the generator, and draws whether this seed has a second life.
    pub(super) fn new(seed: u64) -> Self {
        let mut rng = ChaCha8Rng::seed_from_u64(seed ^ 0x6c69_6665);
        Self { wanted: rng.random_bool(SHARE), rng, cut: None, former: None }
    }

    pub(super) const fn is_wanted(&self) -> bool {
        self.wanted
    }

    /// The secrets of the old service; `None` before the disaster.
    pub(super) const fn former(&self) -> Option<&ServiceSecrets> {
        self.former.as_ref()
    }

    /// Seqno of the last recovered entry; 0 before the disaster.
    pub(super) fn cut(&self) -> Seqno {
        self.cut.unwrap_or_default()
    }
}

impl CftWorld {
    /// Loses everything but one disk, recovers, and goes through all phases once more.
    pub(super) fn live_again(&mut self) {
        if self.violation.is_some() {
            return;
        }
        self.clients_insist();
        let last_moments = self.play.second_life.rng.random_range(0..LAST_MOMENTS_MS);
        self.run_until(self.now + last_moments * MS, |_| false);
        let survivors: Vec<usize> =
            (0..self.nodes.len()).filter(|node| self.may_survive(*node)).collect();
        if self.violation.is_some() || survivors.is_empty() {
            return;
        }
        let pick = self.play.second_life.rng.random_range(0..survivors.len());
        self.lose_all_but(survivors[pick]);
        self.counts.add("second_life");
        if self.phases().is_some() {
            self.counts.add("second_life_lived");
        }
    }

    /// Whether the operator may recover from this node's disk. It must be healthy, agree with the
    /// committed log and know the newest view. Otherwise invalid transactions could return, or a
    /// view could be used twice.
    fn may_survive(&self, node: usize) -> bool {
        let machine = &self.nodes[node];
        let record = &machine.seats[0].record;
        let shadow = self.play.checker.member(node);
        let cut = shadow.last_signature();
        let agrees = (shadow.base() + 1..=cut).all(|seqno| {
            let own = shadow.entry(seqno).map(|made| made.view);
            let known = self.play.checker.committed_at(seqno).map(|made| made.view);
            known.is_none() || known == own
        });
        self.is_up(node)
            && machine.health.is_good()
            && !record.stalled
            && record.stopped.is_none()
            && !machine.disk.is_dead()
            && cut > 0
            && agrees
            && Some(shadow.view) >= self.play.checker.newest_view()
    }

    /// Replaces all machines by new ones, the first of which gets the disk of `survivor`.
    fn lose_all_but(&mut self, survivor: usize) {
        self.crash(survivor, Outage { fuse: None, back_after_ms: 0, harm: DiskDamage::None });
        let cut = self.play.checker.member(survivor).last_signature();
        self.tell(|| format!("all is lost but the disk of n{survivor}, which has {cut} signed"));
        let disk = self.nodes[survivor].disk.clone();
        for (_, machine) in self.nodes.iter().enumerate().filter(|(node, _)| *node != survivor) {
            for (kind, count) in machine.disk.counts() {
                self.counts.add_many(kind, count);
            }
        }
        let mut rng = ChaCha8Rng::from_rng(&mut self.play.second_life.rng);
        self.plan = next_plan(&self.plan, &mut rng);
        let mut keys = ChaCha20Rng::from_rng(&mut rng);
        let machines =
            (0..self.plan.nodes()).map(|_| Machine::new(&self.plan, &mut rng, &mut keys));
        self.nodes = machines.collect();
        self.nodes[0].disk = disk;
        let members = self.nodes.iter().enumerate();
        self.by_member = members.map(|(i, n)| (n.member.public(), vec![i])).collect();
        self.queue.clear();
        self.due.clear();
        self.cuts.clear();
        self.island.0.clear();
        self.clients = ChaCha8Rng::from_rng(&mut rng);
        self.rng = ChaCha8Rng::from_rng(&mut rng);

        let (now, clock) = (self.now, self.clock(0).0);
        if rng.random_bool(0.5) {
            // The node loses power during the recovery.
            let (fuse, back_after_ms) = (rng.random_range(1..60), rng.random_range(1..2_000));
            self.nodes[0].disk.light_fuse(fuse);
            self.nodes[0].outage =
                Some(Outage { fuse: None, back_after_ms, harm: DiskDamage::None });
        }
        let play = &mut self.play;
        play.second_life.cut = Some(cut);
        play.first_keys += KEYS;
        let next = play.kind.found(play.first_keys, b"the key of the service's second life", clock);
        play.second_life.former = Some(std::mem::replace(&mut play.service, next));
        play.former_begun += std::mem::take(&mut play.begun);
        let ids = (0..self.nodes.len()).map(|node| id_of(play.kind, play.keys_of(node))).collect();
        play.checker.begin_again(survivor, cut, ids);
        play.history.begin_again(now, &play.checker);
        play.asked.clear();
        play.operator = operator::Operator::default();
        play.from_snapshot = rng.random_bool(0.5);
        play.clients = (0..rng.random_range(1..7)).map(|_| clients::Client::default()).collect();
    }

    /// The link from the old service to the new one, while the first machine still has to recover
    /// the group: until its log has the signed recovery.
    pub(super) fn recovery(&self, node: usize, keys: &NodeKeys) -> Option<ServiceLink> {
        let cut = self.play.second_life.cut?;
        let former = self.play.second_life.former.as_ref()?;
        let is_there = self.play.checker.member(node).is_recovered_after(cut);
        (!is_there).then(|| keys.link(former, self.clock(node).0))
    }

    /// Crashes the recovered node up to twice before others join. Returns whether it leads again.
    pub(super) fn is_shaken(&mut self, end: u64) -> bool {
        if self.play.second_life.cut.is_none() {
            return true;
        }
        for _ in 0..self.play.second_life.rng.random_range(0..3) {
            let back_after_ms = self.play.second_life.rng.random_range(1..500);
            self.crash(0, Outage { fuse: None, back_after_ms, harm: DiskDamage::None });
            if !self.leads_alone(end) {
                return false;
            }
        }
        self.nodes[0].disk.defuse();
        self.play.checker.is_recovered();
        true
    }
}

/// The plan of the second life: the faults of the first one, at other times.
fn next_plan(plan: &Plan, rng: &mut ChaCha8Rng) -> Plan {
    let faulty_ms = rng.random_range(3_000..10_000);
    let joiners = if rng.random_bool(0.5) { rng.random_range(1..3) } else { 0 };
    let nodes = plan.founders() + joiners;
    Plan {
        joiners,
        schedule: faults::schedule(rng, &plan.faults, nodes, faulty_ms),
        faulty_ms,
        posts: rng.random_range(10..100),
        ..plan.clone()
    }
}
