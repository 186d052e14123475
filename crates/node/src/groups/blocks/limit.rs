//! Limits the size of a group's ledger on the disk.

use std::sync::Arc;

use quorate_replica::limits::SNAPSHOT_BLOCKS;
use tokio::runtime::Handle;

use super::BlockWorker;
use crate::archive::Archive;
use crate::groups::parallel::{Followers, PruneError};

/// How large the ledger may become.
pub(super) struct Limit {
    /// Size of blocks and certificates in bytes. 0: any.
    most: u64,
    /// The head when the size was last looked at.
    measured: u64,
    /// The parallel chains that this node derives from the ledger. They may need old blocks.
    parallel: Arc<Followers>,
    archive: Arc<Archive>,
    /// Asks the archive, for which the group's thread cannot wait.
    runtime: Handle,
}

impl Limit {
    pub fn new(most: u64, parallel: Arc<Followers>, archive: Arc<Archive>) -> Self {
        Self { most, measured: 0, parallel, archive, runtime: Handle::current() }
    }
}

impl BlockWorker {
    /// Removes old blocks if the ledger is larger than the operator allows, as soon as the archive has said that it has
    /// them.
    pub(super) fn limit_ledger(&mut self) {
        let head = self.live.load().status.head.0;
        if self.limit.most == 0
            || head < self.limit.measured + SNAPSHOT_BLOCKS
            || !self.limit.parallel.is_attached(self.group)
        {
            return;
        }
        self.limit.measured = head;
        let stats = self.driver.journal().stats();
        let size = stats.ledger_bytes + stats.certificate_bytes;
        if size > self.limit.most {
            let (archive, parallel) =
                (Arc::clone(&self.limit.archive), Arc::clone(&self.limit.parallel));
            let (group, first) = (self.group, self.live.load().status.first);
            self.limit.runtime.spawn(async move {
                match archive.removable(group, first).await {
                    // After a refusal this node tries again when it has [`SNAPSHOT_BLOCKS`] more blocks.
                    Ok(up_to) => {
                        let pruned = parallel.prune(group, up_to).await;
                        if let Err(error @ PruneError::Chain(..)) = pruned {
                            tracing::warn!(%group, %error, "keeps more than ledger.max_size");
                        }
                    }
                    Err(error) => {
                        tracing::error!(%group, %error, "keeps old blocks that the archive may lack");
                    }
                }
            });
        }
    }
}
