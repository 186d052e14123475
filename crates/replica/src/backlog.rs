//! Decides by the bytes of a ledger when a member stores its state.
//!
//! A count of blocks or transactions does not bound how long a start takes, because they differ in size. All inputs
//! here follow from the ledger, so members that count from the same point agree on the next one.

use quorate_consensus::image::Image;
use quorate_ledger::state::State;

use crate::limits::SNAPSHOT_BYTES;

/// A state of at most so many bytes costs less to store than a few blocks do. All members must agree on this value.
const SMALL_STATE: u64 = 128 * 1024;

/// The part of a ledger that follows its last stored state.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Image)]
pub struct Backlog {
    /// Its size in bytes.
    bytes: u64,
    /// The size of that state in bytes.
    stored: u64,
}

impl Backlog {
    /// The backlog of a ledger whose latest state is stored.
    pub(crate) const fn after(state: &State) -> Self {
        Self { bytes: 0, stored: state.size() }
    }

    /// The note with which the state's file keeps it.
    pub(crate) fn to_note(self) -> [u8; 16] {
        (u128::from(self.bytes) << 64 | u128::from(self.stored)).to_be_bytes()
    }

    /// Reads what [`Self::to_note`] wrote.
    pub(crate) fn from_note(note: &[u8]) -> Option<Self> {
        let both = u128::from_be_bytes(note.try_into().ok()?);
        Some(Self { bytes: (both >> 64) as u64, stored: both as u64 })
    }

    /// Counts bytes that the ledger has gained.
    pub(crate) const fn add(&mut self, bytes: usize) {
        self.bytes = self.bytes.saturating_add(bytes as u64);
    }

    /// Whether the member stores `state`: the backlog has `least` bytes, and as many as the last stored state. So
    /// states cost a constant share of what the ledger costs. The present size counts only if it is smaller, because
    /// a state can grow faster than its ledger.
    pub(crate) fn is_due(&self, state: &State, least: u64) -> bool {
        self.bytes >= self.stored.min(state.size()).max(least)
    }

    /// Whether `state` is small, or the backlog has half as many bytes. A few small blocks are not worth storing a
    /// large state.
    pub(crate) const fn is_worth(&self, state: &State) -> bool {
        state.size() <= SMALL_STATE || self.bytes >= state.size() / 2
    }
}

/// How many blocks lie at most between two snapshots of a state, if `blocks` lie between those of a small one.
pub(crate) fn period(blocks: u64, state: &State) -> u64 {
    blocks.max(1) * (state.size() / SNAPSHOT_BYTES + 1).next_power_of_two()
}

#[cfg(test)]
mod tests {
    use quorate_ledger::state::WriteSet;

    use super::*;

    #[test]
    fn a_state_that_outgrows_its_ledger_is_stored_at_a_bounded_cost() {
        let (mut state, mut backlog) = (State::new(), Backlog::default());
        let mut stored = Vec::new();
        for key in 0..10_000_u32 {
            let mut writes = WriteSet::new();
            writes.put("m", key.to_be_bytes(), [0; 32].as_slice()).expect("small");
            state.apply(&writes);
            backlog.add(50);
            if backlog.is_due(&state, 1_000) {
                stored.push(state.size());
                backlog = Backlog::after(&state);
            }
        }
        assert!(stored.last().is_some_and(|last| *last >= state.size() / 3), "{stored:?}");
        assert!(stored.iter().sum::<u64>() <= 2 * state.size(), "{stored:?}");
    }
}
