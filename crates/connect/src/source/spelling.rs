//! Tells whether a value is the same after its column has got another type, such as `19.9` and `19.90`.

use std::collections::BTreeMap;

use quorate_ledger::encoding::json::RawJson;
use serde_json::Value;

use crate::limits::{MAX_SPELLED_DEPTH, MAX_SPELLED_EXPONENT, MAX_SPELLED_SCALE};

fn is_decimal(text: &str) -> bool {
    let digits = text.strip_prefix('-').unwrap_or(text);
    digits.splitn(2, '.').all(|part| !part.is_empty() && part.bytes().all(|it| it.is_ascii_digit()))
}

fn is_date(text: &str) -> bool {
    let shape = text.bytes().map(|it| if it.is_ascii_digit() { b'0' } else { it });
    shape.take(10).eq(*b"0000-00-00")
}

/// A text without what a wider type adds: zeros, blanks, midnight, and the zone UTC.
fn shortest(text: &str) -> &str {
    let text = text.trim_end_matches(' ');
    if is_decimal(text) && text.contains('.') {
        text.trim_end_matches('0').trim_end_matches('.')
    } else if is_date(text) {
        let text = text.strip_suffix("+00").unwrap_or(text);
        text.strip_suffix(" 00:00:00").unwrap_or(text)
    } else {
        text
    }
}

/// A JSON number as `jsonb` prints it: without an exponent, and without a sign if it is zero.
fn written_out(number: &str) -> Option<String> {
    let (mantissa, exponent) = number.split_once(['e', 'E']).unwrap_or((number, "0"));
    let exponent: isize = exponent.parse().ok()?;
    if !is_decimal(mantissa) || exponent.unsigned_abs() > MAX_SPELLED_EXPONENT {
        return None;
    }
    let unsigned = mantissa.trim_start_matches('-');
    let (whole, fraction) = unsigned.split_once('.').unwrap_or((unsigned, ""));
    let places = exponent.unsigned_abs();
    let (digits, point) = if exponent < 0 {
        (format!("{}{whole}{fraction}", "0".repeat(places)), whole.len())
    } else {
        (format!("{whole}{fraction:0<places$}"), whole.len() + places)
    };
    let (whole, fraction) = digits.split_at(point);
    let sign =
        if mantissa.starts_with('-') && digits.bytes().any(|it| it != b'0') { "-" } else { "" };
    let dot = if fraction.is_empty() { "" } else { "." };
    Some(format!("{sign}{:0>1}{dot}{fraction}", whole.trim_start_matches('0')))
}

/// JSON with sorted fields and without blanks. Numbers keep all their digits.
fn sorted(json: RawJson<'_>, depth: usize) -> String {
    let (text, below) = (json.get(), |value| sorted(value, depth + 1));
    if depth >= MAX_SPELLED_DEPTH {
        text.to_owned()
    } else if let Ok(fields) = serde_json::from_str::<BTreeMap<String, RawJson<'_>>>(text) {
        let fields = fields.into_iter().map(|(name, value)| format!("{name:?}:{}", below(value)));
        format!("{{{}}}", Vec::from_iter(fields).join(","))
    } else if let Ok(items) = serde_json::from_str::<Vec<RawJson<'_>>>(text) {
        format!("[{}]", Vec::from_iter(items.into_iter().map(below)).join(","))
    } else if let Ok(string) = serde_json::from_str::<String>(text) {
        format!("{string:?}")
    } else {
        written_out(text).unwrap_or_else(|| text.to_owned())
    }
}

/// The form that all spellings of a value share.
#[must_use]
pub fn plain(value: &Value) -> Value {
    match value {
        Value::Null | Value::Object(_) => value.clone(),
        Value::String(text) => match serde_json::from_str(text) {
            Ok(json) if text.trim_start().starts_with(['{', '[']) => sorted(json, 0).into(),
            _ => shortest(text).into(),
        },
        _ => value.to_string().into(),
    }
}

/// The values with the same [`plain`] form that PostgreSQL's usual types print. A hash can only be compared with these.
#[must_use]
pub fn spellings(value: &Value) -> Vec<Value> {
    let Value::String(text) = plain(value) else { return Vec::new() };
    let mut all = vec![Value::from(text.as_str())];
    all.extend(text.parse::<i64>().map(Value::from));
    all.extend(text.parse::<bool>().map(Value::from));
    if is_decimal(&text) {
        let (whole, fraction) = text.split_once('.').unwrap_or((&text, ""));
        let scales = fraction.len() + 1..=MAX_SPELLED_SCALE;
        all.extend(scales.map(|scale| format!("{whole}.{fraction:0<scale$}").into()));
    } else if is_date(&text) {
        let time = if text.len() == 10 { format!("{text} 00:00:00") } else { text };
        all.extend([format!("{time}+00").into(), time.into()]);
    }
    all.retain(|other| other != value && plain(other) == plain(value));
    all
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_cast_without_a_loss_keeps_the_value_and_no_other_does() {
        for (old, new) in [
            (json!(10), json!("10.00")),
            (json!("19.90"), json!("19.9")),
            (json!("-0.5"), json!("-0.500")),
            (json!(true), json!("true")),
            (json!("2026-03-01"), json!("2026-03-01 00:00:00+00")),
            (json!("2026-03-01 09:00:00"), json!("2026-03-01 09:00:00+00")),
        ] {
            assert_eq!(plain(&old), plain(&new));
            assert!(spellings(&new).contains(&old), "{old}");
        }
        assert_eq!(
            plain(&json!(r#"{"b":[1,"\u00e9"],"a":2}"#)),
            plain(&json!(r#"{"a": 2, "b": [1, "é"]}"#))
        );
        assert_eq!(
            plain(&json!("[1e-07, -1.50E+1, 12.5e3, -0.0, 120e-2, true, 1e999]")),
            json!("[0.0000001,-15.0,12500,0.0,1.20,true,1e999]")
        );
        for (old, new) in [
            (json!(10), json!("1")),
            (json!("19.90"), json!(20)),
            (json!(null), json!("null")),
            (json!("[90071992547409.91]"), json!("[90071992547409.90]")),
            (json!(r#"["1"]"#), json!("[1]")),
            (json!("2026-03-01 09:00:00"), json!("2026-03-01 08:00:00+00")),
        ] {
            assert_ne!(plain(&old), plain(&new));
            assert!(!spellings(&new).contains(&old), "{old}");
        }
    }
}
