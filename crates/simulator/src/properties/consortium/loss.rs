//! Judges a takeover by what the simulator has done to the producers, and not by what they say.

use std::collections::BTreeSet;

use quorate_ledger::encoding::ids::BlockId;

use crate::properties::Violation;

/// What has happened at one moment to a view of four or more, all of whose producers were owners and could vote.
#[derive(Debug)]
pub struct Loss {
    /// The last final block at that moment.
    pub after: BlockId,
    /// How many producers the view has.
    pub producers: usize,
    /// How many of them have returned to a snapshot, which may or may not have all their votes.
    pub snapshots: usize,
    /// How many have restored a backup, which has no votes.
    pub backups: usize,
    /// How many never answer again.
    pub gone: usize,
    /// The nodes whose operators have accepted lost writes since.
    pub accepted: BTreeSet<usize>,
}

impl Loss {
    /// Checks that the owners may take a block over now.
    ///
    /// # Errors
    /// If the view can go on without them, or if their nodes had to ask first.
    pub fn taken_over(&self) -> Result<(), Violation> {
        let tolerated = (self.producers - 1) / 3;
        if self.snapshots + self.backups + self.gone <= tolerated {
            return Err(Violation::new(
                "takeover_is_needed",
                format!("a takeover follows {self:?}"),
            ));
        }
        // Each certificate has the vote of one of f + 1 producers. An absent producer may hide one beside a liar.
        let witnesses = if self.gone == 0 { tolerated + 1 } else { self.producers - tolerated };
        let may_lose_writes = self.producers - self.backups - self.gone < witnesses;
        if may_lose_writes && self.accepted.len() <= self.producers / 2 {
            return Err(Violation::new(
                "owners_are_warned",
                format!("owners sign unasked after {self:?}"),
            ));
        }
        Ok(())
    }
}
