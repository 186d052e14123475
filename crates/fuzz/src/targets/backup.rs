//! Backups: the sealed file, and a restore of items that the fuzzer writes and the target seals.

use std::sync::LazyLock;

use quorate_crypto::cipher::SymmetricKey;
use quorate_crypto::recipient::seal_with_password;
use quorate_node::backup::file::{self, Opener, Sealer};
use quorate_node::backup::restore;
use quorate_node::config::Secret;
use quorate_node::keystore::open_backup_key;
use reqwest::Method;
use serde_json::Value;

use super::crypto::is_costly;
use crate::fixtures::node::{PASSWORD, Running};
use crate::fixtures::{scratch, write};
use crate::input::{choose, join, parts, tagged};

const KEY: SymmetricKey = SymmetricKey([3; 32]);

pub fn restore(input: &[u8]) {
    choose(&[sealed_file, items], input);
}

/// A changed file gives the genuine item or none, and a file that opens to its end is whole.
fn sealed_file(bytes: &[u8]) {
    let is_whole = file::is_whole(bytes).is_ok();
    let Ok(mut opener) = Opener::begin(bytes, |_, _| Ok(KEY)) else { return };
    while let Ok(item) = opener.item() {
        let Some(item) = item else { return assert!(is_whole) };
        assert_eq!(item, ("name".to_owned(), b"contents".to_vec()));
    }
}

/// The parts of the input are names and contents in turn. A restore writes only into its
/// directory, and leaves it empty if it fails.
fn items(input: &[u8]) {
    static MASTER: LazyLock<Vec<u8>> =
        LazyLock::new(|| seal_with_password(PASSWORD, KEY.as_bytes(), Some(1)).expect("a factor"));
    let (password, parts) = (Secret::new(PASSWORD), parts(input));
    // Without this file, a restore makes a new keystore at the full cost of scrypt.
    if is_costly(input) || parts.get(2) != Some(&b"keystore/master.age".as_slice()) {
        return;
    }
    let key = |salt: &[u8; 32]| open_backup_key(&password, &MASTER, salt).expect("the password");
    let mut bytes = Vec::new();
    let mut sealer = Sealer::begin(&mut bytes, &MASTER, key).expect("a vector has room");
    for [name, contents] in parts.as_chunks().0 {
        sealer.item(&String::from_utf8_lossy(name), contents).expect("a vector has room");
    }
    sealer.end().expect("a vector has room");
    let dir = scratch();
    let (file, data) = (dir.path().join("backup"), dir.path().join("data"));
    write(&file, bytes);
    let restored = restore::restore(&file, &password, &data);
    let count = |dir: &std::path::Path| std::fs::read_dir(dir).map_or(0, Iterator::count);
    assert_eq!(
        count(dir.path()),
        1 + usize::from(data.exists()),
        "a file is outside of the directory"
    );
    assert!(restored.is_ok() || count(&data) == 0, "a failed restore has left files");
}

pub fn seeds() -> Vec<Vec<u8>> {
    let mut sealed = Vec::new();
    let mut sealer = Sealer::begin(&mut sealed, b"master", |_| KEY).expect("a vector has room");
    sealer.item("name", b"contents").and_then(|()| sealer.end()).expect("a vector has room");
    let mut seeds = vec![tagged(0, sealed)];

    let node = Running::start();
    let backup = node.bytes(Method::GET, "/api/v1/backup?ledgers=all", &Value::Null);
    let key = |master: &[u8], salt: &[u8; 32]| {
        Ok(open_backup_key(&Secret::new(PASSWORD), master, salt).expect("the password"))
    };
    let mut opener = Opener::begin(&backup[..], key).expect("a backup");
    let mut items: Vec<_> = std::iter::from_fn(|| opener.item().expect("an item")).collect();
    items[1..].sort_by_key(|(name, _)| name != "keystore/master.age");
    for other in &node.groups {
        let kept = items.iter().filter(|(name, _)| !name.contains(other));
        let parts: Vec<_> = kept.flat_map(|(name, bytes)| [name.as_bytes(), bytes]).collect();
        seeds.push(tagged(1, join(&parts)));
    }
    seeds
}
