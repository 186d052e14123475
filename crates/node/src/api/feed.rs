//! The trxs of final blocks as text, shared by all websockets.
//!
//! Each block is written as JSON once, however many websockets follow. Writing it for each of them would take
//! processor time from the groups. The websockets share the texts, which are kept up to a limit for peers
//! that read slowly.

use std::collections::VecDeque;
use std::sync::Arc;

use axum::extract::ws::Utf8Bytes;
use parking_lot::Mutex;
use tokio::sync::broadcast::{self, error::RecvError};
use tokio::sync::{Semaphore, watch};

use super::content::ordered_json;
use crate::api::limits::MAX_FEED_BYTES;
use crate::groups::blocks::Committed;

/// The trxs of one block, one text each.
pub type Texts = Arc<[Utf8Bytes]>;

/// The texts of the latest blocks.
pub struct Feed {
    kept: Mutex<FeedBuffer>,
    /// The number of the next block; readers wait for its change.
    next: watch::Sender<u64>,
    /// Permits for writing to websockets, each held for a short time. If the node wrote to a thousand
    /// websockets at once, all other requests would wait for the last of them.
    pub turns: Semaphore,
}

#[derive(Default)]
struct FeedBuffer {
    /// Number of the first block in `blocks`.
    first: u64,
    blocks: VecDeque<Texts>,
    bytes: usize,
}

fn size(texts: &Texts) -> usize {
    texts.iter().map(|text| text.len()).sum()
}

impl FeedBuffer {
    fn push(&mut self, texts: Texts) {
        self.bytes += size(&texts);
        self.blocks.push_back(texts);
        while self.bytes > MAX_FEED_BYTES && self.blocks.len() > 1 {
            self.drop_first();
        }
    }

    fn drop_first(&mut self) {
        if let Some(texts) = self.blocks.pop_front() {
            self.bytes -= size(&texts);
            self.first += 1;
        }
    }

    fn end(&self) -> u64 {
        self.first + self.blocks.len() as u64
    }

    /// Makes every reader report [`Missed`].
    fn gap(&mut self) {
        *self = Self { first: self.end() + 1, ..Self::default() };
    }
}

/// The reader has missed blocks: they are no longer kept, or were never written as JSON.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Missed;

impl Feed {
    /// An empty feed.
    pub fn new() -> Self {
        let threads = std::thread::available_parallelism().map_or(1, usize::from);
        Self {
            kept: Mutex::default(),
            next: watch::Sender::new(0),
            turns: Semaphore::new(threads.div_ceil(2)),
        }
    }

    /// Writes the blocks of a channel until it ends.
    pub async fn follow(&self, mut blocks: broadcast::Receiver<Committed>) {
        loop {
            match blocks.recv().await {
                Ok(committed) if self.next.receiver_count() > 0 => {
                    // Converting a large block takes some milliseconds, which would delay other requests.
                    let texts = tokio::task::spawn_blocking(move || texts(&committed)).await;
                    self.add(texts.ok().flatten());
                }
                Ok(_) => {}
                Err(RecvError::Lagged(_)) => self.add(None),
                Err(RecvError::Closed) => return,
            }
        }
    }

    /// Adds the trxs of a block; `None` if they are lost.
    fn add(&self, texts: Option<Texts>) {
        let mut kept = self.kept.lock();
        match texts {
            Some(texts) => kept.push(texts),
            None => kept.gap(),
        }
        let next = kept.end();
        drop(kept);
        self.next.send_replace(next);
    }

    /// A reader that begins with the next block.
    pub fn reader(self: &Arc<Self>) -> FeedCursor {
        let changed = self.next.subscribe();
        let next = self.kept.lock().end();
        FeedCursor { feed: Arc::clone(self), next, changed }
    }
}

fn texts(committed: &Committed) -> Option<Texts> {
    let trxs = committed.block.trxs.iter().enumerate();
    let result = |place: usize| committed.block.results.get(place).copied();
    trxs.map(|(place, trx)| Some(ordered_json(trx, result(place)).ok()?.to_string().into()))
        .collect()
}

/// A place in a [`Feed`].
pub struct FeedCursor {
    feed: Arc<Feed>,
    next: u64,
    changed: watch::Receiver<u64>,
}

impl FeedCursor {
    /// Waits for the trxs of the next block. Cancelling the future loses none.
    ///
    /// # Errors
    /// [`Missed`] if this reader was so slow that the texts are no longer kept.
    pub async fn next(&mut self) -> Result<Texts, Missed> {
        loop {
            {
                let kept = self.feed.kept.lock();
                let place = self.next.checked_sub(kept.first).ok_or(Missed)?;
                if let Some(texts) = kept.blocks.get(place as usize) {
                    self.next += 1;
                    return Ok(Arc::clone(texts));
                }
            }
            // The sender lives in the feed, which this reader holds.
            let _ = self.changed.changed().await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn block(text: &str) -> Option<Texts> {
        Some(Arc::from([Utf8Bytes::from(text.to_owned())]))
    }

    #[tokio::test]
    async fn readers_get_every_block_once_and_hear_of_what_they_missed() {
        let feed = Arc::new(Feed::new());
        feed.add(block("before"));
        let (mut quick, mut slow) = (feed.reader(), feed.reader());
        for text in ["a", "b"] {
            feed.add(block(text));
            assert_eq!(quick.next().await.expect("it is there")[0].as_str(), text);
        }
        let first = slow.next().await.expect("it is there");
        assert!(Arc::ptr_eq(&first, &feed.kept.lock().blocks[1]), "there is one copy for all");
        let large = "x".repeat(MAX_FEED_BYTES);
        feed.add(block(&large));
        assert_eq!(slow.next().await, Err(Missed));
        assert_eq!(quick.next().await.expect("the newest is always kept")[0].len(), MAX_FEED_BYTES);
        feed.add(None);
        assert_eq!(quick.next().await, Err(Missed));
        let mut late = feed.reader();
        feed.add(block("after"));
        assert_eq!(late.next().await.expect("it is there")[0].as_str(), "after");
    }
}
