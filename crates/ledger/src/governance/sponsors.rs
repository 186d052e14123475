//! Reads firms and their applications, with work that does not grow with the number of applications.
//!
//! A *firm* is a member that is no application. [`NAMES`] has the applications of a firm right behind it.

use super::maps::{LEAVING, MEMBERS, NAMES, SPONSORS};
use super::{Member, Name, Standing, readers};
use crate::encoding::ids::{Address, BlockId};
use crate::state::{Key, Maps};

/// The name in the row of an application's sponsor.
pub(super) fn plain_name(state: &dyn Maps, sponsor: &Address) -> Option<Name> {
    Some(Standing::of(&state.get(MEMBERS, sponsor)?).ok()?.1)
}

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

/// A removed firm whose removal the following blocks still copy into the rows of its applications.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Leaving {
    /// The block that has removed it.
    pub block: BlockId,
    /// The key in [`NAMES`] of the last application whose row has the removal; empty for none.
    pub done: Vec<u8>,
}

impl Leaving {
    /// Reads a value of [`LEAVING`].
    #[must_use]
    pub fn of(value: &[u8]) -> Option<Self> {
        let (block, done) = value.split_first_chunk()?;
        Some(Self { block: BlockId(u64::from_be_bytes(*block)), done: done.to_vec() })
    }

    /// Its value in [`LEAVING`].
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        [&self.block.0.to_be_bytes()[..], &self.done].concat()
    }

    /// An application's row in [`MEMBERS`] with this removal; `None` if the row has one.
    #[must_use]
    pub fn mark(&self, row: &[u8]) -> Option<Vec<u8>> {
        let (rest, removed) = row.split_last_chunk::<8>()?;
        (*removed == [0; 8]).then(|| [rest, &self.block.0.to_be_bytes()].concat())
    }
}

/// The block that has removed an application's sponsor, while the application's row may lack it.
pub(super) fn removal(state: &dyn Maps, sponsor: Option<Address>) -> Option<BlockId> {
    let sponsor = sponsor?;
    // Each trx of an application asks, and the map is nearly always empty.
    state.range(LEAVING, &[]).next()?;
    let row = state.get(LEAVING, plain_name(state, &sponsor)?.skeleton().as_bytes())?;
    Some(Leaving::of(&row)?.block)
}
