//! Hands each new block, as the replica has it in memory, to the tasks that follow the head.
//!
//! A [`BlockFeed`] only saves its task the reading and decoding. It may lack any block, and the task then reads the
//! ledger. A block stays in memory until all feeds have passed it, so an idle group keeps none.

use std::collections::VecDeque;
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use quorate_ledger::chain::block::Block;
use quorate_ledger::chain::certificate::Certificate;
use quorate_ledger::encoding::codec::Canonical as _;
use quorate_ledger::encoding::ids::BlockId;
use quorate_ledger::state::write_log::BlockWrites;
use tokio::time::Instant;

use super::{BlockWorker, Group};
use crate::limits::MAX_FEED_BYTES;

/// About how many bytes of memory a block takes beside its trxs and writes.
const PER_BLOCK: usize = 2048;
/// The same for a trx beside its data.
const PER_TRX: usize = 512;
/// The same for a write beside its encoding.
const PER_WRITE: usize = 256;
/// How long a feed waits for the end of the turn that has given it a block.
const END_OF_TURN: Duration = Duration::from_secs(1);

/// A final block with what it has written.
#[derive(Clone)]
pub(crate) struct FedBlock {
    pub block: Arc<Block>,
    pub certificate: Arc<Certificate>,
    pub writes: Arc<BlockWrites>,
}

/// About how many bytes of memory a decoded block takes.
pub(crate) fn decoded_size(block: &Block, writes: Option<&BlockWrites>) -> usize {
    let trxs: usize = block.trxs.iter().map(|trx| PER_TRX + trx.data.len()).sum();
    let written = writes.map_or(0, |all| {
        all.expected_bytes() + PER_WRITE * all.writes.len().max(all.writes.records().len())
    });
    PER_BLOCK + trxs + written
}

/// The blocks that wait for one task, oldest first, each with its id and size.
struct Queue<T> {
    blocks: VecDeque<(BlockId, usize, T)>,
    bytes: usize,
}

impl<T> Queue<T> {
    const fn new() -> Self {
        Self { blocks: VecDeque::new(), bytes: 0 }
    }

    /// The oldest blocks make room. The newest stays whatever its size, because a read of it would take more memory.
    fn push(&mut self, id: BlockId, size: usize, block: T) {
        while self.bytes + size > MAX_FEED_BYTES && self.pop().is_some() {}
        self.bytes += size;
        self.blocks.push_back((id, size, block));
    }

    fn pop(&mut self) -> Option<(BlockId, T)> {
        let (id, size, block) = self.blocks.pop_front()?;
        self.bytes -= size;
        Some((id, block))
    }

    /// Removes the blocks up to `last`. The caller frees them after it has released the lock.
    fn remove_up_to(&mut self, last: BlockId) -> Vec<(BlockId, T)> {
        let count = self.blocks.partition_point(|(id, ..)| *id <= last);
        std::iter::from_fn(|| self.pop()).take(count).collect()
    }
}

type SharedQueue = Mutex<Queue<FedBlock>>;

/// The open feeds of a group.
#[derive(Default)]
pub(super) struct Feeds(Mutex<Vec<Weak<SharedQueue>>>);

impl BlockWorker {
    /// Gives a block that has just become final to all feeds.
    pub(super) fn feed(&self, new: &FedBlock) {
        let mut feeds = self.port.feeds.0.lock();
        feeds.retain(|queue| queue.strong_count() > 0);
        // A read of the ledger would fail, too, while the node holds it back or lacks a key.
        if feeds.is_empty() || self.port.holds_back() || self.driver.ledger().key_ring().is_err() {
            return;
        }
        let size = decoded_size(&new.block, Some(&new.writes));
        for queue in feeds.iter().filter_map(Weak::upgrade) {
            queue.lock().push(new.block.header.id, size, new.clone());
        }
    }
}

/// The new blocks of a group, for one task.
pub(crate) struct BlockFeed {
    group: Arc<Group>,
    queue: Arc<SharedQueue>,
}

impl BlockFeed {
    /// Gets the blocks that become final from now on.
    pub(crate) fn open(group: &Arc<Group>) -> Self {
        let queue = Arc::new(Mutex::new(Queue::new()));
        let mut feeds = group.port.feeds.0.lock();
        feeds.retain(|queue| queue.strong_count() > 0);
        feeds.push(Arc::downgrade(&queue));
        Self { group: Arc::clone(group), queue }
    }

    /// Takes a block if the feed has it, and drops the earlier ones. The group has published the block by then, so a
    /// client that learns of it reads nothing older afterwards.
    pub(crate) async fn take(&self, id: BlockId) -> Option<FedBlock> {
        let mut removed = self.queue.lock().remove_up_to(id);
        let (_, block) = removed.pop().filter(|(last, _)| *last == id)?;
        let is_published = self.group.reaches(id, Instant::now() + END_OF_TURN).await;
        (is_published && self.group.reach_anchor().await.is_ok()).then_some(block)
    }

    /// Drops the blocks up to `last`.
    pub(crate) fn pass(&self, last: BlockId) {
        let removed = self.queue.lock().remove_up_to(last);
        drop(removed);
    }

    /// Whether feed or ledger has a block after `last`.
    pub(crate) fn has_after(&self, last: BlockId) -> bool {
        let is_fed = self.queue.lock().blocks.back().is_some_and(|(id, ..)| *id > last);
        is_fed || self.group.live().status.head > last
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn removed(queue: &mut Queue<()>, last: u64) -> Vec<u64> {
        queue.remove_up_to(BlockId(last)).into_iter().map(|(id, ())| id.0).collect()
    }

    #[test]
    fn a_task_that_lags_loses_the_oldest_blocks_and_gets_the_rest_once() {
        let mut queue = Queue::new();
        for id in 1..=10 {
            queue.push(BlockId(id), MAX_FEED_BYTES / 4, ());
            assert!(queue.bytes <= MAX_FEED_BYTES);
        }
        assert!(removed(&mut queue, 6).is_empty());
        assert_eq!(removed(&mut queue, 8), [7, 8]);
        assert_eq!(removed(&mut queue, 20), [9, 10]);
        assert_eq!(queue.bytes, 0);
    }

    #[test]
    fn a_block_beyond_the_limit_waits_alone() {
        let mut queue = Queue::new();
        queue.push(BlockId(1), 1, ());
        queue.push(BlockId(2), MAX_FEED_BYTES + 1, ());
        assert_eq!(removed(&mut queue, 2), [2]);
    }
}
