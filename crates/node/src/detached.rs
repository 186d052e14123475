//! Shares a group's [blob store](quorate_storage::blobs) and its [keeper](quorate_replica::detached) among tasks and
//! threads. [`kv::detached`](crate::kv::detached) connects both to callers, peers and the group.
//!
//! | module | what it does |
//! |---|---|
//! | `callers` | each caller's share of the transfers, and the uploads that have not succeeded |
//! | `handle` | opens and closes the store, and lets callers wait until they may use it |
//! | `machine` | the keeper behind its lock, and the leases that it gives |
//! | `shares` | permits of which each peer, or each set of readers, has its own |
//! | `threads` | moves work off the runtime's threads |

mod callers;
mod error;
mod handle;
mod machine;
mod shares;
mod threads;

pub(crate) use self::callers::{Callers, first_permit};
pub use self::error::DetachedError;
pub(crate) use self::handle::{Handle, Length, SmallUpload};
pub(crate) use self::machine::{Leased, Machine, clock};
pub(crate) use self::shares::Shares;
pub(crate) use self::threads::{aside, blocking, clean_up};

pub(crate) type Result<T> = std::result::Result<T, DetachedError>;
