//! Converts the text and JSON that members have written into forms that PostgreSQL accepts.
//!
//! PostgreSQL stores some JSON that its operators refuse, and one such row fails every query over the table.

use std::collections::{BTreeSet, HashMap};

use crate::limits::MAX_DIGITS;

/// Replaces U+0000, which PostgreSQL cannot store in text.
const NUL: char = '\u{2400}';

/// The characters that a database's encoding can represent.
#[derive(Default)]
pub struct Charset {
    is_utf8: bool,
    /// Caches whether the server accepts a character.
    pub answers: HashMap<char, bool>,
    /// Characters that were replaced because the server has not been asked for them.
    pub unknown: BTreeSet<char>,
}

impl Charset {
    /// The characters of a database that is, or is not, in UTF-8.
    pub fn new(is_utf8: bool) -> Self {
        Self { is_utf8, ..Self::default() }
    }

    fn has(&mut self, c: char) -> bool {
        self.is_utf8
            || c.is_ascii()
            || self.answers.get(&c).copied().unwrap_or_else(|| {
                self.unknown.insert(c);
                false
            })
    }

    /// A name as the database can store it. Escapes keep different names apart.
    pub fn name(&mut self, name: &str) -> String {
        let mut stored = String::with_capacity(name.len());
        for c in name.chars().map(|c| if c == '\0' { NUL } else { c }) {
            if self.has(c) {
                stored.push(c);
            } else {
                stored.extend(c.escape_unicode());
            }
        }
        stored
    }

    /// The nearest JSON that the operators of `json` and `jsonb` accept; `None` if the post is not
    /// JSON.
    pub fn json(&mut self, post: &str) -> Option<String> {
        let mut rest = quorate_ledger::chain::post::json(post.as_bytes())?.get();
        let (mut stored, mut in_string) = (String::with_capacity(rest.len()), false);
        while let Some(first) = rest.chars().next() {
            let mut length = first.len_utf8();
            match first {
                '\\' if rest.starts_with("\\u") => {
                    let c;
                    (c, length) = unescape(rest);
                    match c {
                        None => self.push(&mut stored, char::REPLACEMENT_CHARACTER),
                        Some('\0') => self.push(&mut stored, NUL),
                        Some(c) if self.is_utf8 || c.is_ascii() => stored += &rest[..length],
                        // SQL_ASCII takes every character, but not as an escape.
                        Some(c) => self.push(&mut stored, c),
                    }
                }
                '\\' => {
                    length = 2;
                    stored += &rest[..length];
                }
                '-' | '0'..='9' if !in_string => {
                    length = rest
                        .find(|c| !matches!(c, '0'..='9' | '-' | '+' | '.' | 'e' | 'E'))
                        .unwrap_or(rest.len());
                    let quote = if fits_numeric(&rest[..length]) { "" } else { "\"" };
                    stored.extend([quote, &rest[..length], quote]);
                }
                c => {
                    in_string ^= c == '"';
                    self.push(&mut stored, c);
                }
            }
            rest = &rest[length..];
        }
        Some(stored)
    }

    fn push(&mut self, text: &mut String, c: char) {
        text.push(if self.has(c) { c } else { '?' });
    }
}

/// The character of the `\u` escape or pair of escapes at the start of a text, and their length in bytes. `None`
/// for half of a surrogate pair.
fn unescape(text: &str) -> (Option<char>, usize) {
    let unit = |at: usize| u16::from_str_radix(text.get(at..at + 6)?.strip_prefix("\\u")?, 16).ok();
    let c = char::decode_utf16([0, 6].into_iter().map_while(unit)).next().and_then(Result::ok);
    (c, 6 * c.map_or(1, char::len_utf16))
}

fn fits_numeric(number: &str) -> bool {
    let (digits, exponent) = number.split_once(['e', 'E']).unwrap_or((number, "0"));
    exponent.parse().is_ok_and(|exponent: i16| {
        digits.len() + usize::from(exponent.unsigned_abs()) <= MAX_DIGITS
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_postgresql_refuses_is_replaced() {
        let mut utf8 = Charset::new(true);
        let fine = r#"{"\\u0000\"": ["\ud83d\ude00é\u0022", "1e99999", -1.50E+400, true]}"#;
        assert_eq!(utf8.json(fine).as_deref(), Some(fine));
        let odd = r#"{"\u0000": ["\ud83d\u0041\ude00\ud83dé€€", 1e99999]}"#;
        assert_eq!(utf8.json(odd).as_deref(), Some(r#"{"␀": ["�\u0041��é€€", "1e99999"]}"#));
        let mut latin = Charset::new(false);
        latin.answers.insert('é', true);
        assert_eq!(latin.json(r#""\u00e9é€""#).as_deref(), Some(r#""éé?""#));
        assert_eq!(latin.name("é€"), r"é\u{20ac}");
        assert_eq!(latin.unknown, ['€'].into());
    }
}
