//! A group has grown from one node, and a node has reported so to the operator. From then on the group must
//! survive the loss of its leader at any moment: the others elect a new one and go on.
//!
//! These choices have a random stream of their own, as in `second_life`.

use quorate_replica::cft::api::NodeStatus;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::CftWorld;
use crate::faults::{DiskDamage, Outage};
use crate::world::MS;

/// Share of the seeds in which the leader is lost.
const SHARE: f64 = 0.25;
/// Maximum time from the report to the loss, in ms.
const LATER_MS: u64 = 100;
/// Smallest group that can go on without one member.
const FEWEST: usize = 3;

/// How many ms after the report this seed loses the leader; `None` if it does not.
pub(super) fn is_lost_after(seed: u64) -> Option<u64> {
    let mut rng = ChaCha8Rng::seed_from_u64(seed ^ 0x666f_756e);
    // In half of the seeds, at once.
    let later = if rng.random_bool(0.5) { 0 } else { rng.random_range(0..=LATER_MS) };
    rng.random_bool(SHARE).then_some(later)
}

impl CftWorld {
    /// If this seed does so, loses the leader after a node has reported `founders` members. Returns whether a
    /// leader is elected before `end`.
    pub(super) fn outlives_its_leader(&mut self, founders: usize, end: u64) -> bool {
        let Some(later) = self.play.leader_lost_after.take().filter(|_| founders >= FEWEST) else {
            return true;
        };
        if !self.run_until(end, |world| world.reports(founders)) {
            return false;
        }
        self.run_until(self.now + later * MS, |_| false);
        let leader = self.leader().unwrap_or_default();
        self.tell(|| format!("n{leader} is lost, {later} ms after the group has grown"));
        self.crash(leader, Outage { fuse: None, back_after_ms: 0, harm: DiskDamage::None });
        self.lose(leader);
        self.counts.add("leader_lost_after_growth");
        self.run_until(end, |world| world.leader().is_some())
    }

    /// Whether any node reports `members` trusted nodes and a completed change.
    fn reports(&self, members: usize) -> bool {
        self.nodes.iter().filter_map(|machine| machine.seats[0].member.as_ref()).any(|driver| {
            let Ok(nodes) = driver.ledger().nodes() else { return false };
            let Ok(info) = driver.ledger().consensus() else { return false };
            let trusted = nodes.iter().filter(|node| node.status == NodeStatus::Trusted);
            trusted.count() == members && info.settled
        })
    }
}
