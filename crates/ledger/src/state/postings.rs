//! Which keys have each term of an [index](super::index).
//!
//! These tables lie beside a state's rows, in memory and in its file. They are no part of its root, its size or its
//! encoding, so a node makes them again for a state that it has decoded.

use std::borrow::Cow;

use compact_str::ToCompactString as _;

use super::tables::{Prefixed, Row};
use super::{Key, MapName, State, Value, base_of};

/// The number of an index and the hash of a term.
pub type CountKey = [u8; 40];

/// Bytes of a term's hash with which the key of a posting begins.
const TERM: usize = 16;

impl Row for () {
    type Key = Prefixed;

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
    key: Prefixed,
    is_present: bool,
}

fn table(count_key: &CountKey) -> MapName {
    u64::from_be_bytes(*count_key.first_chunk().expect("it is longer")).to_compact_string()
}

impl Posting {
    pub(super) fn new(count_key: &CountKey, key: &[u8], is_present: bool) -> Self {
        let mut whole = Prefixed::from_slice(&count_key[8..8 + TERM]);
        whole.extend_from_slice(key);
        Self { table: table(count_key), key: whole, is_present }
    }
}

impl State {
    /// The keys from `from` on that have a term, in their order.
    pub(super) fn posted<'a>(
        &'a self,
        term: &CountKey,
        from: &[u8],
    ) -> impl Iterator<Item = Key> + use<'a> {
        let Posting { table, key: first, .. } = Posting::new(term, from, true);
        let rows = self.postings.range(self.base(), &table, &first);
        rows.take_while(move |(key, ())| key[..TERM] == first[..TERM])
            .map(|(key, ())| key[TERM..].into())
    }

    /// Applies a posting. Returns the one that takes it back.
    pub(super) fn post(&mut self, posting: &Posting) -> Posting {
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
            keys.map(move |(key, ())| Posting {
                table: table.into(),
                key: key[..].into(),
                is_present: false,
            })
        })
    }
}
