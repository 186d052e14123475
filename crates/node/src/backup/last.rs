//! What the node's last backup has, in `<data>/last-backup.json`. The backup in an archive counts, too.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use parking_lot::Mutex;
use quorate_crypto::member::MemberPublicKey;
use quorate_ledger::encoding::ids::{GroupId, ViewNumber};
use serde::{Deserialize, Serialize};

use super::Saved;
use crate::data_dir::list_file;
use crate::keystore::{Keystore, KeystoreError};

/// Name of the file in the data directory.
pub(super) const NAME: &str = "last-backup.json";

/// The keys that a backup has of one group.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct GroupKeys {
    member: String,
    /// The view of a small committee whose keys the keystore had.
    view: Option<u64>,
}

/// The keys in a backup, by the ids of their groups.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[doc(hidden)]
pub struct Inventory(BTreeMap<String, GroupKeys>);

impl Inventory {
    /// What a keystore has of these groups now. A backup reads the key files later, so it has at least that.
    pub(super) fn take(keystore: &Keystore, groups: &[Saved]) -> Result<Self, KeystoreError> {
        let mut all = BTreeMap::new();
        for Saved { id, member, .. } in groups {
            let Ok(group) = id.parse() else { continue };
            let view = keystore.producer_keys(group)?.map(|keys| keys.view);
            all.insert(id.clone(), GroupKeys { member: member.clone(), view });
        }
        Ok(Self(all))
    }
}

/// What the last backup lacks of a group.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Lack {
    /// The keys of the node's member: the node has joined the group later.
    Member,
    /// The node's keys of a view that orders nothing without them.
    View,
}

/// The note of a node about its last backup.
#[derive(Debug)]
pub(crate) struct LastBackup {
    root: PathBuf,
    /// `None` if the node knows of no backup.
    inventory: Mutex<Option<Inventory>>,
}

impl LastBackup {
    /// Reads the note in a data directory. It only serves a warning, so a damaged one counts as none.
    pub fn open(root: &Path) -> Self {
        let read = list_file::read(root, NAME);
        let read = read.inspect_err(|error| tracing::warn!(%error, "{NAME} cannot be read"));
        Self { root: root.to_owned(), inventory: Mutex::new(read.unwrap_or_default()) }
    }

    /// Notes a backup that is complete. That backup is good also if the note cannot be stored.
    pub fn note(&self, inventory: Inventory) {
        *self.inventory.lock() = Some(inventory.clone());
        // Health reads the inventory, and must not wait for the disk. So another lock keeps two writers apart.
        static WRITING: Mutex<()> = Mutex::new(());
        let _one = WRITING.lock();
        if let Err(error) = list_file::write(&self.root, NAME, &inventory) {
            tracing::warn!(%error, "{NAME} cannot be written, so a warning about the last backup may be wrong");
        }
    }

    /// What the last backup lacks of a group in which the node has this member, and needs its keys of the view `drawn`.
    /// A node without a known backup lacks nothing: its operator may save the machine by other means.
    pub fn lack(
        &self,
        group: GroupId,
        member: &MemberPublicKey,
        drawn: Option<ViewNumber>,
    ) -> Option<Lack> {
        let inventory = self.inventory.lock();
        match inventory.as_ref()?.0.get(&group.to_string()) {
            Some(keys) if keys.member == member.to_string() => {
                drawn.filter(|view| keys.view != Some(view.0)).map(|_| Lack::View)
            }
            _ => Some(Lack::Member),
        }
    }
}
