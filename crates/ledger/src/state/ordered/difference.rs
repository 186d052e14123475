//! How a write changes the elements of its key, compared with the parent state.

use std::collections::BTreeMap;

use smallvec::SmallVec;

use super::elements::elements_in_each;
use super::table::List;
use super::{Element, ORDER, OrderedIndex, commitment, ordered_indexes_of};
use crate::encoding::ids::Address;
use crate::state::{Key, State, StateView};

/// The elements of one value in each index of its map; `None` where it is unplaced.
type InEach = SmallVec<Option<Vec<Element>>, 2>;

fn scan(indexes: &[OrderedIndex], value: Option<&[u8]>) -> InEach {
    match value {
        Some(value) => elements_in_each(indexes, value),
        // A key without a value has no elements, and is not unplaced.
        None => SmallVec::from_elem(Some(Vec::new()), indexes.len()),
    }
}

fn scan_parent(view: &StateView<'_>, indexes: &[OrderedIndex], key: &[u8]) -> InEach {
    scan(indexes, view.compared_in_base(&indexes[0].definition.map, key).as_deref())
}

/// What a write changes in one index.
pub(super) struct Difference {
    pub(super) number: u64,
    pub(super) added: Vec<Element>,
    pub(super) removed: Vec<Element>,
    /// The change of the count of unplaced entries.
    pub(super) unplaced: i64,
}

impl Difference {
    /// The differences in those indexes of one map that cover the key and change. `new` is the plain value.
    pub(super) fn of_write(
        view: &StateView<'_>,
        indexes: &[OrderedIndex],
        key: &[u8],
        new: Option<&[u8]>,
    ) -> SmallVec<Self, 1> {
        if !indexes.iter().any(|index| index.covers(key)) {
            return SmallVec::new();
        }
        Self::in_each(indexes, key, scan_parent(view, indexes, key), new)
    }

    fn in_each(
        indexes: &[OrderedIndex],
        key: &[u8],
        old: InEach,
        new: Option<&[u8]>,
    ) -> SmallVec<Self, 1> {
        let mut differences = SmallVec::new();
        for ((index, old), new) in indexes.iter().zip(old).zip(scan(indexes, new)) {
            if old != new && index.covers(key) {
                differences.push(Self::between(index.number, old, new));
            }
        }
        differences
    }

    fn between(number: u64, old: Option<Vec<Element>>, new: Option<Vec<Element>>) -> Self {
        let unplaced = i64::from(new.is_none()) - i64::from(old.is_none());
        let old = old.unwrap_or_default();
        let mut added = new.unwrap_or_default();
        let gone = old.iter().filter(|element| added.binary_search(element).is_err());
        let removed = gone.cloned().collect();
        added.retain(|element| old.binary_search(element).is_err());
        Self { number, added, removed, unplaced }
    }
}

/// The rows of elements that a write adds and removes.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct RowChanges {
    /// How many rows the writer pays for.
    pub added: usize,
    /// The payer of each deleted row.
    pub refunded: Vec<Address>,
}

/// Remembers the elements that keys have in the parent state, so that many writes to one key scan its value only once.
#[derive(Debug, Default)]
pub struct ParentElements(BTreeMap<(u64, Key), Option<Vec<Element>>>);

impl ParentElements {
    fn of(&mut self, view: &StateView<'_>, indexes: &[OrderedIndex], key: &Key) -> InEach {
        let name = |index: &OrderedIndex| (index.number, key.clone());
        let known: Option<InEach> =
            indexes.iter().map(|index| self.0.get(&name(index)).cloned()).collect();
        known.unwrap_or_else(|| {
            let found = scan_parent(view, indexes, key);
            self.0.extend(indexes.iter().map(name).zip(found.iter().cloned()));
            found
        })
    }

    /// What the end of the block would do if `new` were the last plain value of a key. It compares with `base`, the parent
    /// state under `view`, so the result for a later write to the same key replaces this one. All calls must have the same
    /// `base`.
    ///
    /// # Panics
    /// If `base` has no [table](State::has_order).
    #[must_use]
    pub fn row_changes(
        &mut self,
        base: &State,
        view: &StateView<'_>,
        map: &str,
        key: &Key,
        new: Option<&[u8]>,
    ) -> RowChanges {
        let mut changes = RowChanges::default();
        let mut indexes = ordered_indexes_of(view, map);
        indexes.retain(|index| index.covers(key));
        if indexes.is_empty() {
            return changes;
        }
        for difference in Difference::in_each(&indexes, key, self.of(view, &indexes, key), new) {
            changes.added += difference.added.len();
            let payer = |Element { head, value }: Element| {
                let list = List { number: difference.number, head };
                let salt = base.salt_at(&list, &list.position(&value, key))?;
                let id = commitment::id(&head, &commitment::hidden(&salt, key), &value);
                Some(base.entry(ORDER, &commitment::row(list.number, &id))?.payer)
            };
            changes.refunded.extend(difference.removed.into_iter().filter_map(payer));
        }
        changes
    }
}
