//! The bytes of detached values on this node. `kv::detached` decides what to hold, to send and to destroy.
//!
//! | module | what it does |
//! |---|---|
//! | [`wire`] | describes a value, and encodes the messages of transfers |
//! | `slots`, `pieces` | the files: encrypted records that can be overwritten, and the pieces of large values |
//! | `shelf` | the values of one group in these files |
//! | `holdings` | what the tasks and callers of one open group share |

mod error;
pub(crate) mod holdings;
mod pieces;
pub(crate) mod shelf;
mod slots;
mod threads;
pub mod wire;

pub use self::error::DetachedError;
pub(crate) use self::threads::{aside, blocking};
#[doc(hidden)]
pub use self::{shelf::Record, slots::Slots};

pub(crate) type Result<T> = std::result::Result<T, DetachedError>;

/// A file among a group's detached values that a restore has left. While it exists, the node gives out none of them,
/// because the group may have erased some since the backup.
pub(crate) const RESTORED: &str = "restored";
/// The ending of a file that lacks pieces.
pub(crate) const INCOMPLETE: &str = "part";

#[cfg(test)]
mod tests;
