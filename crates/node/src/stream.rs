//! Follows the ledger of a group or parallel chain from any entry on, without gaps.
//!
//! A [`LedgerCursor`] reads what is final, and then waits for new entries. It reads only as fast as its
//! owner takes the entries, so a slow owner misses nothing. [`events`] describes what has happened.
//! Its bytes are the same on every node, but for posts of private groups, which not every node can
//! read.

pub mod events;

use std::collections::VecDeque;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use quorate_crypto::hash::{Digest, sha256};
use quorate_ledger::block::Block;
use quorate_ledger::ccf::Transaction;
use quorate_ledger::codec::Canonical as _;
use quorate_ledger::ids::{BlockId, GroupId};
use quorate_ledger::state::{State, WriteSet};
use quorate_replica::api::{CommandError, QueryError};
use quorate_replica::cft::api as cft;
use quorate_replica::parallel::block::Block as ChainBlock;
use quorate_replica::query::ledger::Stored;
use tokio::sync::{broadcast, watch};

use crate::groups::AskError;
use crate::groups::blocks::Committed;
use crate::groups::parallel::{Finality, Follower};
use crate::node::Hosted;

/// How long a reader waits before it asks again for entries that a node still examines.
const EXAMINING: Duration = Duration::from_millis(100);

/// A ledger that a stream can follow.
#[derive(Clone)]
pub enum StreamedLedger {
    /// That of a group.
    Group(Hosted),
    /// That of a parallel chain.
    Chain(Arc<Follower>),
}

impl StreamedLedger {
    /// The number of the last final entry on this node.
    #[must_use]
    pub fn head(&self) -> u64 {
        match self {
            Self::Group(Hosted::Group(group)) => group.live().status.head.0,
            Self::Group(Hosted::Service(service)) => service.live().committed().seqno,
            Self::Chain(chain) => chain.finality().height(),
        }
    }
}

/// The last final height of a parallel chain on this node.
///
/// # Errors
/// If the node does not know it yet, or has other results than the chain's members.
pub fn final_height(chain: &Follower) -> Result<u64, AskError> {
    match chain.finality() {
        Finality::UpTo(height) => Ok(height),
        Finality::Unknown => Err(QueryError::NotReady.into()),
        Finality::Differs => {
            let why = "this node has other results than the members of the parallel chain: ask \
                       another node, or repair this one and run `quorate para recommit`";
            Err(CommandError::Invalid(why.to_owned()).into())
        }
    }
}

/// A final entry of a ledger.
#[derive(Clone, Debug)]
pub enum FinalEntry {
    /// A block of a group whose producers make blocks.
    Block {
        /// The block.
        block: Box<Block>,
        /// What the block has written. `None` if this node does not know it: it has executed the block with
        /// an earlier release, or has begun with the state after it.
        writes: Option<WriteSet>,
        /// The block in the form in which it is stored.
        stored: Stored,
    },
    /// A block of a parallel chain.
    Derived {
        /// The block.
        block: Box<ChainBlock>,
        /// What the block has written.
        writes: WriteSet,
    },
    /// A transaction of a `cft` group.
    Transaction {
        /// The transaction, decrypted.
        transaction: Box<Transaction>,
        /// Its bytes in the ledger.
        bytes: Arc<[u8]>,
    },
}

impl FinalEntry {
    /// The number of the block, or the sequence number of the transaction.
    #[must_use]
    pub fn number(&self) -> u64 {
        match self {
            Self::Block { block, .. } => block.header.id.0,
            Self::Derived { block, .. } => block.height,
            Self::Transaction { transaction, .. } => transaction.id.seqno,
        }
    }

    /// The hash of the block, or of the transaction's bytes. It is the same on all nodes, and differs from that
    /// of an entry which takes this number after a restore or recovery.
    #[must_use]
    pub fn hash(&self) -> Digest {
        match self {
            Self::Block { block, .. } => block.hash(),
            Self::Derived { block, .. } => block.hash(),
            Self::Transaction { bytes, .. } => sha256(bytes),
        }
    }
}

/// Tells when a group has more final entries.
enum CommitSignal {
    Blocks(GroupId, broadcast::Receiver<Committed>),
    Log(watch::Receiver<u64>),
    Chain(watch::Receiver<Finality>),
}

impl CommitSignal {
    /// Waits for more entries. Returns `false` if the group is closed.
    async fn wait(&mut self) -> bool {
        match self {
            Self::Log(committed) => committed.changed().await.is_ok(),
            Self::Chain(finality) => finality.changed().await.is_ok(),
            Self::Blocks(group, blocks) => loop {
                match blocks.recv().await {
                    Ok(committed) if committed.group != *group => {}
                    Ok(_) | Err(broadcast::error::RecvError::Lagged(_)) => return true,
                    Err(broadcast::error::RecvError::Closed) => return false,
                }
            },
        }
    }
}

/// A place in a ledger.
pub struct LedgerCursor {
    ledger: StreamedLedger,
    next: u64,
    found: VecDeque<FinalEntry>,
    growth: CommitSignal,
}

impl LedgerCursor {
    /// A reader that begins with entry `next`. `blocks` reports the blocks of all groups of the
    /// node.
    #[must_use]
    pub fn new(ledger: StreamedLedger, next: u64, blocks: broadcast::Receiver<Committed>) -> Self {
        let growth = match &ledger {
            StreamedLedger::Group(group @ Hosted::Group(_)) => {
                CommitSignal::Blocks(group.id(), blocks)
            }
            StreamedLedger::Group(Hosted::Service(service)) => CommitSignal::Log(service.commits()),
            StreamedLedger::Chain(chain) => CommitSignal::Chain(chain.finality_changes()),
        };
        Self { ledger, next: next.max(1), found: VecDeque::new(), growth }
    }

    /// The next entry. With `waits` it waits for one. Without, it returns `None` at the end of the
    /// ledger. It also returns `None` when the group is closed. Cancelling the future loses no
    /// entry.
    ///
    /// # Errors
    /// [`AskError`]. [`is_missing`] tells whether this node has never had the entry, or no longer has it.
    pub async fn next(&mut self, waits: bool) -> Result<Option<FinalEntry>, AskError> {
        loop {
            if let Some(entry) = self.found.pop_front() {
                self.next = entry.number() + 1;
                return Ok(Some(entry));
            }
            self.found = read(&self.ledger, self.next).await?;
            if self.found.is_empty() && !(waits && self.growth.wait().await) {
                return Ok(None);
            }
        }
    }

    /// Goes on with the first entry that this node has, after [`Self::next`] has found that it lacks one.
    /// Returns the entries that it leaves out.
    ///
    /// # Errors
    /// [`AskError`].
    pub async fn skip_missing(&mut self) -> Result<RangeInclusive<u64>, AskError> {
        let missing = self.next;
        self.next = match &self.ledger {
            StreamedLedger::Group(Hosted::Group(group)) => {
                group.live().status.first.0.max(missing + 1)
            }
            ledger => {
                let (mut lacks, mut has) = (missing, ledger.head() + 1);
                while has - lacks > 1 {
                    let middle = lacks + (has - lacks) / 2;
                    match read(&self.ledger, middle).await {
                        Ok(_) => has = middle,
                        Err(error) if is_missing(&error) => lacks = middle,
                        Err(error) => return Err(error),
                    }
                }
                has
            }
        };
        Ok(missing..=self.next - 1)
    }
}

/// Whether the error means that this node does not have the entry.
#[must_use]
pub fn is_missing(error: &AskError) -> bool {
    match error {
        AskError::Query(QueryError::NotFound(_)) => true,
        AskError::Service(error) => error.code == cft::Code::ResourceNotFound,
        _ => false,
    }
}

/// The final entry with a number; `None` if this node does not have it.
///
/// # Errors
/// [`AskError`].
pub async fn entry(ledger: &StreamedLedger, number: u64) -> Result<Option<FinalEntry>, AskError> {
    if number == 0 {
        return Ok(None);
    }
    match read(ledger, number).await {
        Ok(mut entries) => Ok(entries.pop_front().filter(|entry| entry.number() == number)),
        Err(error) if is_missing(&error) => Ok(None),
        Err(error) => Err(error),
    }
}

async fn read(ledger: &StreamedLedger, next: u64) -> Result<VecDeque<FinalEntry>, AskError> {
    match ledger {
        StreamedLedger::Group(group) => read_group(group, next).await,
        StreamedLedger::Chain(chain) if next > final_height(chain)? => Ok(VecDeque::new()),
        StreamedLedger::Chain(chain) => {
            let (block, writes) = chain.read(move |ledger| ledger.written(next)).await?;
            Ok([FinalEntry::Derived { block: Box::new(block), writes }].into())
        }
    }
}

async fn read_group(group: &Hosted, next: u64) -> Result<VecDeque<FinalEntry>, AskError> {
    let wrong = |error: &dyn std::fmt::Display| {
        AskError::Query(QueryError::Storage(format!("entry {next} of the ledger: {error}")))
    };
    match group {
        Hosted::Group(group) => {
            let stored = group.read(move |ledger| ledger.stored(BlockId(next))).await?;
            let entry = |stored: Stored| {
                let block = Block::from_bytes(&stored.block).map_err(|error| wrong(&error))?;
                let writes = stored.writes.as_deref().map(WriteSet::from_bytes).transpose();
                let writes = writes.map_err(|error| wrong(&error))?;
                Ok(FinalEntry::Block { block: Box::new(block), writes, stored })
            };
            stored.into_iter().map(entry).collect()
        }
        Hosted::Service(service) => {
            let cft::Entries { entries, secret } = loop {
                match service.read(move |ledger| ledger.entries(next)).await? {
                    Some(read) => break read,
                    None => tokio::time::sleep(EXAMINING).await,
                }
            };
            let entry = |bytes: Arc<[u8]>| {
                let transaction = Transaction::decode(&bytes, &secret);
                let transaction = Box::new(transaction.map_err(|error| wrong(&error))?);
                Ok(FinalEntry::Transaction { transaction, bytes })
            };
            entries.into_iter().map(entry).collect()
        }
    }
}

/// The final state, and the number of the last entry in it.
///
/// # Errors
/// [`AskError`].
pub async fn state(group: &Hosted) -> Result<(State, u64), AskError> {
    match group {
        Hosted::Group(group) => {
            group.read(|ledger| Ok((ledger.state()?.clone(), ledger.head()?.0))).await
        }
        Hosted::Service(service) => Ok(service.read(|ledger| ledger.contents()).await?),
    }
}
