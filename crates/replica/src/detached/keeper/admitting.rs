//! Admits writes to the store. The keeper so knows every blob that an erasure must wait for.

use std::time::Duration;

use quorate_ledger::encoding::ids::Address;
use quorate_ledger::governance::detached::{self, Blob, BlobId};
use quorate_ledger::state::Maps;

use super::Keeper;
use crate::detached::access::{accounts, is_outdated};
use crate::detached::copying::{CopyStep, Copying};
use crate::detached::inventory::Holding;
use crate::detached::task::Env;
use crate::detached::uploads::{Origin, weight};

/// How long a node keeps the pieces of a peer's broken upload, so that the peer can resume it.
const RESUMABLE: Duration = Duration::from_secs(60);

/// Why the keeper does not admit an upload.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Refused {
    /// The node is restored and has not caught up, or an erasure may concern an earlier upload of the same blob.
    NotNow,
    /// The sender is no present member, or is not the writer.
    Stranger,
    /// An erasure has ended the upload.
    Outdated,
    /// The writer's uploads that no write names would exceed [their limit](crate::limits::MAX_UNNAMED_BYTES).
    TooManyUploads,
}

/// The permission to put some blobs into the store. They do not expire while it lasts.
///
/// The driver must [release](Keeper::release) it on every path, and never while that put is still running. If it
/// goes on to wait for the network, it calls [`Keeper::stored`] first.
#[derive(Debug)]
#[must_use]
pub struct Lease {
    ids: Vec<BlobId>,
    /// `None` for fetched blobs.
    origin: Option<Origin>,
    is_storing: bool,
}

impl Lease {
    /// The ids of the blobs, in their order.
    #[must_use]
    pub fn ids(&self) -> &[BlobId] {
        &self.ids
    }
}

impl Keeper {
    /// Whether the keeper would admit so many bytes from a caller. The node asks before it takes the first of them.
    #[must_use]
    pub fn has_allowance(&self, size: u64) -> bool {
        self.uploads.has_room(&self.membership.account, weight(size))
    }

    /// KEEP-7: admits all blobs of an upload, or none.
    pub fn admit(
        &mut self,
        env: &Env<'_>,
        origin: Origin,
        blobs: &[Blob],
    ) -> Result<Lease, Refused> {
        let state = &self.ledger.state;
        let sender = match &origin {
            Origin::Caller => &self.holder.key,
            Origin::Peer(key) => key,
        };
        let writer = detached::account_of_node(state, sender).ok_or(Refused::Stranger)?;
        let ids = Vec::from_iter(blobs.iter().map(Blob::id));
        let mut new = Vec::new();
        for (id, blob) in ids.iter().zip(blobs) {
            // A store takes a blob without an expiry for a named one.
            if blob.series.writer != writer || blob.until == 0 {
                return Err(Refused::Stranger);
            }
            if is_outdated(state, blob) {
                return Err(Refused::Outdated);
            }
            if self.is_restored || !self.membership.is_present || self.to_destroy.contains(id) {
                return Err(Refused::NotNow);
            }
            if self.dropped.get(id).is_some_and(|dropped| !self.can_renew(env, dropped, blob)) {
                return Err(Refused::NotNow);
            }
            if self.may_miss_erasure(env, id, blob.after) {
                return Err(Refused::NotNow);
            }
            if env.blobs.info(id).is_none()
                && self.fetcher.version(id).is_none()
                && !self.is_upload(id)
            {
                new.push((id, blob));
            }
        }
        if !self.uploads.has_room(&writer, new.iter().map(|(id, _)| weight(id.size)).sum()) {
            return Err(Refused::TooManyUploads);
        }
        for (id, blob) in new {
            self.uploads.add(*id, Some(blob.manifest.commitment()), blob.after, blob.until);
        }
        for (id, blob) in ids.iter().zip(blobs) {
            self.uploads.lease(id, blob.until);
            self.dropped.prolong(id, blob.until);
        }
        Ok(self.lease(ids, Some(origin)))
    }

    /// Returns those blobs of a peer's reply to [`Task::Fetch`](crate::detached::Task::Fetch) that the node wants, as
    /// the driver must store them. The driver releases the lease before it finishes the task.
    pub fn admit_fetched(&mut self, peer: Address, blobs: Vec<Blob>) -> (Lease, Vec<Blob>) {
        let wanted = blobs.into_iter().filter_map(|blob| {
            let id = blob.id();
            let is_usable = self.fetcher.replied(peer, id) && !self.to_destroy.contains(&id);
            let version = self.fetcher.version(&id).filter(|_| is_usable)?;
            // The peer's numbers prove nothing. With this one, each erasure of the entry is in a later block.
            Some((id, Blob { after: version.block.0 - 1, until: 0, ..blob }))
        });
        let (ids, blobs) = wanted.unzip();
        (self.lease(ids, None), blobs)
    }

    fn lease(&mut self, ids: Vec<BlobId>, origin: Option<Origin>) -> Lease {
        for id in &ids {
            *self.storing.entry(*id).or_default() += 1;
        }
        Lease { ids, origin, is_storing: true }
    }

    /// The put of a lease has ended, with or without success. Erasures no longer wait for the lease.
    pub fn stored(&mut self, env: &Env<'_>, lease: &mut Lease) {
        if !std::mem::take(&mut lease.is_storing) {
            return;
        }
        for id in &lease.ids {
            if let Some(writes @ 2..) = self.storing.remove(id) {
                self.storing.insert(*id, writes - 1);
            }
            self.settle(env, id);
        }
    }

    /// KEEP-1: the next step of a caller's upload. `latest` is the node's latest state, because the keeper's own may
    /// lack a new reader or a removal.
    pub fn copy(&mut self, env: &Env<'_>, latest: &dyn Maps, copying: &mut Copying) -> CopyStep {
        if !copying.ids.iter().all(|id| self.holds(env, id)) {
            return CopyStep::Lost;
        }
        let peers = Vec::from_iter(accounts(latest).filter(|it| *it != self.membership.account));
        let step = self.copier.step(env.now, &peers, copying);
        if step == CopyStep::Acknowledge {
            copying.ids.iter().for_each(|id| self.uploads.promise(id));
        }
        step
    }

    /// Ends a lease. The node then destroys a caller's upload that it has never acknowledged, and a peer's upload that
    /// stays incomplete.
    pub fn release(&mut self, env: &Env<'_>, mut lease: Lease) {
        self.stored(env, &mut lease);
        for id in &lease.ids {
            match lease.origin {
                None => {}
                Some(Origin::Caller) => self.uploads.release(id, env.now),
                Some(Origin::Peer(_)) => {
                    if Holding::of(env.blobs, id) != Holding::Missing {
                        self.uploads.promise(id);
                    }
                    self.uploads.release(id, env.now + RESUMABLE);
                    self.settle(env, id);
                }
            }
        }
    }
}
