//! The keys of a view without which a group could never order anything again.
//!
//! ```text
//! <dir>/producer-<gid>.key  view, its keys, and the block with which the node was stopped
//! ```
//! A committee of four or more can order without a member whose disk is lost, and gives it new
//! keys. One of three or fewer cannot. So the keystore, which operators back up, also has these
//! keys as long as the view lasts.

use quorate_crypto::hash::{Digest, Hasher};
use quorate_crypto::member::MemberPublicKey;
use quorate_ledger::encoding::ids::{BlockId, GroupId, ViewNumber};
use quorate_replica::blocks::{KeySource, LastWord};
use serde::{Deserialize, Serialize};

use super::{Keystore, KeystoreError, hexadecimal};

/// The keys of a producer without which its group can order nothing.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProducerKeys {
    /// The view of the keys.
    pub view: u64,
    /// How many producers the view has.
    pub producers: usize,
    /// The view's secret, as the group's vault has it.
    #[serde(with = "hexadecimal")]
    pub secret: Vec<u8>,
    /// Number and hash of the last block, if the node was stopped properly and has not run since.
    pub last: Option<(u64, Digest)>,
}

impl std::fmt::Debug for ProducerKeys {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "ProducerKeys(view {}, last block {:?})", self.view, self.last.map(|last| last.0))
    }
}

impl ProducerKeys {
    /// The view of the keys.
    #[must_use]
    pub const fn view(&self) -> ViewNumber {
        ViewNumber(self.view)
    }

    /// The last block of the node, if the node was stopped properly and has not run since.
    #[must_use]
    pub fn last_word(&self) -> Option<LastWord> {
        self.last.map(|(block, hash)| LastWord { block: BlockId(block), hash })
    }
}

impl Keystore {
    /// From what a member derives its keys of small `bft` views. It follows from the master key, so every backup has it.
    pub(crate) fn key_source(&self, group: GroupId, member: &MemberPublicKey) -> KeySource {
        let hasher = Hasher::new("quorate.keystore.views.v1").field(self.master.as_bytes());
        KeySource::new(hasher.field(group.0.as_bytes()).field(member.as_bytes()).finish().0)
    }

    /// The keys of a view in which the group can order nothing without this node, if there is one.
    pub fn producer_keys(&self, group: GroupId) -> Result<Option<ProducerKeys>, KeystoreError> {
        let name = producer_file(group);
        let Some(bytes) = self.read(&name)? else { return Ok(None) };
        let keys = serde_json::from_slice(&bytes);
        keys.map(Some).map_err(|_| self.damaged(&name))
    }

    /// Stores the keys durably.
    pub(crate) fn set_producer_keys(
        &self,
        group: GroupId,
        keys: &ProducerKeys,
    ) -> Result<(), KeystoreError> {
        let bytes = serde_json::to_vec(keys).expect("numbers and texts are JSON");
        self.write(&producer_file(group), &bytes)
    }

    /// Removes the keys, because the view is over or the group can now order without this node.
    pub(crate) fn remove_producer_keys(&self, group: GroupId) -> Result<(), KeystoreError> {
        self.remove(&producer_file(group))
    }
}

fn producer_file(group: GroupId) -> String {
    format!("producer-{group}.key")
}
