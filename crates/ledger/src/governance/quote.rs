//! Keeps the texts of others apart from the sentences of the program.

use super::name::letters;

/// A text of others that stands on a line of its own. All is escaped but printable ASCII and the letters that a
/// [`Name`](super::Name) can have.
#[must_use]
pub fn visible(text: &str) -> String {
    let mut shown = String::new();
    for character in text.chars() {
        if matches!(character, ' '..='~')
            || (!character.is_ascii() && letters::in_ascii(character).is_some())
        {
            shown.push(character);
        } else {
            shown.extend(character.escape_default());
        }
    }
    shown
}

/// A text of others in quotes, for a sentence. It is [`visible`], with escapes for `"` and `\`.
#[must_use]
pub fn quoted(text: &str) -> String {
    format!("\"{}\"", visible(&text.replace('\\', "\\\\").replace('"', "\\\"")))
}
