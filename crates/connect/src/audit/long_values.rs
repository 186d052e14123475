//! The long values of which events have only a hash. The audit needs their texts after a column has got another type.

use std::borrow::Cow;
use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::fs::File;
use std::io::{self, Read as _, Seek as _, SeekFrom, Write as _};
use std::sync::OnceLock;

use quorate_crypto::hash::sha256;
use serde_json::Value;

use crate::limits::MAX_REPLICATION_MESSAGE;
use crate::source::event::is_same;
use crate::source::spelling::plain;

/// The pieces of the source's map of values, in a temporary file.
pub struct LongValues {
    file: File,
    /// The offset and the length of each piece, by its key in that map.
    pieces: HashMap<String, (u64, u64)>,
    /// The first error of a read, which [`Self::check`] returns.
    failure: OnceLock<io::Error>,
}

impl LongValues {
    pub fn new() -> io::Result<Self> {
        Ok(Self { file: tempfile::tempfile()?, pieces: HashMap::new(), failure: OnceLock::new() })
    }

    /// Keeps a piece. A source that has restarted can write the same piece again.
    pub fn add(&mut self, key: &str, piece: &str) -> io::Result<()> {
        if let Entry::Vacant(entry) = self.pieces.entry(key.to_owned()) {
            entry.insert((self.file.seek(SeekFrom::End(0))?, piece.len() as u64));
            self.file.write_all(piece.as_bytes())?;
        }
        Ok(())
    }

    /// The form that all spellings of a value share, also if the event has only its hash.
    pub fn plain(&self, value: &Value) -> Value {
        match self.whole(value) {
            Ok(whole) => plain(&whole),
            Err(error) => {
                _ = self.failure.set(error);
                value.clone()
            }
        }
    }

    /// Fails if a read has failed, because the audit would otherwise report that value as changed.
    pub fn check(&self) -> io::Result<()> {
        self.failure.get().map_or(Ok(()), |it| Err(io::Error::new(it.kind(), it.to_string())))
    }

    /// The text that a reference stands for. A reference whose pieces do not have its hash stays as it is.
    fn whole<'a>(&self, value: &'a Value) -> io::Result<Cow<'a, Value>> {
        let Some(hash) = value.get("sha256").and_then(Value::as_str) else {
            return Ok(Cow::Borrowed(value));
        };
        let mut file = &self.file;
        let mut text = String::new();
        for index in 0..value["pieces"].as_u64().unwrap_or(0) {
            match self.pieces.get(&format!("{hash}/{index:05}")) {
                Some(&(offset, length)) if text.len() < MAX_REPLICATION_MESSAGE => {
                    file.seek(SeekFrom::Start(offset))?;
                    file.take(length).read_to_string(&mut text)?;
                }
                _ => break,
            }
        }
        let text = Value::from(text);
        Ok(if is_same(value, &text) { Cow::Owned(text) } else { Cow::Borrowed(value) })
    }
}

/// A text that identifies a value, also if the event has only the hash of a long one.
pub fn fingerprint(value: &Value) -> String {
    match (value, value.get("sha256").and_then(Value::as_str)) {
        (Value::String(text), _) => sha256(text.as_bytes()).to_string(),
        (_, Some(hash)) => hash.to_owned(),
        _ => value.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_pieces_with_the_hash_of_the_event_count() {
        let hash = sha256(b"[1,2]").to_string();
        let reference = json!({ "sha256": hash, "pieces": 2 });
        for (last, expected) in [("2]", json!("[1,2]")), ("3]", reference.clone())] {
            let mut values = LongValues::new().expect("a file");
            values.add(&format!("{hash}/00001"), last).expect("written");
            values.add(&format!("{hash}/00000"), "[1,").expect("written");
            assert_eq!(values.plain(&reference), expected);
        }
    }
}
