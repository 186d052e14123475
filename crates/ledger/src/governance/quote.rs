//! Keeps the texts of others apart from the sentences of the program.

use super::name::letters;

/// A text of others in quotes. All is escaped but printable ASCII and the letters that a [`Name`](super::Name) can have.
#[must_use]
pub fn quoted(text: &str) -> String {
    let mut quoted = String::from('"');
    for character in text.chars() {
        if character == '\'' || (!character.is_ascii() && letters::in_ascii(character).is_some()) {
            quoted.push(character);
        } else {
            quoted.extend(character.escape_default());
        }
    }
    quoted + "\""
}
