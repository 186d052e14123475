//! The end of a parallel chain: its state, and the blocks that the main group can still take back.

use std::collections::VecDeque;
use std::sync::Arc;

use quorate_consensus::image::Image;
use quorate_crypto::hash::Digest;
use quorate_ledger::encoding::ids::{BlockId, TrxId};
use quorate_ledger::mutants::{Mutant, mutated};
use quorate_ledger::parallel::Point;
use quorate_ledger::parallel::derive::{Derived, MainBlock, MainChange, Rules, Tip, derive};
use quorate_ledger::state::file::StateFiles;
use quorate_ledger::state::write_log::BlockWrites;
use quorate_ledger::state::{State, WriteSet};

use super::block::{Block, root, undoes};

/// A block that the main group can still take back.
#[derive(Image)]
struct UnsettledBlock {
    block: Block,
    writes: WriteSet,
    undo: WriteSet,
}

/// A parallel chain: its state, its last settled block, and the later blocks, which can still be
/// taken back.
#[derive(Image)]
pub struct Chain {
    rules: Rules,
    state: State,
    /// The last block that can never be taken back. Height 0 stands for the main block that begins
    /// the chain.
    settled: Tip,
    settled_hash: Digest,
    open: VecDeque<UnsettledBlock>,
    /// The main blocks that were read. The first one is settled. The last one is the one that the
    /// chain has reached.
    read: VecDeque<Point>,
    /// Trxs for this chain that have failed in the main group, each with its main block.
    failed: Vec<(u64, TrxId)>,
}

impl Chain {
    /// A chain without blocks, which begins after the main block `start`.
    #[must_use]
    pub fn new(rules: Rules, start: Point) -> Self {
        let hash = root(&rules.title);
        Self::after(rules, State::new(), Tip { height: 0, main: start }, hash)
    }

    /// A chain that continues after a known block, with the state after that block.
    #[must_use]
    pub fn after(rules: Rules, state: State, tip: Tip, hash: Digest) -> Self {
        let (open, read) = (VecDeque::new(), VecDeque::from([tip.main]));
        Self { rules, state, settled: tip, settled_hash: hash, open, read, failed: Vec::new() }
    }

    /// Lets the state go to one of these files when it grows.
    pub(super) fn set_files(&mut self, files: Option<Arc<dyn StateFiles>>) {
        self.state.set_files(files);
    }

    /// The state after the last block.
    #[must_use]
    pub const fn state(&self) -> &State {
        &self.state
    }

    /// The last block. Its height is 0 while the chain has none.
    #[must_use]
    pub fn tip(&self) -> Tip {
        self.open
            .back()
            .map_or(self.settled, |open| Tip { height: open.block.height, main: open.block.main })
    }

    /// The last main block that was read.
    #[must_use]
    pub fn at(&self) -> Point {
        *self.read.back().expect("there is always one")
    }

    /// The state after the last block that cannot be taken back.
    #[must_use]
    pub fn settled_state(&self) -> State {
        let mut state = self.state.clone();
        self.open.iter().rev().for_each(|open| state.apply(&open.undo));
        state
    }

    /// Keeps the state within its memory. The journal must have the last settled block.
    pub(super) fn keep_state(&mut self, note: &[u8]) {
        if !self.state.tend() {
            return;
        }
        self.open.iter().rev().for_each(|open| self.state.apply(&open.undo));
        // What a full disk refuses stays in memory. That disk also stalls the journal, so the state stops growing.
        let _ = self.state.keep(None, (BlockId(self.settled.height), self.settled_hash), note);
        self.open.iter().for_each(|open| self.state.apply(&open.writes));
    }

    /// As [`Self::keep_state`], for the last time before a stop.
    pub(super) fn stop(&mut self, note: &[u8]) {
        self.state.announce_stop();
        self.keep_state(note);
    }

    /// Makes a commit of the state due.
    pub(super) const fn demand_commit(&mut self) {
        self.state.demand_commit();
    }

    /// The height of the last block that cannot be taken back.
    #[must_use]
    pub const fn settled_height(&self) -> u64 {
        self.settled.height
    }

    /// The block at this height, if it can still be taken back.
    #[must_use]
    pub fn open_block(&self, height: u64) -> Option<&Block> {
        let place = height.checked_sub(self.settled.height + 1)?;
        self.open.get(usize::try_from(place).ok()?).map(|open| &open.block)
    }

    /// Adds the next block of the main group.
    ///
    /// # Panics
    /// If the block does not follow the last one that was read. That is a mistake of the caller.
    pub fn add(&mut self, mut block: MainBlock) {
        assert_eq!(block.previous, self.at().hash, "main blocks come in order");
        let (point, terms) = (block.point, std::mem::take(&mut block.terms));
        let failed = block.trxs.iter().filter(|trx| !trx.done && trx.concerns(&self.rules.title));
        self.failed.extend(failed.map(|trx| (point.block, trx.id)));
        let derived = derive(&self.rules, self.tip(), &MainChange::Added(block));
        self.read.push_back(point);
        let Derived::Block(draft) = derived else { return };
        let previous = self.open.back().map_or(self.settled_hash, |open| open.block.hash());
        let (block, writes) = Block::execute(&self.state, previous, draft, &terms);
        let undo = undoes(&self.state, &writes);
        self.state.apply(&writes);
        self.open.push_back(UnsettledBlock { block, writes, undo });
    }

    /// Undoes the last main block, because the main group has taken it back. Returns `false` and
    /// changes nothing if that block was settled.
    pub fn remove(&mut self) -> bool {
        if self.read.len() == 1 {
            return false;
        }
        let gone = self.read.pop_back().expect("there are two");
        self.failed.retain(|(block, _)| *block != gone.block);
        if derive(&self.rules, self.tip(), &MainChange::Removed(gone)) != Derived::Gone {
            return true;
        }
        let open = self.open.pop_back().expect("a settled block does not go");
        if !mutated(Mutant::ParUndoForgotten) {
            self.state.apply(&open.undo);
        }
        true
    }

    /// Takes the trxs for this chain that have failed in the main blocks up to `main`. No block of
    /// the chain has them.
    pub fn take_failed(&mut self, main: u64) -> Vec<TrxId> {
        let count = self.failed.partition_point(|(block, _)| *block <= main);
        self.failed.drain(..count).map(|(_, id)| id).collect()
    }

    /// Notes that the main group will not take back this block or an earlier one. Returns the
    /// blocks of the chain that are settled with it, and what each has written.
    pub fn settle(&mut self, main: u64) -> Vec<(Block, BlockWrites)> {
        while self.read.get(1).is_some_and(|next| next.block <= main) {
            self.read.pop_front();
        }
        let mut settled = Vec::new();
        while self.open.front().is_some_and(|open| open.block.main.block <= main) {
            let UnsettledBlock { block, writes, undo } = self.open.pop_front().expect("just seen");
            self.settled = Tip { height: block.height, main: block.main };
            self.settled_hash = block.hash();
            let writes = block.changes(writes, &undo);
            settled.push((block, writes));
        }
        settled
    }
}
