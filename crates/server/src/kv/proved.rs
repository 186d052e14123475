//! Writes the answer to `prove=true`.
//!
//! Nearly all of it is base64, in which a serializer would look for escapes byte by byte.

use quorate_client::answers::kv::ProvedValue;
use serde_json::Value;

/// More bytes than the names and the short fields of an answer usually take.
const FRAMING: usize = 256;

/// The text that `serde_json` writes for this answer.
pub fn json_of(ProvedValue { value, unreadable, version, proof }: ProvedValue) -> String {
    let value = Value::from(value);
    let length = |field: &Value| field.as_str().map_or(0, str::len);
    let mut json = String::with_capacity(FRAMING + length(&value) + length(&proof["proof"]));
    json.push_str(r#"{"value":"#);
    push_value(&mut json, &value);
    if unreadable {
        json.push_str(r#","unreadable":true"#);
    }
    if let Some(version) = version {
        json.push_str(r#","version":"#);
        push_text(&mut json, &version);
    }
    json.push_str(r#","proof":"#);
    push_value(&mut json, &proof);
    json.push('}');
    json
}

fn push_value(json: &mut String, value: &Value) {
    match value {
        Value::String(text) => push_text(json, text),
        Value::Object(fields) => {
            json.push('{');
            for (place, (name, field)) in fields.iter().enumerate() {
                if place > 0 {
                    json.push(',');
                }
                push_text(json, name);
                json.push(':');
                push_value(json, field);
            }
            json.push('}');
        }
        other => json.push_str(&other.to_string()),
    }
}

fn push_text(json: &mut String, text: &str) {
    let is_plain = |byte: u8| (byte >= b' ') & (byte != b'"') & (byte != b'\\');
    // Without an early end the compiler tests many bytes at once.
    if text.bytes().fold(true, |all, byte| all & is_plain(byte)) {
        json.extend(["\"", text, "\""]);
    } else {
        json.push_str(&Value::from(text).to_string());
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn an_answer_has_the_text_that_a_serializer_gives_it() {
        for code in 0..=u8::MAX {
            let text = format!("a{}b", char::from(code));
            let mut proof = json!({ "proof": text, "receipt": { "path": [1, text], "rest": {} } });
            proof[&text] = Value::Null;
            let answer = ProvedValue {
                value: (code & 1 == 0).then(|| text.clone()),
                unreadable: code & 2 == 0,
                version: (code & 4 == 0).then_some(text),
                proof,
            };
            let expected = serde_json::to_string(&answer).expect("it is JSON");
            assert_eq!(json_of(answer), expected);
        }
    }
}
