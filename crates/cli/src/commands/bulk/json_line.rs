//! Finds the fields of one JSON line of `quorate kv import`.

use std::fmt;

use quorate_ledger::encoding::json::RawJson;
use serde::de::{Deserialize, Deserializer, MapAccess, Visitor};

use crate::error::{CliError, Result};
use crate::input::Lines;

/// An object in the line that was read last.
pub struct Object<'a> {
    lines: &'a Lines,
    /// Its members, also those that it has twice.
    pub members: Vec<(String, RawJson<'a>)>,
}

impl<'a> Object<'a> {
    /// Reads the members of a valid JSON object.
    pub fn parse(lines: &'a Lines, text: &'a str) -> Result<Self> {
        let Members(members) =
            serde_json::from_str(text).map_err(|error| unreadable(lines, &error))?;
        Ok(Self { lines, members })
    }

    /// Whether it has a member with this name.
    pub fn has(&self, name: &str) -> bool {
        self.members.iter().any(|(given, _)| given == name)
    }

    /// The field with this name, or else at this path of names with dots between them. `flag` has named it.
    pub fn field(&self, path: &str, flag: &str) -> Result<RawJson<'a>> {
        self.find(path)?.ok_or_else(|| {
            let error = self.lines.mistake(self.lines.number, format!("has no field {path:?}"));
            error.hint(format!("choose the field with {flag} NAME"))
        })
    }

    fn find(&self, path: &str) -> Result<Option<RawJson<'a>>> {
        if let Some(field) = self.member(path)? {
            return Ok(Some(field));
        }
        let Some((name, rest)) = path.split_once('.') else { return Ok(None) };
        match self.member(name)? {
            Some(inner) if inner.is_object() => Self::parse(self.lines, inner.get())?.find(rest),
            _ => Ok(None),
        }
    }

    fn member(&self, name: &str) -> Result<Option<RawJson<'a>>> {
        let mut found = self.members.iter().filter(|(given, _)| given == name);
        let first = found.next().map(|(_, value)| *value);
        if found.next().is_some() {
            return Err(self
                .lines
                .mistake(self.lines.number, format!("has the field {name:?} twice")));
        }
        Ok(first)
    }

    /// The field at this path, which must be a string or a number.
    pub fn key(&self, path: &str) -> Result<RawJson<'a>> {
        let key = self.field(path, "--key")?;
        if key.get().starts_with(|first: char| matches!(first, '"' | '-' | '0'..='9')) {
            return Ok(key);
        }
        let error = self
            .lines
            .mistake(self.lines.number, "has a key that is neither a string nor a number");
        if key.is_object()
            && let Some((name, _)) = Self::parse(self.lines, key.get())?.members.first()
        {
            let nested = crate::output::inline(&format!("{path}.{name}"));
            return Err(error.hint(format!("choose a field inside it, such as --key '{nested}'")));
        }
        Err(error)
    }

    /// The content of a string, or the JSON text of any other field.
    pub fn plain(&self, field: RawJson<'_>) -> Result<String> {
        if field.get().starts_with('"') {
            serde_json::from_str(field.get()).map_err(|error| unreadable(self.lines, &error))
        } else {
            Ok(field.get().to_owned())
        }
    }
}

fn unreadable(lines: &Lines, error: &serde_json::Error) -> CliError {
    lines.mistake(lines.number, format!("contains a string that is not valid Unicode: {error}"))
}

struct Members<'a>(Vec<(String, RawJson<'a>)>);

impl<'de> Deserialize<'de> for Members<'de> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(Self(Vec::new()))
    }
}

impl<'de> Visitor<'de> for Members<'de> {
    type Value = Self;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut object: A) -> Result<Self, A::Error> {
        while let Some(member) = object.next_entry()? {
            self.0.push(member);
        }
        Ok(self)
    }
}
