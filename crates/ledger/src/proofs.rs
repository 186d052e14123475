//! Proof files: what a node gives away so that anybody can check a fact offline.
//!
//! Each type reads and writes the JSON of its file. A file is only a claim. Its `check` takes what
//! the verifier [trusts](Trust), and returns the facts that signatures cover.
//!
//! | fact | `poa` and `bft` groups | `cft` groups |
//! |---|---|---|
//! | a block, or a whole ledger | [`BlockFile`] | [`LedgerCheck`] |
//! | a transaction | [`ReceiptFile`] | [`CftReceiptFile`] |
//! | the value of a key | [`ValueFile`] | [`WriteFile`] |
//! | a final height of a parallel chain | [`FinalFile`] | [`CftFinalFile`] |
//! | any of the first three from block format 5 on, without a secret | [`ProofFile`] | |
//! | the committees | [`ViewsFile`], [`ChangeFile`] | |
//! | two histories of one group | [`Fork`] | [`Fork`] |

mod blocks;
mod cft;
mod change;
mod error;
mod finality;
mod fork;
mod item;
mod ledger;
pub mod proof;
mod standing;
mod trust;
mod views;

use std::marker::PhantomData;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::{Deserialize, Serialize};
use serde_json::Value;

pub use self::blocks::{
    BlockFile, Content, ProvedBlock, ProvedTrx, ProvedValue, ReceiptFile, ValueFile, ViewsFile,
};
pub use self::cft::{CftReceiptFile, ProvedEntry, ProvedWrite, WriteFile};
pub use self::change::{ChangeFile, ProvedChange};
pub use self::error::ProofError;
pub use self::finality::{CftFinalFile, FinalFile, FinalHeight, ProvedFinal};
pub use self::fork::{Finding, Fork, ForkError, Side};
pub use self::item::ProvedItem;
pub use self::ledger::{IdentityChange, LedgerCheck, LedgerSummary};
pub use self::proof::ProofFile;
pub use self::standing::{Level, Reliance, Standing, TakenOver};
pub use self::trust::{MaxAge, Trust};
pub use self::views::VerifiedViews;
use crate::codec::Canonical;

/// Refuses an unsigned field that contradicts what the signatures cover. Readers see that field first.
fn check_label(name: &'static str, label: Option<&str>, signed: String) -> Result<(), ProofError> {
    match label {
        Some(label) if label != signed => Err(ProofError::Label(name, label.to_owned(), signed)),
        _ => Ok(()),
    }
}

/// A JSON field with the canonical encoding of a `T` in base64. It is decoded on demand, so that an
/// error can name the field, and a file passes on what a newer release has encoded.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Encoded<T>(Value, #[serde(skip)] PhantomData<T>);

impl<T> Default for Encoded<T> {
    fn default() -> Self {
        Value::Null.into()
    }
}

impl<T> From<Value> for Encoded<T> {
    fn from(field: Value) -> Self {
        Self(field, PhantomData)
    }
}

impl<T: Canonical> Encoded<T> {
    /// Encodes a part.
    #[must_use]
    pub fn new(part: &T) -> Self {
        Value::from(STANDARD.encode(part.to_bytes())).into()
    }

    /// Decodes the part. It verifies nothing.
    ///
    /// # Errors
    /// If the field is absent or malformed. The error has its `name`.
    pub fn decode(&self, name: &'static str) -> Result<T, ProofError> {
        let text = self.0.as_str().ok_or(ProofError::Missing(name))?;
        let bytes = STANDARD.decode(text).map_err(|error| ProofError::Base64(name, error))?;
        T::from_bytes(&bytes).map_err(|error| ProofError::Damaged(name, error))
    }
}
