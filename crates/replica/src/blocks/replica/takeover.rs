//! Lets the owner end a view of block format 5 whose two or three producers lack one of them. Such a view
//! certifies nothing without all votes, so this takes the place of [`super::handover`].
//!
//! | line | rule |
//! |---|---|
//! | TKO-1 | The owner begins when a handover would be due (HND-1), and its CONSENSUS trx has waited for [`crate::limits::HANDOVER_MS`]. It must be a producer that knows its own votes, and no peer may claim a higher head. |
//! | TKO-2 | If it has voted for a block that is not certified, the silent producer may have all votes for it. So the owner certifies that very block first. No other block can have a certificate, because each needs the owner's vote. |
//! | TKO-3 | Unless that block ends the view, one with only the CONSENSUS trx follows, and names itself as the last takeover. No producer makes another block between the two. |
//! | TKO-4 | Another producer may have decided a block for which the owner has not voted, and the takeover replaces it. So these producers keep a block in a note, and put it into the ledger files only with its certificate. |
//! | TKO-5 | If damage has taken blocks from the owner's ledger, the silent producer may have the only copy. The note brings the last one back. An owner that lacks more takes nothing over until a peer has sent them. |

use std::fmt::Display;

use quorate_consensus::core::{Core, Env, Journal};
use quorate_consensus::trace::Trace;
use quorate_ledger::block::BlockHeader;
use quorate_ledger::certificate::{Takeover, Votes};
use quorate_ledger::codec::Canonical as _;

use super::ledger::Chain;
use super::{Out, Replica, send};
use crate::api::Address;
use crate::blocks::block_maker::{self, Lineage, Pending};
use crate::blocks::wire;

/// The last block that all producers have certified, with their votes, or the view's parent. `None` if that has
/// an older format.
fn base(chain: &Chain) -> Option<(BlockHeader, Votes)> {
    let (header, certificate) = chain.header.as_ref().zip(chain.certificate.as_ref())?;
    Some(match certificate.takeover() {
        _ if chain.view().parent.0 == header.id => (header.clone(), Votes::new()),
        Some(takeover) => (takeover.base.clone(), takeover.base_votes.clone()),
        None => (header.clone(), certificate.signatures.clone()),
    })
}

impl<C: Core> Replica<C> {
    /// TKO-2, TKO-3: ends the view. The caller has checked that this is due.
    pub(super) fn take_view_over<J: Journal<Error: Display>>(
        &mut self,
        env: &mut Env,
        journal: &J,
        out: &mut Out,
    ) {
        let Some(chain) = self.ledger.chain() else { return };
        if self.ordering.lacks_voted_block(chain.head.id) {
            return;
        }
        let (Some(base), Some(_), Some(_)) = (base(chain), &chain.edge, self.ordering.core())
        else {
            return;
        };
        if let Some(ends_view) = self.ordering.pending().map(|pending| pending.next_view.is_some())
        {
            // A takeover that began and could not end would stop the view also after the silent producer is back.
            if !ends_view && self.plan_end_of_view(env.now, journal).is_none() {
                return;
            }
            let pending = self.ordering.take_pending().expect("it has just been seen");
            out.trace(Trace::said("TKO-2", format!("takes block {} over", pending.id())));
            self.certify_as_owner(env, pending, base.clone(), out);
            if ends_view {
                return;
            }
        }
        let Some((decision, mut planned)) = self.plan_end_of_view(env.now, journal) else { return };
        let chain = self.ledger.chain().expect("a producer has a chain");
        let Some(lineage) = chain.lineage(&self.config.descriptor) else { return };
        let lineage = Lineage { last_takeover: chain.head.id.next(), ..lineage };
        let (tree, log) = (chain.tree_after(&planned.writes), std::mem::take(&mut planned.log));
        let pending =
            block_maker::build(chain.view(), (&chain.head, lineage), decision.epoch, planned, tree);
        let (group, view) = (self.group(), chain.view().number);
        tracing::warn!(%group, %view, "ends the view without all of its producers; verifiers need a new anchor");
        out.trace(Trace::said("TKO-3", format!("ends the view by block {}", pending.id())));
        self.ledger.record_block(&pending, log, out);
        self.certify_as_owner(env, pending, base, out);
    }

    /// Certifies a recorded block by the votes that there are and the owner's signature, and tells all nodes.
    fn certify_as_owner(
        &mut self,
        env: &mut Env,
        pending: Pending,
        (base, votes): (BlockHeader, Votes),
        out: &mut Out,
    ) {
        let takeover = Takeover::by_founder(&self.config.member, base, votes, &pending.hash);
        let certificate = self.ordering.certify_by(takeover, &pending.block.header);
        let pair = (pending.bytes(), certificate.to_bytes().into());
        send(Address::Everybody, wire::encode_blocks(&self.group(), &[pair]), out);
        self.certified(env, pending, certificate, out);
    }
}
