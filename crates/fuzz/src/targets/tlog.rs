//! The texts of C2SP: notes, checkpoints, keys, and what a log sends to a witness.

use std::sync::LazyLock;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use quorate_crypto::hash::Digest;
use quorate_ledger::encoding::ids::BlockId;
use quorate_ledger::proofs::tlog::{
    Checkpoint, Cosigned, Note, SignatureLine, Submission, TreeHead, VerifierKey, WitnessPolicy,
    size_in_conflict,
};
use serde_json::Value;

use super::text::printed;
use crate::fixtures::golden;
use crate::input::{choose, join, parts, tagged};

/// A case that holds.
pub(super) static CASE: LazyLock<Value> =
    LazyLock::new(|| golden::json("vectors/cosignatures.json")["cases"][0].take());

fn field<T: serde::de::DeserializeOwned>(name: &str) -> T {
    serde_json::from_value(CASE[name].clone()).expect("a golden field")
}

pub fn check(input: &[u8]) {
    choose(&[texts, cosigned], input);
}

fn texts(bytes: &[u8]) {
    let text = &*String::from_utf8_lossy(bytes);
    printed::<Note>(text);
    printed::<Checkpoint>(text);
    printed::<VerifierKey>(text);
    printed::<Submission>(text);
    let _ = (SignatureLine::read_all(text), size_in_conflict(text));
    if let Ok(submission) = text.parse::<Submission>() {
        let last = TreeHead { size: submission.old_size, root: Digest::default() };
        let _ = submission.admit(&field::<Vec<VerifierKey>>("witnesses"), Some(last));
    }
}

/// The input has a note, a path and a block's hash. The witnesses have cosigned one block with that id.
fn cosigned(input: &[u8]) {
    let [note, path, hash] = parts(input)[..] else { return };
    let Some(hash) = Digest::from_slice(hash) else { return };
    let (checkpoint, inclusion) =
        (String::from_utf8_lossy(note).into_owned(), STANDARD.encode(path));
    let file = Cosigned { checkpoint: Some(checkpoint), inclusion: Some(inclusion) };
    let policy = WitnessPolicy::new(field("witnesses"), Some(2)).expect("a golden policy");
    if policy.check(&file, field("group_id"), (field::<BlockId>("block_id"), &hash)).is_ok() {
        assert_eq!(hash, field("block_hash"));
    }
}

pub fn seeds() -> Vec<Vec<u8>> {
    let (note, hash): (Note, Digest) = (field("checkpoint"), field("block_hash"));
    let parts =
        [note.to_string().into_bytes(), golden::decoded(&CASE["inclusion"]), hash.0.to_vec()];
    let key = field::<Vec<String>>("witnesses").remove(0);
    let submission = Submission { old_size: 3, proof: vec![hash], note: note.clone() }.to_string();
    let texts = [note.to_string(), note.text, key, submission].map(|text| tagged(0, text));
    texts.into_iter().chain([tagged(1, join(&parts))]).collect()
}
