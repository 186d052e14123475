//! Decides whether this node is behind its group.
//!
//! A claimed head proves nothing, and a node that is behind leaves its load balancer. So a node believes only so
//! many voters that one of them is correct. Only while it hears fewer does it believe most of its peers.

use std::time::Duration;

use quorate_consensus::committee::Committee;
use quorate_replica::limits::STANDSTILL_MS;

use super::{Behind, Kind};
use crate::limits::{MAX_LAG_BLOCKS, MAX_LAG_ENTRIES};

/// What one connected peer has said about its ledger.
#[derive(Clone, Copy, Debug, Default)]
pub struct Claim {
    /// Whether the peer is a voter's node.
    pub of_voter: bool,
    /// Its head.
    pub head: u64,
    /// Its first block; 0 if it has not said so.
    pub first: u64,
    /// For how long it has had a block that this node lacks.
    pub ahead_for: Duration,
}

/// This node's own place in the group.
#[derive(Clone, Copy, Debug)]
pub struct Own {
    /// The kind of the group.
    pub kind: Kind,
    /// This node's head.
    pub head: u64,
    /// How many voters the group has, as far as this node knows.
    pub voters: usize,
    /// Whether this node is one of them and has its keys.
    pub votes: bool,
}

/// What this node lacks, if that is more than a node of a busy group lacks for a moment.
pub fn behind(own: Own, claims: &[Claim]) -> Option<Behind> {
    let (far, one_correct) = match own.kind {
        Kind::Cft => (MAX_LAG_ENTRIES, 1),
        Kind::Blocks | Kind::Chain => {
            (MAX_LAG_BLOCKS, Committee::new(own.voters.max(1)).one_correct())
        }
    };
    let is_ahead = |claim: &&Claim| {
        let lasts = claim.ahead_for >= Duration::from_millis(STANDSTILL_MS);
        claim.head > own.head && (own.head == 0 || lasts || claim.head - own.head > far)
    };
    let voters = claims.iter().filter(|claim| claim.of_voter).count();
    let by_voters = voters + usize::from(own.votes) >= one_correct;
    let enough = if by_voters { one_correct } else { claims.len() / 2 + 1 };
    let believed = claims.iter().filter(|claim| claim.of_voter || !by_voters);
    let mut heads: Vec<u64> = believed.filter(is_ahead).map(|claim| claim.head).collect();
    heads.sort_unstable();
    let head = heads[heads.len().checked_sub(enough)?];
    let sources = claims.iter().filter(|claim| claim.head > own.head);
    let first = sources.map(|claim| claim.first).min();
    Some(Behind { own: own.head, head, pruned_to: first.filter(|first| *first > own.head + 1) })
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::{Claim, Kind, Own, behind};

    #[test]
    fn a_node_is_behind_when_enough_peers_are_far_or_long_ahead() {
        let peer = |head| Claim { head, ..Claim::default() };
        let voter = |head| Claim { of_voter: true, ..peer(head) };
        let long = |claim| Claim { ahead_for: Duration::from_secs(5), ..claim };
        let pruned = |claim| Claim { first: 512, ..claim };
        let follower = |head, voters| Own { kind: Kind::Blocks, head, voters, votes: false };
        let producer = |head, voters| Own { votes: true, ..follower(head, voters) };
        let node = Own { kind: Kind::Cft, ..producer(10, 3) };
        let liars = vec![long(peer(u64::MAX)); 9];
        let with = |claims: &[Claim]| [claims, &liars].concat();
        let cases = [
            ("alone", follower(0, 1), vec![], None),
            ("without any block", follower(0, 1), vec![voter(3)], Some((3, None))),
            ("a moment late", follower(10, 1), vec![voter(12)], None),
            ("late for long", follower(10, 1), vec![long(voter(12))], Some((12, None))),
            ("far behind", follower(10, 1), vec![voter(530)], Some((530, None))),
            ("pruned", follower(0, 1), vec![pruned(voter(530))], Some((530, Some(512)))),
            ("one source", follower(0, 1), vec![pruned(voter(530)), peer(9)], Some((530, None))),
            ("liars at the only producer", producer(10, 1), with(&[]), None),
            ("liars at a follower", follower(10, 4), with(&[voter(10), voter(10)]), None),
            ("a traitor", producer(10, 4), with(&[long(voter(900)), voter(10)]), None),
            ("two of four", producer(10, 4), vec![voter(900), voter(530)], Some((530, None))),
            ("no producer", follower(0, 1), vec![peer(9), peer(8), peer(0)], Some((8, None))),
            ("a minority", follower(10, 4), vec![peer(900), peer(10)], None),
            ("a busy service", node, vec![voter(900)], None),
            ("a returning node", node, vec![voter(90_000), voter(10)], Some((90_000, None))),
        ];
        for (case, own, claims, expected) in cases {
            let found = behind(own, &claims).map(|behind| (behind.head, behind.pruned_to));
            assert_eq!(found, expected, "{case}");
        }
    }
}
