//! Writes whole files durably, on any file system.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::Path;

use rustix::fs::{CWD, FlockOperation, RenameFlags, flock, renameat_with};
use tempfile::TempPath;

/// Writes a file, and replaces an earlier one.
pub fn replace(path: &Path, bytes: &[u8]) -> io::Result<()> {
    write(path, bytes, |staged| fs::rename(staged, path))
}

/// Writes a file unless there is one, without the hard link that `object_store` needs for that. Returns
/// whether this call has written it.
pub fn create(path: &Path, bytes: &[u8]) -> io::Result<bool> {
    let publish = |staged: &Path| {
        renameat_with(CWD, staged, CWD, path, RenameFlags::NOREPLACE)
            .or_else(|_| rename_locked(staged, path))
    };
    match write(path, bytes, publish) {
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => Ok(false),
        done => done.map(|()| true),
    }
}

/// For file systems whose rename always replaces, as many with FUSE. The lock excludes the other nodes of
/// this machine.
fn rename_locked(staged: &Path, path: &Path) -> io::Result<()> {
    let dir = directory(path)?;
    flock(&dir, FlockOperation::LockExclusive)?;
    if path.try_exists()? {
        Err(io::ErrorKind::AlreadyExists.into())
    } else {
        fs::rename(staged, path)
    }
}

fn directory(file: &Path) -> io::Result<File> {
    File::open(file.with_file_name("."))
}

fn write(
    path: &Path,
    bytes: &[u8],
    publish: impl FnOnce(&Path) -> io::Result<()>,
) -> io::Result<()> {
    // `object_store` does not list names that end with `#` and digits.
    let mut staged = path.as_os_str().to_owned();
    staged.push(format!("#{}", rand::random::<u64>()));
    // Removes the file after an error.
    let staged = TempPath::try_from_path(staged)?;
    let mut file = File::create(&staged)?;
    file.write_all(bytes)?;
    file.sync_all()?;
    // Some file systems store a file only when it is closed.
    drop(file);
    publish(&staged)?;
    staged.keep()?;
    directory(path)?.sync_all()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_first_writer_makes_a_file() {
        let dir = tempfile::tempdir().expect("a directory");
        let [one, other] = ["one", "other"].map(|name| dir.path().join(name));
        assert!(create(&one, b"first").expect("written"));
        write(&other, b"first", |staged| rename_locked(staged, &other)).expect("written");
        for path in [one, other] {
            assert!(!create(&path, b"second").expect("no error"));
            assert_eq!(fs::read(path).expect("there"), b"first");
        }
        assert_eq!(fs::read_dir(dir.path()).expect("listed").count(), 2);
    }
}
