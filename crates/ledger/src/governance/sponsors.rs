//! Reads firms and their applications, with work that does not grow with the number of applications.
//!
//! A *firm* is a member that is no application. [`NAMES`] has the applications of a firm right behind it.

pub use super::leaving::Leaving;
use super::maps::{NAMES, SPONSORS};
use super::{Member, Name, readers};
use crate::encoding::ids::Address;
use crate::state::{Key, Maps};

/// The addresses of all firms, also of removed ones, ascending.
#[must_use]
pub fn firm_addresses(state: &dyn Maps) -> Vec<Address> {
    let (mut addresses, mut rows) = (Vec::new(), state.range(NAMES, &[]));
    while let Some((skeleton, address)) = rows.next() {
        match skeleton.iter().position(|byte| *byte == b'/') {
            Some(at) => rows = state.range(NAMES, &[&skeleton[..at], &[b'/' + 1]].concat()),
            None => addresses.extend(address.first_chunk::<20>()),
        }
    }
    addresses.sort_unstable();
    addresses
}

/// All firms by address, also removed ones.
pub fn firms(state: &dyn Maps) -> impl Iterator<Item = Member> {
    firm_addresses(state).into_iter().filter_map(|address| readers::member(state, &address))
}

/// The applications of the firm with this skeleton, also removed ones, whose keys in [`NAMES`] follow `after`. Each
/// comes with that key.
pub fn applications_after<'a>(
    state: &'a dyn Maps,
    sponsor: &[u8],
    after: &[u8],
) -> impl Iterator<Item = (Key, Address)> + use<'a> {
    let prefix = [sponsor, b"/"].concat();
    let rows = state.range(NAMES, prefix.as_slice().max(&[after, &[0]].concat()));
    let own = rows.take_while(move |(key, _)| key.starts_with(&prefix));
    own.filter_map(|(key, address)| Some((key, *address.first_chunk()?)))
}

/// How many applications a firm has, with the removed ones.
#[must_use]
pub fn application_count(state: &dyn Maps, sponsor: &Name) -> u64 {
    let skeleton = sponsor.skeleton();
    let stored =
        state.get(SPONSORS, skeleton.as_bytes()).and_then(|row| row.first_chunk().copied());
    // A firm without a row has registered none since revision 0, which allows few.
    let counted = || applications_after(state, skeleton.as_bytes(), &[]).count() as u64;
    stored.map_or_else(counted, u64::from_be_bytes)
}

/// The addresses of the applications of the sponsor with this name, also of removed ones.
#[must_use]
pub fn applications(state: &dyn Maps, sponsor: &Name) -> Vec<Address> {
    let own = applications_after(state, sponsor.skeleton().as_bytes(), &[]);
    own.map(|(_, address)| address).collect()
}
