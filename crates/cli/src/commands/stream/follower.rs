//! Reads the events of a group, and resumes after a lost connection.

use std::collections::VecDeque;
use std::time::Duration;

use quorate_client::stream::{Events, StreamEvent};
use quorate_client::{Api, tls};
use quorate_node::stream::events::Offset;

use super::checks::BlockVerifier;
use crate::args::Selection;
use crate::commands::seed::anchor;
use crate::error::{CliError, ErrorKind, Result};
use crate::output::{print_note, text};

/// Pause before a lost connection is opened again.
const AGAIN: Duration = Duration::from_secs(1);

/// Follows one group. Its methods are cancel-safe: cancelling a call loses no event.
pub struct Follower<'a> {
    api: &'a Api,
    /// The path of the group or parallel chain.
    ledger: String,
    query: Vec<(&'static str, String)>,
    checks: Option<BlockVerifier>,
    /// The offset from which to resume.
    from: String,
    /// The hash of the block of `from`. A node with another block there refuses the request.
    hash: Option<String>,
    /// The last block of the node, as its latest heartbeat has named it.
    head: u64,
    /// The last block whose writes are included in a state that the node sent before `from`.
    known: u64,
    /// As `known`, for a state that the node has sent after `from`.
    told: u64,
    /// Whether `from` came from a node. If so, a node that lacks this offset is only lagging.
    resumes: bool,
    once: bool,
    events: Option<Events>,
    /// An event that has not been checked yet.
    arrived: Option<StreamEvent>,
    ready: VecDeque<StreamEvent>,
}

impl<'a> Follower<'a> {
    /// Follows a group, starting at `from`.
    ///
    /// # Errors
    /// If the seed is wrong or of another group, or the node does not give the group's views.
    pub async fn new(
        api: &'a Api,
        group: &str,
        from: String,
        selection: &Selection,
    ) -> Result<Self> {
        let checks = match &selection.seed {
            Some(url) => {
                Some(BlockVerifier::new(api, group, &from, selection, anchor(url)?).await?)
            }
            None => None,
        };
        let kinds = if checks.is_some() { "block".to_owned() } else { selection.kinds.join(",") };
        let mut query = vec![("type", kinds), ("follow", (!selection.once).to_string())];
        query.extend(["hashes", "overwritten"].map(|flag| (flag, "true".to_owned())));
        if selection.without_state {
            query.push(("state", "false".to_owned()));
        }
        if checks.is_some() {
            query.push(("proof", "true".to_owned()));
        } else {
            query.extend(selection.map.clone().map(|map| ("map", map)));
            query.extend(selection.prefix.clone().map(|prefix| ("prefix", prefix)));
        }
        Ok(Self {
            api,
            ledger: format!("/api/v1/group/{group}"),
            query,
            checks,
            from,
            hash: None,
            head: 0,
            known: 0,
            told: 0,
            resumes: false,
            once: selection.once,
            events: None,
            arrived: None,
            ready: VecDeque::new(),
        })
    }

    /// Follows a parallel chain of the group instead of the group.
    #[must_use]
    pub fn of_chain(self, title: &str) -> Self {
        Self { ledger: format!("{}/parallel/{title}", self.ledger), ..self }
    }

    /// Resumes where an earlier follower has stopped, in the block with this `hash`. `known` is the
    /// last block included in a state that it has delivered, or 0.
    #[must_use]
    pub fn resuming(mut self, hash: Option<String>, known: u64) -> Self {
        if let Some(checks) = &mut self.checks {
            checks.learn_hash(hash.as_deref());
        }
        Self { hash, known, resumes: true, ..self }
    }

    /// As [`Self::next`], but reconnects after transient errors unless the selection has `once`. It
    /// then repeats the events after the last one that had an offset.
    ///
    /// # Errors
    /// If the node refuses permanently, or verification fails.
    pub async fn next_reconnecting(&mut self) -> Result<Option<StreamEvent>> {
        let mut said = String::new();
        loop {
            match self.next().await {
                Err(error)
                    if !self.once && (may_pass(&error) || (self.resumes && is_behind(&error))) =>
                {
                    if said != error.message {
                        print_note(&format!(
                            "{error}; trying again every second, from {}",
                            self.from
                        ));
                        said = error.message;
                    }
                    (self.events, self.arrived, self.told) = (None, None, 0);
                    tokio::time::sleep(AGAIN).await;
                }
                other => return other,
            }
        }
    }

    /// The next event, which may be a heartbeat. `None` after the last event of a selection with `once`.
    ///
    /// # Errors
    /// If the connection is lost, the node reports an error, or verification fails.
    pub async fn next(&mut self) -> Result<Option<StreamEvent>> {
        loop {
            if let Some(event) = self.ready.pop_front() {
                self.reach(&event);
                return Ok(Some(event));
            }
            if self.arrived.is_some() {
                self.take_arrived().await?;
                continue;
            }
            let Some(events) = &mut self.events else {
                self.connect().await?;
                continue;
            };
            match events.next().await? {
                Some(event) => self.arrived = Some(event),
                // A node that stops also ends its streams, before their last block.
                None if self.once && self.offset().block >= self.head => return Ok(None),
                None => return Err(interrupted("the node has ended the stream".to_owned())),
            }
        }
    }

    fn offset(&self) -> Offset {
        self.from.parse().unwrap_or_default()
    }

    /// Notes that the caller has everything up to an event. With a seed only the verifier moves the position.
    fn reach(&mut self, event: &StreamEvent) {
        if let (Some(offset), None) = (&event.offset, &self.checks) {
            self.from.clone_from(offset);
            self.hash.clone_from(&event.hash);
            self.known = self.known.max(std::mem::take(&mut self.told));
        }
    }

    async fn connect(&mut self) -> Result<()> {
        let mut query = self.query.clone();
        query.extend([("from", self.from.clone()), ("known", self.known.to_string())]);
        query.extend(self.hash.clone().map(|hash| ("hash", hash)));
        let pair = |(name, value): &(&str, String)| {
            format!(
                "{name}={}",
                percent_encoding::utf8_percent_encode(value, percent_encoding::NON_ALPHANUMERIC)
            )
        };
        let query: Vec<String> = query.iter().map(pair).collect();
        let path = format!("{}/stream?{}", self.ledger, query.join("&"));
        self.events = Some(self.api.events(&path).await?);
        self.resumes = true;
        Ok(())
    }

    /// Verifies the event in `arrived` and queues the result in `ready`.
    async fn take_arrived(&mut self) -> Result<()> {
        let Some(event) = self.arrived.clone() else { return Ok(()) };
        match event.kind.as_str() {
            "error" => {
                let (data, _) = event.fields().unwrap_or_default();
                let message = format!("the node cannot go on: {}", text(&data, "message"));
                return Err(if data["retry"] == true {
                    interrupted(message)
                } else {
                    CliError::failed(message)
                });
            }
            // Nodes that send no hashes do not say where a stream ends.
            "heartbeat" if event.hash.is_some() || event.offset.as_deref() == Some("0:0") => {
                self.head = event.number("last");
            }
            "state_end" => self.told = event.number("last"),
            _ => {}
        }
        let is_gap = event.kind == "missing";
        let gap = is_gap.then(|| (event.number("first"), event.number("last")));
        if let Some(checks) = &mut self.checks {
            self.ready.extend(checks.take(self.api, &event).await?);
            // The follower connects only when `ready` is empty, so the caller has all events up to here by then.
            if let Some((from, hash)) = checks.position() {
                (self.from, self.hash) = (from, hash);
            }
        } else {
            self.ready.push_back(event);
        }
        if let Some((first, last)) = gap {
            note_missing(first, last);
        }
        self.arrived = None;
        Ok(())
    }
}

/// Tells the user which entries the node lacks.
pub fn note_missing(first: u64, last: u64) {
    print_note(&format!(
        "this node does not have the ledger from {first} to {last}; another node may have it (--api URL)"
    ));
}

fn interrupted(message: String) -> CliError {
    CliError::new(ErrorKind::Unreachable, message)
        .hint("run the command again when the node is ready")
}

/// Whether the node, or a proxy in front of it, may answer the same request later.
pub fn may_pass(error: &CliError) -> bool {
    let status = error.partial.get("status").and_then(serde_json::Value::as_u64);
    matches!(status, Some(429 | 502..=504))
        || (error.kind == ErrorKind::Unreachable && tls::advice(&error.message, "").is_none())
}

/// Whether the node has refused an offset because its ledger ends before it.
pub fn is_behind(error: &CliError) -> bool {
    error.partial.get("reason").is_some_and(|code| code == "not_found")
}

/// Whether the node has refused an offset because it has another block there.
pub fn is_other_history(error: &CliError) -> bool {
    error.partial.get("reason").is_some_and(|code| code == "other_history")
}
