//! Collects a page of a map from keys that come in any order, in bounded memory.

use std::collections::BTreeMap;

use quorate_ledger::chain::map_write::Version;
use quorate_ledger::state::Value;
use quorate_replica::kv::limits::MAX_RESULTS;

use crate::limits::MAX_PAST_CANDIDATES;

/// Which keys of a map a reader wants.
#[derive(Clone, Debug)]
pub enum Keys {
    /// This one.
    One(Vec<u8>),
    /// The first ones of a range.
    Range {
        /// The first key.
        from: Vec<u8>,
        /// The key after the last one; `None` for the end of the map.
        to: Option<Vec<u8>>,
        /// Most keys with a value, at least 1.
        limit: usize,
    },
}

impl Keys {
    pub(super) fn first(&self) -> &[u8] {
        let (Self::One(key) | Self::Range { from: key, .. }) = self;
        key
    }

    pub(super) const fn limit(&self) -> usize {
        if let Self::Range { limit, .. } = self { *limit } else { 1 }
    }
}

/// A value as the ledger stores it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Row {
    /// The value.
    pub value: Value,
    /// Its version, if the node knows one.
    pub version: Option<Version>,
}

/// All keys with a value from the first one asked for up to `next`.
#[derive(Debug, PartialEq, Eq)]
pub struct Page {
    /// In the order of their keys.
    pub rows: Vec<(Vec<u8>, Row)>,
    /// The first key of the next page; `None` if the range ends here.
    pub next: Option<Vec<u8>>,
}

/// What is known of the keys in a range. When that grows too large, the range ends earlier.
pub(super) struct Window {
    from: Vec<u8>,
    to: Option<Vec<u8>>,
    is_cut: bool,
    found: BTreeMap<Vec<u8>, Option<Row>>,
    bytes: usize,
}

fn size(row: Option<&Row>) -> usize {
    row.map_or(0, |row| row.value.len())
}

impl Window {
    pub fn of(keys: &Keys) -> Self {
        let to = match keys {
            Keys::One(key) => Some([key, &[0][..]].concat()),
            Keys::Range { to, .. } => to.clone(),
        };
        Self { from: keys.first().to_vec(), to, is_cut: false, found: BTreeMap::new(), bytes: 0 }
    }

    fn ends_after(&self, key: &[u8]) -> bool {
        self.to.as_deref().is_none_or(|to| key < to)
    }

    /// Whether the key is in the range, and nothing is known of it.
    pub fn lacks(&self, key: &[u8]) -> bool {
        *key >= *self.from && self.ends_after(key) && !self.found.contains_key(key)
    }

    /// Notes what a key has, if the window [lacks](Self::lacks) it.
    pub fn put(&mut self, key: &[u8], row: Option<Row>) {
        if !self.lacks(key) {
            return;
        }
        self.bytes += size(row.as_ref());
        self.found.insert(key.to_vec(), row);
        while self.found.len() > MAX_PAST_CANDIDATES
            || (self.bytes > MAX_RESULTS && self.found.len() > 1)
        {
            let Some((key, row)) = self.found.pop_last() else { return };
            self.bytes -= size(row.as_ref());
            (self.to, self.is_cut) = (Some(key), true);
        }
    }

    /// Puts ascending keys, up to the end of the range.
    pub fn fill(
        &mut self,
        keys: impl Iterator<Item = impl AsRef<[u8]>>,
        row: impl Fn(&[u8]) -> Option<Row>,
    ) {
        for key in keys {
            let key = key.as_ref();
            if !self.ends_after(key) {
                return;
            }
            self.put(key, row(key));
        }
    }

    pub fn keys(&self) -> Vec<Vec<u8>> {
        self.found.keys().cloned().collect()
    }

    /// Ends the range before one of its keys.
    pub fn cut(&mut self, key: Vec<u8>) {
        self.bytes -=
            self.found.split_off(&key).values().map(|row| size(row.as_ref())).sum::<usize>();
        (self.to, self.is_cut) = (Some(key), true);
    }

    /// The same range, of which nothing is known.
    pub fn emptied(self) -> Self {
        Self { found: BTreeMap::new(), bytes: 0, ..self }
    }

    pub fn into_page(self, limit: usize) -> Page {
        let mut rows = self.found.into_iter().filter_map(|(key, row)| Some((key, row?)));
        let first = rows.by_ref().take(limit).collect();
        Page {
            rows: first,
            next: rows.next().map(|(key, _)| key).or(self.to.filter(|_| self.is_cut)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Pages through a map whose keys come last first.
    fn pages(count: usize, row: impl Fn(usize) -> Option<Row>, limit: usize) -> Vec<Vec<usize>> {
        let (mut pages, mut from) = (Vec::new(), Some(Vec::new()));
        while let Some(first) = from {
            let mut window = Window::of(&Keys::Range { from: first, to: None, limit });
            (0..count).rev().for_each(|key| window.put(&key.to_be_bytes(), row(key)));
            let Page { rows, next } = window.into_page(limit);
            pages.push(
                rows.into_iter().map(|it| usize::from_be_bytes(it.0.try_into().unwrap())).collect(),
            );
            from = next;
        }
        pages
    }

    #[test]
    fn pages_leave_out_no_key_whichever_limit_ends_them() {
        let of = |bytes: usize| Some(Row { value: vec![0; bytes].into(), version: None });
        assert_eq!(pages(5, |key| of(1).filter(|_| key != 2), 2), [[0, 1], [3, 4]]);
        assert_eq!(pages(3, |_| of(MAX_RESULTS / 2), 9), [vec![0, 1], vec![2]]);
        let last = MAX_PAST_CANDIDATES;
        assert_eq!(pages(last + 1, |key| of(1).filter(|_| key == last), 9), [vec![], vec![last]]);
    }
}
