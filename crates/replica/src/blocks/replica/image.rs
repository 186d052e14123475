//! The image of a replica, for [recordings](crate::incident).
//!
//! What only block format 5 and flow control need is `#[unsaved]` where it lies, and follows the rest as a
//! [`Supplement`]. A replica that uses neither has none, so the images of earlier releases load.
//! The [`Resting`] of a `poa` producer comes before it in the same way.

use std::sync::Arc;

use quorate_consensus::core::{Core, Time};
use quorate_consensus::image::{Image, ImageError, Loader, Saver};
use quorate_ledger::certificate::Certificate;
use quorate_ledger::ids::{BlockId, Epoch};

use super::Replica;
use super::approvals::Approvals;
use super::backfill::Backfill;
use super::door::Door;
use super::heads::FreshHeads;
use super::keys::KeyKeeper;
use super::ledger::lineage::Origin;
use super::ordering::resting::Rest;
use super::takeover::Taking;
use crate::blocks::flow::Flow;
use crate::blocks::history::Edge;
use crate::blocks::names::Names;

/// Each field has the name of the one that it saves.
#[derive(Image)]
struct Supplement {
    origin: Option<Origin>,
    edge: Option<Edge>,
    certificate: Option<Arc<Certificate>>,
    flow: Flow,
    names: Names,
    remembered: Epoch,
    voted: BlockId,
    unfiled: Option<Arc<[u8]>>,
    backfill: Backfill,
    fresh: FreshHeads,
    approvals: Approvals,
    taking: Taking,
    change_waits_since: Option<Time>,
    wrong_field: Option<&'static str>,
    door: Door,
    keeper: KeyKeeper,
    anchor_head: BlockId,
}

#[derive(Image)]
struct Resting {
    saved: (Rest, Epoch),
}

impl<C: Core> Replica<C>
where
    Self: Image,
{
    /// All that a replay needs to go on from here.
    pub(crate) fn image(&self) -> Saver {
        let (mut image, chain) = (Saver::of(self), self.ledger.chain());
        if let Some(saved) = self.ordering.saved_rest() {
            Resting { saved }.save(&mut image);
        }
        let has_voted = self.ordering.voted() > BlockId(0);
        let has_history = self.needed_history().is_some() || !self.keeper.stored().is_empty();
        let is_joining = self.door.is_used() || self.config.anchor_head > BlockId(0);
        if has_history
            || self.wrong_field.is_some()
            || has_voted
            || is_joining
            || self.ordering.flow.is_known()
        {
            let origin = chain.and_then(|chain| chain.origin);
            let supplement = Supplement {
                origin,
                edge: chain.and_then(|chain| chain.edge.clone()),
                certificate: chain.and_then(|chain| chain.certificate.clone()),
                flow: self.ordering.flow.clone(),
                names: self.names.clone(),
                // Earlier images of this view may have left it out, and only a view of format 5 reads it.
                remembered: origin.map_or(Epoch(0), |_| self.ordering.remembered()),
                voted: self.ordering.voted(),
                unfiled: self.ordering.pending().and_then(|pending| pending.unfiled.clone()),
                backfill: self.backfill.clone(),
                fresh: self.fresh.clone(),
                approvals: self.approvals.clone(),
                taking: self.taking.clone(),
                change_waits_since: self.change_waits_since,
                wrong_field: self.wrong_field,
                door: self.door.clone(),
                keeper: self.keeper.clone(),
                anchor_head: self.config.anchor_head,
            };
            supplement.save(&mut image);
        }
        image
    }

    /// Loads an image, and builds the trees of the states, which it leaves out.
    pub(crate) fn from_image(image: &[u8]) -> Result<Self, ImageError> {
        let (mut this, rest) = Loader::first::<Self>(image)?;
        let (resting, rest) =
            Loader::first::<Resting>(rest).map_or((None, rest), |(it, rest)| (Some(it), rest));
        if !rest.is_empty() {
            let saved: Supplement = Loader::whole(rest)?;
            this.ledger.load_lineage(saved.origin, saved.edge, saved.certificate);
            this.ordering.load_voting(saved.remembered, saved.unfiled);
            this.ordering.flow = saved.flow;
            this.ordering.has_voted_for(saved.voted);
            (this.door, this.names) = (saved.door, saved.names);
            (this.keeper, this.config.anchor_head) = (saved.keeper, saved.anchor_head);
            (this.backfill, this.fresh) = (saved.backfill, saved.fresh);
            (this.approvals, this.taking) = (saved.approvals, saved.taking);
            (this.change_waits_since, this.wrong_field) =
                (saved.change_waits_since, saved.wrong_field);
        }
        if let Some(Resting { saved }) = resting {
            this.ordering.load_rest(saved);
        }
        this.pool.recount();
        let keys = this.ledger.load_keys(this.config.key_ring(this.keeper.stored()));
        this.author.set_key_ring(keys);
        this.ledger.rebuild_tree();
        if let Some(chain) = this.ledger.chain() {
            this.ordering.rebuild_tree(chain);
        }
        Ok(this)
    }
}
