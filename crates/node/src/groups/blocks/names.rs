//! Puts the names of members into texts that name them by key.

use quorate_client::answers::consortium::name_in;
use quorate_ledger::state::Maps;
use quorate_replica::blocks::api::CommandError;

use super::Group;

/// Characters of a member's key in base64url.
const KEY_TEXT: usize = 44;

/// The text with `NAME (KEY)` for each key of a member.
#[must_use]
pub fn with_names(state: &dyn Maps, text: &str) -> String {
    let ends_key = |letter: char| !letter.is_ascii_alphanumeric() && !"-_".contains(letter);
    let named = text.split_inclusive(ends_key).map(|part| {
        let (word, end) = part.split_at(part.trim_end_matches(ends_key).len());
        let name =
            Some(word).filter(|word| word.len() == KEY_TEXT).and_then(|key| name_in(state, key));
        name.map_or_else(|| part.to_owned(), |name| format!("{name} ({word}){end}"))
    });
    named.collect()
}

impl Group {
    /// See [`with_names`].
    #[must_use]
    pub fn with_names(&self, text: String) -> String {
        self.permissions().map(|known| with_names(known.state(), &text)).unwrap_or(text)
    }

    /// The same error, with the names of the members that it is about.
    #[must_use]
    pub fn named_error(&self, error: CommandError) -> CommandError {
        match error {
            CommandError::Forbidden(text) => CommandError::Forbidden(self.with_names(text)),
            CommandError::NotAWriter(text) => CommandError::NotAWriter(self.with_names(text)),
            CommandError::Refused(reason, text) => {
                CommandError::Refused(reason, self.with_names(text))
            }
            CommandError::Impossible(reason, text) => {
                CommandError::Impossible(reason, self.with_names(text))
            }
            other => other,
        }
    }
}
