//! Makes `vectors/fields.json`: texts near JSON, with the term that an index finds in each.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use rand::seq::IndexedRandom as _;
use rand::{Rng, RngExt as _};

use super::*;
use crate::chain::test_support::rng;
use crate::state::index::Field;

const FIELDS: [&str; 5] = ["a", "a", "a.b", "a.a.b", "\u{fffd}"];
const NAMES: [&str; 9] = ["a", "a", "a", "b", "b", r"\u0061", "a.b", r"\ud800", "\u{fffd}"];
const SCALARS: [&str; 24] = [
    r#""open""#,
    r#""""#,
    r#"" é😀 ""#,
    r#""\ud83d\ude00""#,
    r#""\ud83d\ud83d\uDE00\udc00""#,
    r#""\"\\\/\b\f\n\r\t\u00001""#,
    "\"\u{7f}\u{2028}\u{feff}\"",
    r#""17""#,
    r#""true""#,
    "0",
    "-0",
    "17",
    "-17",
    "123456789012345678901234567890",
    "1.0",
    "1e2",
    "-1.5E-7",
    "true",
    "false",
    "null",
    "{}",
    "[]",
    "NaN",
    "01",
];
const NOISE: [&[u8]; 24] = [
    b" ",
    b"\n",
    b"\x0c",
    b"\0",
    b"\"",
    b"\\",
    b"\\u",
    b",",
    b":",
    b"{",
    b"}",
    b"[",
    b"]",
    b"-",
    b"+",
    b".",
    b"e",
    b"0",
    b"?",
    b"\xff",
    b"\xed\xa0\x80",
    b"\xef\xbb\xbf",
    b"\xc2\xa0",
    b"\xd9\xa1",
];

fn object(rng: &mut impl Rng, depth: usize) -> String {
    let members = Vec::from_iter((0..rng.random_range(1..4)).map(|_| {
        let value = match rng.random_range(0..8) {
            0..3 if depth > 0 => object(rng, depth - 1),
            3 if depth > 0 => format!("[1, {}]", object(rng, depth - 1)),
            _ => (*SCALARS.choose(rng).unwrap()).to_owned(),
        };
        format!("\"{}\":{value}", NAMES.choose(rng).unwrap())
    }));
    format!("{{{}}}", members.join(","))
}

/// A field, and an object. Most have a term before every second is damaged.
fn sample(rng: &mut impl Rng) -> (&'static str, Vec<u8>) {
    let field = *FIELDS.choose(rng).unwrap();
    let (wants_term, depth) = (rng.random_bool(0.7), field.matches('.').count().max(1));
    let mut texts = std::iter::repeat_with(|| object(rng, depth).into_bytes());
    let mut text = texts.find(|text| !wants_term || term(field, text).is_some()).unwrap();
    if rng.random_bool(0.5) {
        let at = rng.random_range(0..=text.len());
        let end = text.len().min(at + rng.random_range(0..2));
        text.splice(
            at..end,
            NOISE
                .choose(rng)
                .filter(|_| rng.random_bool(0.9))
                .copied()
                .unwrap_or_default()
                .to_vec(),
        );
    }
    (field, text)
}

fn term(field: &str, value: &[u8]) -> Option<Vec<u8>> {
    field.parse::<Field>().unwrap().term(b"", value).map(Into::into)
}

#[test]
#[ignore = "slow"]
fn the_scanner_agrees_with_a_json_library_on_all_that_this_reads() {
    let (rng, mut terms) = (&mut rng(1), 0);
    for (field, text) in std::iter::repeat_with(|| sample(rng)).take(20_000) {
        let (found, shown) = (term(field, &text), String::from_utf8_lossy(&text));
        let value = match serde_json::from_slice::<Value>(&text) {
            Ok(value) => value,
            // The library refuses half a surrogate pair and huge exponents only where it needs their value.
            Err(_)
                if str::from_utf8(&text)
                    .is_ok_and(|it| serde_json::from_str::<serde::de::IgnoredAny>(it).is_ok()) =>
            {
                continue;
            }
            Err(_) => Value::Null,
        };
        let expected = match field.split('.').fold(&value, |value, name| &value[name]) {
            Value::String(text) => Some(text.clone()),
            // The library forgets how these were written.
            Value::Number(number) if number.is_f64() || *number == 0.into() => continue,
            other @ (Value::Bool(_) | Value::Number(_)) => Some(other.to_string()),
            _ => None,
        };
        assert_eq!(found, expected.map(String::into_bytes), "{field} in {shown}");
        terms += usize::from(found.is_some());
    }
    assert!(terms > 1000, "{terms}");
}

#[test]
fn the_vectors_of_fields_are_those_that_this_module_makes() {
    let (rng, deep) =
        (&mut rng(2), format!(r#"{{"b":{}{},"a":1}}"#, "[".repeat(3000), "]".repeat(3000)));
    let long = format!(r#"{{"a":{}}}"#, "9".repeat(5000));
    assert_eq!(
        (term("a", deep.as_bytes()), term("a", long.as_bytes()).map(|it| it.len())),
        (Some(b"1".to_vec()), Some(5000))
    );
    let chosen = [
        deep,
        long,
        String::new(),
        "\u{feff}{\"a\":1}".to_owned(),
        "{\"a\":1}\n".to_owned(),
        "{\"a\":1}{}".to_owned(),
    ];
    let scalars = SCALARS.map(|scalar| format!(r#"{{"a":{scalar}}}"#));
    let chosen = chosen.into_iter().chain(scalars).map(|text| ("a", text.into_bytes()));
    let case = |field: Field, key: &[u8], value: &[u8]| {
        let term = field.term(key, value).map(|term| STANDARD.encode(term));
        json!([field, STANDARD.encode(key), STANDARD.encode(value), term])
    };
    let samples = chosen.chain(std::iter::repeat_with(|| sample(rng)).take(1500));
    let values = samples.map(|(field, value)| case(field.parse().unwrap(), b"", &value));
    let keys =
        [&b"eu/1/2"[..], b"/1", b"eu", b"", b"\xff/"].map(|key| case(Field::PREFIX, key, b"{}"));
    stored_as(&Vec::from_iter(values.chain(keys)), "fields.json");
}

#[test]
fn one_scan_finds_the_terms_that_each_field_finds_alone() {
    let rng = &mut rng(3);
    let mut fields = Vec::from(FIELDS.map(|name| name.parse::<Field>().unwrap()));
    fields.insert(2, Field::PREFIX);
    for (_, text) in std::iter::repeat_with(|| sample(rng)).take(1000) {
        let alone = Vec::from_iter(fields.iter().map(|field| field.term(b"eu/1", &text)));
        let together = Field::terms(&Vec::from_iter(&fields), b"eu/1", &text).into_vec();
        assert_eq!(together, alone);
    }
}
