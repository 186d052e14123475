//! Removes old blocks from this node.
//!
//! The node keeps the blocks from the older of its last two stored states on, the links between all
//! views, the ids of all trxs, and from block format 5 on the hashes of all blocks. So it can start again, prove every view, and still tell whether a
//! trx is new.

use std::fmt::Display;

use quorate_consensus::core::{Journal, Record};
use quorate_consensus::trace::Trace;
use quorate_ledger::chain::view_chain::Link;
use quorate_ledger::encoding::codec::Canonical as _;
use quorate_ledger::encoding::ids::{BlockId, ViewNumber};

use super::Ledger;
use super::lineage::edge_note;
use crate::blocks::api::{CommandError, Reply};
use crate::blocks::parts::Out;
use crate::blocks::query::view_links;

impl Ledger {
    /// Records the state after the head. The count towards the next state that all members store goes on.
    pub(crate) fn store_state(&mut self, out: &mut Out) -> Result<Reply, CommandError> {
        let chain = self
            .chain
            .as_mut()
            .filter(|chain| chain.header.is_some())
            .ok_or(CommandError::NotReady)?;
        // The blocks before a snapshot may be pruned, so the state's file must not stay behind it.
        chain.state.demand_commit();
        out.record(Record::Snapshot {
            id: chain.head.id,
            state: chain.state.clone(),
            can_wait: false,
        });
        if let Some(edge) = &chain.edge {
            out.record(edge_note(edge));
        }
        Ok(Reply::Left)
    }

    /// Removes all blocks that this node can do without, if `up_to` permits it.
    pub(crate) fn prune<J: Journal<Error: Display>>(
        &mut self,
        journal: &J,
        up_to: BlockId,
        out: &mut Out,
    ) -> Result<Reply, CommandError> {
        let unread = |error: &dyn Display| {
            CommandError::Stalled(format!("the ledger cannot be read: {error}"))
        };
        let Some(chain) = self.chain() else { return Err(CommandError::NotReady) };
        let stored = journal.checkpoints().map_err(|error| unread(&error))?;
        let first = if stored.len() > 1 { stored[0].0 } else { BlockId(1) };
        if first <= self.first() {
            return Err(CommandError::Invalid(
                "there is nothing to remove: a node keeps all blocks since the older of its last two stored \
                 states"
                    .to_owned(),
            ));
        }
        if first.0 - 1 > up_to.0 {
            return Err(CommandError::StillNeeded { last: BlockId(first.0 - 1) });
        }
        let mut links = Vec::new();
        for link in view_links(self, journal, chain, ViewNumber(0)) {
            let link = link.map_err(|error| unread(&error))?;
            if link.header().id >= first {
                break;
            }
            links.push(link);
        }
        self.remove_before(first, &links, out);
        Ok(Reply::Pruned { first })
    }

    /// Removes the blocks before `first`, and keeps the `links` between views that are in them.
    fn remove_before(&mut self, first: BlockId, links: &[Link], out: &mut Out) {
        let links = links.iter().map(|link| (link.header().view.next(), link.to_bytes().into()));
        self.before.links.extend(links);
        self.before.first = first;
        for record in self.before.records() {
            out.record(record);
        }
        out.record(Record::Prune { before: first });
        out.trace(Trace::said("PRUNE", format!("removes the blocks before {first}")));
    }
}
