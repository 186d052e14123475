//! Reads texts that people write: settings, passwords, certificates, seeds, bodies of requests.

use std::borrow::Cow;
use std::io::Result;

pub use quorate_client::text::{bytes, decode, read};

/// Parses a file of settings.
///
/// # Errors
/// The number of the wrong line, and its fault. The parser's own text would quote the line, which may have a password.
pub fn settings(text: &str) -> std::result::Result<toml::Table, String> {
    text.parse().map_err(|error: toml::de::Error| {
        let before = text.bytes().take(error.span().map_or(0, |span| span.start));
        let index = before.filter(|byte| *byte == b'\n').count();
        let fault = text.lines().nth(index).and_then(quorate_client::text::hidden_fault);
        let advice = fault.map(|advice| format!("; {advice}")).unwrap_or_default();
        format!("line {}: {}{advice}", index + 1, error.message())
    })
}

/// Reads a boolean in one of the spellings that Go accepts, and so quorum. `None` if it is none.
#[must_use]
pub fn boolean(text: &str) -> Option<bool> {
    match text {
        "1" | "t" | "T" | "true" | "TRUE" | "True" => Some(true),
        "0" | "f" | "F" | "false" | "FALSE" | "False" => Some(false),
        _ => None,
    }
}

/// The JSON of a request's body as UTF-8, see [`read`]. Copies the body only if it is UTF-16.
pub fn json(body: &[u8]) -> Result<Cow<'_, [u8]>> {
    Ok(match quorate_client::text::to_utf8(body)? {
        Cow::Borrowed(text) => Cow::Borrowed(text.as_bytes()),
        Cow::Owned(text) => Cow::Owned(text.into_bytes()),
    })
}

#[cfg(test)]
mod tests {
    use std::borrow::Cow;

    use super::json;

    #[test]
    fn a_mark_is_not_part_of_a_request() {
        let text = "{\"a\": \"ü\"}";
        let marked = [b"\xef\xbb\xbf", text.as_bytes()].concat();
        for body in [text.as_bytes(), &marked] {
            assert!(matches!(json(body), Ok(Cow::Borrowed(json)) if json == text.as_bytes()));
        }
        let utf16: Vec<u8> =
            "\u{feff}".chars().chain(text.chars()).flat_map(|c| (c as u16).to_le_bytes()).collect();
        assert_eq!(json(&utf16).expect("UTF-16"), text.as_bytes());
        let error = json(b"{\n\"a\": \"\xfc\"}").expect_err("Windows-1252").to_string();
        assert!(error.contains("line 2 is not UTF-8"), "{error}");
    }
}
