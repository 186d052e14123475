//! The format against its published vectors, and against its reference program `age`.

use std::process::Command;

use base64::engine::general_purpose::STANDARD;
use serde::Deserialize;

use super::*;
use crate::hash::sha256;

/// The malformed vectors that [`Stanza::parse`] accepts on purpose.
const TOLERATED: [&str; 2] = ["stanza_missing_body", "stanza_missing_final_line"];

#[derive(Default, Deserialize)]
#[serde(default)]
struct Vector {
    name: String,
    expect: String,
    payload: String,
    identity: Vec<String>,
    passphrase: Vec<String>,
    compressed: Option<String>,
    file: String,
}

fn fresh_key() -> EncryptKey {
    EncryptKey::from_bytes(&random().unwrap())
}

#[test]
fn published_vectors_open_or_fail_for_the_published_reason() {
    let vectors = include_str!("../../../../../vectors/age/testkit.json");
    let vectors: Vec<Vector> = serde_json::from_str(vectors).unwrap();
    assert!(vectors.len() > 80);
    for vector in vectors {
        let name = vector.name.as_str();
        let mut file = STANDARD.decode(&vector.file).unwrap();
        if vector.compressed.is_some() {
            file = miniz_oxide::inflate::decompress_to_vec_zlib(&file).unwrap();
        }
        let result = match (vector.passphrase.first(), vector.identity.first()) {
            (Some(password), _) => decrypt_by_password(password, &file),
            (None, Some(key)) => decrypt_with(&EncryptKey::from_secret_text(key).unwrap(), &file),
            (None, None) => decrypt_with(&fresh_key(), &file),
        };
        if TOLERATED.contains(&name) {
            assert_eq!(result.expect(name), b"age");
            continue;
        }
        let found = match result {
            Err(RecipientError::WorkFactor(_)) => Err(Unreadable::Header.into()),
            other => other.map(|plaintext| hex::encode(sha256(&plaintext).0)),
        };
        let expected = match vector.expect.as_str() {
            "success" => Ok(vector.payload),
            "header failure" => Err(Unreadable::Header),
            "no match" => Err(Unreadable::NoMatch),
            "HMAC failure" => Err(Unreadable::Mac),
            "payload failure" => Err(Unreadable::Payload),
            other => panic!("{name} expects {other}"),
        };
        assert_eq!(found, expected.map_err(RecipientError::from), "{name}");
    }
}

#[test]
fn the_program_age_reads_our_files_and_we_read_its_files() {
    let dir = tempfile::tempdir().unwrap();
    let age = |arguments: [&str; 3], input: &[u8]| {
        std::fs::write(dir.path().join("input"), input).unwrap();
        let output = Command::new("age").args(arguments).arg("input").current_dir(&dir).output();
        let output = output.expect("`.ci/setup age` installs the program");
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        output.stdout
    };
    let key = fresh_key();
    std::fs::write(dir.path().join("key"), key.to_secret_text().as_bytes()).unwrap();
    for length in [0, 1, CHUNK - 1, CHUNK, CHUNK + 1, 2 * CHUNK] {
        let plaintext: Vec<u8> = (0..251).cycle().take(length).collect();
        let ours = encrypt_to(&[fresh_key().public, key.public], &plaintext).unwrap();
        assert!(age(["--decrypt", "--identity", "key"], &ours) == plaintext, "{length}");
        let theirs = age(["--encrypt", "--recipient", &key.public.to_string()], &plaintext);
        assert!(decrypt_with(&key, &theirs).unwrap() == plaintext, "{length}");
    }
}

#[test]
fn no_altered_or_cut_file_opens() {
    let key = fresh_key();
    let file = encrypt_to(&[key.public, fresh_key().public], b"text").unwrap();
    for at in 0..file.len() {
        assert!(decrypt_with(&key, &file[..at]).is_err(), "cut at {at}");
        let mut altered = file.clone();
        altered[at] ^= 1 << (at % 8);
        assert!(decrypt_with(&key, &altered).is_err(), "altered at {at}");
    }
}

#[test]
fn each_file_has_its_own_share_salt_and_nonce() {
    let to = [fresh_key().public];
    let by_key = [(); 2].map(|()| encrypt_to(&to, b"text").unwrap());
    let by_password = [(); 2].map(|()| encrypt_by_password("secret", 1, b"text").unwrap());
    for pair in [by_key, by_password] {
        let [one, two] = pair.each_ref().map(|file| File::parse(file).unwrap());
        assert_ne!(one.stanzas[0].arguments, two.stanzas[0].arguments);
        assert_ne!(one.nonce, two.nonce);
    }
}
