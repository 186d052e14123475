//! Signed roots of a `cft` group outside its ledger, and the rules by which two of them contradict each other.
//!
//! A leader's signature alone does not bind the service, because the next leader may roll it back. So a node can
//! also sign that a root is committed. Correct nodes sign no pair for which [`contradicts`] holds.

use std::cmp::Ordering;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use quorate_crypto::hash::{Digest, Hasher, sha256};
use quorate_crypto::member::MemberPublicKey;
use quorate_crypto::x509::Certificate;
use serde::{Deserialize, Serialize};

use crate::chain::anchor::Anchor;
use crate::encoding::ids::GroupId;
use crate::encoding::limits::MAX_ENDORSEMENTS;
use crate::encoding::txid::TxId;
use crate::service::ccf::maps::NodeId;
use crate::service::ccf::notary::{self, hands_over, is_endorsed};
use crate::service::ccf::signature::{Identities, Signature, Signed};
use crate::service::ccf::tree::{PathStep, fold};

/// Why a signed root, or the identity of its service, is refused.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum RootError {
    /// No entry can have this id, or it is committed in a view before its own.
    #[error("the signed root has an impossible transaction id or view")]
    Id,
    /// The signer is no node of this service.
    #[error("the service has not issued the signer's certificate")]
    Signer,
    /// A signature is wrong.
    #[error("a signature over the root is wrong")]
    Signature,
    /// The certificates do not lead from the owner to the service.
    #[error("the owner of the seed does not vouch for the service certificate")]
    Lineage,
}

/// The certificates of a service, with the signatures that lead from the group's owner to the last one.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Lineage {
    /// The owner's signature over SHA-256 of the first certificate, in base64.
    pub owner_signature: String,
    /// The first certificate and that of each recovery, PEM.
    pub certificates: Vec<String>,
    /// For each recovery the earlier key's signature over the new certificate, in base64.
    pub handovers: Vec<String>,
}

impl Lineage {
    /// Encodes the signatures.
    #[must_use]
    pub fn new(owner_signature: &[u8], certificates: Vec<String>, handovers: &[&[u8]]) -> Self {
        let handovers = handovers.iter().map(|signature| STANDARD.encode(signature)).collect();
        Self { owner_signature: STANDARD.encode(owner_signature), certificates, handovers }
    }

    /// The last certificate, PEM; empty if there is none.
    #[must_use]
    pub fn service(&self) -> &str {
        self.certificates.last().map_or("", String::as_str)
    }

    /// Checks that `owner` vouches for [`Self::service`].
    ///
    /// # Errors
    /// [`RootError::Lineage`].
    pub fn verify(&self, owner: &MemberPublicKey) -> Result<(), RootError> {
        let holds = self.is_handed_over_from(0)
            && owner
                .verify(&sha256(self.certificates[0].as_bytes()), &bytes(&self.owner_signature));
        if holds { Ok(()) } else { Err(RootError::Lineage) }
    }

    /// Whether [`Self::service`] is that of the anchor, or follows from it by handovers.
    #[must_use]
    pub fn follows(&self, anchor: &Anchor) -> bool {
        let mut certificates = self.certificates.iter().take(MAX_ENDORSEMENTS + 1);
        let first = certificates.position(|certificate| anchor.names_service(certificate));
        first.is_some_and(|first| self.is_handed_over_from(first))
    }

    /// Whether the key of each certificate from the one at `first` on has signed the next.
    fn is_handed_over_from(&self, first: usize) -> bool {
        self.handovers.len() <= MAX_ENDORSEMENTS
            && self.certificates.len() == self.handovers.len() + 1
            && (self.certificates.windows(2).zip(&self.handovers).skip(first))
                .all(|(pair, signature)| hands_over(&pair[0], &pair[1], &bytes(signature)))
    }
}

/// Decodes a signature. Text that is no base64 becomes the empty signature, which never verifies.
fn bytes(base64: &str) -> Vec<u8> {
    STANDARD.decode(base64).unwrap_or_default()
}

/// What the signer says about a root.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Statement {
    /// The signer has appended the signature transaction as the leader of its view.
    Appended {
        /// The service's COSE signature over root and transaction id, in base64.
        service_signature: String,
    },
    /// The signature transaction is committed.
    Committed {
        /// The signer's view. The commit has happened in this view or earlier.
        view: u64,
    },
}

/// The root of a signature transaction, signed by a node.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct SignedRoot {
    /// The signature transaction.
    pub transaction_id: TxId,
    /// The Merkle root of all entries before it.
    pub root: Digest,
    /// What the node says.
    pub statement: Statement,
    /// The node's certificate, PEM.
    pub certificate: String,
    /// The node's signature, in base64.
    pub signature: String,
}

/// What a node signs for [`Statement::Committed`]. It names the service, because a recovery may keep a node's key.
fn commitment(group: GroupId, service: &str, id: TxId, root: &Digest, view: u64) -> Digest {
    Hasher::new("quorate.cft.committed.v1")
        .field(group.0.as_bytes())
        .field(service.as_bytes())
        .u64(id.view)
        .u64(id.seqno)
        .field(&root.0)
        .u64(view)
        .finish()
}

impl SignedRoot {
    /// The leader's statement in a signature transaction; `None` if that has no certificate.
    #[must_use]
    pub fn appended(signature: &Signature) -> Option<Self> {
        let service_signature = STANDARD.encode(&signature.signed.service);
        Some(Self {
            transaction_id: signature.id,
            root: signature.root,
            statement: Statement::Appended { service_signature },
            certificate: signature.certificate.clone()?,
            signature: STANDARD.encode(&signature.signed.node),
        })
    }

    /// States that a signature transaction is committed. `view` is the node's present view, and `sign` signs a digest
    /// with the key of `by.node`.
    pub fn committed(
        group: GroupId,
        of: &Signature,
        view: u64,
        by: Identities<'_>,
        sign: impl FnOnce(&Digest) -> Vec<u8>,
    ) -> Self {
        Self {
            transaction_id: of.id,
            root: of.root,
            statement: Statement::Committed { view },
            certificate: by.node.to_owned(),
            signature: STANDARD.encode(sign(&commitment(group, by.service, of.id, &of.root, view))),
        }
    }

    /// The view in which the signer knew of the commit; `None` if it states no commit.
    #[must_use]
    pub const fn committed_by(&self) -> Option<u64> {
        match self.statement {
            Statement::Committed { view } => Some(view),
            Statement::Appended { .. } => None,
        }
    }

    /// Checks that a node of the service with this certificate (PEM) has signed. Returns the node.
    pub fn verify(&self, group: GroupId, service: &str) -> Result<NodeId, RootError> {
        let id = self.transaction_id;
        if !id.is_valid() || self.committed_by().is_some_and(|view| view < id.view) {
            return Err(RootError::Id);
        }
        let certificate =
            Certificate::from_pem(&self.certificate).map_err(|_| RootError::Signer)?;
        let (node, signature) = (certificate.key().id(), bytes(&self.signature));
        if !is_endorsed(&node, &self.certificate, service) {
            return Err(RootError::Signer);
        }
        let holds = match &self.statement {
            Statement::Committed { view } => {
                let digest = commitment(group, service, id, &self.root, *view);
                certificate.key().verify_digest(&digest, &signature)
            }
            Statement::Appended { service_signature } => {
                let signed = Signed { node: signature, service: bytes(service_signature) };
                notary::verify(
                    &self.root,
                    id,
                    &signed,
                    Identities { node: &self.certificate, service },
                )
            }
        };
        if holds { Ok(node) } else { Err(RootError::Signature) }
    }
}

/// Whether Raft promises that two roots are of one log: one leader has appended both, both are committed, or a leader
/// has appended one in a view in which the other was committed already.
fn are_of_one_log(one: &SignedRoot, other: &SignedRoot) -> bool {
    let (view, other_view) = (one.transaction_id.view, other.transaction_id.view);
    view == other_view
        || match (one.committed_by(), other.committed_by()) {
            (Some(_), Some(_)) => true,
            (Some(commit), None) => other_view >= commit,
            (None, Some(commit)) => view >= commit,
            (None, None) => false,
        }
}

/// The Merkle path from the first leaf after one root to a later root. Its left siblings cover all earlier leaves.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct PrefixPath {
    /// The leaf, as the later tree has it.
    pub leaf: Digest,
    /// Its siblings, from the bottom. The two seqnos decide on which side each is.
    pub siblings: Vec<Digest>,
}

impl PrefixPath {
    /// The root of the first `prefix` leaves in the tree of `later`; `None` if the path does not lead to that root.
    fn root_of(&self, prefix: u64, later: &SignedRoot) -> Option<Digest> {
        let size = later.transaction_id.seqno;
        let sides: Vec<bool> = (0..u64::BITS)
            .take_while(|height| 1 << height < size)
            .filter_map(|height| {
                let node = prefix >> height;
                let left = node & 1 == 1;
                (left || (node + 1) << height < size).then_some(left)
            })
            .collect();
        if sides.len() != self.siblings.len() {
            return None;
        }
        let steps = sides.into_iter().zip(&self.siblings);
        let mut steps: Vec<_> = steps.map(|(left, &digest)| PathStep { left, digest }).collect();
        if fold(self.leaf, &steps) != later.root {
            return None;
        }
        steps.retain(|step| step.left);
        steps.split_first().map(|(lowest, higher)| fold(lowest.digest, higher))
    }
}

/// Whether no correct service has both roots. It verifies no signature. Roots of different seqnos need `path`, unless
/// the lower one has the higher view.
#[must_use]
pub fn contradicts(one: &SignedRoot, other: &SignedRoot, path: Option<&PrefixPath>) -> bool {
    let (id, other_id) = (one.transaction_id, other.transaction_id);
    if !id.is_valid() || !other_id.is_valid() || !are_of_one_log(one, other) {
        return false;
    }
    match id.seqno.cmp(&other_id.seqno) {
        Ordering::Equal => (id, one.root) != (other_id, other.root),
        Ordering::Greater => contradicts(other, one, path),
        Ordering::Less => {
            let prefix = path.and_then(|path| path.root_of(id.seqno, other));
            id.view > other_id.view || prefix.is_some_and(|prefix| prefix != one.root)
        }
    }
}
