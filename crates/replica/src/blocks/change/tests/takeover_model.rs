//! Explores every order of votes, consents and losses for one block id, with the replica's own rules for consenting and
//! for signing unasked.
//!
//! The roll call and the keepers only delay consents, so the model leaves them out: any producer may consent at any
//! time, or stay absent. `replica/tests/dead_views.rs` runs such histories on whole replicas.

use std::collections::BTreeSet;

use quorate_consensus::committee::Committee;

use crate::blocks::change::consent::{Tally, may_consent};

/// The block that the view has decided.
const DECIDED: usize = 0;
/// That block, and the one that a takeover puts in its place.
const BLOCKS: [usize; 2] = [DECIDED, 1];

/// What a producer has ever signed for one block. No loss takes a signature back.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
struct Signed {
    vote: bool,
    consent: bool,
    intact: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
struct Producer {
    /// The block for which its journal has a vote, a consent or a certificate.
    bound: Option<usize>,
    /// Whether it runs from a backup or a snapshot. It can lose its journal again at any time, so nothing binds it.
    is_restored: bool,
    signed: [Signed; 2],
}

/// A faulty producer, which has signed everything.
const LIAR: Producer = Producer {
    bound: None,
    is_restored: true,
    signed: [Signed { vote: true, consent: true, intact: true }; 2],
};

/// The producers, sorted, because no rule depends on their positions.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
struct World(Vec<Producer>);

impl World {
    fn committee(&self) -> Committee {
        Committee::new(self.0.len())
    }

    fn count(&self, block: usize, has: fn(Signed) -> bool) -> usize {
        self.0.iter().filter(|producer| has(producer.signed[block])).count()
    }

    fn tally(&self, block: usize) -> Tally {
        Tally {
            consents: self.count(block, |it| it.consent),
            intact: self.count(block, |it| it.intact),
        }
    }

    fn is_certified(&self, block: usize) -> bool {
        self.count(block, |it| it.vote) >= self.committee().correct()
    }

    /// Whether the block becomes final although no owner accepts lost writes.
    fn is_final(&self, block: usize) -> bool {
        self.is_certified(block) || self.tally(block).excludes_other_blocks(self.committee())
    }

    fn is_forked(&self) -> bool {
        BLOCKS.into_iter().all(|block| self.is_final(block))
    }

    fn drops_certified_block(&self) -> bool {
        self.is_forked() && BLOCKS.into_iter().any(|block| self.is_certified(block))
    }

    /// Whether the ledger forks although a producer still has its journal, or a block has the votes of a quorum.
    fn is_unsafe(&self) -> bool {
        self.drops_certified_block()
            || (self.is_forked() && self.0.iter().any(|it| !it.is_restored))
    }

    fn is_forked_by_liars_alone(&self) -> bool {
        self.is_forked() && self.0.iter().all(|it| *it == LIAR || !it.is_restored)
    }

    /// What one event can make of a producer.
    fn steps(&self, producer: Producer) -> Vec<Producer> {
        let mut steps = vec![Producer { bound: None, is_restored: true, ..producer }];
        if producer.bound.is_none() && !producer.is_restored {
            let mut voter = Producer { bound: Some(DECIDED), ..producer };
            voter.signed[DECIDED].vote = true;
            steps.push(voter);
        }
        for block in BLOCKS {
            let mut next = Producer { bound: (!producer.is_restored).then_some(block), ..producer };
            if self.is_certified(block) {
                steps.push(next);
            }
            if may_consent(producer.bound.as_ref(), &block) {
                let signed = &mut next.signed[block];
                signed.consent = true;
                signed.vote |= !producer.is_restored;
                signed.intact |= !producer.is_restored;
                steps.push(next);
            }
        }
        steps
    }
}

/// A world that `is_sought` and that so many correct producers and liars can reach.
fn find(correct: usize, liars: usize, is_sought: impl Fn(&World) -> bool) -> Option<World> {
    let mut open = vec![World([vec![Producer::default(); correct], vec![LIAR; liars]].concat())];
    let mut seen = BTreeSet::new();
    while let Some(world) = open.pop() {
        if is_sought(&world) {
            return Some(world);
        }
        for (at, producer) in world.0.iter().enumerate().filter(|(_, it)| **it != LIAR) {
            for step in world.steps(*producer).into_iter().filter(|step| step != producer) {
                let mut next = world.clone();
                next.0[at] = step;
                next.0.sort_unstable();
                if seen.insert(next.clone()) {
                    open.push(next);
                }
            }
        }
    }
    None
}

#[test]
fn no_number_of_restores_makes_owners_drop_a_certified_block_unasked() {
    for producers in 2..=4 {
        assert_eq!(find(producers, 0, World::is_unsafe), None);
    }
    let is_taken_over = |world: &World| world.is_final(DECIDED) && !world.is_certified(DECIDED);
    assert!(find(4, 0, is_taken_over).is_some());
}

#[test]
#[ignore = "slow"]
fn the_same_holds_for_five_producers() {
    assert_eq!(find(5, 0, World::is_unsafe), None);
}

#[test]
fn a_liar_drops_a_certified_block_only_beside_restored_producers() {
    let has_two_quorums = |world: &World| BLOCKS.into_iter().all(|block| world.is_certified(block));
    let is_excluded = |world: &World| has_two_quorums(world) || world.is_forked_by_liars_alone();
    assert_eq!(find(3, 1, is_excluded), None);
    assert!(find(3, 1, World::is_forked).is_some(), "the specification names this price");
}

#[cfg(feature = "mutants")]
#[test]
fn the_bugs_that_drop_a_certified_block_are_caught() {
    use quorate_ledger::mutants::{Mutant, activate};

    for mutant in [Mutant::TakeoverTrustsAnyJournal, Mutant::TakeoverAgainstVote] {
        let _awake = activate(mutant);
        assert!(find(4, 0, World::drops_certified_block).is_some(), "{mutant:?} is not caught");
    }
    let _awake = activate(Mutant::TakeoverIgnoresAbsent);
    assert!(find(3, 1, World::is_forked_by_liars_alone).is_some());
}
