//! Saves and restores the ledger of a service with a single node, of which no other node has a
//! copy.
//!
//! A restored ledger ends where it ended at the backup. So the restored node must not continue as
//! the same service, because clients may have seen later transactions with the same ids. The group
//! stays closed until `quorate recover` has given the service a new identity.

use std::collections::BTreeSet;
use std::fs;
use std::io;
use std::path::Path;

use quorate_ledger::encoding::ids::GroupId;
use quorate_storage::cft::{CftLog, Options};
use quorate_storage::disk::RealDisk;

use super::BackupError;
use crate::groups::cft::files::LEDGER;
use crate::groups::cft::known;
use crate::groups::rng;
use crate::keystore::{CftKeys, Keystore};

/// Whether this node has the ledger and knows of no other node that has it.
pub fn is_alone(dir: &Path) -> bool {
    // Without files the service has never admitted this node.
    let has_files = fs::read_dir(dir.join(LEDGER)).is_ok_and(|mut files| files.next().is_some());
    has_files && known::members(&dir.join(known::FILE)) <= 1
}

/// The first transaction of a chunk file.
pub fn first(name: &str) -> Option<u64> {
    let digits = name.strip_prefix("ledger_")?;
    digits.split(|c: char| !c.is_ascii_digit()).next()?.parse().ok()
}

/// Passes each chunk file to `take`, in order, each once. The node may be running, and renames a file when it
/// is complete.
pub fn files(
    dir: &Path,
    mut take: impl FnMut(&str, &[u8]) -> io::Result<()>,
) -> io::Result<Option<u64>> {
    let dir = dir.join(LEDGER);
    let mut taken = BTreeSet::new();
    loop {
        let mut next: Option<(u64, String)> = None;
        let entries = match fs::read_dir(&dir) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            entries => entries?,
        };
        for entry in entries {
            let Ok(name) = entry?.file_name().into_string() else { continue };
            let Some(first) = first(&name).filter(|first| !taken.contains(first)) else { continue };
            if next.as_ref().is_none_or(|(other, _)| first < *other) {
                next = Some((first, name));
            }
        }
        let Some((first, name)) = next else { return Ok(taken.last().copied()) };
        match fs::read(dir.join(&name)) {
            Ok(bytes) => {
                take(&format!("{LEDGER}/{name}"), &bytes)?;
                taken.insert(first);
            }
            // The node has renamed the file since.
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            Err(error) => return Err(error),
        }
    }
}

/// Makes a log of restored chunk files, for `quorate recover`, and keeps the group closed until then.
pub fn adopt(dir: &Path, keystore: &Keystore, group: GroupId) -> Result<(), BackupError> {
    let wrong = |why: String| BackupError::Group { group: group.to_string(), why };
    let disk = RealDisk::open(dir).map_err(|error| wrong(error.to_string()))?;
    let options = Options { adopt: true, ..Options::new(keystore.storage_key(group), rng()) };
    CftLog::open(disk, options).map_err(|error| wrong(error.to_string()))?;
    // This marks the group as in recovery. The recovery makes the keys later.
    let begun = CftKeys { node_key: Vec::new(), membership: None };
    Ok(keystore.set_recovering_keys(group, &begun)?)
}

#[cfg(test)]
mod tests {
    use super::{files, is_alone};

    #[test]
    fn chunk_files_come_in_order() {
        let dir = tempfile::tempdir().expect("a directory");
        let ledger = dir.path().join("ledger");
        assert_eq!(files(dir.path(), |_, _| Ok(())).expect("readable"), None);
        std::fs::create_dir(&ledger).expect("made");
        for name in ["ledger_10", "ledger_1-4.committed", "ledger_5-9.committed", "other"] {
            std::fs::write(ledger.join(name), name).expect("written");
        }
        let mut found = Vec::new();
        let last = files(dir.path(), |name, bytes| {
            found.push((name.to_owned(), bytes.len()));
            Ok(())
        });
        assert_eq!(last.expect("readable"), Some(10));
        let names: Vec<&str> = found.iter().map(|(name, _)| name.as_str()).collect();
        let expected =
            ["ledger/ledger_1-4.committed", "ledger/ledger_5-9.committed", "ledger/ledger_10"];
        assert_eq!(names, expected);
    }

    #[test]
    fn a_service_with_other_members_is_not_alone() {
        let dir = tempfile::tempdir().expect("a directory");
        assert!(!is_alone(dir.path()), "it was never admitted");
        std::fs::create_dir(dir.path().join("ledger")).expect("made");
        std::fs::write(dir.path().join("ledger/ledger_1"), "").expect("written");
        assert!(is_alone(dir.path()), "it knows no other node");
        let nodes = dir.path().join("nodes.json");
        let one = r#"{"node_id":"a","trusted":true}"#;
        std::fs::write(&nodes, format!("[{one}]")).expect("written");
        assert!(is_alone(dir.path()));
        std::fs::write(&nodes, format!("[{one},{one}]")).expect("written");
        assert!(!is_alone(dir.path()));
    }
}
