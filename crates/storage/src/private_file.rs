//! Files that only the node's user may read, and that both the node and commands write.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::fs::{MetadataExt as _, OpenOptionsExt as _, fchown};
use std::path::Path;

use rustix::fs::{FlockOperation, OFlags, flock};

/// Opens a file in `dir` for reading and appending, and creates it if there is none. If root runs the process, the
/// file goes to the owner of `dir`: a command under `sudo` would otherwise lock the node out of it.
pub fn open(dir: &Path, name: &str) -> io::Result<File> {
    let mut options = OpenOptions::new();
    options.read(true).append(true).mode(0o600).custom_flags(OFlags::NOFOLLOW.bits().cast_signed());
    let file = match options.clone().create_new(true).open(dir.join(name)) {
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {
            return options.open(dir.join(name));
        }
        other => other?,
    };
    let owner = fs::metadata(dir)?;
    if rustix::process::geteuid().is_root() && owner.uid() != 0 {
        // Root in a container may lack the right. The node is then root, too, and can read the file.
        let _ = fchown(&file, Some(owner.uid()), Some(owner.gid()));
    }
    Ok(file)
}

/// Waits until no other process or thread holds the lock with this name. Closing the file releases it.
pub fn lock(dir: &Path, name: &str) -> io::Result<File> {
    let file = open(dir, name)?;
    flock(&file, FlockOperation::LockExclusive)?;
    Ok(file)
}

/// Replaces a file durably. After a crash it has either the old content or the new one.
///
/// The temporary file has the fixed name `NAME.new`. It can contain secrets, and whoever erases them must find what a
/// crash has left.
pub fn replace(dir: &Path, name: &str, bytes: &[u8]) -> io::Result<()> {
    let temporary = format!("{name}.new");
    let mut staged = tempfile::Builder::new()
        .prefix(&temporary)
        .rand_bytes(0)
        .make_in(dir, |_| open(dir, &temporary))?;
    let file = staged.as_file_mut();
    file.set_len(0)?;
    file.write_all(bytes)?;
    file.sync_all()?;
    staged.persist(dir.join(name))?;
    File::open(dir)?.sync_all()
}
