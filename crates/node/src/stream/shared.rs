//! A decoded entry that many streams use, with what each of them would otherwise compute again.

use std::sync::{Arc, OnceLock};

use quorate_client::stream::changes::Change;
use quorate_client::stream::{EventKind, Filter, Offset};
use quorate_crypto::hash::Digest;
use quorate_ledger::state::{Key, MapName, Value, WriteSet};
use quorate_p2p::budget::{ByteBudget, Purpose, Share};

use super::FinalEntry;
use crate::groups::blocks::decoded_size;

/// About how many bytes of memory an entry takes beside its contents.
const PER_ENTRY: usize = 1024;
/// The same for one write, with its place in [`SharedEntry::rows`].
const PER_WRITE: usize = 256;

type Row = (MapName, Key, Option<Value>);

/// A final entry. It counts against the node's budget until the last stream has dropped it.
pub struct SharedEntry {
    /// The entry as the ledger has it.
    pub entry: FinalEntry,
    posts: u32,
    hash: OnceLock<Digest>,
    /// The writes in the order of their events, which is that of maps and keys.
    rows: OnceLock<Vec<Row>>,
    share: Share,
}

/// About how many bytes of memory an entry takes. A transaction exists both encoded and decoded.
fn size_of_entry(entry: &FinalEntry) -> usize {
    let writes = entry.writes().into_iter().flat_map(WriteSet::iter);
    let contents = match entry {
        FinalEntry::Block { block, writes, .. } => decoded_size(block, writes.as_deref()),
        FinalEntry::Derived { .. } => {
            writes.map(|(_, key, value)| 3 * (key.len() + value.map_or(0, |v| v.len()))).sum()
        }
        FinalEntry::Transaction { bytes, before, .. } => {
            2 * bytes.len() + before.iter().map(|before| before.size()).sum::<usize>()
        }
    };
    PER_ENTRY + PER_WRITE * entry.writes().map_or(0, WriteSet::len) + contents
}

impl SharedEntry {
    /// Counts an entry that the node has read.
    pub fn new(entry: FinalEntry, budget: &ByteBudget) -> Arc<Self> {
        let share = budget.forced(Purpose::Answers, size_of_entry(&entry));
        let posts = entry.posts();
        Arc::new(Self { entry, posts, hash: OnceLock::new(), rows: OnceLock::new(), share })
    }

    /// See [`FinalEntry::number`].
    pub fn number(&self) -> u64 {
        self.entry.number()
    }

    /// See [`FinalEntry::hash`].
    pub fn hash(&self) -> Digest {
        *self.hash.get_or_init(|| self.entry.hash())
    }

    /// Whether it has posts.
    pub const fn has_posts(&self) -> bool {
        self.posts > 0
    }

    /// About how many bytes of memory it takes.
    pub const fn size(&self) -> usize {
        self.share.bytes()
    }

    /// The changes after `from`. It looks only at the writes that the filter names.
    pub fn changes(&self, filter: &Filter, from: Offset) -> Vec<Change> {
        if !filter.wants(EventKind::Write) {
            return Vec::new();
        }
        let rows = self.rows.get_or_init(|| {
            let writes = self.entry.writes().into_iter().flat_map(WriteSet::iter);
            writes.map(|(map, key, value)| (map.into(), key.into(), value.cloned())).collect()
        });
        let named = places(rows, filter).into_iter().map(|place| {
            let (map, key, value) = &rows[place];
            (place, (map.as_str(), &**key, value.as_ref()))
        });
        self.entry.changes(self.posts, named, filter, from)
    }
}

/// The places of the rows that a filter wants, found by a binary search in each map.
fn places(rows: &[Row], filter: &Filter) -> Vec<usize> {
    let least = filter.key.as_deref().unwrap_or(&filter.prefix);
    let named = filter.map.as_deref();
    let mut start = named.map_or(0, |named| rows.partition_point(|row| row.0.as_str() < named));
    let mut places = Vec::new();
    while let Some(map) = rows.get(start).map(|row| row.0.as_str())
        && named.is_none_or(|named| named == map)
    {
        let first = rows.partition_point(|row| (row.0.as_str(), &*row.1) < (map, least));
        start = rows.partition_point(|row| row.0.as_str() <= map);
        places.extend((first..start).take_while(|place| filter.wants_key(map, &rows[*place].1)));
    }
    places
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_search_finds_what_a_scan_finds() {
        let (maps, keys) = (["a", "ab", "public:ccf.internal.x", "z"], ["", "k", "k1", "k2", "l"]);
        let row = |map: &str, key: &str| -> Row { (map.into(), key.as_bytes().into(), None) };
        let rows: Vec<Row> = maps.iter().flat_map(|map| keys.map(|key| row(map, key))).collect();
        for map in maps.map(Some).into_iter().chain([None, Some("b"), Some("zz")]) {
            for text in keys.into_iter().chain(["j", "k0", "m"]) {
                let (map, bytes) = (map.map(str::to_owned), text.as_bytes().to_vec());
                let all = Filter { map, ..Filter::default() };
                let of_prefix = Filter { prefix: bytes.clone(), ..all.clone() };
                for filter in [of_prefix, Filter { key: Some(bytes), ..all }] {
                    let wanted = |place: &usize| filter.wants_key(&rows[*place].0, &rows[*place].1);
                    let scanned: Vec<usize> = (0..rows.len()).filter(wanted).collect();
                    assert_eq!(places(&rows, &filter), scanned, "{filter:?}");
                }
            }
        }
    }
}
