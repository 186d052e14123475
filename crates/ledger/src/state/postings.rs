//! Which keys have each term of an [index](super::index).
//!
//! These tables lie beside a state's rows, in memory and in its file. They are no part of its root, its size or its
//! encoding, so a node makes them again for a state that it has decoded.

use std::borrow::Cow;

use compact_str::ToCompactString as _;

use super::tables::{Prefixed, Row};
use super::{Key, MAX_KEY, MapName, State, Value, base_of};
use crate::chain::block::Salt;

/// The system map with the links of all ordered indexes, and their counts of unplaced entries.
pub const ORDER: &str = "quorate.order";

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

/// A change of one index's local table.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Posting {
    table: MapName,
    change: Change,
}

#[derive(Clone, PartialEq, Eq, Debug)]
enum Change {
    /// A key has got a term, or has lost it.
    Term { key: Prefixed, is_present: bool },
    /// An [ordered index](super::ordered) has got an element with this salt, or has lost it.
    Element { position: Key, salt: Option<Salt> },
}

fn prefixed(count_key: &CountKey, key: &[u8]) -> Prefixed {
    let mut whole = Prefixed::from(&count_key[8..8 + TERM]);
    whole.extend(key);
    whole
}

fn table(count_key: &CountKey) -> MapName {
    u64::from_be_bytes(*count_key.first_chunk().expect("it is longer")).to_compact_string()
}

impl Posting {
    pub(super) fn new(count_key: &CountKey, key: &[u8], is_present: bool) -> Self {
        let change = Change::Term { key: prefixed(count_key, key), is_present };
        Self { table: table(count_key), change }
    }

    pub(super) const fn element(table: MapName, position: Key, salt: Option<Salt>) -> Self {
        Self { table, change: Change::Element { position, salt } }
    }
}

impl State {
    /// The keys from `from` on that have a term, in their order.
    pub(super) fn posted<'a>(
        &'a self,
        term: &CountKey,
        from: &[u8],
    ) -> impl Iterator<Item = Key> + use<'a> {
        let first = prefixed(term, from);
        let rows = self.postings.range(self.base(), &table(term), &first);
        rows.take_while(move |(key, ())| key[..TERM] == first[..TERM])
            .map(|(key, ())| key[TERM..].into())
    }

    /// The keys before `before` that have a term, descending.
    pub(super) fn posted_before<'a>(
        &'a self,
        term: &CountKey,
        before: Option<&[u8]>,
    ) -> impl Iterator<Item = Key> + use<'a> {
        let end = prefixed(term, before.unwrap_or(&[0xff; MAX_KEY + 1]));
        let rows = self.postings.between(self.base(), &table(term), &end[..TERM], Some(&end));
        rows.rev().map(|(key, ())| key[TERM..].into())
    }

    /// How many postings the index with this number has.
    pub(super) fn posted_count(&self, number: u64) -> usize {
        self.postings.len(&number.to_compact_string())
    }

    /// Applies a posting. Returns the one that takes it back.
    pub(super) fn post(&mut self, Posting { table, change }: &Posting) -> Posting {
        let removal = self.count_change(&[], None::<&()>);
        let base = base_of(&self.keeping);
        let change = match change {
            Change::Term { key, is_present } => {
                let before = match is_present {
                    true => self.postings.insert(base, (table, key), ((), self.version)),
                    false => self.postings.remove(base, (table, key), removal),
                };
                Change::Term { key: key.clone(), is_present: before.is_some() }
            }
            Change::Element { position, salt } => {
                let before = match salt {
                    Some(salt) => self.order.insert(base, (table, position), (*salt, self.version)),
                    None => self.order.remove(base, (table, position), removal),
                };
                Change::Element { position: position.clone(), salt: before }
            }
        };
        Posting { table: table.clone(), change }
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
                change: Change::Term { key: key[..].into(), is_present: false },
            })
        })
    }
}
