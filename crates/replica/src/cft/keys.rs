//! What a member needs keys for: its node's own key and, after its admission, those of the service.

use quorate_consensus::image::Image;
use quorate_crypto::hash::Digest;
use quorate_ledger::service::ccf::Notary;
use quorate_ledger::service::ccf::snapshot::{self, SnapshotError};
use quorate_ledger::state::blob::Blob;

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

    /// Checks the receipt at the end of a snapshot file against a service certificate (PEM). Returns the digest that the
    /// snapshot must have.
    fn check_receipt(&self, file: &Blob, service: &str) -> Result<Digest, SnapshotError> {
        snapshot::verify_receipt(file, service).map(|proven| proven.claims)
    }

    /// Checks the receipt, and reads the whole snapshot to compare it.
    fn check_snapshot(&self, file: &Blob, service: &str) -> Result<(), SnapshotError> {
        let is_it = self.check_receipt(file, service)? == snapshot::digest(file)?;
        if is_it { Ok(()) } else { Err(SnapshotError::OtherSnapshot) }
    }
}
