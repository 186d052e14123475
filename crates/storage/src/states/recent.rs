//! The rows that were last read from a file. A row takes less memory here than the pages that lead to it take in redb.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;

use quorate_ledger::state::Value;

/// Bytes of memory that a row takes beyond its key and value.
const OVERHEAD: usize = 128;

/// Rows of the latest commit that has been read. The oldest leave first.
#[derive(Default)]
pub(super) struct RecentRows {
    commit: u64,
    rows: HashMap<Arc<[u8]>, Option<Value>>,
    order: VecDeque<(Arc<[u8]>, usize)>,
    bytes: usize,
}

impl std::fmt::Debug for RecentRows {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} rows", self.rows.len())
    }
}

impl RecentRows {
    /// What this commit has for a key, if that is known.
    pub(super) fn get(&self, commit: u64, key: &[u8]) -> Option<Option<Value>> {
        self.rows.get(key).filter(|_| commit == self.commit).cloned()
    }

    /// Notes what a commit has for a key, and keeps at most `room` bytes.
    pub(super) fn insert(&mut self, commit: u64, key: &[u8], value: Option<Value>, room: usize) {
        if commit < self.commit {
            return;
        }
        if commit > self.commit {
            *self = Self { commit, ..Self::default() };
        }
        let bytes = OVERHEAD + key.len() + value.as_ref().map_or(0, |value| value.len());
        let key: Arc<[u8]> = key.into();
        self.rows.insert(Arc::clone(&key), value);
        self.order.push_back((key, bytes));
        self.bytes += bytes;
        while self.bytes > room
            && let Some((oldest, bytes)) = self.order.pop_front()
        {
            self.rows.remove(&oldest);
            self.bytes -= bytes;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_commit_gets_the_row_of_another_and_the_oldest_rows_leave() {
        let (mut recent, value) = (RecentRows::default(), Some(Value::from([7])));
        recent.insert(1, b"a", None, 300);
        recent.insert(2, b"b", value.clone(), 300);
        recent.insert(1, b"b", None, 300);
        let found = [recent.get(2, b"a"), recent.get(1, b"b"), recent.get(2, b"b")];
        assert_eq!(found, [None, None, Some(value)]);
        recent.insert(2, b"c", None, 300);
        recent.insert(2, b"d", None, 300);
        assert_eq!([recent.get(2, b"b"), recent.get(2, b"c")], [None, Some(None)]);
    }
}
