//! Runs other people's test files from the folder that `CONFORMANCE` names (`make test-conformance`).

use std::path::{Path, PathBuf};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use quorate_cli::output::text;
use quorate_crypto::hash::sha256;
use quorate_crypto::recipient::{EncryptKey, RecipientError, decrypt_with, open_with_password};
use quorate_lab::args::ScenarioArgs;
use serde_json::Value;

/// CCF's scenario in which a leader with unsigned entries grants a pre-vote. RAFT-8 denies it.
const GRANTS_A_PRE_VOTE: &str = "retirement_rollback";
/// The malformed age files that quorate opens, because early age libraries write such files.
const TOLERATED: [&str; 2] = ["stanza_missing_body", "stanza_missing_final_line"];

fn folder() -> PathBuf {
    std::env::var_os("CONFORMANCE").expect("CONFORMANCE names a folder").into()
}

/// The files of a directory but its documents. It must have some.
fn files(directory: &Path) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(directory);
    let entries = entries.unwrap_or_else(|error| panic!("{}: {error}", directory.display()));
    let mut files: Vec<_> = entries.map(|entry| entry.expect("an entry").path()).collect();
    files.retain(|path| path.is_file() && path.extension().is_none_or(|end| end != "md"));
    assert!(!files.is_empty(), "{} has no test files", directory.display());
    files.sort();
    files
}

#[test]
#[ignore = "needs other people's files: make test-conformance"]
fn raft_scenarios_hold() {
    let run = |files| {
        let args = ScenarioArgs { files, seed: 0, jitter: 8, dump: false };
        quorate_lab::scenario::run(&args).map(drop).map_err(|error| error.message)
    };
    let all = ["conformance/raft", "conformance/ours"].map(|name| files(&folder().join(name)));
    let (differing, holding): (Vec<_>, Vec<_>) =
        all.concat().into_iter().partition(|file| file.ends_with(GRANTS_A_PRE_VOTE));
    run(holding).unwrap_or_else(|failures| panic!("{failures}"));
    for file in differing {
        let failure = run(vec![file]).expect_err("the leader denies the pre-vote");
        assert!(failure.contains("PreVoteCandidate"), "{failure}");
    }
}

/// The SHA-256 of a vector's plaintext, or the kind of failure in the words of the vectors.
fn open(vector: &Value) -> Result<String, &'static str> {
    let mut file = STANDARD.decode(text(vector, "file")).expect("base64");
    if vector["compressed"].is_string() {
        file = miniz_oxide::inflate::decompress_to_vec_zlib(&file).expect("zlib");
    }
    let opened = match (vector["passphrase"][0].as_str(), vector["identity"][0].as_str()) {
        (Some(password), _) => open_with_password(password, &file),
        (None, Some(key)) => {
            decrypt_with(&EncryptKey::from_secret_text(key).expect("a key"), &file)
        }
        (None, None) => decrypt_with(&EncryptKey::generate(&mut rand::rng()), &file),
    };
    opened.map(|plaintext| sha256(&plaintext).to_string()).map_err(|error| {
        let says = |words| error.to_string().contains(words);
        match error {
            RecipientError::WorkFactor(_) => "header failure",
            _ if says("is malformed") => "header failure",
            _ if says("key or password is wrong") => "no match",
            _ if says("header of the age file was altered") => "HMAC failure",
            _ if says("content of the age file") => "payload failure",
            _ => "another failure",
        }
    })
}

#[test]
#[ignore = "needs other people's files: make test-conformance"]
fn age_files_open_or_fail_for_the_published_reason() {
    for file in files(&folder().join("vectors/age")) {
        let vectors = std::fs::read(&file).expect("a readable file");
        let vectors: Vec<Value> = serde_json::from_slice(&vectors).expect("a list of vectors");
        assert!(!vectors.is_empty(), "{}", file.display());
        for vector in vectors {
            let name = text(&vector, "name");
            let expected = match text(&vector, "expect") {
                _ if TOLERATED.contains(&name) => Ok(sha256(b"age").to_string()),
                "success" => Ok(text(&vector, "payload").to_owned()),
                failure => Err(failure),
            };
            assert_eq!(open(&vector), expected, "{name}");
        }
    }
}
