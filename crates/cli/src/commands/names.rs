//! Shows members by their names. The names are the node's word, so what a command verifies keeps its keys.

use std::time::Duration;

use quorate_client::Api;
use quorate_client::answers::consortium::Names;
use quorate_crypto::member::MemberPublicKey;
use quorate_ledger::governance::MAX_APPLICATIONS_EVER;

use crate::error::CliError;
use crate::output::inline;

/// How long a command waits for the names, which it can do without.
const TIMEOUT: Duration = Duration::from_secs(3);

/// The names in a group, without those of a member's later thousands of applications; none if the node does not tell them.
pub async fn fetch(api: &Api, group: &str) -> Names {
    tokio::time::timeout(TIMEOUT, api.some_names(group, MAX_APPLICATIONS_EVER))
        .await
        .ok()
        .and_then(Result::ok)
        .unwrap_or_default()
}

/// The name of a member, or else its key.
pub fn of(names: &Names, key: &str) -> String {
    inline(names.get(key).map_or(key, String::as_str))
}

/// The words of a text that are made of the characters of a key, and what stands between them.
fn words(text: &str) -> impl Iterator<Item = (&str, &str)> {
    let is_other = |c: char| !c.is_ascii_alphanumeric() && !matches!(c, '-' | '_');
    text.split_inclusive(is_other)
        .map(move |part| part.split_at(part.trim_end_matches(is_other).len()))
}

/// Replaces the keys in sentences by names. The quotes around each keep the commands in the text usable.
pub fn in_text(names: &Names, text: &str) -> String {
    // A node's message may have the name before the key.
    let text = names
        .iter()
        .fold(text.to_owned(), |text, (key, name)| text.replace(&format!("{name} ({key})"), key));
    let named = |(word, rest): (&str, &str)| match names.get(word) {
        Some(name) => format!("{name:?}{rest}"),
        None => format!("{word}{rest}"),
    };
    words(&text).map(named).collect()
}

/// Replaces the keys in an error's message by names.
pub async fn in_error(api: &Api, group: &str, error: CliError) -> CliError {
    if !words(&error.message).any(|(word, _)| word.parse::<MemberPublicKey>().is_ok()) {
        return error;
    }
    CliError { message: in_text(&fetch(api, group).await, &error.message), ..error }
}

#[cfg(test)]
mod tests {
    use super::{Names, in_text};

    #[test]
    fn only_whole_keys_become_names_and_a_name_adds_no_line() {
        let names = Names::from([
            ("A_b-1".to_owned(), "Bob Ltd".to_owned()),
            ("Ax".to_owned(), "a\n\u{202e}b".to_owned()),
        ]);
        assert_eq!(
            in_text(&names, "A_b-1, A_b-12 → `--remove A_b-1`"),
            "\"Bob Ltd\", A_b-12 → `--remove \"Bob Ltd\"`"
        );
        assert_eq!(in_text(&names, "not Bob Ltd (A_b-1)"), "not \"Bob Ltd\"");
        assert_eq!(in_text(&names, "Ax"), r#""a\n\u{202e}b""#);
    }
}
