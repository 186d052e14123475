//! A group of any kind that this node hosts.

use std::path::Path;
use std::sync::Arc;

use quorate_ledger::chain::group::GroupDescriptor;
use quorate_ledger::chain::keyring::KeyRing;
use quorate_ledger::encoding::ids::GroupId;
use quorate_storage::disk::RealDisk;
use quorate_storage::keys::KeyIndex;
use tokio::sync::Mutex;

use crate::groups::blocks::Group;
use crate::groups::cft::CftGroup;
use crate::keystore::GroupKeys;

/// A group's index of keys; `None` until a reader opens it, and after a failure.
pub type SharedIndex = Arc<Mutex<Option<KeyIndex<RealDisk>>>>;

/// A group of any kind.
#[derive(Clone)]
pub enum Hosted {
    /// A group with blocks, ordered by producers (`poa`, `bft`).
    Group(Arc<Group>),
    /// A group with signed Raft, ordered by a leader (`cft`).
    Cft(Arc<CftGroup>),
}

impl Hosted {
    /// Its id.
    #[must_use]
    pub fn id(&self) -> GroupId {
        self.descriptor().id
    }

    /// The group's descriptor, as its seed has it.
    #[must_use]
    pub fn descriptor(&self) -> &GroupDescriptor {
        match self {
            Self::Group(group) => group.descriptor(),
            Self::Cft(cft) => cft.descriptor(),
        }
    }

    /// This node's keys in the group.
    #[must_use]
    pub fn keys(&self) -> &GroupKeys {
        match self {
            Self::Group(group) => group.keys(),
            Self::Cft(cft) => cft.keys(),
        }
    }

    /// The generations of the group's key that this node holds now. A `cft` group has only that of its seed.
    #[must_use]
    pub fn key_ring(&self) -> KeyRing {
        match self {
            Self::Group(group) => group.key_ring(),
            Self::Cft(cft) => cft.descriptor().cipher_key.clone().into(),
        }
    }

    /// The directory of its files.
    #[must_use]
    pub fn dir(&self) -> &Path {
        match self {
            Self::Group(group) => group.dir(),
            Self::Cft(cft) => cft.dir(),
        }
    }

    /// The index of the entries that have written each key.
    pub(crate) fn key_index(&self) -> &SharedIndex {
        match self {
            Self::Group(group) => &group.key_index,
            Self::Cft(cft) => &cft.key_index,
        }
    }

    /// The handle of a `poa` or `bft` group, if it is one.
    #[must_use]
    pub const fn blocks(&self) -> Option<&Arc<Group>> {
        match self {
            Self::Group(group) => Some(group),
            Self::Cft(_) => None,
        }
    }

    /// The handle of a `cft` group, if it is one.
    #[must_use]
    pub const fn cft(&self) -> Option<&Arc<CftGroup>> {
        match self {
            Self::Cft(cft) => Some(cft),
            Self::Group(_) => None,
        }
    }

    /// Whether the data with which a new group begins are durable.
    pub(crate) fn is_durable(&self) -> bool {
        match self {
            Self::Group(group) => group.live().status.ready,
            Self::Cft(cft) => cft.live().status.last.seqno > 0,
        }
    }

    /// Ends the group's thread. Blocks until it has ended.
    pub fn stop(&self) {
        match self {
            Self::Group(group) => group.stop(),
            Self::Cft(cft) => cft.stop(),
        }
    }
}
