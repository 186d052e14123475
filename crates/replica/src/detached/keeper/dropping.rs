//! KEEP-8: finds the blobs whose blocks were dropped, and decides which erasures cover them.
//!
//! An erasure normally covers the blobs that were uploaded before its block. Block numbers of two histories cannot be
//! compared, so this module compares times and the node's own confirmations instead.

use quorate_ledger::chain::trx::MAX_CLOCK_ERROR_NS;
use quorate_ledger::governance::detached::{self, Blob, BlobId, Erasure, Series};
use quorate_ledger::mutants::{Mutant, mutated};

use super::{Keeper, is_recorded};
use crate::detached::dropped::{DroppedBlob, DroppedTotals};
use crate::detached::inventory::Inventory;
use crate::detached::task::Env;

/// The progress of the search for named blobs without an entry. Before the node has caught up, their entries may simply
/// not have arrived yet.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Search {
    NeedsCatchUp,
    CatchingUp,
    Complete,
}

/// The result of [`Keeper::discard`].
#[derive(Clone, Default, PartialEq, Eq, Debug)]
pub struct Discarded {
    /// The blobs that the keeper is now destroying.
    pub destroyed: Vec<DroppedBlob>,
    /// The blobs that it keeps, because a block can still accept their references.
    pub kept: Vec<DroppedBlob>,
}

impl Keeper {
    /// Whether the keeper knows all [dropped blobs](Self::dropped). It may have to catch up first.
    #[must_use]
    pub fn knows_dropped(&self) -> bool {
        self.search == Search::Complete
    }

    /// The blobs from dropped blocks, in the order of their ids.
    pub fn dropped(&self) -> impl Iterator<Item = DroppedBlob> {
        self.dropped.iter()
    }

    /// Their totals.
    #[must_use]
    pub fn dropped_totals(&self) -> DroppedTotals {
        self.dropped.totals()
    }

    /// Whether a blob is from a dropped block, and the next block would refuse its reference. A retry of its upload then
    /// needs a new blob.
    #[must_use]
    pub fn is_unusable(&self, env: &Env<'_>, id: &BlobId) -> bool {
        let now = self.ledger.time.max(env.clock);
        let blob = self.dropped.get(id).and_then(|_| env.blobs.info(id));
        blob.is_some_and(|info| info.after > self.ledger.head.0 || info.until < now)
    }

    /// The operator destroys the selected dropped blobs. Unless `is_forced`, it keeps those whose references have not
    /// expired.
    pub fn discard(&mut self, is_selected: impl Fn(&BlobId) -> bool, is_forced: bool) -> Discarded {
        let selected = self.dropped.iter().filter(|blob| is_selected(&blob.id));
        let (destroyed, kept): (Vec<_>, Vec<_>) =
            selected.partition(|blob| is_forced || blob.until < self.ledger.time);
        for blob in &destroyed {
            self.destroy(blob.id);
        }
        Discarded { destroyed, kept }
    }

    /// Searches the ledger as it is, if the node's member is no longer in it. The caller must know that the ledger has
    /// reached the member's removal, so that no entry for this node can follow.
    pub fn search_final_ledger(&mut self, env: &Env<'_>) {
        if !self.membership.is_present && !self.knows_dropped() {
            self.find_dropped(env);
        }
    }

    /// Schedules the search if the store has a named blob without an entry.
    pub(super) fn suspect_dropped(&mut self, env: &Env<'_>) {
        if Inventory::unlisted(&self.ledger.state, env.blobs).next().is_none() {
            return;
        }
        self.search = Search::NeedsCatchUp;
        if mutated(Mutant::DroppedBeforeCatchUp) {
            self.find_dropped(env);
        }
    }

    /// The ledger contains all blocks that were final when the search was scheduled.
    pub(super) fn find_dropped(&mut self, env: &Env<'_>) {
        self.search = Search::Complete;
        let state = self.ledger.state.clone();
        // A fetched blob does not record its reference's expiry. Its upload was earlier than now. An erasure's time gives
        // no earlier bound, because an erasure whose confirmation was dropped can be much older than the upload.
        let latest = self.ledger.time.max(env.clock).saturating_add(self.holder.lifetime);
        let latest_honest = self.latest_honest_expiry(env);
        let erasures_when_found = detached::erasures(&state);
        let mut all_series = Vec::new();
        for id in Inventory::unlisted(&state, env.blobs) {
            if self.dropped.get(&id).is_some() || self.to_destroy.contains(&id) {
                continue;
            }
            let until = env.blobs.info(&id).map(|info| info.until).filter(|until| *until > 0);
            let until = until.map_or(latest, |until| until.min(latest_honest));
            self.dropped.insert(DroppedBlob { id, until, erasure: None, erasures_when_found });
            all_series.push(id.series);
        }
        all_series.dedup();
        for series in all_series {
            self.review_series(env, series, env.now);
        }
    }

    /// Bounds the expiry of a dropped blob, so that a dishonest writer cannot postpone an erasure indefinitely.
    fn latest_honest_expiry(&self, env: &Env<'_>) -> i64 {
        let now = self.ledger.time.max(env.clock);
        now.saturating_add(self.holder.lifetime + MAX_CLOCK_ERROR_NS / 1_000_000_000)
    }

    /// Whether the node can promise an upload of a dropped blob until the upload's expiry. If it has seen the blocks
    /// before the upload and no erasure covers the blob, any erasure that will cover it also ends the upload (DET-2).
    pub(super) fn can_renew(&self, env: &Env<'_>, dropped: &DroppedBlob, upload: &Blob) -> bool {
        upload.until <= dropped.until
            || (dropped.erasure.is_none()
                && upload.after <= self.ledger.head.0
                && upload.until <= self.latest_honest_expiry(env))
    }

    /// Whether an erasure is later than an upload with this expiry. No erasure that preceded the upload passes this test,
    /// because the writer counts the lifetime from a time that is not before its last block.
    fn is_after_upload(&self, erasure: &Erasure, until: i64) -> bool {
        erasure.time.div_euclid(1_000_000_000) > until.saturating_sub(self.holder.lifetime)
    }

    /// Notes which dropped blobs of a series its erasures cover. `must_confirm` tells whether the node was a reader of an
    /// erased value of the series.
    pub(super) fn review_dropped(&mut self, env: &Env<'_>, series: Series, must_confirm: bool) {
        if mutated(Mutant::ErasureSparesDropped) {
            return;
        }
        let state = &self.ledger.state;
        let first_erasure = |covers: &dyn Fn(&Erasure) -> bool| {
            series.erasures(state).take_while(covers).last().map(|erasure| erasure.number)
        };
        let mut covered = Vec::new();
        let confirmed = self.holder.keys().map(|key| detached::confirmed(state, key)).max();
        let named = self.dropped.of_series(series).filter(|blob| blob.erasure.is_none());
        for blob in named {
            let until = env.blobs.info(&blob.id).map(|info| info.until).filter(|until| *until > 0);
            // An erasure that the node has confirmed is older than the blob, which is then the firm's to keep. For an
            // erasure that it has yet to confirm, the node does not rely on the writer's clock. An erasure that it
            // need not confirm can stay open for ever, so that says nothing about its age.
            let erasure = first_erasure(&|erasure| {
                let is_open = Some(erasure.number) > confirmed
                    || !is_recorded(env, erasure.number, erasure.time);
                let is_later = erasure.number > blob.erasures_when_found
                    || until.is_some_and(|until| self.is_after_upload(erasure, until));
                is_later || (is_open && must_confirm)
            });
            covered.extend(erasure.map(|_| DroppedBlob { erasure, ..blob }));
        }
        // An upload that is newer than the erasure must not delay the confirmation, so only its time can count. A number
        // that no block can follow is forged, and not from a dropped block.
        for upload in self.uploads.of_series(series).filter(|upload| upload.after < u64::MAX) {
            let until = upload.until;
            let erasure =
                first_erasure(&|erasure| until > 0 && self.is_after_upload(erasure, until));
            let erasures_when_found = detached::erasures(state);
            let blob = DroppedBlob { id: upload.id, until, erasure, erasures_when_found };
            covered.extend(erasure.map(|_| blob));
        }
        for blob in covered {
            self.dropped.insert(blob);
        }
    }

    /// Destroys the dropped blobs that an erasure covers, and whose references no later block can accept.
    pub(super) fn end_dropped(&mut self) {
        let time = if mutated(Mutant::DroppedBeforeExpiry) { i64::MAX } else { self.ledger.time };
        while let Some(blob) = self.dropped.next_expired(time) {
            if blob.erasure.is_some() {
                self.destroy(blob.id);
            }
        }
    }

    /// The number up to which no erasure is waiting for a dropped blob.
    pub(super) fn confirmable(&self) -> u64 {
        let last = detached::erasures(&self.ledger.state);
        self.dropped.first_erasure().map_or(last, |number| number - 1)
    }
}
