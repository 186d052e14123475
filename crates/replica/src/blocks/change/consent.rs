//! The two rules on which the safety of a takeover rests. The replica and the model of takeovers both call them, and
//! `docs/spec/consensus-change.md` has the argument.

use quorate_consensus::committee::Committee;
use quorate_ledger::mutants::{Mutant, mutated};

/// TKO-6: whether a member may consent to `block`. `bound` is the block with the same id for which its journal has a
/// vote or a consent.
#[must_use]
pub fn may_consent<B: PartialEq>(bound: Option<&B>, block: &B) -> bool {
    bound.is_none_or(|bound| bound == block) || mutated(Mutant::TakeoverAgainstVote)
}

/// How many producers of a view have consented to one block.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Tally {
    /// All of them.
    pub consents: usize,
    /// Those whose journals have all their votes.
    pub intact: usize,
}

impl Tally {
    /// TKO-13: whether no other block with this id can have a certificate, so that owners sign unasked.
    #[must_use]
    pub fn excludes_other_blocks(self, committee: Committee) -> bool {
        let intact =
            if mutated(Mutant::TakeoverTrustsAnyJournal) { self.consents } else { self.intact };
        let is_everybody =
            self.consents == committee.size() || mutated(Mutant::TakeoverIgnoresAbsent);
        intact >= committee.correct() || (is_everybody && intact > committee.faulty())
    }
}
