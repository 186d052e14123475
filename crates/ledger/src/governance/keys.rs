//! What the state says about the generations of the group's key: which there are, who is known to hold the newest,
//! and whether that lets it come into force.
//!
//! Only a member can tell whether its wrap is good. If no correct producer held the key in force, the member that has
//! drawn it could stop the group for ever, and the owners could not even order another key.

mod wrapped;

use std::collections::BTreeSet;

use quorate_crypto::hash::Digest;
use quorate_crypto::member::MemberPublicKey;

pub use self::wrapped::{WrapError, next_key};
use super::maps::{self, GENERATIONS, KEYS};
use super::readers;
use crate::chain::generation::Generation;
use crate::chain::keyring::KeyRing;
use crate::encoding::ids::{Address, BlockId};
use crate::state::Maps;

/// The key in [`maps::GROUP`] of the [`holders`].
pub const HOLDERS: &[u8] = b"holders";

impl KeyRing {
    /// Learns the generations of a certified state, and takes those that are wrapped for its member.
    pub fn follow(&mut self, state: &dyn Maps) {
        let commitments = state.range(KEYS, &[]).filter_map(|(key, value)| {
            Some((Generation::split(&key)?.0, Digest(*value.first_chunk()?)))
        });
        let newest = Generation(readers::newest_generation(state));
        self.learn((first_blocks(state).collect(), newest), commitments, |generation, member| {
            readers::wrapped_key(state, generation.0)?.open(generation, member).ok()
        });
    }
}

/// The generations after 0 that have come into force, each with its first block.
fn first_blocks(state: &dyn Maps) -> impl Iterator<Item = (Generation, BlockId)> {
    state.range(GENERATIONS, &[]).filter_map(|(key, block)| {
        Some((Generation::split(&key)?.0, BlockId(u64::from_be_bytes(*block.first_chunk()?))))
    })
}

/// The members that have approved the newest generation, or have said since that they hold it.
#[must_use]
pub fn holders(state: &dyn Maps) -> BTreeSet<Address> {
    let addresses = state.get(maps::GROUP, HOLDERS).unwrap_or_default();
    addresses.as_chunks().0.iter().copied().collect()
}

/// The producers that keep the newest generation from coming into force in their view; none if it can.
///
/// Those that are no members cannot get the key. Of the others `f + 1` must hold it, so that a correct one passes it on.
/// In a view of two or three that takes two, because the owners can take such a view over from one that fails.
#[must_use]
pub fn awaited(state: &dyn Maps, producers: &[MemberPublicKey]) -> Vec<MemberPublicKey> {
    let gets_keys = |key: &MemberPublicKey| {
        let standing = readers::standing(state, &key.address());
        standing.is_some_and(|it| it.removed.is_none() && it.sponsor.is_none())
    };
    let (holders, all) = (holders(state), producers.len());
    let holds = |key: &MemberPublicKey| gets_keys(key) && holders.contains(&key.address());
    let needed = (all.saturating_sub(1) / 3 + 1).max(all.min(2));
    let are_enough = producers.iter().filter(|key| holds(key)).count() >= needed;
    let is_awaited = |key: &MemberPublicKey| if are_enough { !gets_keys(key) } else { !holds(key) };
    producers.iter().copied().filter(is_awaited).collect()
}

/// The newest generation, if it is not in force.
#[must_use]
pub fn waiting_generation(state: &dyn Maps) -> Option<u32> {
    Some(readers::newest_generation(state)).filter(|newest| *newest > readers::generation(state))
}

#[cfg(test)]
mod tests;
