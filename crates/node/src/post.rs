//! The rule that decides whether a post is JSON, for the API that takes posts and for all readers.
//!
//! Light clients encrypt and sign posts themselves, so a ledger can hold any bytes. Readers keep the
//! text of a post and never convert it to a [`serde_json::Value`], which cannot hold all that JSON
//! allows: half of a surrogate pair, or a number of any size.

use serde_json::value::RawValue;

pub use crate::limits::MAX_DEPTH;

/// The post as JSON, if it follows the grammar of RFC 8259 and has at most [`MAX_DEPTH`] levels.
#[must_use]
pub fn json(post: &[u8]) -> Option<&RawValue> {
    let value = serde_json::from_slice(post).ok()?;
    let (mut depth, mut in_string, mut escaped) = (0, false, false);
    for byte in post {
        match byte {
            _ if escaped => escaped = false,
            b'\\' => escaped = true,
            b'"' => in_string = !in_string,
            _ if in_string => {}
            b'[' | b'{' if depth == MAX_DEPTH => return None,
            b'[' | b'{' => depth += 1,
            b']' | b'}' => depth -= 1,
            _ => {}
        }
    }
    Some(value)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_post_is_json_by_its_grammar_and_depth() {
        let nested = |levels| "[".repeat(levels) + &"]".repeat(levels);
        let brackets = format!(r#"["\\", "\"{}"]"#, "[".repeat(500));
        for text in [r#"{"\ud83d": "\u0000"}"#, "1e999999", &nested(MAX_DEPTH), &brackets] {
            assert_eq!(json(text.as_bytes()).map(RawValue::get), Some(text));
        }
        for bytes in [&b""[..], b"]", b"\"\xff\"", b"\"\0\"", nested(MAX_DEPTH + 1).as_bytes()] {
            assert!(json(bytes).is_none(), "{bytes:?}");
        }
    }
}
