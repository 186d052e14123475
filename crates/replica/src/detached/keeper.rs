//! The machine: its memory, and the tasks that follow from it.

mod admitting;
mod dropping;
mod following;
mod sharing;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use quorate_ledger::encoding::ids::Address;
use quorate_ledger::governance::detached::{
    self, BlobId, BlobInfo, Condition, Confirmation, ErasureRow,
};
use quorate_ledger::mutants::{Mutant, mutated};

pub use self::admitting::{Lease, Refused};
pub use self::dropping::Discarded;
use self::dropping::Search;
use self::following::Membership;
pub use self::sharing::{Unshareable, Validity, WantedCopy};
use super::copying::Copier;
use super::dropped::Dropped;
use super::fetcher::Fetcher;
use super::inventory::{Holding, Shortage};
use super::ledger::Ledger;
use super::scrubber::Scrubber;
use super::task::{Agenda, Env, Failure, Pacer, Task};
use super::uploads::Uploads;
use crate::limits::MAX_BLOBS_IN_TASK;

/// The pause after the store has named or destroyed blobs, so that many blocks share one sync.
const STORE_PAUSE: Duration = Duration::from_millis(50);
/// The pause after a confirmation, in which the keeper hears of its block.
const CONFIRM_PAUSE: Duration = Duration::from_millis(500);
/// The node makes an idle group order a block when an upload has been expired for this long by the node's clock.
const IDLE: Duration = Duration::from_secs(600);

/// The node for which a keeper decides.
#[derive(Clone, Debug)]
pub struct Holder {
    /// The address of the current key of the node's member.
    pub key: Address,
    /// The addresses of the keys that the node had in the group before.
    pub former_keys: Vec<Address>,
    /// How long after an upload a block can accept its reference, in seconds.
    pub lifetime: i64,
}

impl Holder {
    fn keys(&self) -> impl Iterator<Item = &Address> {
        std::iter::once(&self.key).chain(&self.former_keys)
    }
}

/// KEEP-11: whether the node's own record allows that it has carried out an erasure. Without a record, only the ledger
/// can tell.
fn is_recorded(env: &Env<'_>, number: u64, time: i64) -> bool {
    env.blobs.carried_out().is_none_or(|record| record.covers(number, time))
}

/// Decides what one node does with the blobs of one group.
///
/// The driver lets it [follow](Self::follow) the ledger, asks it to [admit](Self::admit) each write to the store, and
/// reports [damage](Self::damaged). After each call that takes `&mut self`, the driver [polls](Self::poll) it for tasks.
/// The keeper stores nothing of its own: after a start it derives everything from the state and the store.
pub struct Keeper {
    holder: Holder,
    ledger: Ledger,
    membership: Membership,
    uploads: Uploads,
    dropped: Dropped,
    search: Search,
    copier: Copier,
    fetcher: Fetcher,
    scrubber: Scrubber,
    /// The blobs that the driver is storing, each with the number of such writes.
    storing: BTreeMap<BlobId, u32>,
    /// The blobs that an entry names, until the store has recorded that.
    to_name: BTreeSet<BlobId>,
    /// The blobs that must go, until the store has destroyed them.
    to_destroy: BTreeSet<BlobId>,
    /// The last erasure in a series with an erased value of which this node's member was a reader.
    last_erasure: Option<ErasureRow>,
    /// The last erasure in any series.
    latest_erasure: Option<ErasureRow>,
    /// Whether the store has the mark of a restore.
    is_restored: bool,
    /// Whether the keeper has seen all blocks that were final when it began.
    has_caught_up: bool,
    /// Paces [`Task::Name`], [`Task::Destroy`] and [`Task::EndRestore`].
    store_tasks: Pacer,
    /// Paces [`Task::CatchUp`] and [`Task::Confirm`].
    group_tasks: Pacer,
    /// Paces [`Task::MakeBlock`].
    idle_blocks: Pacer,
}

impl Keeper {
    /// Compares all entries with the store.
    #[must_use]
    pub fn new(env: &Env<'_>, holder: Holder, ledger: Ledger, is_restored: bool) -> Self {
        let mut keeper = Self {
            membership: Membership::of(&ledger.state, &holder),
            holder,
            ledger,
            uploads: Uploads::default(),
            dropped: Dropped::default(),
            search: Search::Complete,
            copier: Copier::default(),
            fetcher: Fetcher::default(),
            scrubber: Scrubber::default(),
            storing: BTreeMap::new(),
            to_name: BTreeSet::new(),
            to_destroy: BTreeSet::new(),
            last_erasure: None,
            latest_erasure: None,
            is_restored,
            has_caught_up: false,
            store_tasks: Pacer::default(),
            group_tasks: Pacer::default(),
            idle_blocks: Pacer::default(),
        };
        let all = std::iter::successors(env.blobs.next(None), |(id, _)| env.blobs.next(Some(*id)));
        all.for_each(|(id, info)| keeper.adopt(id, info));
        keeper.review_all(env, env.now);
        keeper.suspect_dropped(env);
        keeper
    }

    /// Takes charge of a blob from before the node's start.
    fn adopt(&mut self, id: BlobId, info: BlobInfo) {
        if !info.is_named {
            // The disk does not say whether the node has acknowledged it.
            self.uploads.add(id, info.commitment, info.after, info.until);
            self.uploads.promise(&id);
        }
    }

    /// The store has read a blob that it could not identify when it opened.
    pub fn found(&mut self, env: &Env<'_>, id: BlobId) {
        if let Some(info) = env.blobs.info(&id) {
            self.adopt(id, info);
            self.review_series(env, id.series, env.now);
            let is_listed = id.series.entries(&self.ledger.state).any(|it| BlobId::of(&it) == id);
            if info.is_named && !is_listed {
                self.search = Search::NeedsCatchUp;
            }
        }
    }

    /// The ledger that the keeper has followed last.
    #[must_use]
    pub const fn ledger(&self) -> &Ledger {
        &self.ledger
    }

    /// KEEP-5: whether the node may give blobs to peers and to ordinary reads.
    #[must_use]
    pub const fn may_serve(&self) -> bool {
        !self.is_restored
    }

    /// Whether the store has carried out all erasures of [the ledger](Self::ledger).
    #[must_use]
    pub fn has_erased(&self) -> bool {
        self.to_destroy.is_empty()
    }

    /// What the driver records and sends for [`Task::Confirm`]. `None` if the ledger has gone back since.
    #[must_use]
    pub fn confirmation(&self, number: u64) -> Option<Confirmation> {
        let latest = self.latest_erasure.clone().filter(|latest| number <= latest.number())?;
        Some(Confirmation { number, latest })
    }

    /// Whether the node has all bytes of a blob, and is not about to destroy them.
    #[must_use]
    pub fn holds(&self, env: &Env<'_>, id: &BlobId) -> bool {
        env.blobs.has(id) && !self.to_destroy.contains(id)
    }

    /// Whether a blob is an upload that no write has named yet.
    #[must_use]
    pub fn is_upload(&self, id: &BlobId) -> bool {
        self.uploads.contains(id)
    }

    /// Whether a peer is about to send pieces of a blob, so that a caller has reason to wait.
    #[must_use]
    pub fn is_pulling(&self, id: &BlobId) -> bool {
        self.fetcher.is_pulling(id)
    }

    /// Fetches a blob before others, because a caller waits for it.
    pub fn hurry(&mut self, id: &BlobId) {
        self.fetcher.hurry(id);
    }

    /// What the node lacks. A tally has an example only if one of its values should have arrived by now.
    #[must_use]
    pub fn shortage(&self, env: &Env<'_>) -> Shortage {
        let mut shortage = Shortage::default();
        for (id, (series, version), overdue) in self.fetcher.wanted() {
            let example =
                || (overdue <= env.now).then(|| series.entry(&self.ledger.state, version))?;
            if let Some(tally) = shortage.tally(Holding::of(env.blobs, &id)) {
                tally.add(&id, example);
            }
        }
        shortage
    }

    /// A read of a blob has failed, and the store's index says so.
    pub fn damaged(&mut self, env: &Env<'_>, id: BlobId) {
        self.scrubber.suspect(env.now, id);
        if self.fetcher.version(&id).is_none() {
            self.review_series(env, id.series, env.now);
        }
    }

    /// Draws the consequences after the store has written or read a blob.
    fn settle(&mut self, env: &Env<'_>, id: &BlobId) {
        let Some(info) = env.blobs.info(id) else { return };
        if self.to_destroy.contains(id) || self.fetcher.version(id).is_none() {
            return;
        }
        if !info.is_named {
            self.to_name.insert(*id);
        }
        if info.condition == Condition::Whole {
            self.fetcher.forget(id);
        }
    }

    fn destroy(&mut self, id: BlobId) {
        self.uploads.remove(&id);
        self.dropped.remove(&id);
        self.to_name.remove(&id);
        self.to_destroy.insert(id);
    }

    /// The tasks that are due.
    pub fn poll(&mut self, env: &Env<'_>) -> Agenda {
        let mut agenda = Agenda::default();
        self.end_uploads(env, &mut agenda);
        if agenda.is_due(env.now, self.store_tasks.free_at())
            && let Some(task) = self.store_task()
        {
            self.store_tasks.begin();
            agenda.tasks.push(task);
        }
        if agenda.is_due(env.now, self.group_tasks.free_at())
            && let Some(task) = self.group_task(env)
        {
            self.group_tasks.begin();
            if task == Task::CatchUp && self.search == Search::NeedsCatchUp {
                self.search = Search::CatchingUp;
            }
            agenda.tasks.push(task);
        }
        if self.membership.is_present && !self.fetcher.is_empty() {
            let peers = self.membership.peers(&self.ledger.state);
            self.fetcher.poll(env.now, peers, &mut agenda);
        }
        self.scrubber.poll(env, &mut agenda);
        agenda
    }

    /// Gives up failed uploads, and lets the others expire by KEEP-3, and dropped blobs by KEEP-8.
    fn end_uploads(&mut self, env: &Env<'_>, agenda: &mut Agenda) {
        while let Some((time, id)) = self.uploads.first_abandoned()
            && agenda.is_due(env.now, Some(time))
        {
            self.destroy(id);
        }
        // A state that does not have this node as a member may not show which entries are for it.
        if self.is_restored || !self.membership.is_present {
            return;
        }
        let time = if mutated(Mutant::ExpiredByOwnClock) { env.clock } else { self.ledger.time };
        while let Some((_, id)) = self.uploads.first_expiring().filter(|(until, _)| *until < time) {
            self.destroy(id);
        }
        self.end_dropped();
        let first_upload = self.uploads.first_expiring().map(|(until, _)| until);
        let Some(until) = first_upload.into_iter().chain(self.dropped.first_expiry()).min() else {
            return;
        };
        let idle = IDLE.as_secs().cast_signed();
        let left = until.saturating_add(idle).saturating_sub(env.clock).clamp(0, idle);
        if agenda.is_due(env.now, Some(env.now + Duration::from_secs(left.cast_unsigned())))
            && agenda.is_due(env.now, self.idle_blocks.free_at())
        {
            self.idle_blocks.begin();
            agenda.tasks.push(Task::MakeBlock);
        }
    }

    fn store_task(&self) -> Option<Task> {
        // A write that is under way could bring a blob back, or move its record.
        let batch = |ids: &BTreeSet<BlobId>| {
            let stored = ids.iter().filter(|id| !self.storing.contains_key(id));
            Some(Vec::from_iter(stored.take(MAX_BLOBS_IN_TASK).copied()))
                .filter(|it| !it.is_empty())
        };
        if let Some(ids) = batch(&self.to_destroy) {
            Some(Task::Destroy(ids))
        } else if self.is_restored && self.has_caught_up && self.has_erased() {
            Some(Task::EndRestore)
        } else {
            batch(&self.to_name).map(Task::Name)
        }
    }

    /// KEEP-4, KEEP-5, KEEP-8, KEEP-11.
    fn group_task(&self, env: &Env<'_>) -> Option<Task> {
        if self.membership.is_present && !self.knows_dropped() {
            return Some(Task::CatchUp);
        }
        let confirmed = detached::confirmed(&self.ledger.state, &self.holder.key);
        let last = self.last_erasure.as_ref().filter(|_| self.membership.is_present);
        let unrecorded = last.filter(|last| !is_recorded(env, last.number(), last.time()));
        let owes = unrecorded.is_some() || last.is_some_and(|last| confirmed < last.number());
        if !self.has_caught_up {
            // A node that reads old blocks again may have confirmed their erasures in a later one.
            return (owes || self.is_restored).then_some(Task::CatchUp);
        }
        let has_erased = self.has_erased() || mutated(Mutant::ConfirmedBeforeErased);
        let number = (owes && has_erased).then(|| self.confirmable())?;
        let completes_record = unrecorded.is_some_and(|last| last.number() <= number);
        (confirmed < number || completes_record).then_some(Task::Confirm(number))
    }

    /// Takes the result of a task.
    pub fn finish(&mut self, env: &Env<'_>, task: &Task, result: Result<(), Failure>) {
        match task {
            Task::Name(ids) | Task::Destroy(ids) => {
                let is_naming = matches!(task, Task::Name(_));
                let due = if is_naming { &mut self.to_name } else { &mut self.to_destroy };
                for id in ids.iter().filter(|_| result.is_ok()) {
                    due.remove(id);
                }
                self.store_tasks.end(env.now, result, STORE_PAUSE);
            }
            Task::EndRestore => {
                self.is_restored = result.is_err();
                self.store_tasks.end(env.now, result, Duration::ZERO);
            }
            Task::Check(id) => {
                let holding = Holding::of(env.blobs, id);
                self.scrubber.checked(env.now, *id, holding == Holding::Damaged);
                if holding == Holding::Damaged {
                    self.damaged(env, *id);
                }
                self.settle(env, id);
            }
            Task::Fetch { peer, .. } => self.fetcher.fetched(env, *peer, result),
            Task::Pull { peer, id, .. } => {
                self.settle(env, id);
                self.fetcher.pulled(env.now, *peer, *id, result);
            }
            Task::CatchUp => {
                self.has_caught_up = result.is_ok();
                if self.has_caught_up && self.search == Search::CatchingUp {
                    self.find_dropped(env);
                }
                self.group_tasks.end(env.now, result, Duration::ZERO);
            }
            Task::Confirm(_) => {
                // A group that stands still must not collect a confirmation for each attempt.
                self.has_caught_up = result.is_ok();
                self.group_tasks.end(env.now, result, CONFIRM_PAUSE);
            }
            Task::MakeBlock => self.idle_blocks.end(env.now, result, IDLE),
        }
    }
}
