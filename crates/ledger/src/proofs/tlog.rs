//! A group's history as a transparency log, in the formats of C2SP, so that outside witnesses can cosign its heads.
//!
//! | type | specification | what it is |
//! |---|---|---|
//! | [`Note`], [`NoteSigner`], [`VerifierKey`] | signed-note, tlog-cosignature | a text with lines of signatures, and their keys |
//! | [`Checkpoint`] | tlog-checkpoint | the text: a log, its size and its root |
//! | [`Submission`] | tlog-witness | what a log sends to a witness, and what the witness decides |
//! | [`WitnessPolicy`] | | the cosignatures that a verifier demands |

mod checkpoint;
mod key;
mod note;
mod policy;
mod submission;

pub use self::checkpoint::{Checkpoint, TreeHead, origin_of};
pub use self::key::{KeyError, KeyKind, NoteSigner, VerifierKey};
pub use self::note::{Malformed, Note, SignatureLine, WrongSignature};
pub use self::policy::{Cosigned, CosignedError, Cosigner, PolicyError, WitnessPolicy};
pub use self::submission::{Refusal, Submission, size_in_conflict};

#[cfg(test)]
mod tests;
