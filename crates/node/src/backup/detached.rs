//! The detached values in a backup: parts of their files, which stay encrypted with the keystore's keys.
//!
//! A running node changes only the slots of values that come or go, so each other slot is copied whole.

use std::fs::{self, File, OpenOptions};
use std::io::{self, ErrorKind, Read as _, Write};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;

use quorate_ledger::encoding::ids::GroupId;
use quorate_storage::blobs::RESTORED;

use super::file::Sealer;
use super::{BackupError, io};
use crate::data_dir::detached_dir;

/// How the names of these items begin. Group, file and the number of the part follow.
pub const ITEMS: &str = "detached/";
/// The bytes of an item, which are whole slots.
const PART: u64 = 4 << 20;

/// Adds the files of a group.
pub fn save(
    sealer: &mut Sealer<impl Write>,
    root: &Path,
    group: GroupId,
) -> Result<(), BackupError> {
    let dir = detached_dir(root, group);
    let entries = match fs::read_dir(&dir) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(()),
        entries => entries.map_err(io(&dir))?,
    };
    for entry in entries {
        let entry = entry.map_err(io(&dir))?;
        let (path, name) = (entry.path(), entry.file_name());
        if path.extension().is_some_and(|ending| ending == "part" || ending == "new")
            || name == RESTORED
        {
            continue;
        }
        let file = match File::open(&path) {
            // The node has erased the value meanwhile.
            Err(error) if error.kind() == ErrorKind::NotFound => continue,
            file => file.map_err(io(&path))?,
        };
        for number in 0.. {
            let mut part = Vec::new();
            if (&file).take(PART).read_to_end(&mut part).map_err(io(&path))? == 0 {
                break;
            }
            let item = format!("{ITEMS}{group}/{}/{number}", name.display());
            sealer.item(&item, &part).map_err(BackupError::Write)?;
            // A file that grows meanwhile must not continue in the middle of a slot.
            if (part.len() as u64) < PART {
                break;
            }
        }
    }
    Ok(())
}

/// Appends an item to its file. `item` is its path below the new data directory.
pub fn restore(item: &Path, bytes: &[u8]) -> Result<(), BackupError> {
    let file = item.parent().ok_or(BackupError::Damaged)?;
    let dir = file.parent().ok_or(BackupError::Damaged)?;
    let append = |path: &Path, bytes: &[u8]| -> io::Result<()> {
        let mut file = OpenOptions::new().append(true).create(true).mode(0o600).open(path)?;
        file.write_all(bytes).and_then(|()| file.sync_all())
    };
    let written = fs::create_dir_all(dir)
        .and_then(|()| append(&dir.join(RESTORED), &[]))
        .and_then(|()| append(file, bytes))
        .and_then(|()| File::open(dir)?.sync_all());
    written.map_err(io(file))
}
