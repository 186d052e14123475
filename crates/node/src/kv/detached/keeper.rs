//! Keeps a group's shelf in step with its ledger.
//!
//! After a start the keeper reads all entries and erasures of the state, and from then on the writes of each block that
//! has some. In a group without detached values it only compares two counts.

use std::sync::Arc;
use std::time::Duration;

use quorate_ledger::encoding::ids::BlockId;
use quorate_ledger::governance::Message;
use quorate_ledger::governance::detached::{self, ENTRIES, ERASURES, Entry, Erasure, Series};
use quorate_replica::blocks::govern::Request;
use tokio::time::{Instant, sleep};

use super::context::Context;
use super::repair;
use crate::clock::now_ms;
use crate::detached::holdings::Lack;
use crate::detached::shelf::Shelf;
use crate::detached::wire::{Id, is_large};
use crate::detached::{DetachedError, Result, blocking};
use crate::groups::blocks::Group;
use crate::kv::{Consistency, Local, blocks, deadline};

/// Shortest time between two passes, so that many blocks share one.
const PAUSE: Duration = Duration::from_millis(50);
/// The pause after a failure, and in a group that is no consortium yet.
const LONG_PAUSE: Duration = Duration::from_secs(1);
/// The keeper looks after this time without a block, because uploads may have expired.
const IDLE: Duration = Duration::from_secs(600);
/// A new value counts for the node's health if it has not arrived after this time.
const GRACE: Duration = Duration::from_secs(10);
/// Reading the writes of a block takes about as long as reading so many entries.
const ENTRIES_PER_BLOCK: u64 = 50;

/// Runs as long as the group is open.
pub async fn keep(group: Arc<Group>) {
    let mut keeper = Keeper { group: Arc::clone(&group), seen: None, due: 0 };
    let follow = async {
        loop {
            let head = group.live().status.head;
            let passed = keeper.pass().await;
            let waits = matches!(passed, Err(DetachedError::NotReady | DetachedError::Disk(_)));
            if let Err(error @ DetachedError::Disk(_)) = &passed
                && group.detached.failure.lock().is_none()
            {
                tracing::error!(group = %group.id(), "{error}");
            }
            let pause = if passed.is_ok() { PAUSE } else { LONG_PAUSE };
            *group.detached.failure.lock() =
                passed.err().filter(|it| matches!(it, DetachedError::Disk(_)));
            let next = async {
                sleep(pause).await;
                if !waits {
                    group.reaches(BlockId(head.0 + 1), Instant::now() + IDLE).await;
                }
            };
            tokio::select! {
                () = next => {}
                () = group.detached.wake.notified() => {}
            }
        }
    };
    tokio::join!(follow, repair::run(&group));
}

/// What the keeper has read of the ledger.
#[derive(Clone, Copy)]
struct Seen {
    head: BlockId,
    /// The rows of entries and of erasures.
    counts: [usize; 2],
}

struct Keeper {
    group: Arc<Group>,
    seen: Option<Seen>,
    /// The last erasure that concerns this node, and that it has carried out.
    due: u64,
}

/// The rows that a pass has to look at.
enum News {
    All,
    Some(Vec<Entry>, Vec<Erasure>),
}

impl Keeper {
    async fn pass(&mut self) -> Result<()> {
        let group = Arc::clone(&self.group);
        // Before the state, so that the state has all writes up to this time.
        let time = group.live().status.last_update.div_euclid(1_000_000_000);
        let is_restored = !group.detached.ready.initialized() && group.detached.restored().exists();
        let is_current = is_restored && self.catch_up().await;
        let context = Context::of(&group)?;
        let counts = [ENTRIES, ERASURES].map(|map| context.state().len(map));
        let now = Seen { head: context.known.head, counts };
        let damaged = std::mem::take(&mut *group.detached.damaged.lock());
        // After a failure the next pass reads everything.
        let seen = self.seen.take();
        if seen.is_none_or(|seen| seen.counts != counts) || !damaged.is_empty() {
            let (news, group) = (self.news(seen, now).await, Arc::clone(&group));
            let due = blocking(move || {
                let pass = Pass { shelf: group.detached.open()?, group: &group, context: &context };
                pass.apply(news, damaged)
            });
            self.due = self.due.max(due.await?);
        }
        self.seen = Some(now);
        if is_restored {
            if !is_current {
                return Err(DetachedError::NotReady);
            }
            tokio::fs::remove_file(group.detached.restored()).await?;
        }
        let shelf = group.detached.open()?;
        drop(group.detached.ready.set(Arc::clone(&shelf)));
        self.expire(shelf, time).await?;
        self.confirm(now.head).await
    }

    /// Whether this node now has all blocks that were final before the call.
    async fn catch_up(&self) -> bool {
        let level = Some(Consistency::Linearizable);
        blocks::catch_up(&self.group, &Local, level, None, deadline(None)).await.is_ok()
    }

    async fn news(&self, seen: Option<Seen>, now: Seen) -> News {
        let (mut entries, mut erasures) = (Vec::new(), Vec::new());
        let Some(seen) = seen.filter(|seen| seen.head <= now.head) else { return News::All };
        if seen.counts == now.counts {
            return News::Some(entries, erasures);
        }
        if now.head.0 - seen.head.0
            > ENTRIES_PER_BLOCK.max(now.counts[0] as u64 / ENTRIES_PER_BLOCK)
        {
            return News::All;
        }
        for block in seen.head.0 + 1..=now.head.0 {
            let Ok(Some(block)) = self.group.writes_of(BlockId(block)).await else {
                return News::All;
            };
            let rows = |map| block.writes.rows(map).filter_map(|(key, value)| Some((key, value?)));
            entries.extend(rows(ENTRIES).filter_map(|(key, value)| Entry::decode(key, value)));
            erasures.extend(rows(ERASURES).filter_map(|(key, value)| Erasure::decode(key, value)));
        }
        let found = [seen.counts[0] + entries.len(), seen.counts[1] + erasures.len()];
        if found == now.counts { News::Some(entries, erasures) } else { News::All }
    }

    /// Destroys the uploads that no block can name any more. Only the ledger's time says so, whatever this clock shows.
    async fn expire(&self, shelf: Arc<Shelf>, time: i64) -> Result<()> {
        let expired = shelf.expired(time);
        if !expired.is_empty() {
            return blocking(move || shelf.destroy(&expired)).await;
        }
        let idle_since = (now_ms() / 1_000).saturating_sub(IDLE.as_secs()).cast_signed();
        if time < idle_since && !shelf.expired(idle_since).is_empty() {
            // An idle group needs a block for its time to pass. The next pass tries again if this fails.
            drop(blocks::barrier(&self.group, deadline(None)).await);
        }
        Ok(())
    }

    /// Says on the ledger that this node has carried out the erasures, all of which are in blocks up to `head`.
    async fn confirm(&self, head: BlockId) -> Result<()> {
        let key = self.group.keys().member.public().address();
        let owes = |context: &Context| detached::confirmed(context.state(), &key) < self.due;
        if self.due == 0 || !owes(&Context::of(&self.group)?) {
            return Ok(());
        }
        // A node that reads old blocks again may have confirmed these erasures in a later one.
        if !self.catch_up().await {
            return Err(DetachedError::NotReady);
        }
        let context = Context::of(&self.group)?;
        if owes(&context) {
            let all = if context.known.head == head {
                detached::erasures(context.state())
            } else {
                self.due
            };
            let sent = self.group.govern(Request::Send(Message::Erased(all))).await;
            let trx = sent.ok().and_then(|reply| reply.trx_id()).ok_or(DetachedError::NotReady)?;
            drop(self.group.progress(trx, deadline(None)).await);
        }
        if owes(&Context::of(&self.group)?) { Err(DetachedError::NotReady) } else { Ok(()) }
    }
}

/// The part of a pass that blocks.
struct Pass<'a> {
    group: &'a Group,
    context: &'a Context,
    shelf: Arc<Shelf>,
}

impl Pass<'_> {
    /// Returns the number of the last erasure that concerns this node.
    fn apply(&self, news: News, damaged: impl IntoIterator<Item = Series>) -> Result<u64> {
        let (state, now) = (self.context.state(), Instant::now());
        let (mut erased, mut due) = (Vec::new(), 0);
        let mut note =
            |entry: Entry, overdue| due = due.max(self.note(&entry, overdue, &mut erased));
        damaged.into_iter().flat_map(|series| series.entries(state)).for_each(|it| note(it, now));
        let erasures = match news {
            News::All => {
                let entries =
                    state.iter(ENTRIES).filter_map(|(key, row)| Entry::decode(&key, &row));
                entries.for_each(|entry| note(entry, now));
                state.iter(ERASURES).filter_map(|(key, row)| Erasure::decode(&key, &row)).collect()
            }
            News::Some(entries, erasures) => {
                let ended = erasures.iter().flat_map(|erasure| erasure.series.entries(state));
                entries.into_iter().chain(ended).for_each(|entry| note(entry, now + GRACE));
                erasures
            }
        };
        // Also if the shelf has none of them now: a transfer that began before the erasure may be storing one.
        if !erasures.is_empty() || !erased.is_empty() {
            let uploads = Vec::from_iter(erasures.iter().map(|it| (it.series, it.block.0)));
            self.shelf.erase(&erased, &uploads)?;
        }
        if !self.group.detached.missing.lock().is_empty() {
            self.group.detached.wanted.send_replace(());
        }
        Ok(due)
    }

    /// Names an entry's value, or notes that it is missing or erased. Returns the number of its erasure, or 0.
    fn note(&self, entry: &Entry, overdue: Instant, erased: &mut Vec<Id>) -> u64 {
        if !entry.is_for(&self.context.account) {
            return 0;
        }
        let (id, row) = (Id::of(entry), (entry.series, entry.version));
        let erasure = entry.series.erasures(self.context.state()).next();
        let erasure = erasure.filter(|erasure| erasure.block >= entry.version.block);
        erased.extend(erasure.map(|_| id));
        let mut missing = self.group.detached.missing.lock();
        if erasure.is_some() || self.shelf.name(&id) {
            missing.remove(&row);
        } else {
            missing.entry(row).or_insert(Lack { is_large: is_large(entry.size), overdue });
        }
        erasure.map_or(0, |erasure| erasure.number)
    }
}
