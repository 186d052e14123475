//! Which members of a group form the committee of a view: a function of the view's id and the members that
//! anybody can compute.
//!
//! For each view the members are shuffled onto `3f + 1` rings: a member's place on a ring is a hash of view,
//! member and ring. Each ring gives the first member that no ring before it has given. So nobody can choose its
//! own chances, and over many views members take part equally often. A member of weight w has w places on each
//! ring, and one seat at most.
//!
//! Places are drawn anew for each view. With places that stay, and a view that only chooses where to begin, the
//! distance to the next member on the ring would decide for good how often a member is chosen: some would be in
//! most committees and some in almost none.

use std::collections::BTreeSet;

use quorate_crypto::hash::{Digest, Hasher};
use quorate_crypto::member::MemberPublicKey;

use crate::encoding::ids::GroupId;
pub use crate::encoding::limits::MAX_WEIGHT;

/// A member that can be chosen.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct Candidate {
    /// Its key in the group.
    pub member: MemberPublicKey,
    /// How much more often it is first on a ring than a member of weight 1. From 1 to [`MAX_WEIGHT`]; others
    /// count as the nearest of these.
    pub weight: u8,
}

/// There are fewer members than the committee has seats.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error(
    "a committee that tolerates {faulty} faulty members needs {needed} members, but there are {members}"
)]
pub struct NotEnoughMembers {
    /// Different members there are.
    pub members: usize,
    /// Members needed.
    pub needed: usize,
    /// Faulty members to be tolerated.
    pub faulty: usize,
}

/// The `3 * faulty + 1` members of a view, in the order in which they lead. The order of the candidates does not
/// matter, and one that is named twice counts once, with its greater weight.
pub fn committee(
    group: GroupId,
    view: &Digest,
    candidates: &[Candidate],
    faulty: usize,
) -> Result<Vec<MemberPublicKey>, NotEnoughMembers> {
    let needed = faulty.saturating_mul(3).saturating_add(1);
    choose(group, view, candidates, needed).map_err(|members| NotEnoughMembers {
        members,
        needed,
        faulty,
    })
}

/// So many members, in the order in which they lead, as [`committee`].
///
/// # Errors
/// How many different members there are, if they are too few.
pub fn choose(
    group: GroupId,
    view: &Digest,
    candidates: &[Candidate],
    needed: usize,
) -> Result<Vec<MemberPublicKey>, usize> {
    let mut heaviest: Vec<Candidate> = candidates.to_vec();
    heaviest.sort_unstable_by(|a, b| (a.member, b.weight).cmp(&(b.member, a.weight)));
    heaviest.dedup_by_key(|candidate| candidate.member);
    if heaviest.len() < needed {
        return Err(heaviest.len());
    }
    let place = |candidate: &Candidate, ring: usize| {
        let copies = 0..candidate.weight.clamp(1, MAX_WEIGHT);
        let copy = |copy| {
            Hasher::new("quorate.ring.v1")
                .field(group.0.as_bytes())
                .field(view.as_bytes())
                .field(candidate.member.as_bytes())
                .u64(ring as u64)
                .u64(u64::from(copy))
                .finish()
        };
        copies.map(copy).min().expect("a weight is at least 1")
    };
    let mut chosen = BTreeSet::new();
    for ring in 0..needed {
        let free = heaviest.iter().filter(|candidate| !chosen.contains(*candidate));
        let first = free.min_by_key(|candidate| place(candidate, ring));
        chosen.insert(*first.expect("there are as many members as rings"));
    }
    let mut committee: Vec<Candidate> = chosen.into_iter().collect();
    committee.sort_by_cached_key(|candidate| place(candidate, 0));
    Ok(committee.into_iter().map(|candidate| candidate.member).collect())
}

#[cfg(test)]
mod tests;
