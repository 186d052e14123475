//! The generations of a group's key that its seed does not have.

use quorate_ledger::chain::group::GroupDescriptor;
use quorate_ledger::chain::keyring::{KeyRing, Recipient};
use quorate_ledger::encoding::ids::GroupId;

use super::{Keystore, KeystoreError};

impl Keystore {
    /// The [secret](KeyRing::to_secret) of a group's ring; empty if the group has had only one key.
    pub(crate) fn generations(&self, group: GroupId) -> Result<Vec<u8>, KeystoreError> {
        Ok(self.read(&generations_file(group))?.unwrap_or_default())
    }

    /// Stores that secret durably.
    pub(crate) fn set_generations(
        &self,
        group: GroupId,
        secret: &[u8],
    ) -> Result<(), KeystoreError> {
        self.write(&generations_file(group), secret)
    }

    /// The ring with which this node's member can execute the ledger of a group. It has only the seed's key if the node
    /// was never in that group.
    pub fn key_ring(&self, group: &GroupDescriptor) -> Result<KeyRing, KeystoreError> {
        let mut ring = KeyRing::from(group.cipher_key.clone());
        if !self.groups()?.contains(&group.id) {
            return Ok(ring);
        }
        let own = self.group_keys(group.id)?;
        let (address, key) = (own.member.public().address(), own.encrypt);
        ring.add_secret(&self.generations(group.id)?);
        Ok(ring.with_recipient(Recipient { group: group.id, address, key }))
    }
}

fn generations_file(group: GroupId) -> String {
    format!("generations-{group}.key")
}
