//! The purposes for which a group evaluates rules.

use quorate_ledger::governance::WAITING;
use quorate_ledger::governance::detached::ERASING;

/// What a rule decides about a write. Rules of every kind see the trx's sender, so a node that signs for another member
/// must check each kind.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum RuleKind {
    /// VAL-2: whether the write takes effect.
    Value,
    /// DET-3: whether the mark of an erasure also erases the values of other members.
    Erasure,
    /// PAR-12: whether the write may wait for a parallel chain.
    Wait,
}

impl RuleKind {
    /// Every kind.
    pub const ALL: [Self; 3] = [Self::Value, Self::Erasure, Self::Wait];

    /// What precedes the map's name, or `*`, in the name of such a rule.
    #[must_use]
    pub const fn prefix(self) -> &'static str {
        match self {
            Self::Value => "",
            Self::Erasure => ERASING,
            Self::Wait => WAITING,
        }
    }
}
