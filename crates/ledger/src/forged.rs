//! Makes `vectors/forged`: genuine files of every kind, and forgeries that no verifier may believe.
//!
//! The README of that folder describes the format. [`fields`] changes each field of a file. [`blocks`],
//! [`service`] and [`ledger_files`] add the forgeries that need real keys.

mod blocks;
mod edits;
mod fields;
mod ledger_files;
mod service;
mod streams;

use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};

use self::fields::Forge;
use crate::encoding::codec::Canonical;

fn encoded(part: &impl Canonical) -> Value {
    STANDARD.encode(part.to_bytes()).into()
}

/// A genuine file with its forgeries.
struct Vector {
    name: &'static str,
    /// All fields of the vector but `forgeries`.
    head: Value,
    /// The beginnings of the names of forgeries that a verifier may accept.
    unreported: &'static [&'static str],
    forgeries: Vec<(String, Value)>,
}

impl Vector {
    /// A vector with a forgery for each JSON field of `head["file"]`.
    fn new(name: &'static str, head: Value, unreported: &'static [&'static str]) -> Self {
        let forgeries = head["file"].forgeries().into_iter();
        let named = |(name, file): (String, Value)| (format!("file{name}"), file);
        let forgeries = forgeries.map(named).collect();
        Self { name, head, unreported, forgeries }
    }

    fn add(&mut self, name: &str, file: Value) {
        self.forgeries.push((name.to_owned(), file));
    }

    /// Adds a copy of the genuine file with another value in one field.
    fn replace(&mut self, name: &str, field: &str, value: Value) {
        let mut file = self.head["file"].clone();
        file[field] = value;
        self.add(name, file);
    }

    /// Adds a forgery for each field of the binary part that the file has in `field`.
    fn forge_part(&mut self, field: &str, part: &(impl Forge + Canonical)) {
        for (name, forged) in part.forgeries() {
            self.replace(&format!("{field}{name}"), field, encoded(&forged));
        }
    }

    /// The text of the vector, with one line for each forgery.
    fn text(&self) -> String {
        let line = |(name, file): &(String, Value)| {
            let is_unreported = self.unreported.iter().any(|field| name.starts_with(field));
            let expect = if is_unreported { "unreported" } else { "refused" };
            let edits = edits::between(&self.head["file"], file);
            assert!(!edits.is_empty(), "{}: {name} changes nothing", self.name);
            format!(
                r#"    {{"name":{},"expect":"{expect}","edits":{}}}"#,
                json!(name),
                json!(edits)
            )
        };
        let lines: Vec<String> = self.forgeries.iter().map(line).collect();
        let head = format!("{:#}", self.head);
        let head = head.strip_suffix("\n}").unwrap();
        format!("{head},\n  \"forgeries\": [\n{}\n  ]\n}}\n", lines.join(",\n"))
    }
}

/// What a vector has again when it is made again. The signatures of a `cft` group have random nonces, so only the
/// names of its forgeries and its claims repeat.
fn outline(name: &str, text: &str) -> Value {
    let vector: Value = serde_json::from_str(text).unwrap_or_default();
    if !name.contains("cft-") {
        return vector;
    }
    let forgeries = vector["forgeries"].as_array().into_iter().flatten();
    let forgeries = Vec::from_iter(forgeries.map(|one| [&one["name"], &one["expect"]]));
    json!([forgeries, vector["claims"]])
}

#[test]
fn the_vectors_are_those_that_this_module_makes() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let all =
        blocks::vectors().into_iter().chain(service::vectors()).chain(ledger_files::vectors());
    let texts = all.map(|vector| (vector.name, vector.text()));
    let mut outdated = Vec::new();
    for (name, text) in texts.chain([("streams/ended-view", format!("{:#}\n", streams::ended()))]) {
        let name = format!("forged/{name}.json");
        let stored = std::fs::read_to_string(root.join("vectors").join(&name)).unwrap_or_default();
        if outline(&name, &stored) != outline(&name, &text) {
            std::fs::create_dir_all(root.join("target/forged/streams")).unwrap();
            std::fs::write(root.join("target").join(&name), text).unwrap();
            outdated.push(name);
        }
    }
    assert!(outdated.is_empty(), "copy {outdated:?} from target to vectors");
}
