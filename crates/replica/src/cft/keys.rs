//! What a member needs keys for: its node's own key and, after its admission, those of the service.

use quorate_consensus::image::Image;
use quorate_crypto::hash::Digest;
use quorate_ledger::ccf::{Notary, snapshot};

/// The keys of a node: a [`Notary`], which can also prove that it has the key with which the node
/// joins. Nodes use real keys. The simulator uses keyed hashes in most of its seeds.
///
/// Keys whose signatures take random numbers must make them in [`crate::incident::answer`], so that a replay gets the
/// same ones.
pub trait Keys: Notary + Image {
    /// Signs a statement with the node's key.
    fn prove(&self, statement: &Digest) -> Vec<u8>;

    /// Whether the node with this public key (SPKI DER) has signed the statement.
    fn check(&self, public_key: &[u8], statement: &Digest, proof: &[u8]) -> bool;

    /// Checks the receipt at the end of a snapshot file against a service certificate (PEM), and
    /// returns the snapshot itself.
    ///
    /// # Errors
    /// The reason why the receipt is not valid.
    fn check_snapshot<'a>(&self, file: &'a [u8], service: &str) -> Result<&'a [u8], String> {
        let checked = snapshot::verify(file, service);
        checked.map(|(snapshot, _)| snapshot).map_err(|error| error.to_string())
    }
}
