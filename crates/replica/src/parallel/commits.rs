//! Decides which outcomes a member commits next, and when.
//!
//! At most one commit is in progress. It ends when the main group's state shows its outcomes. If
//! none of the next main blocks has it, the member commits the outcomes again in another trx. It
//! does the same, from the first missing height on, when the main group has lost commits because it
//! took blocks back.

use quorate_consensus::core::Time;
use quorate_consensus::image::Image;

use crate::executor::parallel::AHEAD;
use crate::main_group::MainHeights;

/// When and how much a member commits. The defaults are for a main group with a block every few
/// seconds.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Image)]
pub struct Settings {
    /// Largest number of outcomes in one commit, from 1 to 20.
    pub batch: usize,
    /// How often the member checks whether there is something to commit, in ms.
    pub send_ms: u64,
    /// How often the member asks which height is final, in ms.
    pub query_ms: u64,
    /// How often the member removes its notes about heights that are final, in ms.
    pub prune_ms: u64,
    /// How long the member waits after the main group has refused a commit or could not be asked,
    /// in ms.
    pub retry_ms: u64,
    /// If none of so many main blocks has a commit, the member sends it again. At least 2.
    pub resend_after: u64,
    /// A chain whose members have never agreed stops after so many blocks.
    pub halt_after: u64,
    /// How many main blocks the member reads in one turn.
    pub fetch: usize,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            batch: 20,
            send_ms: 2_000,
            query_ms: 16_000,
            prune_ms: 20_000,
            retry_ms: 1_000,
            resend_after: 2,
            halt_after: 100,
            fetch: 1_000,
        }
    }
}

/// A commit that the main group has not ordered yet, as far as the member knows.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Image)]
pub struct PendingCommit {
    /// The last height in it.
    pub last: u64,
    /// The last block of the main group when the commit was sent.
    pub sent_at: u64,
}

/// What a member has committed, and when it acts next.
#[derive(Clone, Debug, Image)]
pub struct CommitQueue {
    settings: Settings,
    /// All heights up to this one are final or committed by this member.
    pub committed: u64,
    /// The last final height. 0 while there is none.
    pub agreed: u64,
    /// The commit in progress.
    pub under_way: Option<PendingCommit>,
    /// The main group's ledger when the member last compared it.
    asked_at: MainHeights,
    next_send: Time,
    next_query: Time,
    next_prune: Time,
}

impl CommitQueue {
    /// A queue for a member of which no commits are known.
    #[must_use]
    pub const fn new(settings: Settings, now: Time) -> Self {
        let (next_send, next_query, next_prune) = (now, now, now);
        Self {
            settings,
            committed: 0,
            agreed: 0,
            under_way: None,
            asked_at: MainHeights { last: 0, settled: 0 },
            next_send,
            next_query,
            next_prune,
        }
    }

    /// Whether it is time to ask for the main group's state. That is so at regular intervals, and
    /// when the main group's ledger has changed while some height is not final yet. `produced` is
    /// as in [`CommitQueue::next`].
    pub fn asks(&mut self, now: Time, produced: u64, main: MainHeights) -> bool {
        let due = now >= self.next_query;
        if due {
            self.next_query = now.after(self.settings.query_ms);
        }
        let news = main != self.asked_at && self.agreed < produced;
        self.asked_at = main;
        due || news || self.under_way.is_some()
    }

    /// Whether it is time to remove the notes about final heights.
    pub fn prunes(&mut self, now: Time) -> bool {
        let due = now >= self.next_prune;
        if due {
            self.next_prune = now.after(self.settings.prune_ms);
        }
        due
    }

    /// Notes what the main group's state shows: the member's outcomes up to `committed`, and
    /// `agreed` as the last final height.
    pub fn learn(&mut self, agreed: u64, committed: u64) {
        self.agreed = agreed;
        self.committed = committed.max(agreed);
        if self.under_way.is_some_and(|under_way| under_way.last <= self.committed) {
            self.under_way = None;
            // The next commit need not wait for the next regular check.
            self.next_send = Time(0);
        }
    }

    /// Commits again from the first height that is not final. The caller does this when enough
    /// members agree on that height and no trx has made it final, because one trx makes only a
    /// limited number of heights final.
    pub fn settle(&mut self) {
        if self.under_way.is_none() {
            self.committed = self.agreed;
        }
    }

    /// Notes that the main group has taken back blocks, and the commits in them. The chain now ends
    /// with `height`.
    pub fn rolled_back(&mut self, height: u64) {
        if self.under_way.is_some_and(|under_way| under_way.last > height) {
            self.under_way = None;
        }
        self.committed = 0;
        self.ask_soon();
    }

    /// The heights to commit now, if any. `produced` is the last height of the chain, `main` the
    /// last block of the main group.
    pub fn next(&mut self, now: Time, produced: u64, main: u64) -> Option<(u64, u64)> {
        if now < self.next_send {
            return None;
        }
        self.next_send = now.after(self.settings.send_ms);
        if let Some(under_way) = self.under_way
            && main < under_way.sent_at + self.settings.resend_after.max(2)
        {
            return None;
        }
        let first = self.committed + 1;
        let last = produced.min(self.committed + self.settings.batch.clamp(1, 20) as u64);
        // A commit of later heights would fail, and its main block would make other members send theirs again.
        let last = last.min(self.agreed + AHEAD);
        if first > last {
            self.under_way = None;
            return None;
        }
        self.under_way = Some(PendingCommit { last, sent_at: main });
        Some((first, last))
    }

    /// Notes that the main group has refused the commit.
    pub fn refused(&mut self, now: Time) {
        self.under_way = None;
        self.next_send = now.after(self.settings.retry_ms);
    }

    /// Makes the member ask for the main group's state in the next turn.
    pub fn ask_soon(&mut self) {
        self.next_query = Time(0);
    }

    /// When the next turn is due. Always later than `now`, even if this turn did not use what was
    /// due.
    #[must_use]
    pub fn wake(&self, now: Time) -> Time {
        let dues = [self.next_send, self.next_query, self.next_prune].into_iter();
        let next = dues.filter(|due| *due > now).min();
        next.unwrap_or_else(|| now.after(self.settings.send_ms))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_member_commits_no_height_that_the_main_group_would_not_take() {
        let mut queue = CommitQueue::new(Settings::default(), Time(0));
        queue.learn(5, AHEAD);
        assert_eq!(queue.next(Time(0), 2 * AHEAD, 1), Some((AHEAD + 1, AHEAD + 5)));
        queue.learn(5, AHEAD + 5);
        assert_eq!(queue.next(Time(0), 2 * AHEAD, 2), None);
    }
}
