//! The data directory.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::fs::{OpenOptionsExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};

use parking_lot::Mutex;
use quorate_ledger::format::Format;
use quorate_ledger::group::GroupDescriptor;
use quorate_ledger::ids::GroupId;
use quorate_ledger::seed::Seed;
use rustix::fs::{FlockOperation, flock};
use serde::{Deserialize, Serialize};

use super::NodeError;

/// [`GroupRecord::place`] of a group that was never open on this node.
pub const NEVER_OPEN: u64 = u64::MAX;

/// What the node stores about a group outside the group's own directory.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct GroupRecord {
    /// The seed with which the node has joined or created the group.
    pub seed: String,
    /// Whether this node is creating the group and its genesis documents are not durable yet.
    /// Afterwards it stays false: if the store is lost, the documents must come from peers and not
    /// be made a second time.
    pub create: bool,
    /// Whether this node is a member of the group.
    pub joined: bool,
    /// The group's place in the order in which this node created or joined its groups, or [`NEVER_OPEN`]. 0
    /// in records of releases that did not store it.
    #[serde(default)]
    pub place: u64,
    /// Whether the node has joined with a state of the producers instead of all blocks.
    #[serde(default)]
    pub from_checkpoint: bool,
    /// The block format that the owner has chosen for the genesis documents.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub format: Option<Format>,
}

/// A record, or the error that prevents reading it.
pub type Read = Result<GroupRecord, NodeError>;

/// The data directory, locked against other processes.
pub struct Files {
    root: PathBuf,
    lock: Mutex<Option<File>>,
}

fn error(path: &Path) -> impl FnOnce(io::Error) -> NodeError {
    let path = path.to_owned();
    move |source| NodeError::Io { path, source }
}

/// Locks a data directory against other processes as long as the returned file exists.
///
/// # Errors
/// [`NodeError::Locked`] if another process has locked it, [`NodeError::Io`].
pub fn lock(root: &Path) -> Result<File, NodeError> {
    let path = root.join("lock");
    let file = OpenOptions::new()
        .write(true)
        .create(true)
        .truncate(false)
        .open(&path)
        .map_err(error(&path))?;
    match flock(&file, FlockOperation::NonBlockingLockExclusive) {
        Ok(()) => Ok(file),
        Err(rustix::io::Errno::WOULDBLOCK) => Err(NodeError::Locked(root.to_owned())),
        Err(errno) => Err(NodeError::Io { path, source: errno.into() }),
    }
}

/// The groups of a data directory whose seeds can be read and verified.
#[must_use]
pub fn stored_groups(root: &Path) -> Vec<GroupDescriptor> {
    let records = Files::records(root).unwrap_or_default().into_iter();
    records
        .filter_map(|(_, record)| Some(Seed::parse_verified(&record.ok()?.seed).ok()?.group))
        .collect()
}

/// Makes a directory if there is none, and takes all rights to it from other users.
///
/// A directory with the sticky bit, such as `/tmp`, is shared on purpose and keeps its mode. If the mode
/// cannot be changed, as on a container's volume that root owns, the log says so.
///
/// # Errors
/// If the directory cannot be made.
pub fn make_private(dir: &Path) -> io::Result<()> {
    const OTHERS: u32 = 0o077;
    const STICKY: u32 = 0o1000;
    fs::create_dir_all(dir)?;
    let mode = fs::metadata(dir)?.permissions().mode();
    if mode & OTHERS != 0
        && mode & STICKY == 0
        && let Err(error) = fs::set_permissions(dir, fs::Permissions::from_mode(mode & !OTHERS))
    {
        let dir = dir.display();
        tracing::warn!(%dir, %error, "other users can open this directory: give it to the node's user");
    }
    Ok(())
}

impl Files {
    /// Opens and locks the data directory, or makes it. Only the node's user can read it afterwards.
    ///
    /// # Errors
    /// [`NodeError::Locked`], [`NodeError::Io`].
    pub fn open(root: &Path) -> Result<Self, NodeError> {
        for dir in [root.to_owned(), root.join("descriptors"), root.join("groups")] {
            make_private(&dir).map_err(error(&dir))?;
        }
        let file = lock(root)?;
        Ok(Self { root: root.to_owned(), lock: Mutex::new(Some(file)) })
    }

    /// All records of a data directory, as [`Files::all`], without its lock.
    ///
    /// # Errors
    /// As [`Files::all`].
    pub fn records(root: &Path) -> Result<Vec<(GroupId, Read)>, NodeError> {
        Self { root: root.to_owned(), lock: Mutex::new(None) }.all()
    }

    /// Unlocks the data directory for other processes.
    pub fn unlock(&self) {
        // Closing the file releases the lock.
        self.lock.lock().take();
    }

    /// Directory of a group's store.
    pub fn store(&self, id: GroupId) -> PathBuf {
        self.root.join("groups").join(id.to_string())
    }

    /// File of a group's record.
    pub fn descriptor(&self, id: GroupId) -> PathBuf {
        self.root.join("descriptors").join(format!("{id}.json"))
    }

    /// All records, by id. If a record cannot be read, it has the error instead.
    ///
    /// # Errors
    /// [`NodeError::Io`] if their directory cannot be read.
    pub fn all(&self) -> Result<Vec<(GroupId, Read)>, NodeError> {
        let dir = self.root.join("descriptors");
        let mut records = Vec::new();
        for entry in fs::read_dir(&dir).map_err(error(&dir))? {
            let entry = entry.map_err(error(&dir))?;
            let name = entry.file_name();
            let id = name.to_str().and_then(|n| n.strip_suffix(".json")).map(str::parse);
            if let Some(Ok(id)) = id
                && let Some(record) = self.read(id).transpose()
            {
                records.push((id, record));
            }
        }
        records.sort_by_key(|(id, _)| *id);
        Ok(records)
    }

    /// A group's record.
    ///
    /// # Errors
    /// [`NodeError::Io`], [`NodeError::Descriptor`].
    pub fn read(&self, id: GroupId) -> Result<Option<GroupRecord>, NodeError> {
        let path = self.descriptor(id);
        match fs::read(&path) {
            Ok(bytes) => serde_json::from_slice(&bytes).map(Some).map_err(|error| {
                NodeError::Descriptor { path: path.clone(), why: error.to_string() }
            }),
            Err(source) if source.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(source) => Err(NodeError::Io { path, source }),
        }
    }

    /// A group's record. A damaged one is renamed to `<gid>.json.damaged`, and counts as missing.
    ///
    /// # Errors
    /// [`NodeError::Io`].
    pub fn read_or_put_aside(&self, id: GroupId) -> Result<Option<GroupRecord>, NodeError> {
        match self.read(id) {
            Err(NodeError::Descriptor { path, why }) => {
                tracing::warn!(path = %path.display(), why, "a damaged descriptor is put aside");
                fs::rename(&path, path.with_extension("json.damaged")).map_err(error(&path))?;
                Ok(None)
            }
            other => other,
        }
    }

    /// Stores a group's record durably, completely or not at all.
    ///
    /// # Errors
    /// [`NodeError::Io`].
    pub fn write(&self, id: GroupId, record: &GroupRecord) -> Result<(), NodeError> {
        let path = self.descriptor(id);
        let half = path.with_extension("new");
        let bytes = serde_json::to_vec_pretty(record).expect("a record is JSON");
        let write = || -> io::Result<()> {
            let mut file = OpenOptions::new()
                .write(true)
                .create(true)
                .truncate(true)
                .mode(0o600)
                .open(&half)?;
            file.write_all(&bytes)?;
            file.sync_all()?;
            fs::rename(&half, &path)?;
            File::open(self.root.join("descriptors"))?.sync_all()
        };
        write().map_err(error(&path))
    }

    /// Removes a group's store, then its record. So after a crash in between, the removal can be
    /// requested again.
    ///
    /// # Errors
    /// [`NodeError::Io`].
    pub fn remove(&self, id: GroupId) -> Result<(), NodeError> {
        let store = self.store(id);
        match fs::remove_dir_all(&store) {
            Ok(()) => {}
            Err(source) if source.kind() == io::ErrorKind::NotFound => {}
            Err(source) => return Err(NodeError::Io { path: store, source }),
        }
        let path = self.descriptor(id);
        fs::remove_file(&path).map_err(error(&path))
    }
}

#[cfg(test)]
mod tests {
    use super::{Files, GroupRecord};
    use crate::node::NodeError;
    use quorate_ledger::ids::GroupId;

    #[test]
    fn records_are_kept_and_the_directory_is_locked() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let files = Files::open(dir.path()).expect("opened");
        assert!(matches!(Files::open(dir.path()), Err(NodeError::Locked(_))));
        let id = GroupId(uuid::Uuid::from_u128(3));
        let seed = "rum://seed?".to_owned();
        let record =
            GroupRecord { seed, create: true, joined: false, place: 1, ..GroupRecord::default() };
        assert_eq!(files.read(id).expect("readable"), None);
        files.write(id, &record).expect("written");
        let all = files.all().expect("readable");
        assert!(matches!(&all[..], [(of, Ok(read))] if (of, read) == (&id, &record)));
        std::fs::create_dir_all(files.store(id)).expect("made");
        files.remove(id).expect("removed");
        assert!(!files.store(id).exists() && files.all().expect("readable").is_empty());
        files.unlock();
        Files::open(dir.path()).expect("free again");
    }

    #[test]
    fn an_existing_directory_becomes_private_unless_it_is_shared() {
        use std::os::unix::fs::PermissionsExt as _;
        for (before, after) in [(0o755, 0o700), (0o1777, 0o1777)] {
            let dir = tempfile::tempdir().expect("a temporary directory");
            for (name, mode) in [("", before), ("descriptors", 0o755)] {
                let path = dir.path().join(name);
                std::fs::create_dir_all(&path).expect("made");
                std::fs::set_permissions(path, std::fs::Permissions::from_mode(mode)).expect("set");
            }
            Files::open(dir.path()).expect("opened");
            let mode = |name| {
                dir.path().join(name).metadata().expect("there").permissions().mode() & 0o7777
            };
            assert_eq!(["", "descriptors", "groups"].map(mode), [after, 0o700, 0o700]);
        }
    }

    #[test]
    fn a_damaged_record_is_one_groups_trouble_and_can_be_put_aside() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let files = Files::open(dir.path()).expect("opened");
        let [bad, old] = [4, 5].map(|n| GroupId(uuid::Uuid::from_u128(n)));
        std::fs::write(files.descriptor(bad), "{").expect("written");
        // A record as earlier releases wrote it.
        let record = r#"{"seed": "rum://seed?", "create": false, "joined": true}"#;
        std::fs::write(files.descriptor(old), record).expect("written");
        let all = files.all().expect("readable");
        assert!(matches!(&all[..], [(_, Err(NodeError::Descriptor { .. })), (_, Ok(_))]));
        assert_eq!(files.read(old).expect("readable").expect("there").place, 0);
        assert_eq!(files.read_or_put_aside(bad).expect("put aside"), None);
        assert_eq!(files.all().expect("readable").len(), 1);
    }
}
