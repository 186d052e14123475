//! Which keys have each term of an [index](super).
//!
//! These tables lie beside a state's rows, in memory and in its file. They are no part of its root, its size or its
//! encoding, so a node makes them again for a state that it has decoded.

use std::borrow::Cow;

use compact_str::ToCompactString as _;

use super::{CountKey, Index, indexes};
use crate::chain::generation::Generations;
use crate::state::entry::open_held;
use crate::state::tables::Row;
use crate::state::{Key, MapName, State, Value, base_of, sealed};

/// Bytes of a term's hash with which the key of a posting begins.
const TERM: usize = 16;
/// How many keys [`State::make_postings`] reads between two chances to free memory.
const STEP: usize = 16_384;

impl Row for () {
    fn size(&self, key: &[u8]) -> u64 {
        key.len() as u64
    }

    fn to_stored(&self) -> Cow<'_, [u8]> {
        Cow::Borrowed(&[])
    }

    fn from_stored(_: Value) -> Option<Self> {
        Some(())
    }
}

/// That a key has got a term of an index, or has lost it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Posting {
    table: MapName,
    key: Key,
    is_present: bool,
}

fn table(count_key: &CountKey) -> MapName {
    super::count_of(Some(count_key)).to_compact_string()
}

impl Posting {
    pub(super) fn new(count_key: &CountKey, key: &[u8], is_present: bool) -> Self {
        let key = [&count_key[8..8 + TERM], key].concat();
        Self { table: table(count_key), key: key[..].into(), is_present }
    }
}

impl State {
    /// Whether [`Self::keys_with`] knows all keys.
    #[must_use]
    pub fn has_postings(&self) -> bool {
        !self.lacks_postings || indexes(self).next().is_none()
    }

    /// The keys from `from` on that have a term in an index, in their order.
    pub fn keys_with<'a>(
        &'a self,
        index: &Index,
        term: &[u8],
        from: &[u8],
    ) -> impl Iterator<Item = Key> + use<'a> {
        let Posting { table, key: first, .. } = Posting::new(&index.count_key(term), from, true);
        let rows = self.postings.range(self.base(), &table, &first);
        rows.take_while(move |(key, ())| key[..TERM] == first[..TERM])
            .map(|(key, ())| key[TERM..].into())
    }

    /// Applies a posting. Returns the one that takes it back.
    pub(in crate::state) fn post(&mut self, posting: &Posting) -> Posting {
        let name = (posting.table.as_str(), &*posting.key);
        let removal = self.count_change(name.1, None::<&()>);
        let before = match posting.is_present {
            true => self.postings.insert(base_of(&self.keeping), name, ((), self.version)),
            false => self.postings.remove(base_of(&self.keeping), name, removal),
        };
        Posting { is_present: before.is_some(), ..posting.clone() }
    }

    /// The removals of all postings whose index is gone.
    pub(super) fn stale_postings(
        &self,
        is_live: impl Fn(u64) -> bool,
    ) -> impl Iterator<Item = Posting> {
        let stale = self.postings.names().filter(move |table| !table.parse().is_ok_and(&is_live));
        stale.flat_map(|table| {
            let keys = self.postings.range(self.base(), table, &[]);
            keys.map(move |(key, ())| Posting { table: table.into(), key, is_present: false })
        })
    }

    /// Makes the postings of a decoded state. `keys` must have all generations. It calls `keep` now and then, which can
    /// move them to the state's file.
    pub fn make_postings(&mut self, keys: &dyn Generations, mut keep: impl FnMut(&mut Self)) {
        if !self.lacks_postings {
            return;
        }
        for (indexed, index) in Vec::from_iter(indexes(self)) {
            let (map, mut next) = (&indexed.map, Some(Key::from(&[][..])));
            while let Some(first) = next {
                let mut rows = self.iter_from(map, &first).take_while(|(key, _)| index.counts(key));
                let posting = |(key, stored): (Key, Value)| {
                    let opened = sealed::is_encrypted(map)
                        .then(|| open_held(keys, map, &key, &stored))
                        .flatten();
                    let term = indexed.field.term(&key, opened.as_deref().unwrap_or(&stored))?;
                    Some(Posting::new(&index.count_key(&term), &key, true))
                };
                let postings = Vec::from_iter(rows.by_ref().take(STEP).filter_map(posting));
                next = rows.next().map(|(key, _)| key);
                drop(rows);
                postings.iter().for_each(|posting| drop(self.post(posting)));
                keep(self);
            }
        }
        self.lacks_postings = false;
    }
}
