//! Reads anchors and seeds in each form in which a command prints them.

use std::fmt;
use std::io::{self, IsTerminal as _};
use std::path::Path;
use std::sync::{Mutex, PoisonError};

use quorate_ledger::chain::anchor::{Anchor, AnchorError};
use quorate_ledger::encoding::json::RawJson;
use serde::de::{Deserializer as _, IgnoredAny, MapAccess, Visitor};

use super::{is_file, is_stdin, name, text_or_file, unreadable};
use crate::error::{CliError, Result};

/// Where JSON output has an anchor. That of `verify` has a later one, or else only the one that it was given.
const ANCHOR_FIELDS: [&str; 3] = ["/next_anchor", "/anchor/text", "/anchor"];

/// Reads an anchor: the argument itself, or a file with it.
pub fn anchor(argument: &str) -> Result<Anchor> {
    read(argument, "anchor", &ANCHOR_FIELDS)?.parse().map_err(|error| match error {
        AnchorError::Prefix if !is_file(argument) => {
            CliError::usage(format!("no file has this name, and {error}"))
        }
        error => CliError::usage(error.to_string()),
    })
}

/// [`anchor`] as the parser of a flag. It reads an argument once, because a command line without its group is parsed
/// again and takes the anchor's group, and a pipe would be empty then.
pub fn anchor_flag(argument: &str) -> Result<Anchor> {
    static LAST: Mutex<Option<(String, Anchor)>> = Mutex::new(None);
    let mut last = LAST.lock().unwrap_or_else(PoisonError::into_inner);
    match &*last {
        Some((given, found)) if given == argument => Ok(*found),
        _ => Ok(last.insert((argument.to_owned(), anchor(argument)?)).1),
    }
}

/// Reads the URL of a seed or an invitation: the argument itself, or a file with it. It does not check the URL.
pub fn seed(argument: &str) -> Result<String> {
    let text = read(argument, "seed", &["/seed", "/invitation"])?;
    if !is_file(argument) && !text.contains([':', '=']) && text.contains('.') {
        return Err(CliError::usage(format!("{argument} is not a seed, and there is no such file"))
            .hint("pass the text that `quorate group seed` or `group invite` prints, or a file that contains it"));
    }
    Ok(text)
}

/// The text without white space, because mail programs and editors break long lines. `fields` have it in the JSON
/// that commands print; the first one counts.
fn read(argument: &str, what: &str, fields: &[&str]) -> Result<String> {
    let path = Path::new(argument);
    let text = if is_stdin(path) && io::stdin().is_terminal() && io::stderr().is_terminal() {
        // A seed is a secret, so the terminal does not echo it.
        let terminal = console::Term::stderr();
        let typed =
            terminal.write_str(&format!("{what}: ")).and_then(|()| terminal.read_secure_line());
        typed.map_err(|error| unreadable(path, error))?
    } else {
        text_or_file(argument)?
    };
    let source = if is_file(path) { name(path) } else { "the argument".to_owned() };
    let lacks = |how: String| {
        CliError::usage(format!("{source} {how}"))
            .hint(format!("`quorate group {what} GROUP` prints the {what}"))
    };
    let found = match RawJson::parse(text.as_bytes()) {
        Ok(json) if json.is_object() => fields
            .iter()
            .find_map(|field| string_at(json, field))
            .ok_or_else(|| lacks(format!("is JSON without the field {what:?}")))?,
        json => json
            .ok()
            .and_then(|json| string_at(json, ""))
            .unwrap_or_else(|| in_command(&text).unwrap_or(&text).to_owned()),
    };
    let found: String = found.split_whitespace().collect();
    if found.is_empty() { Err(lacks("is empty".to_owned())) } else { Ok(found) }
}

/// The string at a JSON pointer. Other values are skipped without being built, because a report can have any number.
fn string_at(json: RawJson<'_>, pointer: &str) -> Option<String> {
    let found = pointer.split('/').skip(1).try_fold(json, |object, name| {
        serde_json::Deserializer::from_str(object.get()).deserialize_map(Field(name)).ok()?
    })?;
    serde_json::from_str(found.get()).ok()
}

/// Finds the field with this name in an object.
struct Field<'a>(&'a str);

impl<'de> Visitor<'de> for Field<'_> {
    type Value = Option<RawJson<'de>>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(
        self,
        mut object: A,
    ) -> std::result::Result<Self::Value, A::Error> {
        let mut found = None;
        while let Some(name) = object.next_key::<String>()? {
            if name == self.0 {
                found = Some(object.next_value()?);
            } else {
                object.next_value::<IgnoredAny>()?;
            }
        }
        Ok(found)
    }
}

/// The one seed in a text such as `quorate group join 'rum://seed?...'`. Only the quotes show where it ends: a seed
/// that has lost its last line is still valid, but lacks its anchor.
fn in_command(text: &str) -> Option<&str> {
    let mut starts = text.match_indices("'rum://");
    let ((start, _), None) = (starts.next()?, starts.next()) else { return None };
    Some(text[start + 1..].split_once('\'')?.0)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn an_anchor_is_found_in_a_report_of_any_length() {
        let entries = vec![json!({ "key": "k", "value": "v", "anchor": "inner" }); 20_000];
        let file = tempfile::NamedTempFile::new().expect("a file");
        let path = file.path().to_str().expect("UTF-8");
        for (report, expected) in [
            (json!({ "entries": entries, "anchor": "old", "next_anchor": "new" }), Some("new")),
            (json!({ "entries": entries, "anchor": "old", "next_anchor": null }), Some("old")),
            (json!({ "entries": entries, "anchor": { "text": "old", "view": 1 } }), Some("old")),
            (json!({ "entries": entries, "anchor": 1 }), None),
            (json!("quoted"), Some("quoted")),
        ] {
            std::fs::write(path, format!(" {report}\n")).expect("a write");
            assert_eq!(read(path, "anchor", &ANCHOR_FIELDS).ok().as_deref(), expected);
        }
    }
}
