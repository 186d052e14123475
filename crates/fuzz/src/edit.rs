//! Inputs that describe changes to a genuine text. They keep their meaning although keys and ids differ in each run.

use std::ops::Range;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::de::IgnoredAny;

use crate::input::parts;

/// Values that changed bytes seldom form.
const EXTREMES: [&str; 12] = [
    "null",
    "true",
    "false",
    "0",
    "4294967295",
    "9223372036854775807",
    "-9223372036854775808",
    "18446744073709551615",
    "[]",
    "{}",
    r#""""#,
    r#""aéééééééééééééééé\u001b\n""#,
];

/// A change that leaves every text as it is.
pub const NONE: [u8; 6] = [0; 6];

/// The text after the changes in the parts of the input.
///
/// A change has its kind, the number of a place, a length, an offset (2), the number of an extreme value, and new bytes.
pub fn edited(genuine: &[u8], input: &[u8]) -> Vec<u8> {
    let mut text = genuine.to_vec();
    for change in parts(input) {
        apply(&mut text, change);
    }
    text
}

fn apply(text: &mut Vec<u8>, change: &[u8]) -> Option<()> {
    let (&[kind, place, length, high, low, extreme], new) = change.split_first_chunk()?;
    let offset = usize::from(u16::from_be_bytes([high, low]));
    let splice = |mut bytes: Vec<u8>| {
        let start = offset % (bytes.len() + 1);
        // Most binary formats stay in step only if the change keeps their length.
        let length = if length < 128 { new.len() } else { usize::from(length - 128) };
        bytes.splice(start..bytes.len().min(start + length), new.iter().copied());
        bytes
    };
    let pick = |all: Vec<Range<usize>>| {
        Some(all[(offset + usize::from(place)).checked_rem(all.len())?].clone())
    };
    let (range, new) = match kind % 4 {
        0 => (0..text.len(), splice(text.clone())),
        1 => (pick(values(text))?, EXTREMES[usize::from(extreme) % EXTREMES.len()].into()),
        2 => pick(values(text)).map(|range| (range.clone(), splice(text[range].to_vec())))?,
        _ => {
            let range = pick(in_base64(text).map(|(range, _)| range).collect())?;
            (range.clone(), STANDARD.encode(splice(STANDARD.decode(&text[range]).ok()?)).into())
        }
    };
    text.splice(range, new);
    Some(())
}

/// The values of fields and the first items of lists in JSON, also within events, or the values of a query.
fn values(text: &[u8]) -> Vec<Range<usize>> {
    let is_query = !text.contains(&b'"');
    let value = |start: usize| {
        let rest = &text[start..];
        let length = match text[start - 1] {
            b'=' if is_query => rest.split(|byte| *byte == b'&').next()?.len(),
            b':' | b'[' => {
                let mut values =
                    serde_json::Deserializer::from_slice(rest).into_iter::<IgnoredAny>();
                values.next()?.ok().map(|_| values.byte_offset())?
            }
            _ => return None,
        };
        Some(start..start + length)
    };
    (1..text.len()).filter_map(value).collect()
}

/// The places of quoted base64 that is longer than a hash, with its bytes.
pub fn in_base64(text: &[u8]) -> impl Iterator<Item = (Range<usize>, Vec<u8>)> {
    let mut next = 0;
    text.split(|byte| *byte == b'"').filter_map(move |part| {
        let range = next..next + part.len();
        next = range.end + 1;
        Some((range, STANDARD.decode(part).ok().filter(|_| part.len() > 64)?))
    })
}
