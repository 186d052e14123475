//! The simulator's driver of detached values. It runs the real [`Keeper`] over the real [`BlobStore`], and exchanges the
//! real messages.
//!
//! Like a node's driver, it has an asynchronous job for each task, upload and transfer. A job waits for a random time
//! before and after each change of the store, so jobs overtake each other and the ledger.
//!
//! | module | job |
//! |---|---|
//! | `runtime` | runs the jobs on virtual time |
//! | `node` | what the jobs of one node share |
//! | `transfer` | a stream of messages between two nodes |
//! | `tasks` | follows the ledger, and carries out the keeper's tasks |
//! | `upload` | takes a caller's value, and finds its second holder |
//! | `sharing` | copies a value that the node reads into an upload |
//! | `serving` | answers peers |
//! | `dishonest` | what the node of a dishonest member sends |
//! | [`histories`] | a trial of three drivers whose group drops blocks |

mod dishonest;
pub mod histories;
mod node;
mod runtime;
mod serving;
mod sharing;
mod tasks;
mod transfer;
mod upload;

use std::rc::Rc;
use std::time::Duration;

use quorate_crypto::cipher::SymmetricKey;
use quorate_ledger::encoding::ids::{Address, BlockId, GroupId};
use quorate_ledger::governance::detached::{Blob, BlobId, BlobInfo, Confirmation};
use quorate_ledger::state::WriteSet;
use quorate_replica::detached::{DroppedBlob, Keeper, Ledger};
use quorate_storage::blobs::{BlobStore, BlobStoreError, Space};
use rand::{RngExt as _, SeedableRng as _};
use rand_chacha::ChaCha8Rng;

use self::node::Node;
pub use self::sharing::Share;
pub use self::transfer::Frame;
pub use self::upload::{LIFETIME, Upload};
use crate::disk::FaultyDisk;

/// The directory of the blob store on a machine's disk.
pub const DIRECTORY: &str = "detached";
/// The key of all simulated blob stores.
pub const STORAGE_KEY: SymmetricKey = SymmetricKey([7; 32]);
/// The bytes of a disk that blobs must leave to the ledger. It is more than the ledger of a seed takes.
pub const LEDGER_ROOM: u64 = 4 << 20;

/// Whose node a driver is.
#[derive(Clone, Copy)]
pub struct Identity {
    /// The consortium.
    pub group: GroupId,
    /// The member's account. It is also the address of its key, because these seeds replace no key.
    pub account: Address,
    /// The account that the node had before it was removed and admitted again.
    pub former_account: Option<Address>,
    /// Whether the node lies to its peers.
    pub is_dishonest: bool,
}

/// What the world tells a driver before each step.
#[derive(Clone, Copy, Default)]
pub struct Moment {
    /// The world's time.
    pub now: Duration,
    /// The machine's clock, in seconds since the Unix epoch.
    pub clock: i64,
    /// The last block that is final anywhere. A real node learns it from the producers' signed heads.
    pub last_block: BlockId,
    /// Whether a job may wait long for its thread.
    pub is_overloaded: bool,
}

/// What a driver asks of the world, and what it tells the checker.
pub enum Output {
    /// Send a frame to the node of this account.
    Send(Address, Frame),
    /// Confirm erasures on the ledger.
    Confirm(Confirmation),
    /// Make the group order any block.
    MakeBlock,
    /// The caller of an upload gets the reference to this blob.
    Acknowledged(Box<Upload>, Box<Blob>),
    /// A dishonest member wants to write a reference to this blob, which no honest node has acknowledged.
    Forged(Box<Upload>, Box<Blob>),
    /// The node has promised, named or fetched these blobs, and takes them for durable.
    Holds(Vec<(BlobId, BlobInfo)>),
    /// A dishonest node has promised a blob without storing it.
    Pretends(BlobId),
    /// The node has sent the header or a piece of a blob to the node of this account.
    Gave(Address, BlobId),
    /// The store has tried to destroy blobs.
    Destroyed,
    /// Something has happened that the report counts under this name.
    Event(&'static str),
    /// A line for the trace.
    Trace(String),
}

/// The driver of one node, from a start to the next crash.
pub struct Driver {
    node: Rc<Node>,
    space: Space,
    tasks: u64,
}

impl Driver {
    /// Opens the store in a directory, and compares it with the ledger.
    pub fn open(
        identity: Identity,
        directory: FaultyDisk,
        ledger: Ledger,
        seed: u64,
    ) -> Result<Self, BlobStoreError> {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let space = Space::new(LEDGER_ROOM);
        let store = BlobStore::open(directory, &STORAGE_KEY, space.clone(), rng.random())?;
        let node = Rc::new(Node::new(identity, store, ledger, rng));
        node.runtime.spawn(Rc::clone(&node).follow_ledger());
        Ok(Self { node, space, tasks: 0 })
    }

    /// The last block that the driver has got.
    #[must_use]
    pub fn head(&self) -> BlockId {
        self.node.latest.borrow().head
    }

    /// The node's blob store.
    #[must_use]
    pub fn store(&self) -> &BlobStore {
        &self.node.store
    }

    /// The bytes of the disk that uploads and transfers have reserved.
    #[must_use]
    pub fn reserved(&self) -> u64 {
        self.space.reserved()
    }

    /// How many tasks the keeper has given.
    #[must_use]
    pub const fn tasks(&self) -> u64 {
        self.tasks
    }

    /// Whether a caller waits for the end of an upload.
    #[must_use]
    pub fn is_uploading(&self) -> bool {
        self.node.uploads.get() > 0
    }

    /// Gives the driver a later ledger, and the writes of those new blocks that the node can read.
    pub fn publish(&self, ledger: Ledger, writes: impl IntoIterator<Item = (u64, WriteSet)>) {
        self.node.writes.borrow_mut().extend(writes);
        self.node.latest.replace(ledger);
    }

    /// Moves the keeper's clocks ahead. Its longest pauses last for days, which the whole world could not afford.
    pub fn skip(&self, time: Duration) {
        self.node.skipped.update(|skipped| skipped + time);
    }

    /// Takes a frame from the node of an account.
    pub fn receive(&self, from: Address, frame: Frame) {
        if let Some(transfer) = self.node.deliver(from, frame) {
            self.node.runtime.spawn(Rc::clone(&self.node).serve(transfer));
        }
    }

    /// Begins a caller's upload.
    pub fn upload(&self, upload: Upload) {
        self.node.runtime.spawn(Rc::clone(&self.node).upload(upload));
    }

    /// Begins to share a value.
    pub fn share(&self, share: Share) {
        self.node.runtime.spawn(Rc::clone(&self.node).share(share));
    }

    /// A caller waits for a blob.
    pub fn hurry(&self, id: &BlobId) {
        self.node.keeper(|keeper, _| keeper.hurry(id));
    }

    /// The blobs that the keeper reports as dropped.
    #[must_use]
    pub fn dropped(&self) -> Vec<DroppedBlob> {
        self.node.keeper(|keeper, _| keeper.dropped().collect())
    }

    /// The operator destroys the dropped blobs whose references have expired. Returns them.
    #[must_use]
    pub fn discard(&self) -> Vec<DroppedBlob> {
        self.node.keeper(|keeper, _| keeper.discard(|_| true, false).destroyed)
    }

    /// Begins a dishonest member's upload to the node of `peer`.
    pub fn forge(&self, upload: Upload, peer: Address) {
        self.node.runtime.spawn(Rc::clone(&self.node).forge(upload, peer));
    }

    /// Lets a dishonest member ask the node of `peer` for values that it may not get.
    pub fn pry(&self, peer: Address) {
        self.node.runtime.spawn(Rc::clone(&self.node).pry(peer));
    }

    /// Runs all jobs until each of them waits. Returns their outputs, and the time of the next step.
    pub fn step(&mut self, moment: Moment) -> (Vec<Output>, Option<Duration>) {
        let node = &self.node;
        node.moment.set(moment);
        loop {
            let jobs_wake_at = node.runtime.run(moment.now);
            let agenda = node.keeper(Keeper::poll);
            if agenda.tasks.is_empty() {
                let keeper_wakes_at = agenda.wake_at.map(|time| time - node.skipped.get());
                let wake_at = jobs_wake_at.into_iter().chain(keeper_wakes_at).min();
                return (node.outputs.take(), wake_at);
            }
            for task in agenda.tasks {
                self.tasks += 1;
                node.runtime.spawn(Rc::clone(node).carry_out(task));
            }
        }
    }
}

impl Drop for Driver {
    fn drop(&mut self) {
        // A crash runs no destructors, so those of the jobs must not reach the disk.
        self.node.store.close();
        self.node.runtime.cancel_all();
    }
}
