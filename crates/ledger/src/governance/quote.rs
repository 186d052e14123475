//! Keeps the texts of others apart from the sentences of the program.

/// A text of others in quotes, with all that is not printable ASCII escaped.
#[must_use]
pub fn quoted(text: &str) -> String {
    format!("\"{}\"", text.escape_default().to_string().replace("\\'", "'"))
}
