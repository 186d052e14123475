//! Tells a group's proposals which members this node misses.

use std::collections::BTreeMap;

use quorate_crypto::member::MemberPublicKey;
use quorate_p2p::Unreachable;

use super::Node;
use crate::govern::{Absent, Governance};
use crate::groups::Hosted;
use crate::health::Absence;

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
                match absence {
                    // These pass by themselves.
                    Absence::Behind | Absence::Starting => absent.remove(&key),
                    Absence::HeldBack => absent.insert(key, Absent::HeldBack),
                    Absence::NoKeys => absent.insert(key, Absent::WithoutKeys),
                    _ => absent.insert(key, Absent::Away),
                };
            }
            absent
        })
    }
}
