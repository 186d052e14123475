//! A member of a parallel chain: it follows the main group's ledger, makes the blocks of its chain, and commits their
//! outcomes to the main group.
//!
//! | module | what it does |
//! |---|---|
//! | [`block`] | a block of the chain, and how it is executed |
//! | [`chain`] | the end of the chain: keeps the blocks that the main group can still take back, with what undoes them |
//! | [`commits`] | decides which outcomes are committed next, and when |
//! | [`member`] | one turn: read the main group's ledger, execute, commit |
//! | [`rules`] | judges the writes by the rules for values |
//!
//! Like all replicas it is deterministic: its caller provides the time and the main group's ledger.

pub mod block;
pub mod chain;
pub mod commits;
mod failed;
pub mod member;
pub mod rules;

use std::fmt::Display;

use quorate_consensus::image::Image;
use quorate_crypto::hash::Digest;
use quorate_ledger::ccf::TxId;
use quorate_ledger::ids::BlockId;
use quorate_ledger::parallel::Title;
use quorate_ledger::parallel::derive::MainBlock;
use quorate_ledger::state::Maps;

pub use self::member::{ChainDriver, ChainLedger, Config, Output};
use crate::api::QueryError;
use crate::executor::parallel::{self, Commits, Founded};
use crate::limits::MAX_HEIGHTS;

/// How far the ledger of a main group goes.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Image)]
pub struct MainHeights {
    /// The last block.
    pub last: u64,
    /// The last block that can never be taken back.
    pub settled: u64,
}

/// What the main group's state has about a parallel chain.
#[derive(Clone, PartialEq, Eq, Debug, Image)]
pub struct ChainRecord {
    /// The chain's record.
    pub founded: Founded,
    /// What the members have committed for each height that was asked for.
    pub commits: Vec<Commits>,
}

/// A main group, as the members of parallel chains follow it. Each answer is from one moment.
/// Between two answers the ledger may have grown, or the group may have taken back blocks that were
/// not settled.
pub trait MainGroup {
    /// Why the main group does not answer now.
    type Error: Display;

    /// How far the main group's ledger goes.
    ///
    /// # Errors
    /// While the main group cannot be asked.
    fn ends(&self) -> Result<MainHeights, Self::Error>;

    /// The hash of a block. `None` if the ledger has no block with this id.
    ///
    /// # Errors
    /// As [`MainGroup::ends`].
    fn hash(&self, block: u64) -> Result<Option<Digest>, Self::Error>;

    /// At most `most` consecutive blocks from `first` on. Trxs that do not concern the chain may be
    /// missing in them.
    ///
    /// # Errors
    /// As [`MainGroup::ends`].
    fn blocks(&self, title: &Title, first: u64, most: usize)
    -> Result<Vec<MainBlock>, Self::Error>;

    /// The chain's record, with the commits for `count` heights from `first` on. `None` if there is
    /// no such chain.
    ///
    /// # Errors
    /// As [`MainGroup::ends`].
    fn standing(
        &self,
        title: &Title,
        first: u64,
        count: usize,
    ) -> Result<Option<ChainRecord>, Self::Error>;
}

/// The ledger of a main group of any kind at one moment. [`MainGroup::blocks`] returns at most
/// [`MAX_BLOCKS`](crate::limits::MAX_BLOCKS).
pub trait MainLedger: MainGroup<Error = QueryError> {
    /// The final state, for the functions of [`crate::executor::parallel`] that read the chains' records.
    fn state(&self) -> &dyn Maps;

    /// The transaction of a `cft` group that is this block to its chains. `None` in other groups.
    fn transaction(&self, block: BlockId) -> Option<TxId>;
}

/// A chain's record, with the commits for `count` heights from `first` on: at most [`MAX_HEIGHTS`].
pub(crate) fn standing(
    state: &dyn Maps,
    title: &Title,
    first: u64,
    count: usize,
) -> Option<ChainRecord> {
    let founded = parallel::founded(state, title)?;
    let heights = (first..).take(count.min(MAX_HEIGHTS));
    Some(ChainRecord {
        founded,
        commits: heights.map(|at| parallel::commits(state, title, at)).collect(),
    })
}

/// Changes all values that main blocks write to parallel chains. Tests and demonstrations use this
/// to make a faulty member.
pub fn falsify(blocks: &mut [MainBlock]) {
    let parts = blocks.iter_mut().flat_map(|block| &mut block.trxs).flat_map(|trx| &mut trx.parts);
    let writes = parts.filter_map(|part| part.writes.as_mut());
    writes.flat_map(|writes| &mut writes.entries).for_each(|write| write.value.push(b'?'));
}
