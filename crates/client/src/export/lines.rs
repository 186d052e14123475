//! The lines of an export's lists. A verifier compares them byte by byte, so their form is part of the format.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use quorate_crypto::hash::Digest;
use serde::Serialize;

/// The field that marks a line whose key and value are encoded.
pub const ENCODING: &str = "quorate.encoding";
/// The only value of the field [`ENCODING`].
pub const BASE64: &str = "base64";

/// A key, and perhaps its value, as `quorate kv import` reads them.
#[derive(Serialize)]
pub(super) struct Pair {
    key: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    value: Option<String>,
    #[serde(rename = "quorate.encoding", skip_serializing_if = "Option::is_none")]
    encoding: Option<&'static str>,
}

impl Pair {
    pub fn new(key: &[u8], value: Option<&[u8]>) -> Self {
        match (str::from_utf8(key), value.map(str::from_utf8).transpose()) {
            // An import takes an empty key in a line of text for a mistake.
            (Ok(key), Ok(value)) if !key.is_empty() => {
                Self { key: key.to_owned(), value: value.map(str::to_owned), encoding: None }
            }
            _ => Self {
                key: STANDARD.encode(key),
                value: value.map(|value| STANDARD.encode(value)),
                encoding: Some(BASE64),
            },
        }
    }
}

/// What an export has of a detached value.
#[derive(Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Status {
    Saved,
    Missing,
    Damaged,
    Erased,
    ForOthers,
}

/// A line of `files.jsonl`.
#[derive(Serialize)]
pub(super) struct FileLine<'a> {
    pub map: &'a str,
    #[serde(flatten)]
    pub key: Pair,
    pub version: String,
    pub current: bool,
    pub writer: &'a str,
    pub readers: &'a [String],
    pub size: u64,
    pub status: Status,
    pub path: Option<&'a str>,
}

/// A line of `unproved.jsonl`.
#[derive(Serialize)]
pub(super) struct UnprovedLine {
    pub place: String,
    pub writer: String,
    pub size: u64,
    pub status: Status,
    pub path: Option<String>,
    pub commitment: Option<Digest>,
    pub salt: Option<Digest>,
}

/// The bytes of a line, with its end.
pub(super) fn encode(line: &impl Serialize) -> Vec<u8> {
    let mut bytes = serde_json::to_vec(line).expect("texts and numbers are JSON");
    bytes.push(b'\n');
    bytes
}
