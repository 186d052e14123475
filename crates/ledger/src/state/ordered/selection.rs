//! Finds the values that the fields of ordered indexes select in a JSON text.

use std::borrow::Cow;

use smallvec::SmallVec;

use super::scanning::count_scan;
use super::{OrderedField, SortType};
use crate::encoding::limits::{MAX_LIST_ITEMS, MAX_ORDERED_TERM};
use crate::state::index::json::{self, Numbers, Scalar, Visitor};

#[derive(Clone, Copy, PartialEq, Eq)]
enum Step<'p> {
    Name(&'p str),
    EachItem,
}

/// What one field selects.
pub(super) struct Selection<'a, 'p> {
    path: SmallVec<Step<'p>, 4>,
    /// How many of the objects and lists around the present value are on the path.
    on_path: usize,
    /// One slot for each item of the field's list, or a single slot while no such list is found. A slot is empty if the
    /// path does not lead to a scalar. The items after the first [`MAX_LIST_ITEMS`] share one slot.
    slots: SmallVec<Option<Scalar<'a>>, 1>,
}

impl<'a, 'p> Selection<'a, 'p> {
    /// One selection for each field, from a single scan. `None` if the text is not JSON.
    pub(super) fn of_all(
        fields: impl Iterator<Item = &'p OrderedField>,
        text: &'a [u8],
    ) -> Option<SmallVec<Self, 3>> {
        let mut all: SmallVec<Self, 3> = fields.map(Self::new).collect();
        count_scan(text.len());
        json::scan(text, &mut all, Numbers::All)?;
        Some(all)
    }

    fn new(field: &'p OrderedField) -> Self {
        let mut path = SmallVec::new();
        for (name, is_list) in field.names() {
            path.push(Step::Name(name));
            path.extend(is_list.then_some(Step::EachItem));
        }
        Self { path, on_path: 0, slots: SmallVec::from([None]) }
    }

    /// How many values the field selects, repeated ones included; `None` if its list is too long.
    pub(super) fn count(&self) -> Option<usize> {
        Some(self.slots.len()).filter(|count| *count <= MAX_LIST_ITEMS)
    }

    /// The distinct terms; `None` if a selected value is not a term.
    pub(super) fn terms(&self) -> Option<SmallVec<Cow<'a, str>, 1>> {
        self.distinct(|scalar| {
            let has_fraction = scalar.is_number() && scalar.text.contains(['.', 'e', 'E']);
            let term = json::unescaped(scalar.text);
            (!has_fraction && term.len() <= MAX_ORDERED_TERM).then_some(term)
        })
    }

    /// The distinct sort values; `None` if a selected value does not have the type.
    pub(super) fn sort_values(&self, kind: SortType) -> Option<SmallVec<Vec<u8>, 1>> {
        self.distinct(|scalar| {
            let fits = scalar.is_string || (kind == SortType::Number && scalar.is_number());
            kind.encode(&json::unescaped(scalar.text)).filter(|_| fits)
        })
    }

    fn distinct<T: Ord>(&self, read: impl Fn(Scalar<'a>) -> Option<T>) -> Option<SmallVec<T, 1>> {
        self.count()?;
        let mut all: SmallVec<T, 1> =
            self.slots.iter().map(|slot| read((*slot)?)).collect::<Option<_>>()?;
        all.sort_unstable();
        all.dedup();
        Some(all)
    }

    /// The step that leads into a member or item within `outer` objects and lists, if its parent is on the path.
    fn step_at(&mut self, outer: usize) -> Option<Step<'p>> {
        self.on_path = self.on_path.min(outer);
        self.path.get(outer).copied().filter(|_| self.on_path == outer)
    }

    fn fill_last_slot(&mut self, scalar: Option<Scalar<'a>>) {
        if let Some(slot) = self.slots.last_mut() {
            *slot = scalar;
        }
    }
}

impl<'a> Visitor<'a> for Selection<'a, '_> {
    fn meet_name(&mut self, outer: usize, name: &str) {
        let Some(Step::Name(wanted)) = self.step_at(outer) else { return };
        if json::unescaped(name) != wanted {
            return;
        }
        self.on_path = outer + 1;
        // Of repeated names the last counts, so this discards what an earlier one has selected.
        if self.path[..outer].contains(&Step::EachItem) {
            self.fill_last_slot(None);
        } else {
            self.slots = SmallVec::from([None]);
        }
    }

    fn meet_list(&mut self, depth: usize) {
        if self.on_path == depth && self.path.get(depth) == Some(&Step::EachItem) {
            self.slots.clear();
        }
    }

    fn meet_item(&mut self, outer: usize) {
        if self.step_at(outer) == Some(Step::EachItem) {
            self.on_path = outer + 1;
            if self.slots.len() <= MAX_LIST_ITEMS {
                self.slots.push(None);
            }
        }
    }

    fn meet_scalar(&mut self, depth: usize, scalar: Option<Scalar<'a>>) {
        if self.on_path == depth && depth == self.path.len() {
            self.fill_last_slot(scalar);
        }
    }
}
