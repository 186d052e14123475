//! Offsets and kinds of events, and the events of posts. [`super::changes`] has those of writes.

use std::fmt;
use std::str::FromStr;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use quorate_ledger::block::Block;
use quorate_ledger::proto::Trx;
use quorate_ledger::result::TrxResult;
use quorate_ledger::trx::{MARKERS, TrxType};
pub use quorate_replica::blocks::query::search::Opener;
use serde::Serialize;
use serde_json::value::RawValue;

use super::FinalEntry;

/// `cft` groups write to maps with this prefix at every signature, for their own use.
const INTERNAL: &str = "public:ccf.internal.";

/// Whether a map changes only for the protocol's sake. Streams leave it out unless a client names it.
#[must_use]
pub fn is_hidden(map: &str) -> bool {
    map.starts_with(INTERNAL) || map == MARKERS
}

/// A place between two events of a ledger. Its text is `BLOCK:EVENT`: the number of a block or
/// transaction, and the number of its last event before the place.
/// `BLOCK:EVENT-N` follows the write that is N writes before that event, to the same key in the same block.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub struct Offset {
    /// The block.
    pub block: u64,
    /// The event. [`u32::MAX`] stands for the end of the block.
    pub event: u32,
    /// Below 0 for a write that the event has overwritten.
    pub step: i32,
}

impl Offset {
    /// The place after an event.
    #[must_use]
    pub const fn new(block: u64, event: u32) -> Self {
        Self { block, event, step: 0 }
    }

    /// The place after all events of a block.
    #[must_use]
    pub const fn after(block: u64) -> Self {
        Self::new(block, u32::MAX)
    }
}

impl fmt::Display for Offset {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.event == u32::MAX {
            write!(f, "{}", self.block)
        } else if self.step < 0 {
            write!(f, "{}:{}{}", self.block, self.event, self.step)
        } else {
            write!(f, "{}:{}", self.block, self.event)
        }
    }
}

/// The text is not an [`Offset`].
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error("an offset is BLOCK or BLOCK:EVENT, as a stream gives it")]
pub struct OffsetError;

impl FromStr for Offset {
    type Err = OffsetError;

    fn from_str(text: &str) -> Result<Self, OffsetError> {
        let (text, step) = match text.find('-').map(|at| text.split_at(at)) {
            None => (text, 0),
            Some((text, step)) => (text, step.parse().map_err(|_| OffsetError)?),
        };
        let (block, event) = match text.split_once(':') {
            None => (text, u32::MAX),
            Some((block, event)) => (block, event.parse().map_err(|_| OffsetError)?),
        };
        let digits = !block.is_empty() && block.bytes().all(|byte| byte.is_ascii_digit());
        let block = block.parse().ok().filter(|_| digits).ok_or(OffsetError)?;
        if step < 0 && event == u32::MAX {
            Err(OffsetError)
        } else {
            Ok(Self { block, event, step })
        }
    }
}

/// The kind of an event.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum EventKind {
    /// A member has posted something.
    Post,
    /// A key has got another value, or was deleted.
    Write,
    /// All events of a block or transaction have been reported.
    Block,
}

impl EventKind {
    /// All kinds.
    pub const ALL: [Self; 3] = [Self::Post, Self::Write, Self::Block];

    /// Its name.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Post => "post",
            Self::Write => "write",
            Self::Block => "block",
        }
    }
}

/// An event.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Event {
    /// The place after the event.
    pub offset: Offset,
    /// The kind of the event.
    pub kind: EventKind,
    /// One object of JSON, in one line.
    pub data: String,
}

/// The events that a client wants.
#[derive(Clone, Debug, Default)]
pub struct Filter {
    /// Only these kinds. If empty: posts and writes.
    pub kinds: Vec<EventKind>,
    /// Only writes to this map.
    pub map: Option<String>,
    /// Only writes to keys with this prefix.
    pub prefix: Vec<u8>,
    /// Only writes to this key.
    pub key: Option<Vec<u8>>,
    /// Also the writes that a later trx of the same block has overwritten.
    pub overwritten: bool,
}

impl Filter {
    /// Whether events of a kind are wanted.
    #[must_use]
    pub fn wants(&self, kind: EventKind) -> bool {
        if self.kinds.is_empty() {
            return kind == EventKind::Write || (kind == EventKind::Post && self.map.is_none());
        }
        self.kinds.contains(&kind)
    }

    /// Whether changes of a key are wanted.
    #[must_use]
    pub fn wants_key(&self, map: &str, key: &[u8]) -> bool {
        let named = self.map.as_deref().map_or(!is_hidden(map), |wanted| wanted == map);
        named
            && key.starts_with(&self.prefix)
            && self.key.as_ref().is_none_or(|wanted| wanted == key)
    }
}

#[derive(Serialize)]
struct Post<'a> {
    trx_id: &'a str,
    sender: &'a str,
    time: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    content: Option<&'a RawValue>,
    /// The content if it is not JSON. The encrypted content if it is `unreadable`.
    #[serde(skip_serializing_if = "Option::is_none")]
    content_base64: Option<String>,
    /// The post is encrypted to other members of a private group.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    unreadable: bool,
}

pub(super) fn json(value: &impl Serialize) -> String {
    // Between the parts of JSON a line end can be replaced by a space. Within texts it is escaped.
    let text = serde_json::to_string(value).expect("texts and numbers can be written");
    if text.contains(['\n', '\r']) { text.replace(['\n', '\r'], " ") } else { text }
}

fn post_json(trx: &Trx, opener: Option<&Opener>) -> String {
    let plain = opener.and_then(|opener| opener.open(&trx.data));
    let content = plain.as_deref().and_then(crate::post::json);
    let bytes = || STANDARD.encode(plain.as_deref().unwrap_or(&trx.data));
    json(&Post {
        trx_id: &trx.trx_id,
        sender: &trx.sender_pubkey,
        time: trx.time_stamp.to_string(),
        content,
        content_base64: content.is_none().then(bytes),
        unreadable: plain.is_none(),
    })
}

/// Adds `failed` to the data of a `block` event, if trxs of the block have had no effect.
pub fn add_failed(block: &Block, data: &mut serde_json::Value) {
    let all = block.trxs.iter().zip(&block.results);
    let failed: Vec<_> = all
        .filter(|(_, result)| **result != TrxResult::Done)
        .map(|(trx, result)| serde_json::json!({ "trx_id": trx.trx_id, "sender": trx.sender_pubkey, "result": result }))
        .collect();
    if !failed.is_empty() {
        data["failed"] = failed.into();
    }
}

fn posts_of(block: &Block) -> impl Iterator<Item = &Trx> {
    block.trxs.iter().filter(|trx| trx.trx_type() == Some(TrxType::Post))
}

pub(super) fn count_posts(block: &Block) -> u32 {
    u32::try_from(posts_of(block).count()).unwrap_or(u32::MAX)
}

/// The events of a block's posts after `from`. `opener` decrypts the posts. Without it the events
/// have the posts as they are in the ledger.
#[must_use]
pub fn posts(block: &Block, opener: Option<&Opener>, filter: &Filter, from: Offset) -> Vec<Event> {
    let offsets = (1..).map(|event| Offset::new(block.header.id.0, event));
    let posts = offsets.zip(posts_of(block));
    posts
        .filter(|(offset, _)| *offset > from && filter.wants(EventKind::Post))
        .map(|(offset, trx)| Event { offset, kind: EventKind::Post, data: post_json(trx, opener) })
        .collect()
}

/// How many events a block or transaction has, with those that a filter would leave out.
#[must_use]
pub fn count(entry: &FinalEntry) -> u32 {
    let writes = entry.writes().map_or(0, |writes| writes.len());
    entry.posts().saturating_add(u32::try_from(writes).unwrap_or(u32::MAX))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn offsets_are_read_as_they_are_written() {
        for (text, offset) in [
            ("12:3", Offset::new(12, 3)),
            ("12:3-2", Offset { block: 12, event: 3, step: -2 }),
            ("12", Offset::after(12)),
        ] {
            assert_eq!(text.parse(), Ok(offset));
            assert_eq!(offset.to_string(), text);
        }
        for text in [
            "",
            ":",
            "1:",
            ":1",
            "-1",
            "+1",
            "1:2:3",
            "1-1",
            "1:2-",
            "latest",
            "99999999999999999999",
        ] {
            assert_eq!(text.parse::<Offset>(), Err(OffsetError), "{text}");
        }
    }
}
