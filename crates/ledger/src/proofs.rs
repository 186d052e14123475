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

pub mod anchored;
mod blocks;
mod cft;
mod cft_ledger;
mod change;
pub mod checkpoint;
mod content;
mod encoded;
mod error;
mod finality;
mod fork;
mod item;
pub mod legacy;
pub mod link;
mod party;
mod standing;
pub mod tlog;
mod trust;
mod trx_writes;
mod views;
pub mod witness;
pub mod write_set;

pub use self::anchored::ProofFile;
pub use self::blocks::{BlockFile, ProvedBlock, ProvedTrx, ReceiptFile, ViewsFile};
pub use self::cft::{CftReceiptFile, ProvedEntry, ProvedWrite, WriteFile};
pub use self::cft_ledger::{IdentityChange, LedgerCheck, LedgerSummary};
pub use self::change::{ChangeFile, ProvedChange};
pub use self::content::Content;
pub use self::encoded::Encoded;
pub use self::error::{ProofError, ValueProofError};
pub use self::finality::{CftFinalFile, FinalFile, FinalHeight, ProvedFinal};
pub use self::fork::{Finding, Fork, ForkError, Side};
pub use self::item::ProvedItem;
pub use self::legacy::{ProvedValue, ValueFile};
pub use self::party::{Parties, Party, WrittenBy};
pub use self::standing::{Level, Reliance, Standing, TakenOver};
pub use self::trust::{MaxAge, Trust};
pub use self::trx_writes::NoWrites;
pub use self::views::VerifiedViews;

/// The documented path of these items of [`anchored`].
pub mod proof {
    pub use super::anchored::{Facts, KeyFact, ProvedClaim};
}
