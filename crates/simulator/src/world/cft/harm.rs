//! Disk damage beyond the loss of unsynced writes. Raft tolerates only crashes, so a node must
//! detect a damaged disk and be replaced by a new node. The simulator damages a disk only if the
//! other nodes still form a quorum.
//!
//! | damage | required behaviour |
//! |---|---|
//! | the disk is erased | the node is lost; a new one on a new machine asks to join |
//! | a flipped bit or a truncated file while the machine is down | the node refuses to start and is lost, or the damage has no effect |
//! | a flipped bit or misdirected writes while the node runs | it sends and serves only what it has written; after it stops, as above. The operator replaces a node that reports damage |
//!
//! A node cannot detect two kinds of damage: a damaged last frame of the journal looks like a torn
//! write, and no later signature covers the last one. The simulator assumes that the operator knows
//! of the bad disk in these cases.

use quorate_consensus::core::Env;
use quorate_consensus::raft::Seqno;
use quorate_ledger::service::ccf::maps::{SINGLE, read_row};
use quorate_replica::cft::CftDriver;
use quorate_replica::cft::api::{NodeId, Output};
use quorate_storage::disk::Disk as _;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha20Rng;

use super::{CftWorld, id_of, members};
use crate::cft::made::Members;
use crate::cft::watched;
use crate::faults::{DiskDamage, Outage};
use crate::world::{MS, Machine, WorldEvent};

/// The map that says which configurations have ended.
const SETTLED_MEMBERS: &str = "public:quorate.settled_members";

impl CftWorld {
    /// Whether the other nodes can go on without this one, in every configuration that any node still has.
    /// Configurations that have ended according to the ledger do not count, because the operator was told
    /// that they have.
    fn may_be_lost(&self, node: usize) -> bool {
        let checker = &self.play.checker;
        let id = checker.member(node).id;
        let is_well = |member: &NodeId| {
            let machine = checker.machine(member);
            machine.is_some_and(|other| other != node && self.nodes[other].health.is_good())
        };
        let goes_on = |members: &Members| {
            !members.contains_key(&id)
                || members.keys().filter(|member| is_well(member)).count() > members.len() / 2
        };
        let can_go_on = |members: &Members| self.may_become(members).iter().all(goes_on);
        let settled = checker.kv().state().get(SETTLED_MEMBERS, &SINGLE);
        let settled: Seqno = settled.and_then(|r| read_row(SETTLED_MEMBERS, &r).ok()).unwrap_or(0);
        let there = (0..self.nodes.len()).filter(|other| !self.nodes[*other].health.gone);
        let mut shadows = there.map(|other| checker.member(other));
        checker.prospects().iter().all(can_go_on)
            && shadows.all(|shadow| {
                let from = shadow.promised.max(shadow.base()).max(settled);
                let all = shadow.configurations_from(from);
                // A node without the settled entries cannot win an election against nodes that have them.
                shadow.last() < settled || all.iter().all(|(_, members)| can_go_on(members))
            })
    }

    /// Damages a disk, if the group can tolerate losing its node.
    pub(super) fn harm(&mut self, node: usize, harm: DiskDamage) {
        if harm == DiskDamage::None || self.nodes[node].health.gone || !self.may_be_lost(node) {
            return;
        }
        let disk = self.nodes[node].disk.clone();
        if self.is_up(node) {
            if let Some(path) = disk.flip_bit(|_| true) {
                self.tell(|| format!("n{node}: {path} rots"));
                let health = &mut self.nodes[node].health;
                (health.damaged, health.strays) = (true, None);
            }
            return;
        }
        let struck = match harm {
            DiskDamage::None => None,
            DiskDamage::Wipe => {
                disk.wipe();
                return self.lose(node);
            }
            DiskDamage::BitFlip => disk.flip_bit(|_| true),
            DiskDamage::Truncate => disk.cut_tail(|_| true),
        };
        let Some(path) = struck else { return };
        self.tell(|| format!("n{node}: {path} is damaged"));
        if !self.is_whole(node) {
            self.lose(node);
        }
    }

    /// Returns whether a machine may misdirect writes, and if so marks its disk as damaged.
    pub(super) fn goes_astray(&mut self, node: usize) -> bool {
        let may = !self.nodes[node].health.gone && self.may_be_lost(node);
        let machine = &mut self.nodes[node];
        if may && !machine.health.damaged {
            machine.health.strays = Some(machine.disk.strays().len());
            machine.health.damaged = true;
        }
        may
    }

    /// Ends a period of misdirected writes. If none occurred, the disk counts as healthy again.
    pub(super) fn is_straight(&mut self, node: usize) {
        let machine = &mut self.nodes[node];
        if machine.health.strays.take() == Some(machine.disk.strays().len()) {
            machine.health.damaged = false;
        }
    }

    /// Checks the disk of a stopped machine. If it differs from what the node wrote, the node is
    /// lost.
    pub(super) fn compare_disk(&mut self, node: usize) {
        if !self.nodes[node].health.damaged || self.nodes[node].health.gone {
            return;
        }
        if !self.is_whole(node) {
            return self.lose(node);
        }
        let machine = &mut self.nodes[node];
        match &mut machine.health.strays {
            Some(strays) => *strays = machine.disk.strays().len(),
            None => machine.health.damaged = machine.disk.misdirects(),
        }
    }

    /// Stops a node that has detected damage, so that it gets replaced. Returns whether it did.
    pub(super) fn replace_if_it_complains(&mut self, node: usize) -> bool {
        let machine = &self.nodes[node];
        let driver = machine.seats[0].member.as_ref();
        if !machine.health.damaged || !driver.is_some_and(|d| d.log().inner().is_damaged()) {
            return false;
        }
        self.counts.add("replaced_for_damage");
        self.crash(node, Outage { fuse: None, back_after_ms: 0, harm: DiskDamage::None });
        true
    }

    /// Whether a machine's disk opens with everything that was on it.
    pub(super) fn is_whole(&mut self, node: usize) -> bool {
        let copy = self.nodes[node].disk.copy().dir("g0");
        let shadow = self.play.checker.member(node).clone();
        let Ok((log, found)) = watched::open(copy, members::options(0), None) else {
            self.counts.add("damage_refused");
            return false;
        };
        let Ok(entries) = watched::entries(log.inner()) else {
            self.counts.add("damage_refused");
            return false;
        };
        let first = found.last_idx + 1 - entries.len() as u64;
        let changed = (first..)
            .zip(&entries)
            // After a power loss in a turn, the uncommitted entries may be the old or the new ones.
            .filter(|(seqno, _)| !shadow.uncertain || *seqno <= shadow.promised)
            .find(|(seqno, bytes)| shadow.entry(*seqno).is_some_and(|own| own.bytes != **bytes));
        // If the lost last frame had replaced entries, the log has the earlier ones again.
        let former = changed.is_some_and(|(_, bytes)| self.play.checker.knows(bytes));
        let changed = changed.map(|(seqno, _)| seqno);
        let (view, vote, last) = (found.view, found.voted_for, found.last_idx);
        // The log trusts its files. Only a member that replays them compares digests.
        let (config, begin, keys) = self.manner(node, found.last_idx == 0);
        let (now, rng) = (self.clock(node), ChaCha20Rng::seed_from_u64(0));
        let mut env = Env { now, rng };
        let opened = CftDriver::open(&mut env, config, begin, keys, found, log);
        let is_sound = opened.is_ok_and(|(driver, turn)| {
            turn.outputs.iter().all(|output| match output {
                Output::Examine(history) => {
                    watched::examine(history, driver.log().inner()).damage().is_none()
                }
                _ => true,
            })
        });
        if !is_sound {
            self.counts.add("damage_refused");
            return false;
        }
        if let Some(seqno) = changed.filter(|_| !former) {
            let text = format!("n{node}: nothing notices that entry {seqno} has changed");
            self.fail("durability", text);
            return false;
        }
        let same = view >= shadow.view && (view > shadow.view || vote == shadow.voted_for);
        if former || !same || last < shadow.last() {
            self.counts.add("unnoticed_loss_of_the_last_frame");
            return false;
        }
        true
    }

    /// Marks a node as lost, and schedules the start of a new machine that will ask to join.
    pub(super) fn lose(&mut self, node: usize) {
        self.tell(|| format!("n{node} is lost"));
        self.counts.add("node_lost");
        self.nodes[node].health.gone = true;
        self.play.checker.lose(node);
        let mut keys = ChaCha20Rng::from_rng(&mut self.rng);
        let machine = Machine::new(&self.plan, &mut self.rng, &mut keys);
        let fresh = self.nodes.len();
        self.play.checker.join(id_of(self.play.kind, self.play.keys_of(fresh)));
        self.by_member.entry(machine.member.public()).or_default().push(fresh);
        self.nodes.push(machine);
        let later = self.now + self.rng.random_range(500..5_000) * MS;
        self.at(later, WorldEvent::Restart { node: fresh });
    }

    /// Names of the files of a node's directory, with their bytes.
    pub(super) fn ledger_files(&self, node: usize) -> Vec<(String, Vec<u8>)> {
        let disk = self.nodes[node].disk.copy().dir("g0");
        let names = disk.list("ledger").unwrap_or_default();
        let read = |name: String| {
            let path = format!("ledger/{name}");
            let len = usize::try_from(disk.len(&path).ok()?).ok()?;
            Some((name, disk.read(&path, 0, len).ok()?))
        };
        names.into_iter().filter_map(read).collect()
    }
}
