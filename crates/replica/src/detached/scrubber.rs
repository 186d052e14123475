//! Chooses the next blob to check for damage.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use quorate_ledger::governance::detached::BlobId;

use super::task::{Agenda, Env, Task};

/// The node reads all its blobs after each start, and then after each such time.
const INTERVAL: Duration = Duration::from_secs(7 * 24 * 3_600);
/// The node reads a damaged blob again after this pause, which then doubles. The fault may pass, and no peer can
/// repair a sole copy.
const FIRST_PAUSE: Duration = Duration::from_secs(1);

#[derive(Default)]
pub struct Scrubber {
    is_running: bool,
    /// The last blob that the present pass has read.
    cursor: Option<BlobId>,
    next_pass: Duration,
    /// The damaged blobs, each with its next check and the pause before that.
    suspects: BTreeMap<BlobId, (Duration, Duration)>,
    /// The same blobs by their next check.
    schedule: BTreeSet<(Duration, BlobId)>,
}

impl Scrubber {
    pub fn suspect(&mut self, now: Duration, id: BlobId) {
        if !self.suspects.contains_key(&id) {
            self.plan(now, id, FIRST_PAUSE);
        }
    }

    fn plan(&mut self, now: Duration, id: BlobId, pause: Duration) {
        self.suspects.insert(id, (now + pause, pause));
        self.schedule.insert((now + pause, id));
    }

    pub fn poll(&mut self, env: &Env<'_>, agenda: &mut Agenda) {
        if !self.is_running
            && let Some(id) = self.next(env, agenda)
        {
            self.is_running = true;
            agenda.tasks.push(Task::Check(id));
        }
    }

    fn next(&mut self, env: &Env<'_>, agenda: &mut Agenda) -> Option<BlobId> {
        if let Some(&(time, id)) = self.schedule.first()
            && agenda.is_due(env.now, Some(time))
        {
            return Some(id);
        }
        while agenda.is_due(env.now, Some(self.next_pass)) {
            self.cursor = env.blobs.next(self.cursor).map(|(id, _)| id);
            if self.cursor.is_some() {
                return self.cursor;
            }
            self.next_pass = env.now + INTERVAL;
        }
        None
    }

    pub fn checked(&mut self, now: Duration, id: BlobId, is_damaged: bool) {
        self.is_running = false;
        let Some((time, pause)) = self.suspects.remove(&id) else { return };
        self.schedule.remove(&(time, id));
        if is_damaged {
            self.plan(now, id, (2 * pause).min(INTERVAL));
        }
    }
}
