//! Decides which [detached values](quorate_ledger::governance::detached) a node fetches, keeps, destroys and confirms.
//!
//! The [`Keeper`] is a machine without I/O. It reads the group's state and the index of the blob store, and returns
//! [`Task`]s. A node carries them out on threads and sockets, and the simulator on its faulty disk and network.
//!
//! | line | rule |
//! |---|---|
//! | KEEP-1 | A node acknowledges an upload only when its own disk and that of another reader have the blob, unless no other member is a reader. |
//! | KEEP-2 | A blob that an entry names is marked as *named* on the disk. Only an erasure destroys a named blob. |
//! | KEEP-3 | An acknowledged upload expires only when the node's state has a block that is later than the reference permits. That state has every write that can name the upload. |
//! | KEEP-4 | A node confirms erasures only when it has destroyed their blobs durably, including those that it was still storing. |
//! | KEEP-5 | A restored node serves neither peers nor ordinary reads until it has caught up with the group and carried out all erasures. |
//! | KEEP-6 | A node asks the other readers for each blob that it lacks or cannot read. Each blob backs off alone, and each peer has its own queues. |
//! | KEEP-7 | A node takes an upload only from its writer, and gives a blob only to a present reader while no erasure has ended it. |
//! | KEEP-8 | An erasure also destroys the blobs of its series whose blocks were dropped: once the node has caught up, no entry references the blob, and no block can still accept its reference. Until then the node does not confirm that erasure. Without an erasure, only the operator destroys such a blob. |
//! | KEEP-9 | A node keeps and erases the blobs of all accounts that it has had. It fetches only those of its current account. |
//! | KEEP-10 | A shared copy is a blob of the sharer's own series, which no erasure of its source reaches. A node makes no copy whose id an erased entry has, and never extends the expiry of a copy whose source is erased. It accepts a newer upload of a blob that it has only when it has seen the blocks before that upload. |
//! | KEEP-11 | A node records each confirmation before it sends it. It treats an erasure that this record does not cover as unconfirmed, whatever the ledger says. |
//!
//! | module | what it does |
//! |---|---|
//! | `keeper` | the machine, which connects the next five |
//! | `uploads` | the blobs that no write has named yet |
//! | `dropped` | the blobs whose blocks a takeover or a restore has dropped |
//! | `copying` | finds the second holder of an upload |
//! | `fetcher` | the blobs that the node lacks, and whom it asks for them |
//! | `scrubber` | chooses the next blob to check for damage |
//! | `ledger`, `task` | the machine's inputs and outputs |
//! | [`access`] | who may get a blob |
//! | `inventory` | lists held, missing, damaged and sole copies |
//! | [`wire`] | the messages between nodes |

pub mod access;
mod copying;
mod dropped;
mod fetcher;
mod inventory;
mod keeper;
mod ledger;
mod scrubber;
mod task;
mod uploads;
pub mod wire;

pub use self::copying::{CopyEvent, CopyStep, Copying};
pub use self::dropped::{DroppedBlob, DroppedTotals};
pub use self::inventory::{Holding, Inventory, Item, Shortage, Tally, sole_test};
pub use self::keeper::{
    Discarded, Holder, Keeper, Lease, Refused, Unshareable, Validity, WantedCopy,
};
pub use self::ledger::{Changes, Ledger};
pub use self::task::{Agenda, Env, Failure, Task};
pub use self::uploads::Origin;
