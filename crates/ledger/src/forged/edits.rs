//! Writes a forged file as short edits of the genuine one.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};

/// Two parts that share a run of so many bytes get an edit on each side of it. An edit takes about as many.
const SHARED_RUN: usize = 32;

/// The edits that make `forged` of `genuine`, in order.
pub fn between(genuine: &Value, forged: &Value) -> Vec<Value> {
    let mut edits = Vec::new();
    compare("", genuine, forged, &mut edits);
    edits
}

fn compare(at: &str, old: &Value, new: &Value, edits: &mut Vec<Value>) {
    let binary = |value: &Value| {
        value.as_str().filter(|text| text.len() > 64).and_then(|text| STANDARD.decode(text).ok())
    };
    match (old, new) {
        _ if old == new => {}
        (Value::Object(old), Value::Object(new)) if old.keys().eq(new.keys()) => {
            old.iter()
                .for_each(|(key, old)| compare(&format!("{at}/{key}"), old, &new[key], edits));
        }
        (Value::Array(old), Value::Array(new)) if old.len() == new.len() => {
            for (place, (old, new)) in old.iter().zip(new).enumerate() {
                compare(&format!("{at}/{place}"), old, new, edits);
            }
        }
        _ => match binary(old).zip(binary(new)) {
            Some((old, new)) => splice(at, 0, &old, &new, edits),
            None => edits.push(json!({ "at": at, "set": new })),
        },
    }
}

/// Adds the edits from the last to the first, so that no edit moves the offset of a later one.
fn splice(at: &str, offset: usize, old: &[u8], new: &[u8], edits: &mut Vec<Value>) {
    let front = old.iter().zip(new).take_while(|(a, b)| a == b).count();
    let (offset, old, new) = (offset + front, &old[front..], &new[front..]);
    let back = old.iter().rev().zip(new.iter().rev()).take_while(|(a, b)| a == b).count();
    let (old, new) = (&old[..old.len() - back], &new[..new.len() - back]);
    let shared = new.as_chunks::<SHARED_RUN>().0.iter().enumerate().find_map(|(number, run)| {
        Some((old.windows(SHARED_RUN).position(|window| window == run)?, number * SHARED_RUN))
    });
    if let Some((in_old, in_new)) = shared {
        splice(at, offset + in_old, &old[in_old..], &new[in_new..], edits);
        splice(at, offset, &old[..in_old], &new[..in_new], edits);
    } else if !old.is_empty() || !new.is_empty() {
        edits.push(json!({ "at": at, "splice": [offset, old.len(), STANDARD.encode(new)] }));
    }
}
