//! Delivers events to an HTTP endpoint, following the Standard Webhooks specification.
//!
//! A request and a local file cannot be committed atomically. The position therefore moves past an event only after
//! the receiver has accepted it, and a crash repeats at most that one event.

mod backoff;
mod message;
mod position_file;
mod receiver;
mod secrets;

use std::path::PathBuf;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use quorate_client::stream::data::Write;
use quorate_client::stream::{Event, EventKind, Offset};
use quorate_ledger::encoding::ids::GroupId;
use quorate_ledger::state::ordered::ORDER;
use tokio::time::Instant;

use self::backoff::Backoff;
use self::message::Message;
use self::position_file::PositionFile;
use self::receiver::{Failure, Receiver};
pub use self::secrets::Secrets;
use crate::copier::{self, SinkTarget};
use crate::error::{Result, SinkError, lasting};
use crate::position::{Position, hash_of};
use crate::{Error, Job, history};

const ANOTHER_COPY: &str = "start over with another --position FILE";
/// How long a report of the lag waits for the node's last block. A silent node must not hold up the retries.
const HEAD_TIMEOUT: Duration = Duration::from_secs(5);
/// The lag from which a receiver that does not fail is reported, and the time between such reports.
const LAG_INTERVAL: Duration = Duration::from_secs(60);

/// The receiver of a webhook, and where its position is stored.
#[derive(Clone)]
pub struct Options {
    /// The URL to which events are posted. It may contain credentials.
    pub url: String,
    /// The keys that sign each request.
    pub secrets: Secrets,
    /// The file that stores the position.
    pub position: PathBuf,
    /// A file with the trusted certificates, in place of the system's.
    pub ca: Option<PathBuf>,
    /// Whether an `http:` URL may point to another machine.
    pub allow_http: bool,
}

/// Sends each event in a request of its own, in ledger order and at least once. Returns the number of events.
///
/// # Errors
/// If the node or the position file fails permanently, or the receiver answers 410; with `once` also if the receiver
/// keeps failing.
pub async fn copy(job: &Job<'_>, options: &Options) -> Result<usize, Error> {
    let receiver = Receiver::new(options, job.timeout)?;
    // Event ids must not depend on how the user has spelled the group's id.
    let group = job.group.parse::<GroupId>().map_err(|_| Error::GroupId(job.group.clone()))?;
    let group = group.to_string();
    let file = PositionFile::lock(&options.position, &group)?;
    let (group, receiver, file) = (group.as_str(), &receiver, &file);
    let lag_reported = &Mutex::new(Instant::now());
    let open = async || Ok(Webhook { job, group, receiver, file, lag_reported });
    copier::copy(job, open).await
}

/// The webhook target of a copy.
struct Webhook<'a> {
    job: &'a Job<'a>,
    group: &'a str,
    receiver: &'a Receiver,
    file: &'a PositionFile,
    /// When a slow receiver was last reported. It outlasts this value, because a node closes a blocked stream.
    lag_reported: &'a Mutex<Instant>,
}

impl Webhook<'_> {
    /// Sends a message until the receiver accepts it. Retrying here, and not in the copier, keeps the body the same
    /// and does not make the node send the backlog again for each attempt.
    async fn deliver(&self, message: &Message, offset: Offset) -> Result<()> {
        let (job, started, mut backoff) = (self.job, Instant::now(), Backoff::default());
        loop {
            let (reason, retry_after) = match self.receiver.send(message).await {
                Ok(()) => break,
                Err(Failure::Permanent(error)) => return Err(SinkError::Lasting(error)),
                Err(Failure::Transient { reason, retry_after }) => (reason, retry_after),
            };
            let pause = backoff.after_failure(retry_after);
            let (next_attempt, lag) = (Instant::now() + pause, self.lag(message, offset).await);
            if job.selection.once && next_attempt > started + job.timeout {
                return Err(lasting(
                    format!("{reason}; {lag}"),
                    "check the receiver and run the command again; --timeout SECONDS retries for longer",
                ));
            }
            job.note(format!("{reason}; {lag}; retrying in {:.1} s", pause.as_secs_f64()));
            tokio::time::sleep_until(next_attempt).await;
        }
        if backoff.failures() > 0 {
            let attempts = backoff.failures() + 1;
            job.note(format!("the receiver accepted event {offset} after {attempts} attempts"));
        }
        Ok(())
    }

    /// Describes how far the undelivered event at `offset` is behind the ledger.
    async fn lag(&self, message: &Message, offset: Offset) -> String {
        let age = message.age().as_secs();
        match tokio::time::timeout(HEAD_TIMEOUT, history::latest(self.job)).await {
            Ok(Ok(Some(Offset { block: head, .. }))) => {
                let blocks = head.saturating_sub(offset.block).saturating_add(1);
                let unit = if blocks == 1 { "block" } else { "blocks" };
                format!("delivery is {blocks} {unit} and {age} s behind, at event {offset}")
            }
            _ => format!("delivery is {age} s behind, at event {offset}"),
        }
    }

    /// Whether to report the lag before `message` is sent. Not every event has its block's time, so a batch that was
    /// `received` long ago counts as lag too.
    fn claim_lag_report(&self, message: &Message, received: Instant) -> bool {
        let is_behind = message.age().max(received.elapsed()) >= LAG_INTERVAL;
        let mut reported = self.lag_reported.lock().unwrap_or_else(PoisonError::into_inner);
        let is_due = is_behind && reported.elapsed() >= LAG_INTERVAL;
        if is_due {
            *reported = Instant::now();
        }
        is_due
    }

    fn save(&self, position: &Position, rewind: Option<&Message>) -> Result<()> {
        self.file.save(position, rewind).map_err(SinkError::Lasting)
    }

    /// Delivers the `rewind` message that is stored with `position`.
    async fn deliver_rewind(&self, position: &Position, rewind: &Message) -> Result<()> {
        self.deliver(rewind, position.offset).await?;
        self.save(position, None)
    }
}

impl SinkTarget for Webhook<'_> {
    const ANOTHER_COPY: &'static str = ANOTHER_COPY;

    /// One write can change hundreds of rows of an ordered index. They contain only hashes, and each would cost a request
    /// and a disk sync, so they are sent only if the user has selected their map.
    fn skips(&self, event: &Event) -> bool {
        match event.kind {
            EventKind::Heartbeat => true,
            EventKind::Write if self.job.selection.map.as_deref() != Some(ORDER) => {
                event.read::<Write>().is_some_and(|write| write.map == ORDER)
            }
            _ => false,
        }
    }

    async fn position(&mut self) -> Result<Option<Position>> {
        let stored = self.file.load().map_err(SinkError::Lasting)?;
        let Some((position, rewind)) = stored else { return Ok(None) };
        if let Some(rewind) = rewind {
            self.deliver_rewind(&position, &rewind).await?;
        }
        Ok(Some(position))
    }

    async fn check(&mut self) -> Result<()> {
        // No failover can set the file back, and the lock keeps other sinks from writing it.
        Ok(())
    }

    async fn store(&mut self, before: &Position, events: &[Event]) -> Result<()> {
        copier::require_complete_history(events)?;
        let (mut position, received) = (before.clone(), Instant::now());
        for event in events {
            if self.skips(event) {
                position.take(event);
                continue;
            }
            let (offset, message) = Message::of(self.group, event)?;
            if event.kind == EventKind::Rewind {
                // The receiver may discard events before it answers. After a crash they must be sent again, even if
                // the next node has the old history.
                position.take(event);
                self.save(&position, Some(&message))?;
                return self.deliver_rewind(&position, &message).await;
            }
            if offset.block != position.offset.block {
                // The block's hash is stored before its first event is sent. Otherwise a crash could hide that the
                // receiver has an event of a block that the group loses later.
                position.move_to(Offset::new(offset.block, 0), hash_of(event).as_deref());
            }
            self.save(&position, None)?;
            if self.claim_lag_report(&message, received) {
                self.job.note(self.lag(&message, offset).await);
            }
            self.deliver(&message, offset).await?;
            position.take(event);
        }
        self.save(&position, None)
    }
}
