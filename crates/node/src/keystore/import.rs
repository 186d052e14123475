//! Stores keys that another program has made. An import never replaces a key.

use quorate_crypto::member::MemberKey;
use quorate_ledger::encoding::ids::GroupId;

use super::{GroupKeys, Keystore, KeystoreError, NODE, group_file};

impl Keystore {
    /// Stores the node's identity unless it has one. Returns whether the identity is now `key`.
    pub fn import_node_key(&self, key: &MemberKey) -> Result<bool, KeystoreError> {
        let bytes = key.to_bytes().to_vec();
        Ok(self.read_or_make(NODE, || bytes.clone())? == bytes)
    }

    /// Stores the keys with which the node will join a group.
    ///
    /// # Errors
    /// [`KeystoreError::OtherKeys`] if it has different ones for that group.
    pub fn import_group_keys(&self, group: GroupId, keys: &GroupKeys) -> Result<(), KeystoreError> {
        let name = group_file(group);
        if self.read_or_make(&name, || keys.encode())? == keys.encode() {
            Ok(())
        } else {
            Err(KeystoreError::OtherKeys { path: self.dir.join(name) })
        }
    }
}
