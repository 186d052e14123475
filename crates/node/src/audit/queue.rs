//! Takes records from any thread without blocking it, and writes them in batches on a blocking thread.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use metrics::Counter;
use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::sync::watch;

use super::files;
use super::limiter::Limiter;
use super::record::{Actor, Category, Outcome, Record};
use crate::limits::{ACCESS_PERIOD, MAX_ACCESS_QUEUE};
use crate::telemetry;

/// How long a response waits for its record. A disk that hangs must not hold connections for ever.
const PATIENCE: Duration = Duration::from_secs(5);
const RATE_LIMIT: &str = "rate_limit";
const UNWRITABLE: &str = "unwritable";

fn dropped_total(category: Category, reason: &'static str) -> Counter {
    let category = category.name();
    metrics::counter!("quorate_access_log_dropped_total", "category" => category, "reason" => reason)
}

/// Counts lines that cannot reach their file, and writes them to the node's log, whatever its level. Rejections are
/// left out, because anybody could fill that log with them.
pub(super) fn divert(category: Category, lines: &str) {
    for line in lines.lines() {
        dropped_total(category, UNWRITABLE).increment(1);
        if category != Category::Rejection {
            telemetry::note(line);
        }
    }
}

/// The records of one category that are not in its file yet.
struct Lane {
    category: Category,
    lines: String,
    /// Callers cause rejections, failures and refreshes at no cost, so only those have a limit.
    limiter: Option<(Limiter, Counter)>,
    /// The records that were [diverted](divert) in this period.
    lost: u64,
}

impl Lane {
    fn new(category: Category) -> Self {
        dropped_total(category, UNWRITABLE).increment(0);
        let is_limited =
            matches!(category, Category::Failure | Category::Refresh | Category::Rejection);
        let limiter = is_limited.then(|| (Limiter::default(), dropped_total(category, RATE_LIMIT)));
        Self { category, lines: String::new(), limiter, lost: 0 }
    }

    fn admit(&mut self, actor: &Actor) -> bool {
        let Some((limiter, dropped)) = &mut self.limiter else { return true };
        let is_admitted = limiter.admit(actor);
        dropped.increment(u64::from(!is_admitted));
        is_admitted
    }

    fn add(&mut self, line: &str) {
        if self.lines.len() < MAX_ACCESS_QUEUE {
            self.lines.push_str(line);
        } else {
            self.lost += 1;
            divert(self.category, line);
        }
    }
}

struct Queue {
    /// In the order of [`Category::ALL`].
    lanes: [Lane; Category::ALL.len()],
    /// The number of the batch that will contain the queued lines.
    batch: u64,
    has_writer: bool,
}

/// The access log of a running node.
pub struct AccessLog {
    data_dir: PathBuf,
    runtime: Handle,
    queue: Mutex<Queue>,
    /// The number of the last batch that was written.
    written: watch::Sender<u64>,
}

/// Identifies the batch that contains a record.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Receipt(u64);

impl AccessLog {
    /// The log in a data directory. It must be called within the node's runtime.
    #[must_use]
    pub fn new(data_dir: &Path) -> Arc<Self> {
        // An agent or a mount needs the directory before the first record. A failure shows again with that record.
        let _ = files::access_dir(data_dir);
        let lanes = Category::ALL.map(Lane::new);
        Arc::new(Self {
            data_dir: data_dir.to_owned(),
            runtime: Handle::current(),
            queue: Mutex::new(Queue { lanes, batch: 1, has_writer: false }),
            written: watch::Sender::new(0),
        })
    }

    /// Queues a record. Returns `None` if the rate limit has dropped it.
    ///
    /// # Panics
    /// For an administrative action. Commands write that file too, so [`super::store_request`] takes a lock for it.
    pub fn push(self: &Arc<Self>, record: Record) -> Option<Receipt> {
        assert_ne!(record.category, Category::Admin);
        let lane = record.category as usize;
        // An action that may have taken effect needs its record, whatever else its caller has done.
        let is_exempt = record.result == Outcome::Unknown;
        if !is_exempt && !self.queue.lock().lanes[lane].admit(&record.actor) {
            return None;
        }
        Some(self.add(lane, &record.into_line()))
    }

    fn add(self: &Arc<Self>, lane: usize, line: &str) -> Receipt {
        let mut queue = self.queue.lock();
        queue.lanes[lane].add(line);
        let receipt = Receipt(queue.batch);
        let had_writer = std::mem::replace(&mut queue.has_writer, true);
        drop(queue);
        if !had_writer {
            let log = Arc::clone(self);
            self.runtime.spawn_blocking(move || log.write());
        }
        receipt
    }

    /// Waits until a record is in its file, or has failed to get there.
    pub async fn written(&self, Receipt(batch): Receipt) {
        let mut written = self.written.subscribe();
        drop(tokio::time::timeout(PATIENCE, written.wait_for(|last| *last >= batch)).await);
    }

    /// Writes batches until the queue is empty.
    fn write(&self) {
        loop {
            let mut queue = self.queue.lock();
            let all = queue.lanes.each_mut().map(|lane| std::mem::take(&mut lane.lines));
            let batch = queue.batch;
            queue.batch += 1;
            let is_empty = all.iter().all(String::is_empty);
            queue.has_writer = !is_empty;
            if is_empty {
                // Under the lock, so that the next writer's numbers come after this one.
                self.written.send_replace(batch);
                return;
            }
            drop(queue);
            for (category, lines) in Category::ALL.into_iter().zip(&all) {
                if !lines.is_empty() {
                    self.append(category, lines);
                }
            }
            self.written.send_replace(batch);
        }
    }

    fn append(&self, category: Category, lines: &str) {
        let Err(error) = files::append_access(&self.data_dir, category, lines) else { return };
        divert(category, lines);
        let count = lines.lines().count() as u64;
        let is_first = {
            let lost = &mut self.queue.lock().lanes[category as usize].lost;
            *lost += count;
            *lost == count
        };
        if is_first {
            tracing::error!(%error, category = category.name(), "the access log cannot be written");
        }
    }

    /// Begins a new period of the rate limit, records what the last one has dropped, and waits for all queued records.
    pub async fn flush(self: &Arc<Self>) {
        let mut counts = Vec::new();
        let mut last = {
            let mut queue = self.queue.lock();
            for Lane { category, limiter, lost, .. } in &mut queue.lanes {
                for (actor, count) in limiter.iter_mut().flat_map(|(limiter, _)| limiter.reset()) {
                    counts.push(Record::of_dropped(*category, RATE_LIMIT, actor, count));
                }
                let lost = std::mem::take(lost);
                if lost > 0 {
                    counts.push(Record::of_dropped(*category, UNWRITABLE, Actor::default(), lost));
                }
            }
            queue.has_writer.then_some(Receipt(queue.batch))
        };
        for record in counts {
            last = Some(self.add(record.category as usize, &record.into_line()));
        }
        if let Some(last) = last {
            self.written(last).await;
        }
    }

    /// Calls [`Self::flush`] after each period. Never returns.
    pub async fn flush_regularly(self: Arc<Self>) {
        loop {
            tokio::time::sleep(ACCESS_PERIOD).await;
            self.flush().await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::limits::MAX_ACCESS_LINES_OF_CALLER;

    #[tokio::test]
    async fn the_rate_limit_drops_no_unknown_outcome() {
        let data = tempfile::tempdir().expect("a directory");
        let log = AccessLog::new(data.path());
        let push = |result| log.push(Record::new(Category::Failure, "vote", result)).is_some();
        assert!((0..MAX_ACCESS_LINES_OF_CALLER).all(|_| push(Outcome::Failure)));
        assert!(!push(Outcome::Failure) && push(Outcome::Unknown));
        log.flush().await;
    }
}
