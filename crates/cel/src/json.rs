//! Reads stored values as JSON (RFC 8259), and prints values.
//!
//! The reader is our own, because what it accepts and what that costs are part of the block format.

use std::fmt::{self, Write as _};

use smol_str::SmolStr;

use crate::limits::{MAX_DEPTH, MAX_EXPONENT, MAX_NUMBER};
use crate::spelling::{Origin, Place, Side, Spelling};
use crate::{Budget, Decimal, Edition, Fault, Type, Value, budget, functions, time};

/// The units for each value and each key in JSON. Most need an allocation, and keys are sorted.
const ELEMENT: u64 = 3;

/// What a rule sees of a stored text: its JSON, or else a string. The text `null` stays a string, because otherwise it
/// could be overwritten in a map that only grows.
pub(crate) fn read(
    text: &str,
    edition: Edition,
    origin: Origin<'_>,
    budget: &mut Budget,
) -> Result<Value, Fault> {
    let mut reader = Reader { rest: text, length: text.len(), edition, origin, budget };
    let json = match reader.value(0, origin.root) {
        Err(Stop::Fault(fault)) => return Err(fault),
        read => read.ok().filter(|_| reader.skip_space().is_empty()),
    };
    Ok(match json {
        None | Some(Value::Null) => reader.spelled(text.into(), origin.root, Spelling::Bare),
        Some(string @ Value::String(_)) => reader.spelled(string, origin.root, Spelling::Quoted),
        Some(value) => value,
    })
}

/// Whether the clients and PostgreSQL read a number with this text.
fn is_readable(number: &str) -> bool {
    let exponent = number.split_once(['e', 'E']).map_or(Ok(0), |(_, it)| it.parse::<i16>());
    number.len() <= MAX_NUMBER && exponent.is_ok_and(|it| it.unsigned_abs() <= MAX_EXPONENT)
}

/// How many bytes precede the first quote, backslash or control character. It tests eight bytes at once.
fn plain_length(bytes: &[u8]) -> usize {
    let each = |byte: u8| u64::from_le_bytes([byte; 8]);
    // The lowest bit of the result lies in the first byte below the limit.
    let below = |word: u64, limit: u8| word.wrapping_sub(each(limit)) & !word & each(0x80);
    let (words, rest) = bytes.as_chunks::<8>();
    for (index, word) in words.iter().copied().map(u64::from_le_bytes).enumerate() {
        let ends = below(word, b' ') | below(word ^ each(b'"'), 1) | below(word ^ each(b'\\'), 1);
        if ends != 0 {
            return 8 * index + ends.trailing_zeros() as usize / 8;
        }
    }
    8 * words.len() + rest.iter().take_while(|byte| !matches!(byte, 0..b' ' | b'"' | b'\\')).count()
}

enum Stop {
    NoJson,
    Fault(Fault),
}

impl From<Fault> for Stop {
    fn from(fault: Fault) -> Self {
        Self::Fault(fault)
    }
}

struct Reader<'a> {
    rest: &'a str,
    /// The bytes of the whole text.
    length: usize,
    edition: Edition,
    origin: Origin<'a>,
    budget: &'a mut Budget,
}

impl<'a> Reader<'a> {
    fn skip_space(&mut self) -> &str {
        while let [b' ' | b'\t' | b'\n' | b'\r', ..] = self.rest.as_bytes() {
            self.rest = &self.rest[1..];
        }
        self.rest
    }

    /// `is_taken` must judge all bytes outside ASCII alike.
    fn take_while(&mut self, is_taken: impl Fn(u8) -> bool) -> &'a str {
        let end = self.rest.bytes().position(|byte| !is_taken(byte)).unwrap_or(self.rest.len());
        let taken;
        (taken, self.rest) = self.rest.split_at(end);
        taken
    }

    // Each caller's text is a constant, which then needs no call to compare it.
    #[inline]
    fn take(&mut self, text: &str) -> bool {
        self.rest.strip_prefix(text).map(|rest| self.rest = rest).is_some()
    }

    /// Takes this ASCII character, if it comes next after white space.
    #[inline]
    fn token(&mut self, token: u8) -> bool {
        let is_next = self.skip_space().as_bytes().first() == Some(&token);
        self.rest = &self.rest[usize::from(is_next)..];
        is_next
    }

    fn expect(&mut self, token: u8) -> Result<(), Stop> {
        self.token(token).then_some(()).ok_or(Stop::NoJson)
    }

    fn spelled(&self, value: Value, place: Place, spelling: Spelling) -> Value {
        if self.edition.is_strict() { self.origin.mark(value, place, spelling) } else { value }
    }

    fn value(&mut self, depth: u8, place: Place) -> Result<Value, Stop> {
        self.budget.charge(ELEMENT)?;
        let first = self.skip_space().bytes().next();
        match first {
            Some(b'[' | b'{') if depth == MAX_DEPTH => Err(Fault::TooDeep.into()),
            Some(b'[') => {
                let place = place.element();
                Ok(Value::list(self.elements(*b"[]", |reader| reader.value(depth + 1, place))?)?)
            }
            Some(b'{') => Ok(Value::map(self.elements(*b"{}", |reader| {
                reader.budget.charge(ELEMENT)?;
                let key = reader.string()?;
                reader.expect(b':')?;
                // Most fields are strings, which need no place.
                let value = if reader.rest.starts_with('"') {
                    reader.budget.charge(ELEMENT)?;
                    Value::String(reader.string()?)
                } else {
                    reader.value(depth + 1, place.field(&key))?
                };
                Ok((Value::String(key), value))
            })?)?),
            Some(b'"') => self.string().map(Value::String),
            _ if self.take("true") => Ok(Value::Bool(true)),
            _ if self.take("false") => Ok(Value::Bool(false)),
            _ if self.take("null") => Ok(Value::Null),
            _ => self.number(depth, place),
        }
    }

    fn elements<T>(
        &mut self,
        [open, close]: [u8; 2],
        element: impl Fn(&mut Self) -> Result<T, Stop>,
    ) -> Result<Vec<T>, Stop> {
        self.expect(open)?;
        let mut elements = Vec::new();
        while !self.token(close) {
            if !elements.is_empty() {
                self.expect(b',')?;
            }
            elements.push(element(self)?);
        }
        Ok(elements)
    }

    fn digits(&mut self) -> Result<&'a str, Stop> {
        Some(self.take_while(|byte| byte.is_ascii_digit()))
            .filter(|digits| !digits.is_empty())
            .ok_or(Stop::NoJson)
    }

    fn number(&mut self, depth: u8, place: Place) -> Result<Value, Stop> {
        let start = self.rest;
        self.take("-");
        let whole = self.digits()?;
        let has_fraction = self.take(".") && !self.digits()?.is_empty();
        let has_exponent = self.take("e") || self.take("E");
        if has_exponent {
            let _ = self.take("+") || self.take("-");
            self.digits()?;
        }
        let text = &start[..start.len() - self.rest.len()];
        // A text such as a hash may begin with digits that are out of range.
        if (whole.len() > 1 && whole.starts_with('0'))
            || (depth == 0 && !self.skip_space().is_empty())
        {
            return Err(Stop::NoJson);
        }
        // Ids such as `0e12345` look like numbers with an exponent, and `add` takes no number with space around it.
        let is_exact = self.edition.is_exact();
        if is_exact && depth == 0 && (has_exponent || text.len() < self.length) {
            return Err(Stop::NoJson);
        }
        // One such number makes the whole value unreadable. An old value may have one, so that a write can shorten it.
        let is_limited = self.edition.is_strict() && self.origin.side == Side::New;
        if is_limited && !is_readable(text) && !mutated!(CelLongNumberRead) {
            return Err(Fault::LongNumber.into());
        }
        let spelling = match text {
            "-0" => Spelling::NegativeZero,
            _ if has_fraction || has_exponent => Spelling::Fraction,
            _ => Spelling::Digits,
        };
        let number = if has_fraction && mutated!(CelFractionDropped) {
            Value::Int(functions::finite(text).unwrap_or_default() as i64)
        } else if is_exact {
            // An int is exactly what `add` takes.
            match text.parse() {
                Ok(int) if text != "-0" => Value::Int(int),
                _ => {
                    self.budget.charge(text.len() as u64).and_then(|()| Decimal::read(text))?.into()
                }
            }
        } else if has_fraction || has_exponent {
            self.budget.charge(budget::of_double(text))?;
            Value::Double(functions::finite(text).ok_or(Fault::Range(Type::Double))?)
        } else {
            Value::Int(text.parse().map_err(|_| Fault::Range(Type::Int))?)
        };
        Ok(self.spelled(number, place, spelling))
    }

    fn string(&mut self) -> Result<SmolStr, Stop> {
        self.expect(b'"')?;
        let plain = self.plain_text();
        if self.take("\"") { Ok(plain.into()) } else { self.string_with_escapes(plain) }
    }

    /// Reads on from the first escape of a string that begins with `start`.
    #[cold]
    fn string_with_escapes(&mut self, start: &str) -> Result<SmolStr, Stop> {
        let mut text = start.to_owned();
        while !self.take("\"") {
            self.budget.charge(1)?;
            text.push(self.escape().ok_or(Stop::NoJson)?);
            text.push_str(self.plain_text());
        }
        Ok(text.as_str().into())
    }

    /// Takes the part of a string before its end or its next escape.
    fn plain_text(&mut self) -> &'a str {
        let taken;
        (taken, self.rest) = self.rest.split_at(plain_length(self.rest.as_bytes()));
        taken
    }

    fn escape(&mut self) -> Option<char> {
        if let Some(first) = self.code_unit() {
            let second = (0xd800..0xdc00).contains(&first).then(|| self.code_unit()).flatten();
            return char::decode_utf16([first].into_iter().chain(second)).next()?.ok();
        }
        let letter = *self.rest.strip_prefix('\\')?.as_bytes().first()?;
        let place = br#""\/bfnrt"#.iter().position(|known| *known == letter)?;
        self.rest = &self.rest[2..];
        Some(b"\"\\/\x08\x0c\n\r\t"[place].into())
    }

    fn code_unit(&mut self) -> Option<u16> {
        let (digits, rest) = self.rest.strip_prefix("\\u")?.split_at_checked(4)?;
        let unit = u16::from_str_radix(digits, 16).ok().filter(|_| !digits.starts_with('+'))?;
        self.rest = rest;
        Some(unit)
    }
}

fn quote(text: &str, out: &mut fmt::Formatter<'_>) -> fmt::Result {
    out.write_char('"')?;
    for letter in text.chars() {
        match letter {
            '"' | '\\' => write!(out, "\\{letter}")?,
            _ if letter.is_control() => write!(out, "\\u{:04x}", u32::from(letter))?,
            _ => out.write_char(letter)?,
        }
    }
    out.write_char('"')
}

/// JSON. Keys, and values that JSON lacks, become strings; bytes are in hexadecimal.
impl fmt::Display for Value {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let comma = |place| if place == 0 { "" } else { "," };
        match self {
            Self::Spelled(..) | Self::SpelledInt(..) => write!(out, "{}", self.plain()),
            Self::Null => out.write_str("null"),
            Self::Bool(value) => write!(out, "{value}"),
            Self::Int(value) => write!(out, "{value}"),
            Self::Double(value) if value.is_finite() => write!(out, "{value:?}"),
            Self::Double(value) => quote(&functions::double_text(*value), out),
            Self::Decimal(value) if self.as_int().is_some() => write!(out, "{value}.0"),
            Self::Decimal(value) => write!(out, "{value}"),
            Self::String(text) => quote(text, out),
            Self::Bytes(bytes) => {
                out.write_char('"')?;
                bytes.iter().try_for_each(|byte| write!(out, "{byte:02x}"))?;
                out.write_char('"')
            }
            Self::List(list) => {
                out.write_char('[')?;
                list.items
                    .iter()
                    .enumerate()
                    .try_for_each(|(at, item)| write!(out, "{}{item}", comma(at)))?;
                out.write_char(']')
            }
            Self::Map(map) => {
                out.write_char('{')?;
                for (at, (key, value)) in map.items.iter().enumerate() {
                    let mark = if key.kind() == Type::String { "" } else { "\"" };
                    write!(out, "{}{mark}{key}{mark}:{value}", comma(at))?;
                }
                out.write_char('}')
            }
            Self::Timestamp(time) => quote(&time::timestamp_text(*time), out),
            Self::Duration(length) => quote(&time::duration_text(*length), out),
            Self::Type(kind) => quote(kind.name(), out),
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// The printed value, and the units that are left.
    fn outcome(text: &str, units: u64) -> (Result<String, Fault>, u64) {
        let origin = Origin { side: Side::New, root: Place::of("m", b"k"), is_indexed: &|_| false };
        let mut budget = Budget::new(units);
        let value = read(text, Edition::NEWEST, origin, &mut budget);
        (value.map(|value| value.to_string()), budget.left())
    }

    #[test]
    fn the_key_that_serde_json_reserves_is_an_ordinary_one() {
        let text = r#"{"a":{"$serde_json::private::RawValue":"1"}}"#;
        assert_eq!(outcome(text, 10_000).0, Ok(text.to_owned()));
    }

    #[test]
    fn a_string_field_has_the_same_value_and_cost_after_a_space() {
        let text = r#"{"a":"one\\two\"","b":""}"#;
        let cost = 5 * ELEMENT + 2;
        assert_eq!(outcome(text, cost), (Ok(text.to_owned()), 0));
        for units in 0..=cost {
            assert_eq!(outcome(text, units), outcome(&text.replace(':', ": "), units));
        }
    }

    proptest! {
        #[test]
        fn words_find_the_end_of_plain_text_where_bytes_do(bytes: Vec<u8>) {
            let end = bytes.iter().position(|byte| *byte < b' ' || b"\"\\".contains(byte));
            prop_assert_eq!(plain_length(&bytes), end.unwrap_or(bytes.len()));
        }
    }
}
