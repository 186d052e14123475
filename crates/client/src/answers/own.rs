//! Answers of the paths that quorate adds: proofs, status, committee, checkpoints, parallel chains,
//! witnesses and writers.

#![allow(missing_docs, reason = "a field has a comment where its name and type do not say it all")]

mod health;
mod status;
mod witnesses;

pub use self::health::*;
pub use self::status::*;
pub use self::witnesses::*;
