//! Shares one bound of memory among the states of all groups.
//!
//! One half is split evenly, so that no group starves. The other half goes to those that take it first.

use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, OnceLock};
use std::time::Instant;

/// Most bytes of [`CacheShare::read_cache`]. The operating system caches the rest of the file.
const MOST_READ_CACHE: u64 = 64 << 20;

/// The memory for the states of all groups, and the time for their last commits.
#[derive(Debug)]
pub struct Cache {
    bytes: u64,
    groups: AtomicU64,
    /// The sum of what groups use beyond their even share.
    excess: AtomicU64,
    deadline: OnceLock<Instant>,
}

impl Cache {
    /// A cache of this many bytes.
    #[must_use]
    pub fn new(bytes: u64) -> Arc<Self> {
        Arc::new(Self { bytes, groups: 0.into(), excess: 0.into(), deadline: OnceLock::new() })
    }

    /// Its size in bytes.
    #[must_use]
    pub const fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Lets the groups that stop from now on commit their states until `deadline`. A group that stops earlier commits
    /// nothing, because the node is leaving it or lacks memory.
    pub fn stop_by(&self, deadline: Instant) {
        self.deadline.get_or_init(|| deadline);
    }

    pub(super) fn share(self: &Arc<Self>) -> CacheShare {
        self.groups.fetch_add(1, Relaxed);
        CacheShare { cache: Arc::clone(self), excess: 0.into() }
    }
}

/// The part of one group.
#[derive(Debug)]
pub(super) struct CacheShare {
    cache: Arc<Cache>,
    excess: AtomicU64,
}

impl CacheShare {
    /// Half of what rows and trees may take. An eighth of the cache is left for [`Self::read_cache`].
    fn half(&self) -> u64 {
        self.cache.bytes / 16 * 7
    }

    fn even(&self) -> u64 {
        self.half() / self.cache.groups.load(Relaxed)
    }

    pub(super) fn deadline(&self) -> Option<Instant> {
        self.cache.deadline.get().copied()
    }

    pub(super) fn allowance(&self) -> u64 {
        let others = self.cache.excess.load(Relaxed).saturating_sub(self.excess.load(Relaxed));
        self.even() + self.half().saturating_sub(others)
    }

    pub(super) fn set_used(&self, bytes: u64) {
        let excess = bytes.saturating_sub(self.even());
        self.cache.excess.fetch_add(excess, Relaxed);
        self.cache.excess.fetch_sub(self.excess.swap(excess, Relaxed), Relaxed);
    }

    /// The bytes of pages that redb may keep for a file. Its recently read rows may take as many.
    pub(super) fn read_cache(&self) -> usize {
        (self.cache.bytes / 16 / self.cache.groups.load(Relaxed)).min(MOST_READ_CACHE) as usize
    }
}

impl Drop for CacheShare {
    fn drop(&mut self) {
        self.set_used(0);
        self.cache.groups.fetch_sub(1, Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn groups_that_take_all_they_may_stay_within_the_cache_and_none_starves() {
        let cache = Cache::new(1600);
        let shares = [cache.share(), cache.share()];
        let taken = shares.each_ref().map(|share| {
            share.set_used(share.allowance());
            share.allowance()
        });
        assert_eq!(taken, [1050, 350]);
        let [first, second] = shares;
        drop(first);
        assert_eq!(second.allowance(), 1400);
    }
}
