//! The removal of a sponsor, which holds for its applications before their own rows have it.

use super::maps::{LEAVING, MEMBERS};
use super::{Name, Standing};
use crate::encoding::ids::{Address, BlockId};
use crate::state::Maps;

/// The name in the row of an application's sponsor.
pub(super) fn plain_name(state: &dyn Maps, sponsor: &Address) -> Option<Name> {
    Some(Standing::of(&state.get(MEMBERS, sponsor)?).ok()?.1)
}

/// A removed firm whose removal the following blocks still copy into the rows of its applications.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Leaving {
    /// The block that has removed it.
    pub block: BlockId,
    /// The key in [`NAMES`](super::maps::NAMES) of the last application whose row has the removal; empty for none.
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
    state.has_rows(LEAVING).then_some(())?;
    let row = state.get(LEAVING, plain_name(state, &sponsor)?.skeleton().as_bytes())?;
    Some(Leaving::of(&row)?.block)
}
