//! Counts the detached values that leave with some members.

use quorate_crypto::member::MemberPublicKey;
use quorate_ledger::governance::detached::{ENTRIES, Entry};
use quorate_ledger::governance::{first_address, sponsors};

use crate::groups::blocks::Group;
use crate::limits::MAX_SURVEYED_ROWS;

/// The detached values that only certain nodes hold.
#[derive(Default)]
pub struct SoleCopies {
    pub count: usize,
    /// Whether the group has more values than the count has looked at.
    pub is_partial: bool,
}

/// The values of which the members with these keys are the only present readers. Blocks the calling thread.
pub fn sole_copies(group: &Group, keys: &[MemberPublicKey]) -> SoleCopies {
    let Some(known) = group.permissions() else { return SoleCopies::default() };
    let state = known.state();
    let mut leaving = Vec::new();
    let mut staying = Vec::new();
    for firm in sponsors::firms(state).filter(|firm| firm.removed.is_none()) {
        let side = if keys.contains(&firm.key) { &mut leaving } else { &mut staying };
        side.push(first_address(state, &firm.key.address()));
    }
    let is_sole = |entry: &Entry| {
        leaving.iter().any(|account| entry.is_for(account))
            && !staying.iter().any(|account| entry.is_for(account))
            && !entry.is_erased(state)
    };
    let mut entries = state.iter(ENTRIES).filter_map(|(key, value)| Entry::decode(&key, &value));
    let count = entries.by_ref().take(MAX_SURVEYED_ROWS).filter(is_sole).count();
    SoleCopies { count, is_partial: entries.next().is_some() }
}
