//! Removes old blocks from this node.
//!
//! The node keeps the blocks from the older of its last two stored states on, the links between all
//! views, the ids of all trxs, and from block format 5 on the hashes of all blocks. So it can start again, prove every view, and still tell whether a
//! trx is new.

use std::fmt::Display;

use quorate_consensus::core::{Core, Journal};
use quorate_ledger::ids::{BlockId, ViewNumber};

use super::{Out, Replica};
use crate::blocks::api::{CommandError, Reply};

impl<C: Core> Replica<C> {
    /// Removes all blocks that this node can do without, if `up_to` permits it.
    pub(super) fn prune<J: Journal<Error: Display>>(
        &mut self,
        journal: &J,
        up_to: BlockId,
        out: &mut Out,
    ) -> Result<Reply, CommandError> {
        let unread = |error: &dyn Display| {
            CommandError::Stalled(format!("the ledger cannot be read: {error}"))
        };
        let Some(chain) = self.ledger.chain() else { return Err(CommandError::NotReady) };
        if self.backfill.reads_blocks() {
            let why = "the node still reads its blocks for their hashes; try again later";
            return Err(CommandError::Invalid(why.to_owned()));
        }
        let stored = journal.checkpoints().map_err(|error| unread(&error))?;
        let first = if stored.len() > 1 { stored[0].0 } else { BlockId(1) };
        if first <= self.ledger.first() {
            return Err(CommandError::Invalid(
                "there is nothing to remove: a node keeps its blocks from the older of the last two \
                 states on that it has stored"
                    .to_owned(),
            ));
        }
        if first.0 - 1 > up_to.0 {
            return Err(CommandError::StillNeeded { last: BlockId(first.0 - 1) });
        }
        let mut links = Vec::new();
        for link in self.view_links(journal, chain, ViewNumber(0)) {
            let link = link.map_err(|error| unread(&error))?;
            if link.header().id >= first {
                break;
            }
            links.push(link);
        }
        self.ledger.prune(first, &links, out);
        Ok(Reply::Pruned { first })
    }
}
