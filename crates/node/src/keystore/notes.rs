//! The keys with which a node signs notes. They follow from the master key, so every backup has them.

use quorate_crypto::ed25519::SecretKey;
use quorate_crypto::hash::Hasher;
use quorate_ledger::encoding::ids::GroupId;
use quorate_ledger::proofs::tlog::{KeyKind, NoteSigner, origin_of};

use super::Keystore;

impl Keystore {
    /// The key that signs a group's checkpoints. Each group has its own, so a witness cannot tell by the keys which
    /// groups share a node.
    ///
    /// # Panics
    /// Never: an origin is a name.
    #[must_use]
    pub fn log_signer(&self, group: GroupId) -> NoteSigner {
        let seed = Hasher::new("quorate.keystore.log.v1")
            .field(self.master.as_bytes())
            .field(group.0.as_bytes());
        let secret = SecretKey::from_seed(&seed.finish().0);
        NoteSigner::new(&origin_of(group), KeyKind::Log, secret).expect("an origin is a name")
    }

    /// The key that cosigns the checkpoints of other logs.
    pub(crate) fn witness_signer(&self) -> NoteSigner {
        let seed = Hasher::new("quorate.keystore.witness.v1").field(self.master.as_bytes());
        let secret = SecretKey::from_seed(&seed.finish().0);
        let name = format!("quorate-witness/{}", hex::encode(&secret.public().as_bytes()[..6]));
        NoteSigner::new(&name, KeyKind::Witness, secret).expect("a word and digits are a name")
    }
}
