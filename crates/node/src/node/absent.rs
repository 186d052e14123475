//! Tells a group's proposals which members this node misses.

use std::collections::BTreeMap;

use quorate_crypto::member::MemberPublicKey;
use quorate_p2p::Unreachable;

use super::Node;
use crate::govern::{Absent, Governance};
use crate::groups::Hosted;
use crate::health::Absence;

const fn absent_for(absence: &Absence) -> Absent {
    match absence {
        Absence::Behind | Absence::Starting => Absent::CatchingUp,
        Absence::HeldBack => Absent::HeldBack,
        Absence::NoKeys => Absent::WithoutKeys,
        _ => Absent::Away,
    }
}

impl Governance {
    /// Adds which members this node misses, so that proposals say it.
    #[must_use]
    pub fn seen_from(self, node: &Node, group: &Hosted) -> Self {
        self.missing(|| {
            // A node needs no connection to a member that does not order, so only a failed attempt counts.
            let has_failed = |key: &MemberPublicKey| {
                let reach = node.network().reachability(group.id(), key);
                !reach.connected
                    && !matches!(
                        reach.reason,
                        None | Some(Unreachable::NotHeardOf | Unreachable::Lost)
                    )
            };
            let others = node.network().known_members(group.id()).into_iter().filter(has_failed);
            let mut absent = BTreeMap::from_iter(others.map(|key| (key, Absent::Away)));
            for voter in node.health().voters(group) {
                let (Ok(key), Some(absence)) = (voter.key.parse(), voter.absence) else { continue };
                absent.insert(key, absent_for(&absence));
            }
            absent
        })
    }
}

#[cfg(test)]
mod tests {
    use super::absent_for;
    use crate::health::Absence::{Behind, HeldBack, NoKeys, Starting, Unreachable};

    #[test]
    fn a_removal_counts_on_a_restored_producer_at_no_stage_of_its_return() {
        for stage in [Behind, Starting, HeldBack, NoKeys] {
            assert!(absent_for(&stage).may_be_restored(), "{stage:?}");
        }
        assert!(!absent_for(&Unreachable).may_be_restored());
    }
}
