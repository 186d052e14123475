//! The paths within an export. Other members choose maps and keys, so no name can be trusted as a path.

use quorate_crypto::hash::sha256;
use quorate_ledger::chain::map_write::Version;

/// The records. The file gets this name when all other files are durable.
pub const PROOFS: &str = "proofs.jsonl";
/// The records of an export that is under way or was interrupted.
pub const UNFINISHED: &str = "proofs.part";
/// The detached value that is arriving.
pub const ARRIVING: &str = "file.part";
/// The list of detached values.
pub const FILES: &str = "files.jsonl";
/// The list of an export without proofs.
pub const UNPROVED: &str = "unproved.jsonl";

/// How many bytes of a map's name or a key a path keeps. Then a path within the folder stays below 200 characters,
/// and Windows allows 260.
const READABLE: usize = 40;
/// The endings that a file keeps. With any ending, a writer could make a file that a double click runs.
const ENDINGS: [&str; 7] = [".pdf", ".xml", ".json", ".csv", ".txt", ".png", ".jpg"];

/// The path of a map's list in one of the export's directories.
pub fn of_list(directory: &str, map: &str) -> String {
    format!("{directory}/{}.jsonl", safe(map.as_bytes()))
}

/// The path of one version of a detached value.
pub fn of_file(map: &str, key: &[u8], version: Version) -> String {
    let ending = ENDINGS.into_iter().find(|it| key.ends_with(it.as_bytes())).unwrap_or_default();
    let stem = &key[..key.len() - ending.len()];
    format!("files/{}/{}@{version}{ending}", safe(map.as_bytes()), safe(stem))
}

/// A name that every common file system takes. Different inputs give names that differ in more than case.
fn safe(name: &[u8]) -> String {
    let keep = |(at, byte): (usize, &u8)| {
        let is_kept = byte.is_ascii_alphanumeric() || (*byte == b'-' && at > 0);
        if is_kept { char::from(*byte) } else { '_' }
    };
    let readable = String::from_iter(name.iter().take(READABLE).enumerate().map(keep));
    if readable.to_ascii_lowercase().as_bytes() == name && !is_reserved(name) {
        return readable;
    }
    // With a shorter hash a member could find two keys for one path, and so stop the exports of the others.
    format!("{readable}~{}", hex::encode(&sha256(name).0[..16]))
}

/// Whether a name is empty, or that of a device on Windows.
const fn is_reserved(name: &[u8]) -> bool {
    matches!(
        name,
        b"" | b"con"
            | b"prn"
            | b"aux"
            | b"nul"
            | [b'c', b'o', b'm', b'0'..=b'9']
            | [b'l', b'p', b't', b'0'..=b'9']
    )
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::{of_file, of_list, safe};

    #[test]
    fn ordinary_names_stay_readable() {
        let version = "12.3".parse().expect("a version");
        assert_eq!(of_list("values", "open_orders"), "values/open_orders.jsonl");
        assert_eq!(of_file("invoices", b"2026-17.pdf", version), "files/invoices/2026-17@12.3.pdf");
        assert!(of_file("invoices", b"run.exe", version).ends_with("@12.3"));
    }

    #[test]
    fn hostile_names_become_short_and_plain_and_differ_in_more_than_case() {
        let texts =
            "|.|..|../a|/a|a/b|a\\b|a_b|a:b|a|A|a.|a |-rf|nul|NUL|com1|lpt9|\n|\0|\u{e9}|e\u{301}";
        let mut names = Vec::from_iter(texts.split('|').map(Vec::from));
        names.extend([vec![0xff], vec![0xfe], vec![b'a'; 1023], vec![b'a'; 1024]]);
        names.push(safe(b"A").to_lowercase().into_bytes());
        let made = BTreeSet::from_iter(names.iter().map(|name| safe(name).to_lowercase()));
        assert_eq!(made.len(), names.len());
        for name in made {
            assert!(name.chars().all(|c| c.is_ascii_alphanumeric() || "_-~".contains(c)), "{name}");
            assert!(name.len() <= 73 && !name.starts_with('-'), "{name}");
            assert!(!["", "nul", "com1", "lpt9"].contains(&name.as_str()));
        }
    }
}
