//! Loads the files of stopped nodes into the operating system's page cache.
//!
//! While one release runs, the system may evict the other's files. The first second of the next run would then measure
//! the disk's random reads, to an extent that differs from run to run.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;

use quorate_cli::error::{CliError, Result};
use rustix::fs::{SeekFrom, seek};
use rustix::io::Errno;

/// One call of `posix_fadvise` reads no more than the device's read-ahead window, which has this size by default.
const PIECE: usize = 128 << 10;

/// Loads each file in `dir`. A small state has no file, so the directory may be missing.
pub fn load(dir: &Path) -> Result<()> {
    let entries = match std::fs::read_dir(dir) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        entries => entries.map_err(|e| CliError::file("read", dir, &e))?,
    };
    for entry in entries {
        let path = entry.map_err(|e| CliError::file("read", dir, &e))?.path();
        load_file(&path).map_err(|e| CliError::file("read", &path, &e))?;
    }
    Ok(())
}

/// Uses `posix_fadvise`, because Linux caches a sequential read in large folios, and then counts a whole folio as written
/// when the node changes one page of it.
fn load_file(path: &Path) -> io::Result<()> {
    let file = File::open(path)?;
    let length = file.metadata()?.len();
    let offsets: Vec<u64> = (0..length).step_by(PIECE).filter(|at| !is_hole(&file, *at)).collect();
    #[cfg(target_os = "linux")]
    {
        use rustix::fs::{Advice, fadvise};

        for &offset in &offsets {
            fadvise(&file, offset, std::num::NonZeroU64::new(PIECE as u64), Advice::WillNeed)?;
        }
    }
    // That call does not wait for the device, but a read does.
    offsets.into_iter().try_for_each(|offset| file.read_at(&mut [0], offset).map(drop))
}

/// Whether the piece at `offset` contains no data. redb doubles the length of its file, and reading the unused part would fill
/// the cache with zeros, which the system may then have to reclaim during the run.
fn is_hole(file: &File, offset: u64) -> bool {
    match seek(file, SeekFrom::Data(offset)) {
        Ok(data) => data >= offset + PIECE as u64,
        Err(error) => error == Errno::NXIO,
    }
}
