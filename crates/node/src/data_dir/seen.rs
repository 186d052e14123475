//! The file `descriptors/<gid>.anchor`: the part of a group's record that names the last block which the node has seen.
//!
//! The group's thread overwrites it after each block, in place and without a sync. Its content has a fixed length within
//! one sector, so a power cut leaves this anchor or an earlier one of the same ledger.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

use quorate_crypto::hash::Digest;
use quorate_ledger::chain::anchor::Anchor;
use quorate_ledger::encoding::ids::GroupId;
use quorate_replica::blocks::seen::Seen;
use quorate_storage::private_file;
use serde::{Deserialize, Serialize};

use super::DESCRIPTORS;

/// A [`Seen`], as the file and backups have it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredAnchor {
    /// The anchor of the node's last block.
    pub anchor: Anchor,
    /// The root of the state before block 1.
    pub genesis: Digest,
}

impl From<Seen> for StoredAnchor {
    fn from(Seen { anchor, genesis }: Seen) -> Self {
        Self { anchor, genesis }
    }
}

impl From<StoredAnchor> for Seen {
    fn from(StoredAnchor { anchor, genesis }: StoredAnchor) -> Self {
        Self { anchor, genesis }
    }
}

/// The file of one group.
pub(crate) struct AnchorFile {
    dir: PathBuf,
    group: GroupId,
}

impl AnchorFile {
    /// That of a group in the data directory `root`.
    pub fn new(root: &Path, group: GroupId) -> Self {
        Self { dir: root.join(DESCRIPTORS), group }
    }

    fn name(&self) -> String {
        format!("{}.anchor", self.group)
    }

    pub fn path(&self) -> PathBuf {
        self.dir.join(self.name())
    }

    /// The content; `None` if there is no file. A damaged file counts as none, because the ledger is usually whole, and
    /// the node then writes the file again.
    pub fn read(&self) -> Option<Seen> {
        let read = || Ok(serde_json::from_slice::<StoredAnchor>(&fs::read(self.path())?)?);
        let found: io::Result<_> = read();
        if let Some(error) = found.as_ref().err().filter(|it| it.kind() != io::ErrorKind::NotFound)
        {
            let path = self.path();
            tracing::warn!(path = %path.display(), %error, "the last block that this node has seen is unknown");
        }
        found.ok().filter(|stored| stored.anchor.group == self.group).map(Seen::from)
    }

    /// Replaces the file durably.
    pub fn create(&self, seen: Seen) -> io::Result<()> {
        private_file::replace(&self.dir, &self.name(), &encode(seen))
    }

    /// Overwrites the content that [`Self::create`] has written, without waiting for the disk.
    pub fn update(&self, seen: Seen) -> io::Result<()> {
        match OpenOptions::new().write(true).open(self.path()) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => self.create(seen),
            file => file?.write_all(&encode(seen)),
        }
    }

    /// Makes the last update durable.
    pub fn sync(&self) -> io::Result<()> {
        File::open(self.path())?.sync_data()
    }

    /// Removes the file, if there is one.
    pub fn remove(&self) -> io::Result<()> {
        match fs::remove_file(self.path()) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            removed => removed,
        }
    }
}

fn encode(seen: Seen) -> Vec<u8> {
    serde_json::to_vec(&StoredAnchor::from(seen)).expect("two texts are JSON")
}

#[cfg(test)]
mod tests {
    use quorate_ledger::chain::anchor::AnchorKind;
    use quorate_ledger::encoding::ids::{BlockId, ViewNumber};

    use super::*;

    #[test]
    fn the_file_has_the_last_anchor_and_a_damaged_one_has_none() {
        let (root, group) = (tempfile::tempdir().expect("a directory"), GroupId(uuid::Uuid::nil()));
        fs::create_dir(root.path().join(DESCRIPTORS)).expect("made");
        let seen = |head| {
            let (kind, view, head, digest) =
                (AnchorKind::History, ViewNumber(1), BlockId(head), Digest([7; 32]));
            let anchor = Anchor { kind, group, view, view_digest: digest, head, head_hash: digest };
            Seen { anchor, genesis: digest }
        };
        let file = AnchorFile::new(root.path(), group);
        assert_eq!(file.read(), None);
        for head in [9, 1_000_000_000, 10] {
            file.update(seen(head)).expect("written");
            assert_eq!(file.read(), Some(seen(head)));
        }
        let mut bytes = fs::read(file.path()).expect("readable");
        assert!(bytes.len() <= 512, "it fits into a sector");
        bytes[40] ^= 1;
        fs::write(file.path(), bytes).expect("written");
        assert_eq!(file.read(), None);
    }
}
