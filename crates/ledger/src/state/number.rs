//! The values to which `add` can add: signed numbers of 64 bits, as their shortest decimal text.
//!
//! That text is also JSON, so rules and clients read a counter like any other value.

use crate::mutants::{Mutant, mutated};
use crate::state::Value;

/// The number that a value is; `None` for any other text, also for `+1`, `01`, `-0` and `1.0`.
#[must_use]
pub fn parse(value: &[u8]) -> Option<i64> {
    let is_shortest = matches!(value, b"0" | [b'1'..=b'9', ..] | [b'-', b'1'..=b'9', ..]);
    str::from_utf8(value).ok().filter(|_| is_shortest)?.parse().ok()
}

/// The sum of a key's value and an amount. A key without a value counts as 0. `None` if the value is no number, or
/// if the sum has more than 64 bits.
#[must_use]
pub fn sum(value: Option<&[u8]>, amount: i64) -> Option<i64> {
    let (sum, overflows) = value.map_or(Some(0), parse)?.overflowing_add(amount);
    (!overflows || mutated(Mutant::AddWraps)).then_some(sum)
}

/// The value of a number.
#[must_use]
pub fn value(number: i64) -> Value {
    number.to_string().into_bytes().into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_number_has_one_text() {
        for number in [0, 7, -7, 10, i64::MIN, i64::MAX] {
            assert_eq!(parse(&value(number)), Some(number));
        }
        for text in
            ["", "-", "+1", "01", "-0", "-01", "1.0", "1e3", " 1", "1\n", "9223372036854775808"]
        {
            assert_eq!(sum(Some(text.as_bytes()), 0), None, "{text:?}");
        }
        assert_eq!(sum(None, i64::MIN), Some(i64::MIN));
        assert_eq!(sum(Some(b"-1"), i64::MIN), None);
        assert_eq!(sum(Some(b"1"), i64::MAX), None);
    }
}
