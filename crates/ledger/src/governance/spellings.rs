//! Lays the spelling of a name over the plain form that a member's row has.

use super::maps::{MEMBERS, SPELLINGS};
use super::{Name, Standing, leaving};
use crate::encoding::ids::Address;
use crate::state::Maps;

/// The key in [`NAMES`](super::maps::NAMES) and [`SPELLINGS`] of a member with this name and sponsor.
fn skeleton(state: &dyn Maps, name: &Name, sponsor: Option<Address>) -> Option<String> {
    Some(match sponsor {
        Some(sponsor) => name.skeleton_under(&leaving::plain_name(state, &sponsor)?),
        None => name.skeleton(),
    })
}

/// The key in [`SPELLINGS`] of the member with this address. `state` needs only its row, and that of its sponsor.
#[must_use]
pub fn key(state: &dyn Maps, address: &Address) -> Option<String> {
    let (standing, name) = Standing::of(&state.get(MEMBERS, address)?).ok()?;
    skeleton(state, &name, standing.sponsor)
}

/// How the member spells the name that its row has.
pub(super) fn spelled(state: &dyn Maps, plain: Name, sponsor: Option<Address>) -> Name {
    let spelling = || {
        // Rules ask for the name of each trx's sender, and many groups have only plain names.
        state.has_rows(SPELLINGS).then_some(())?;
        let row = state.get(SPELLINGS, skeleton(state, &plain, sponsor)?.as_bytes())?;
        std::str::from_utf8(&row).ok()?.parse().ok()
    };
    spelling().unwrap_or(plain)
}
