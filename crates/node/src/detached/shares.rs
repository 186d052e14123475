//! Permits of which each party has its own, so that a slow party makes no other wait.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::Semaphore;

/// A semaphore for each key. It exists only while a task holds or awaits one of its permits.
pub struct Shares<K> {
    permits: usize,
    in_use: Mutex<BTreeMap<K, Arc<Semaphore>>>,
}

impl<K: Ord> Shares<K> {
    /// Gives each key so many permits.
    pub const fn new(permits: usize) -> Self {
        Self { permits, in_use: Mutex::new(BTreeMap::new()) }
    }

    pub fn of(&self, key: K) -> Arc<Semaphore> {
        let mut in_use = self.in_use.lock();
        in_use.retain(|_, share| Arc::strong_count(share) > 1);
        Arc::clone(in_use.entry(key).or_insert_with(|| Semaphore::new(self.permits).into()))
    }
}

#[cfg(test)]
mod tests {
    use super::Shares;

    #[test]
    fn a_key_uses_up_only_its_own_permits_and_leaves_nothing_behind() {
        let shares = Shares::new(1);
        let held = shares.of("slow").try_acquire_owned().expect("a permit");
        assert!(shares.of("other").try_acquire_owned().is_ok());
        assert!(shares.of("slow").try_acquire_owned().is_err());
        drop(held);
        assert!(shares.of("third").try_acquire_owned().is_ok());
        assert_eq!(shares.in_use.lock().len(), 1);
    }
}
