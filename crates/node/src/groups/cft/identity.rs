//! A member's identity in the keystore: its key, and what it has received with its admission.

use std::sync::Arc;

use quorate_ledger::encoding::ids::GroupId;
use quorate_replica::cft::api::Admission;

use super::keys::membership;
use crate::keystore::{CftKeys, Keystore, KeystoreError, Membership};

/// A member's place in the keystore.
pub struct Identity {
    keystore: Arc<Keystore>,
    group: GroupId,
}

impl Identity {
    /// The identity for a group.
    pub const fn new(keystore: Arc<Keystore>, group: GroupId) -> Self {
        Self { keystore, group }
    }

    /// Reads the identity, if there is one.
    pub fn read(&self) -> Result<Option<CftKeys>, KeystoreError> {
        self.keystore.cft_keys(self.group)
    }

    /// Stores the identity durably, in place of the old one.
    pub fn write(&self, keys: &CftKeys) -> Result<(), KeystoreError> {
        self.keystore.set_cft_keys(self.group, keys)
    }

    /// Removes the identity, because this node will be another one.
    pub fn forget(&self) -> Result<(), KeystoreError> {
        self.keystore.remove_cft_keys(self.group)
    }

    /// Stores durably what the service has given this node.
    pub fn admitted(&self, admission: Admission) -> Result<(), KeystoreError> {
        let mut keys = self.read()?.ok_or_else(|| KeystoreError::Damaged {
            path: self.keystore.service_path(self.group),
        })?;
        keys.membership = Some(membership(admission.service, &admission.secret));
        self.write(&keys)
    }

    /// Records that the log has an entry.
    pub fn began(&self) -> Result<(), KeystoreError> {
        match self.read()? {
            Some(CftKeys { node_key, membership: Some(kept) }) if !kept.began => {
                let membership = Some(Membership { began: true, ..kept });
                self.write(&CftKeys { node_key, membership })
            }
            _ => Ok(()),
        }
    }
}
