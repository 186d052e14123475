//! When each group looks for its members in Kademlia.
//!
//! Groups take turns. Kademlia does not limit its queries, and the swarm serves them before its connections, so
//! the lookups of many groups at once would keep a node from reaching anybody.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use quorate_ledger::encoding::ids::GroupId;

use crate::limits::MAX_GROUP_LOOKUPS;

/// Pause between the first lookups of a group that has no peers yet.
const FAST: Duration = Duration::from_millis(500);
/// After so many fast lookups, each pause is longer than the one before.
const FAST_LOOKUPS: u32 = 20;
/// So many first lookups of a group go before those of other groups.
const URGENT_LOOKUPS: u32 = 8;
/// Longest pause between lookups of a group without peers.
const SLOW: Duration = Duration::from_secs(30);
/// Pause between lookups of a group that has peers.
const KNOWN: Duration = Duration::from_secs(120);
/// A group without peers announces itself with one in so many lookups.
const ANNOUNCE_EVERY: u32 = 4;

struct Plan {
    made: u32,
    next: Instant,
    /// Whether a peer has come since the last lookup, which may store the group's announcement.
    has_news: bool,
}

/// A lookup that is due.
pub(super) struct Lookup {
    pub group: GroupId,
    /// Whether this node also publishes that it is in the group.
    pub announces: bool,
}

#[derive(Default)]
pub(super) struct Lookups {
    plans: BTreeMap<GroupId, Plan>,
    since_tick: usize,
}

impl Lookups {
    /// For a group that is new, or has lost its last peer.
    pub fn begin(&mut self, group: GroupId, now: Instant) {
        self.plans.insert(group, Plan { made: 0, next: now, has_news: false });
    }

    pub fn end(&mut self, group: GroupId) {
        self.plans.remove(&group);
    }

    /// Lets the groups without peers announce themselves, and look with short pauses again.
    pub fn hurry(&mut self, now: Instant, is_lonely: impl Fn(&GroupId) -> bool) {
        for (_, plan) in self.plans.iter_mut().filter(|(group, _)| is_lonely(group)) {
            *plan = Plan {
                made: plan.made.min(URGENT_LOOKUPS),
                next: plan.next.min(now),
                has_news: true,
            };
        }
    }

    pub const fn tick(&mut self) {
        self.since_tick = 0;
    }

    /// `None` if no lookup can begin before the next tick.
    pub fn next_due(&self) -> Option<Instant> {
        let earliest = || self.plans.values().map(|plan| plan.next).min();
        (self.since_tick < MAX_GROUP_LOOKUPS).then(earliest)?
    }

    /// Takes the next lookup that is due.
    pub fn take(&mut self, now: Instant, is_lonely: impl Fn(&GroupId) -> bool) -> Option<Lookup> {
        if self.since_tick >= MAX_GROUP_LOOKUPS {
            return None;
        }
        let due = self.plans.iter_mut().filter(|(_, plan)| plan.next <= now);
        let (group, plan) =
            due.min_by_key(|(_, plan)| (plan.made.min(URGENT_LOOKUPS), plan.next))?;
        let (pause, announces) = if is_lonely(group) {
            let doublings = plan.made.saturating_sub(FAST_LOOKUPS).min(8);
            (
                (FAST * 2_u32.pow(doublings)).min(SLOW),
                plan.has_news || plan.made.is_multiple_of(ANNOUNCE_EVERY),
            )
        } else {
            (KNOWN, true)
        };
        *plan = Plan { made: plan.made.saturating_add(1), next: now + pause, has_news: false };
        self.since_tick += 1;
        Some(Lookup { group: *group, announces })
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use uuid::Uuid;

    use super::*;
    use crate::swarm::TICK;

    fn group(number: u128) -> GroupId {
        GroupId(Uuid::from_u128(number))
    }

    /// The groups that look for peers in the next tick. None has any.
    fn tick(lookups: &mut Lookups, now: &mut Instant) -> Vec<GroupId> {
        *now += TICK;
        lookups.tick();
        std::iter::from_fn(|| lookups.take(*now, |_| true)).map(|it| it.group).collect()
    }

    #[test]
    fn a_group_alone_looks_often_and_then_seldom() {
        let (mut lookups, mut now) = (Lookups::default(), Instant::now());
        lookups.begin(group(0), now);
        let mut count = |ticks| (0..ticks).flat_map(|_| tick(&mut lookups, &mut now)).count();
        assert_eq!([count(20), count(100), count(600)], [20, 7, 10]);
    }

    #[test]
    fn many_groups_take_turns_while_peers_keep_coming_and_a_new_one_goes_first() {
        const GROUPS: usize = 20 * MAX_GROUP_LOOKUPS;
        let (mut lookups, mut now) = (Lookups::default(), Instant::now());
        (0..GROUPS).for_each(|number| lookups.begin(group(number as u128), now));
        for _ in 0..2 {
            let mut served = BTreeSet::new();
            for _ in 0..20 * URGENT_LOOKUPS {
                lookups.hurry(now, |_| true);
                let looking = tick(&mut lookups, &mut now);
                assert_eq!((looking.len(), lookups.next_due()), (MAX_GROUP_LOOKUPS, None));
                served.extend(looking);
            }
            assert_eq!(served.len(), GROUPS);
        }
        lookups.begin(group(u128::MAX), now);
        assert_eq!(tick(&mut lookups, &mut now)[0], group(u128::MAX));
    }
}
