//! The format against its rules, and against its reference program `age`. `make test-conformance` runs the
//! published vectors.

use std::process::Command;

use super::*;

fn fresh_key() -> EncryptKey {
    EncryptKey::from_bytes(&random().unwrap())
}

/// A file key, and the stanza that wraps it for `key`.
fn wrapped_for(key: &EncryptKey) -> (FileKey, String) {
    let (file_key, ephemeral) = (random().unwrap(), fresh_key());
    let wrapping = x25519_key(&ephemeral, &key.public, [ephemeral.public.0, key.public.0]);
    let body = wrap(&wrapping.unwrap(), &file_key);
    (file_key, format!("-> X25519 {}\n{body}\n", BASE64.encode(ephemeral.public.0)))
}

#[test]
fn a_header_with_a_valid_mac_opens_only_if_it_keeps_the_rules() {
    let key = fresh_key();
    let (file_key, good) = wrapped_for(&key);
    let (first, body) = good.trim_end().split_once('\n').unwrap();
    let (full, zero) = ("A".repeat(COLUMNS), BASE64.encode([0; 32]));
    let open = |stanzas: &str| decrypt_with(&key, &write(stanzas, &file_key, b"text").unwrap());
    for stanzas in [
        format!("{}{good}", wrapped_for(&fresh_key()).1),
        format!("-> unknown !~ 2\n{full}\n\n{good}"),
        // Early libraries leave out an empty last line.
        format!("-> unknown\n{good}-> unknown\n{full}\n"),
    ] {
        assert_eq!(open(&stanzas), Ok(b"text".to_vec()), "{stanzas}");
    }
    for stanzas in [
        String::new(),
        good.replace('\n', "\r\n"),
        format!("{first} more\n{body}\n"),
        format!("{first}=\n{body}\n"),
        format!("{first}\n{body}=\n"),
        format!("{first}\n{}\n", BASE64.encode([0; 33])),
        format!("-> X25519 {zero}\n{body}\n"),
        format!("-> X25519 {}\n{body}\n", BASE64.encode([9; 31])),
        format!("-> two  spaces\n\n{good}"),
        format!("-> \u{e9}\n\n{good}"),
        format!("-> long\n{full}AAAA\n\n{good}"),
        format!("-> short\nAAAA\nAAAA\n{good}"),
        format!("-> stray bits\nAB\n{good}"),
        format!("{good}-> scrypt {} 1\n{zero}\n", BASE64.encode([0; 16])),
    ] {
        assert_eq!(open(&stanzas), Err(Unreadable::Header.into()), "{stanzas}");
    }
    assert_eq!(open(&good.replacen("X25519", "x25519", 1)), Err(Unreadable::NoMatch.into()));
    let other_mac = write(&good, &random().unwrap(), b"text").unwrap();
    assert_eq!(decrypt_with(&key, &other_mac), Err(Unreadable::Mac.into()));
}

#[test]
fn a_work_factor_has_one_spelling_and_a_limit() {
    let (file_key, salt) = (random().unwrap(), [7; 16]);
    let body = wrap(&scrypt_key("secret", &salt, 2).unwrap(), &file_key);
    let open = |password: &str, factor: &str| {
        let stanza = format!("-> scrypt {} {factor}\n{body}\n", BASE64.encode(salt));
        decrypt_by_password(password, &write(&stanza, &file_key, b"text").unwrap())
    };
    assert_eq!(open("secret", "2"), Ok(b"text".to_vec()));
    assert_eq!(open("other", "2"), Err(Unreadable::NoMatch.into()));
    for factor in ["02", "+2", "-2", "0x2", "2 2", "258"] {
        assert_eq!(open("secret", factor), Err(Unreadable::Header.into()), "{factor}");
    }
    for factor in [0, MAX_WORK_FACTOR + 1] {
        assert_eq!(open("secret", &factor.to_string()), Err(RecipientError::WorkFactor(factor)));
    }
}

#[test]
fn chunks_are_full_and_in_order_and_only_the_last_is_marked() {
    let key = fresh_key();
    let (file_key, stanza) = wrapped_for(&key);
    let empty = write(&stanza, &file_key, b"").unwrap();
    let cipher = payload_cipher(&file_key, File::parse(&empty).unwrap().nonce);
    // A chunk is its index, the number of chunks that its nonce claims, and its length.
    let open = |chunks: &[(usize, usize, usize)]| {
        let mut file = empty[..empty.len() - TAG].to_vec();
        for &(index, count, length) in chunks {
            seal(&cipher, chunk_nonce(index, count), &vec![0; length], &mut file);
        }
        decrypt_with(&key, &file).map(|plaintext| plaintext.len())
    };
    assert_eq!(open(&[(0, 2, CHUNK), (1, 2, 1)]), Ok(CHUNK + 1));
    for chunks in [
        &[][..],
        &[(0, 2, CHUNK)],
        &[(0, 2, CHUNK), (1, 2, 0)],
        &[(0, 2, CHUNK - 1), (1, 2, 5)],
        &[(0, 1, CHUNK), (1, 2, 1)],
        &[(1, 3, CHUNK), (0, 3, CHUNK), (2, 3, 1)],
    ] {
        assert_eq!(open(chunks), Err(Unreadable::Payload.into()), "{chunks:?}");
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
