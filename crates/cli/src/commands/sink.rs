//! `quorate sink`: copies the events of a group into another system, each exactly once.
//!
//! The target stores the [`Position`] of the copy. After any failure the command connects again, reads
//! the position, compares it with the node's [`history`], and goes on from there.
//!
//! | target | keeps the position |
//! |---|---|
//! | [`postgres`] | in a table, in the transaction that writes the events |
//! | [`nats`] | in a second stream, before it publishes the events |

mod history;
pub mod nats;
mod position;
pub mod postgres;
mod trouble;

use std::time::{Duration, Instant};

use quorate_client::Api;
use quorate_client::stream::StreamEvent;
use quorate_ledger::ids::GroupId;
use quorate_node::stream::events::Offset;
use serde_json::json;

use self::position::{Position, offset_of, selection_flags};
use self::trouble::{SinkError, lasting, passing};
use super::stream::follower::{Follower, is_behind, is_other_history, may_pass};
use crate::args::{NatsArgs, PostgresArgs, SinkArgs, SinkCommand};
use crate::error::{CliError, Result};
use crate::output::{Report, print_note};

/// Maximum number of events in a batch. It bounds the work that a failure repeats.
const MOST_EVENTS: usize = 2_000;
/// A batch is stored once it has this many bytes, which bounds the command's memory.
const MOST_BYTES: usize = 4 * 1024 * 1024;
/// How long a copy waits for more events before it stores those it has.
const LINGER: Duration = Duration::from_millis(20);
/// First and longest pause between two attempts.
const PAUSES: [Duration; 2] = [Duration::from_millis(250), Duration::from_secs(5)];
/// How often the command repeats a note about the same failure.
const REMINDER: Duration = Duration::from_secs(60);

/// A system that stores events. After an error the command drops the value and connects again.
trait SinkTarget: Sized {
    /// The advice for a copy that cannot go on.
    const ANOTHER_COPY: &str;

    /// The stored position; `None` if the copy has not begun.
    async fn position(&mut self) -> Result<Option<Position>, SinkError>;

    /// Checks that the target still has what this process has stored. A failover may lose events, and in a quiet
    /// group no write would notice.
    async fn check(&mut self) -> Result<(), SinkError>;

    /// Stores the events that follow `before`, and the position after them. If the last event has
    /// no offset, the batch takes effect only with a later batch that ends with one. A `heartbeat`
    /// only moves the position. A `rewind` is alone in its batch, and withdraws all events after
    /// its offset.
    async fn store(&mut self, before: &Position, events: &[StreamEvent]) -> Result<(), SinkError>;
}

/// Runs the command.
///
/// # Errors
/// If the node or the target fails permanently; with `--once` also if one of them stays
/// unreachable.
pub async fn run(api: &Api, command: SinkCommand) -> Result<Report> {
    let (SinkCommand::Postgres(PostgresArgs { sink: args, .. })
    | SinkCommand::Nats(NatsArgs { sink: args, .. })) = &command;
    if args.group.parse::<GroupId>().is_err() {
        return Err(CliError::usage(format!("{} is no group id", args.group))
            .hint("`quorate group list` shows the ids"));
    }
    let mut copier = Copier { api, args, from: args.from.clone(), copied: 0, has_stored: false };
    match &command {
        SinkCommand::Postgres(args) => copier.run(|| postgres::Tables::open(args)).await?,
        SinkCommand::Nats(args) => copier.run(|| nats::Stream::open(args)).await?,
    }
    let copied = copier.copied;
    Ok(Report::new(json!({ "copied": copied }), format!("copied {copied} events")))
}

/// The state of the command that outlasts its connections.
struct Copier<'a> {
    api: &'a Api,
    args: &'a SinkArgs,
    /// Where a new copy begins. The node's first answer replaces `latest` by an offset.
    from: String,
    /// The number of events that this process has stored.
    copied: usize,
    /// Whether the current attempt has moved the position.
    has_stored: bool,
}

impl Copier<'_> {
    /// Copies events and retries after transient errors. It returns `Ok` only with `--once`.
    async fn run<T: SinkTarget>(
        &mut self,
        open: impl AsyncFn() -> Result<T, SinkError>,
    ) -> Result<()> {
        let (mut pause, mut stuck_since) = (PAUSES[0], Instant::now());
        let mut said: Option<(String, Instant)> = None;
        loop {
            let error = match self.attempt(&open).await {
                Ok(()) => return Ok(()),
                Err(SinkError::Lasting(error)) => return Err(error),
                Err(SinkError::Passing(error)) => error,
            };
            if std::mem::take(&mut self.has_stored) {
                (pause, stuck_since, said) = (PAUSES[0], Instant::now(), None);
            }
            let left = Duration::from_secs(self.args.timeout).saturating_sub(stuck_since.elapsed());
            if self.args.selection.once {
                if left.is_zero() {
                    return Err(error);
                }
                pause = pause.min(left);
            }
            if said
                .as_ref()
                .is_none_or(|(text, at)| *text != error.message || at.elapsed() > REMINDER)
            {
                print_note(&format!("{error}; trying again"));
                said = Some((error.message, Instant::now()));
            }
            tokio::time::sleep(pause).await;
            pause = (pause * 2).min(PAUSES[1]);
        }
    }

    async fn attempt<T: SinkTarget>(
        &mut self,
        open: &impl AsyncFn() -> Result<T, SinkError>,
    ) -> Result<(), SinkError> {
        let (api, args) = (self.api, self.args);
        if self.from == "latest" {
            // Resolve `latest` before connecting, so that the copy misses no event while the target
            // is down.
            let latest = history::latest(api, &args.group).await;
            if let Some(offset) = latest.map_err(|error| of_node(args, error, false))? {
                self.from = offset;
            }
        }
        let mut target = open().await?;
        let stored = target.position().await?;
        let resumes = stored.is_some();
        let start = self.from.parse().unwrap_or_default();
        let mut position = stored.unwrap_or(Position { offset: start, ..Position::default() });
        let selection = selection_flags(&args.selection);
        if let Some(old) = position.selection.as_ref().filter(|old| **old != selection) {
            let message = format!("this copy has another selection: {old}, not {selection}");
            return Err(lasting(
                message,
                format!("give the same flags as before, or {}", T::ANOTHER_COPY),
            ));
        }
        position.selection = Some(selection);
        let rewind = history::rewind(api, args, &position, T::ANOTHER_COPY).await;
        if let Some(rewind) = rewind.map_err(|error| of_node(args, error, resumes))? {
            target.store(&position, std::slice::from_ref(&rewind)).await?;
            position.take(&rewind);
        }
        self.follow(target, position, resumes).await
    }

    /// Stores the node's events in batches. `resumes` says whether the target has `position`.
    async fn follow<T: SinkTarget>(
        &mut self,
        mut target: T,
        mut position: Position,
        resumes: bool,
    ) -> Result<(), SinkError> {
        let args = self.args;
        let from = if resumes { position.offset.to_string() } else { self.from.clone() };
        let (note, mut is_first) = (format!("copying from {from} on"), true);
        let start =
            if args.from == "genesis" { Some(Offset::default()) } else { args.from.parse().ok() };
        let follower = Follower::new(self.api, &args.group, from, &args.selection).await;
        let follower = follower.map_err(|error| of_node(args, error, resumes))?;
        let mut follower = follower.resuming(position.hash().map(str::to_owned), position.known);
        let mut begun = resumes;
        loop {
            let batch = next_batch(&mut follower).await;
            let (told, is_last) = batch.map_err(|error| of_node(args, error, resumes))?;
            if is_first {
                print_note(&note);
            }
            let (mut events, mut after) = (Vec::new(), position.clone());
            for event in told {
                match event.kind.as_str() {
                    "missing" | "state" | "state_end" if begun => return Err(lacks_events::<T>()),
                    // A state may still follow, so this does not begin the copy.
                    "heartbeat" if !begun && offset_of(&event) == start => position.take(&event),
                    "heartbeat" if begun && after.is_in_block_of(&event) => continue,
                    _ => begun |= event.offset.is_some(),
                }
                after.take(&event);
                if begun || event.kind != "heartbeat" {
                    events.push(event);
                }
            }
            if let Some(last) = events.last() {
                target.store(&position, &events).await?;
                self.has_stored |= last.offset.is_some();
                self.copied += events.iter().filter(|event| event.kind != "heartbeat").count();
            } else if !is_first && !is_last {
                target.check().await?;
            }
            (position, is_first) = (after, false);
            if is_last {
                return Ok(());
            }
        }
    }
}

/// Classifies an error of the node as transient or permanent. `resumes` says whether the requested
/// offset came from the target.
fn of_node(args: &SinkArgs, error: CliError, resumes: bool) -> SinkError {
    let is_behind = resumes && is_behind(&error);
    if !args.selection.once && (is_behind || may_pass(&error) || is_other_history(&error)) {
        passing(error.message)
    } else if is_behind {
        SinkError::Lasting(error.hint(
            "the copy is ahead of this node; it goes on when the node has caught up or, after a restore, has made new blocks",
        ))
    } else {
        SinkError::Lasting(error)
    }
}

fn lacks_events<T: SinkTarget>() -> SinkError {
    lasting(
        "this node does not know all that has happened since the last event that was copied",
        format!("name a node that knows it with --api URL, or {}", T::ANOTHER_COPY),
    )
}

/// The events to store in one step, and whether they are the last ones.
async fn next_batch(follower: &mut Follower<'_>) -> Result<(Vec<StreamEvent>, bool)> {
    let (mut events, mut bytes) = (Vec::new(), 0);
    while events.len() < MOST_EVENTS && bytes < MOST_BYTES {
        let event = if events.is_empty() {
            follower.next().await?
        } else {
            match tokio::time::timeout(LINGER, follower.next()).await {
                Ok(event) => event?,
                Err(_) => break,
            }
        };
        let Some(event) = event else { return Ok((events, true)) };
        bytes += event.data.len();
        events.push(event);
    }
    Ok((events, false))
}
