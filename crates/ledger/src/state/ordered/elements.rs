//! The elements that a value has in ordered indexes.

use quorate_crypto::hash::Digest;
use smallvec::SmallVec;

use super::selection::Selection;
use super::{Definition, OrderedIndex, commitment};
use crate::encoding::limits::MAX_ELEMENTS;

/// One position of an entry in an ordered index.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Element {
    /// The [head](commitment::head) of its equality terms.
    pub head: Digest,
    /// Its sort value.
    pub value: Vec<u8>,
}

/// The distinct elements of a plain value in the index with this number, sorted. `None` if the entry is unplaced.
#[must_use]
pub fn elements(definition: &Definition, number: u64, value: &[u8]) -> Option<Vec<Element>> {
    combine(definition, number, &Selection::of_all(definition.fields(), value)?)
}

/// How many elements a plain value has in all these indexes together.
#[must_use]
pub fn count_elements(indexes: &[OrderedIndex], value: &[u8]) -> usize {
    elements_in_each(indexes, value).iter().flatten().map(Vec::len).sum()
}

/// An upper bound of [`count_elements`] that also bounds the work of extracting them, because it counts repeated and
/// invalid items of a list. It scans the value only if an index has a list.
#[must_use]
pub fn bound_elements(indexes: &[OrderedIndex], value: &[u8]) -> usize {
    let lists = indexes.iter().flat_map(|index| index.definition.fields());
    let lists = lists.filter(|field| field.has_list());
    let without_list = indexes.len() - lists.clone().count();
    if without_list == indexes.len() {
        return without_list;
    }
    let selections = Selection::of_all(lists, value).unwrap_or_default();
    let counts = selections.iter().filter_map(Selection::count);
    without_list + counts.map(|count| count.min(MAX_ELEMENTS)).sum::<usize>()
}

/// The [`elements`] for each index, from a single scan of the value.
pub(super) fn elements_in_each(
    indexes: &[OrderedIndex],
    value: &[u8],
) -> SmallVec<Option<Vec<Element>>, 2> {
    let fields = indexes.iter().flat_map(|index| index.definition.fields());
    let selections = Selection::of_all(fields, value);
    let mut rest = selections.as_deref();
    let of_index = |index: &OrderedIndex| {
        let own = rest.as_mut()?.split_off(..=index.definition.equal.len())?;
        combine(&index.definition, index.number, own)
    };
    indexes.iter().map(of_index).collect()
}

/// `selections` are in the order of [`Definition::fields`].
fn combine(
    definition: &Definition,
    number: u64,
    selections: &[Selection<'_, '_>],
) -> Option<Vec<Element>> {
    let (sort, equal) = selections.split_last()?;
    let values = sort.sort_values(definition.kind)?;
    let terms: SmallVec<_, 2> = equal.iter().map(Selection::terms).collect::<Option<_>>()?;
    let count = terms.iter().fold(values.len(), |count, field| count.saturating_mul(field.len()));
    if count > MAX_ELEMENTS {
        return None;
    }
    // Only one field can select a list, so the others have a single value, which every element repeats.
    let element = |place: usize| {
        let own = terms.iter().map(|field| field[place % field.len()].as_bytes());
        Element { head: commitment::head(number, own), value: values[place % values.len()].clone() }
    };
    let mut all = Vec::from_iter((0..count).map(element));
    all.sort_unstable();
    Some(all)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::encoding::limits::{MAX_LIST_ITEMS, MAX_ORDERED_TERM};
    use crate::state::ordered::SortType;

    fn definition(equal: &[&str], sort: &str, kind: SortType) -> Definition {
        let field = |text: &&str| text.parse().expect("a field");
        Definition {
            map: "m".to_owned(),
            name: "n".to_owned(),
            equal: equal.iter().map(field).collect(),
            sort: field(&sort),
            kind,
        }
    }

    /// Checks the terms that `field` selects; `None` stands for an unplaced entry.
    #[track_caller]
    fn assert_terms(field: &str, members: &str, expected: Option<&[&str]>) {
        let text = format!(r#"{{"t":"x",{members}}}"#);
        let element =
            |term: &&str| Element { head: commitment::head(7, [term]), value: b"x".into() };
        let mut expected = expected.map(|terms| Vec::from_iter(terms.iter().map(element)));
        expected.iter_mut().for_each(|all| all.sort());
        let found = elements(&definition(&[field], "t", SortType::Text), 7, text.as_bytes());
        assert_eq!(found, expected, "{field} in {text}");
    }

    #[test]
    fn a_field_selects_one_term_or_each_distinct_item_of_a_list() {
        assert_terms("a.b", r#""a":{"b":"x\u0041"}"#, Some(&["xA"]));
        assert_terms(
            "a[]",
            r#""a":["x",1,true,"\u0078","1"],"b":["y"]"#,
            Some(&["x", "1", "true"]),
        );
        assert_terms("a[]", r#""a":[]"#, Some(&[]));
        assert_terms("a[].b", r#""a":[{"c":[{"b":0}],"b":1},{"b":2,"c":3}]"#, Some(&["1", "2"]));
        assert_terms("c.a[].b.d", r#""c":{"a":[{"b":{"d":"1.5"}}]},"a":[5]"#, Some(&["1.5"]));
    }

    #[test]
    fn the_last_of_repeated_names_counts() {
        assert_terms("a[]", r#""a":[1,2],"a":[3]"#, Some(&["3"]));
        assert_terms("a[]", r#""a":[1,2],"a":3"#, None);
        assert_terms("a[]", r#""a":[],"a":{}"#, None);
        assert_terms("a[].b", r#""a":[{"b":1,"b":2},{"b":null,"b":3}]"#, Some(&["2", "3"]));
        assert_terms("a[].b", r#""a":[{"b":1,"b":[]}]"#, None);
        assert_terms("a.b[]", r#""a":{"b":[1]},"a":{}"#, None);
    }

    #[test]
    fn a_missing_field_or_a_wrong_type_leaves_an_entry_unplaced() {
        let long = format!(r#""a":"{}""#, "x".repeat(MAX_ORDERED_TERM + 1));
        for members in [r#""b":1"#, r#""a":null"#, r#""a":1.5"#, r#""a":1e3"#, r#""a":[1]"#, &long]
        {
            assert_terms("a", members, None);
        }
        for members in
            [r#""a":1"#, r#""a":{"b":1}"#, r#""a":[1,null]"#, r#""a":[[1]]"#, r#""a":[1"#]
        {
            assert_terms("a[]", members, None);
        }
        for members in [r#""a":[{"b":1},{}]"#, r#""a":[{"b":1},2]"#, r#""a":[[{"b":1}]]"#] {
            assert_terms("a[].b", members, None);
        }
        let with_empty_list = definition(&["a[]"], "t", SortType::Text);
        assert_eq!(elements(&with_empty_list, 0, br#"{"a":[]}"#), None);
    }

    #[test]
    fn a_sort_value_must_have_the_declared_type() {
        let time = r#""2026-01-01T00:00:00+01:00""#;
        for (value, types) in [
            ("1.5e3", &[SortType::Number][..]),
            (r#""15""#, &[SortType::Number, SortType::Text]),
            (time, &[SortType::Text, SortType::Time]),
            ("true", &[]),
        ] {
            for kind in SortType::ALL {
                let text = format!(r#"{{"t":{value}}}"#);
                let found = elements(&definition(&[], "t", kind), 0, text.as_bytes());
                assert_eq!(found.is_some(), types.contains(&kind), "{value} as {kind}");
            }
        }
    }

    #[test]
    fn repeated_items_count_towards_the_bound_and_the_limit_of_a_list() {
        let definition = definition(&[], "t[]", SortType::Number);
        let indexes = [OrderedIndex { definition, number: 0, unplaced_from: None }];
        let counts = |text: String| {
            let found = elements(&indexes[0].definition, 0, text.as_bytes());
            (found.map(|it| it.len()), bound_elements(&indexes, text.as_bytes()))
        };
        let ones = |items: usize| format!(r#""t":{:?}"#, vec![1; items]);
        assert_eq!(counts(format!("{{{}}}", ones(9))), (Some(1), 9));
        assert_eq!(counts(format!("{{{}}}", ones(MAX_LIST_ITEMS))), (Some(1), MAX_ELEMENTS));
        assert_eq!(counts(format!("{{{}}}", ones(MAX_LIST_ITEMS + 1))), (None, 0));
        assert_eq!(counts(format!("{{{},{}}}", ones(MAX_LIST_ITEMS + 9), ones(2))), (Some(1), 2));
    }

    #[test]
    fn the_limit_counts_distinct_elements() {
        let count = |distinct: usize| {
            let numbers = Vec::from_iter((0..1000).map(|it| it % distinct));
            let text = format!(r#"{{"t":{numbers:?}}}"#);
            elements(&definition(&[], "t[]", SortType::Number), 0, text.as_bytes())
                .map(|it| it.len())
        };
        assert_eq!((count(MAX_ELEMENTS), count(MAX_ELEMENTS + 1)), (Some(MAX_ELEMENTS), None));
    }
}
