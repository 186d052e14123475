//! Reads which keys belong to one member.
//!
//! Each key that a member has had keeps its row in [`MEMBERS`](super::maps::MEMBERS), with the member's name, and all but
//! the present one count as removed. So a reader that knows nothing of replacements still names each signer. A member
//! that was never replaced has no row in the maps of first and present keys.

use quorate_crypto::member::MemberPublicKey;

use super::Standing;
use super::maps::PRESENT_KEYS;
use super::readers::{self, first_address};
use crate::encoding::ids::Address;
use crate::state::Maps;

/// The address of the present key of the member that has or had this address, or of its last one if it was removed.
#[must_use]
pub fn present_address(state: &dyn Maps, address: &Address) -> Address {
    let row = state.get(PRESENT_KEYS, &first_address(state, address));
    row.and_then(|row| row.first_chunk().copied()).unwrap_or(*address)
}

/// The present key of the member whose key with this address was replaced; `None` for any other address.
#[must_use]
pub fn replaced_by(state: &dyn Maps, address: &Address) -> Option<MemberPublicKey> {
    let present = Some(present_address(state, address)).filter(|present| present != address)?;
    readers::member(state, &present).map(|member| member.key)
}

/// The standing of the member that has or had this address, under its present key.
#[must_use]
pub fn present_standing(state: &dyn Maps, address: &Address) -> Option<Standing> {
    match readers::standing(state, address)? {
        Standing { removed: Some(_), .. } => {
            readers::standing(state, &present_address(state, address))
        }
        standing => Some(standing),
    }
}

/// How often the key of the member that has or had this address was replaced.
#[must_use]
pub fn replacements(state: &dyn Maps, address: &Address) -> u32 {
    let row = state.get(PRESENT_KEYS, &first_address(state, address));
    row.and_then(|row| row.last_chunk().copied()).map_or(0, u32::from_be_bytes)
}
