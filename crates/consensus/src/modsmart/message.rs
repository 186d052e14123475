//! The messages. The text of [`crate::modsmart`] says what each means. `codec.rs` has their bytes,
//! and `signatures.rs` what is signed.

use std::collections::BTreeMap;
use std::sync::Arc;

use quorate_crypto::hash::{Digest, Hasher};
use quorate_crypto::threshold::NodeIndex;
use quorate_crypto::view::ViewSignature;
use quorate_ledger::encoding::ids::Epoch;

use crate::committee::Committee;
use crate::image::Image;

/// The term of one leader. Regencies count up from 0 in each view, over all its epochs.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default, Image)]
pub struct Regency(pub u64);

impl Regency {
    /// The next one; saturates.
    #[must_use]
    pub const fn next(self) -> Self {
        Self(self.0.saturating_add(1))
    }

    /// Who leads.
    #[must_use]
    pub const fn leader(self, committee: Committee) -> NodeIndex {
        NodeIndex((self.0 % committee.size() as u64) as u16)
    }
}

impl std::fmt::Display for Regency {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}", self.0)
    }
}

/// A batch, and the regency in which it was first proposed. A later leader may have to propose it
/// again; the batch stays the first leader's.
#[derive(Clone, PartialEq, Eq, Debug, Image)]
pub struct Value {
    origin: Regency,
    batch: Arc<[u8]>,
    hash: Digest,
}

impl Value {
    /// A value, with its hash.
    #[must_use]
    pub fn new(origin: Regency, batch: Arc<[u8]>) -> Self {
        let hash = Hasher::new("quorate.bft.value.v1").u64(origin.0).field(&batch).finish();
        Self { origin, batch, hash }
    }

    /// The regency in which it was first proposed.
    #[must_use]
    pub const fn origin(&self) -> Regency {
        self.origin
    }

    /// The batch.
    #[must_use]
    pub const fn batch(&self) -> &Arc<[u8]> {
        &self.batch
    }

    /// Names the value in votes.
    #[must_use]
    pub const fn hash(&self) -> Digest {
        self.hash
    }
}

/// Signatures by position in the committee.
pub type Signatures = BTreeMap<NodeIndex, ViewSignature>;

/// The proof of a decision: `n - f` signed ACCEPTs of one value in one regency.
#[derive(Clone, PartialEq, Eq, Debug, Image)]
pub struct Proof {
    /// The epoch decided.
    pub epoch: Epoch,
    /// The regency of the ACCEPTs. Members may hold proofs of different regencies for one decision.
    pub regency: Regency,
    /// The value decided.
    pub hash: Digest,
    /// The signatures of the ACCEPTs.
    pub accepts: Signatures,
}

/// What a member has voted for in one epoch before a regency. `None` is less than
/// `Some(Regency(0))`, so a vote in regency 0 is never taken for no vote.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default, Image)]
pub struct Report {
    /// The last value it sent an ACCEPT for, and the regency of that: `n - f` members had written
    /// it.
    pub quorum_write: Option<(Regency, Digest)>,
    /// Each value it sent a WRITE for, and the last regency in which it did.
    pub write_set: BTreeMap<Digest, Regency>,
}

/// A member's signed report to the leader of a new regency.
#[derive(Clone, PartialEq, Eq, Debug, Image)]
pub struct Collect {
    /// The epoch in progress at the member.
    pub epoch: Epoch,
    /// The new regency. The member votes in no earlier one any more, in whatever epoch.
    pub regency: Regency,
    /// Its votes in the epoch.
    pub report: Report,
    /// Its signature over all this.
    pub signature: ViewSignature,
}

/// What is said.
#[derive(Clone, PartialEq, Eq, Debug, Image)]
pub enum Body {
    /// PROPOSE: the leader proposes a value.
    Propose {
        /// The regency.
        regency: Regency,
        /// The value.
        value: Value,
    },
    /// WRITE: the sender has the value and votes for it, and for no other in this epoch and
    /// regency.
    Write {
        /// The regency.
        regency: Regency,
        /// The value.
        hash: Digest,
    },
    /// ACCEPT: the sender has seen `n - f` WRITEs of the value.
    Accept {
        /// The regency.
        regency: Regency,
        /// The value.
        hash: Digest,
        /// The sender's signature, for the proof of the decision.
        signature: ViewSignature,
    },
    /// STOP: the sender asks for another leader.
    Stop {
        /// The regency that is to begin.
        regency: Regency,
        /// The sender's signature, for the certificate of the regency.
        signature: ViewSignature,
    },
    /// The certificate of a regency: `n - f` signed STOPs.
    Installed {
        /// The regency.
        regency: Regency,
        /// The signatures of the STOPs.
        stops: Signatures,
    },
    /// STOPDATA: the sender's report on the epoch in progress, and the proof of the last decision
    /// it knows.
    StopData {
        /// The report.
        collect: Collect,
        /// The proof, if the sender has one.
        proof: Option<Proof>,
    },
    /// SYNC: the regency opens with this epoch. Proves itself.
    Sync {
        /// The regency.
        regency: Regency,
        /// Proof that the epoch before is decided; none if this is the first epoch of the view.
        proof: Option<Proof>,
        /// `n - f` reports, from which everybody derives what may be proposed.
        collects: BTreeMap<NodeIndex, Collect>,
    },
    /// The sender lacks the decision of this epoch, or a value.
    Ask {
        /// The value, if it knows which.
        hash: Option<Digest>,
    },
    /// A value asked for.
    Value(Value),
    /// The decision of this epoch. Proves itself.
    Decided {
        /// The proof.
        proof: Proof,
        /// The value.
        value: Value,
    },
}

/// A message of the ordering core.
#[derive(Clone, PartialEq, Eq, Debug, Image)]
pub struct ModSmartMessage {
    /// The epoch it is about; for STOP the one in progress at the sender.
    pub epoch: Epoch,
    /// What is said.
    pub body: Body,
}
