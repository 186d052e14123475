//! Detached maps: maps that take only [detached values](super::detached).
//!
//! A map is detached if its rule begins with [`GUARD`]. The group refuses a clear value by evaluating that rule like any
//! other, also at revision 1. But a refused transaction stays in its block, where every member reads it. So nodes and
//! signing clients recognise the guard, and never send such a write.

use super::detached::{ERASED, Reference};
use super::maps::{RULES, rule_key};
use super::rule::{Coverage, ERASING, rule_expression};
use crate::encoding::proto::MapWrite;
use crate::state::Maps;

/// The first line of a detached map's rule. `? :` binds weakest, so no text after this line can admit a clear value.
pub const GUARD: &str =
    "new != null && !detached(new) && !erased(new) ? false : // detached = true\n";

/// What follows the guard if the map has no further rule.
const NO_FURTHER_RULE: &str = "true";

/// Why a detached map refuses a write. It continues the sentence of a [`RuleRefusal`](super::RuleRefusal).
pub const OBJECTION: &str =
    "because the map takes only detached values, and conditions on their versions or references";

/// Whether these keys are one whole map of the group itself. Only such a map can be detached.
#[must_use]
pub fn can_be_detached(Coverage { map, prefix }: &Coverage) -> bool {
    prefix.is_empty()
        && map != Coverage::ALL_MAPS
        && !map.contains('/')
        && !map.starts_with(ERASING)
}

/// The rule of a detached map whose writes must also satisfy `further`.
#[must_use]
pub fn guarded(further: Option<&str>) -> String {
    let further = further.unwrap_or(NO_FURTHER_RULE);
    format!("{GUARD}{}", further.strip_prefix(GUARD).unwrap_or(further))
}

/// A rule as the file of rules shows it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct RuleParts<'a> {
    /// Whether the rule makes its map detached.
    pub is_detached: bool,
    /// The expression without the guard; `None` if the rule demands nothing else.
    pub further: Option<&'a str>,
}

impl<'a> RuleParts<'a> {
    /// The parts of the rule for these keys.
    #[must_use]
    pub fn of(keys: &Coverage, expression: &'a str) -> Self {
        match expression.strip_prefix(GUARD).filter(|_| can_be_detached(keys)) {
            Some(NO_FURTHER_RULE) => Self { is_detached: true, further: None },
            Some(further) => Self { is_detached: true, further: Some(further) },
            None => Self { is_detached: false, further: Some(expression) },
        }
    }
}

/// Whether `stored`, the row of [`RULES`] for a whole map, makes this map detached.
#[must_use]
pub fn makes_detached(map: &str, stored: &[u8]) -> bool {
    let keys = || Coverage { map: map.to_owned(), prefix: String::new() };
    rule_expression(stored).is_some_and(|rule| rule.starts_with(GUARD) && can_be_detached(&keys()))
}

/// Whether a map is detached in this state.
#[must_use]
pub fn is_detached(state: &dyn Maps, map: &str) -> bool {
    state.get(RULES, &rule_key(map, &[])).is_some_and(|stored| makes_detached(map, &stored))
}

/// Whether a value is *clear*: neither a reference nor the mark of an erasure.
#[must_use]
pub fn is_clear(value: &[u8]) -> bool {
    value != ERASED && Reference::decode(value).is_none()
}

/// Whether a write with plain values would show the members a clear value, an amount or a clear expected value. An empty
/// value shows nothing, and a conditional delete has one.
#[must_use]
pub fn discloses(write: &MapWrite) -> bool {
    (!write.value.is_empty() && is_clear(&write.value))
        || write.expected_value().is_some_and(is_clear)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn keys(map: &str, prefix: &str) -> Coverage {
        Coverage { map: map.to_owned(), prefix: prefix.to_owned() }
    }

    #[test]
    fn only_the_rule_of_a_whole_map_makes_it_detached() {
        for further in [None, Some("old == null")] {
            let rule = guarded(further);
            assert_eq!(guarded(Some(&rule)), rule);
            let parts = RuleParts::of(&keys("prices", ""), &rule);
            assert_eq!(parts, RuleParts { is_detached: true, further });
            for (map, prefix) in
                [("prices", "a"), ("*", ""), ("erase:prices", ""), ("eu/prices", "")]
            {
                let parts = RuleParts::of(&keys(map, prefix), &rule);
                assert_eq!(parts, RuleParts { is_detached: false, further: Some(&rule) });
            }
        }
    }

    #[test]
    fn an_amount_and_a_value_that_only_begins_like_a_reference_are_disclosed() {
        let put = |value: &[u8]| MapWrite { value: value.to_vec(), ..MapWrite::default() };
        assert!(discloses(&MapWrite::add("prices", b"1", 0)));
        assert!(discloses(&put(br#"{"quorate.detached":"EUR 1200"}"#)));
        assert!(!discloses(&put(ERASED)) && !discloses(&put(b"")));
    }
}
