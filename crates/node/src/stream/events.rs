//! Describes what has happened in a ledger as text: posts, and changes of the state.

use std::fmt;
use std::str::FromStr;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use quorate_ledger::block::Block;
use quorate_ledger::proto::Trx;
use quorate_ledger::result::TrxResult;
use quorate_ledger::state::WriteSet;
use quorate_ledger::trx::TrxType;
pub use quorate_replica::query::search::Opener;
use serde::Serialize;
use serde_json::value::RawValue;

use super::FinalEntry;

/// `cft` groups write to maps with this prefix at every signature, for their own use.
const INTERNAL: &str = "public:ccf.internal.";

/// A place between two events of a ledger. Its text is `BLOCK:EVENT`: the number of a block or
/// transaction, and the number of its last event before the place.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub struct Offset {
    /// The block.
    pub block: u64,
    /// The event. [`u32::MAX`] stands for the end of the block.
    pub event: u32,
}

impl Offset {
    /// The place after all events of a block.
    #[must_use]
    pub const fn after(block: u64) -> Self {
        Self { block, event: u32::MAX }
    }
}

impl fmt::Display for Offset {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.event == u32::MAX {
            write!(f, "{}", self.block)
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
        let (block, event) = match text.split_once(':') {
            None => (text, u32::MAX),
            Some((block, event)) => (block, event.parse().map_err(|_| OffsetError)?),
        };
        let digits = !block.is_empty() && block.bytes().all(|byte| byte.is_ascii_digit());
        let block = block.parse().ok().filter(|_| digits).ok_or(OffsetError)?;
        Ok(Self { block, event })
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
        let named = self.map.as_deref().map_or(!map.starts_with(INTERNAL), |wanted| wanted == map);
        named && key.starts_with(&self.prefix)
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

#[derive(Serialize)]
struct Write<'a> {
    map: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    key: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    key_base64: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    value: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    value_base64: Option<String>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    deleted: bool,
}

fn json(value: &impl Serialize) -> String {
    // Between the parts of JSON a line end can be replaced by a space. Within texts it is escaped.
    let text = serde_json::to_string(value).expect("texts and numbers can be written");
    if text.contains(['\n', '\r']) { text.replace(['\n', '\r'], " ") } else { text }
}

/// Bytes as text, or as base64 if they are no text.
fn shown(bytes: &[u8]) -> (Option<&str>, Option<String>) {
    match std::str::from_utf8(bytes) {
        Ok(text) => (Some(text), None),
        Err(_) => (None, Some(STANDARD.encode(bytes))),
    }
}

/// The JSON of an event about a key and its value. `None` means that the key was deleted.
#[must_use]
pub fn write_json(map: &str, key: &[u8], value: Option<&[u8]>) -> String {
    let (key, key_base64) = shown(key);
    let deleted = value.is_none();
    let (value, value_base64) = value.map(shown).unwrap_or_default();
    json(&Write { map, key, key_base64, value, value_base64, deleted })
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

/// The events of a block after `from`. `opener` decrypts the posts. Without it the events have the
/// posts as they are in the ledger.
#[must_use]
pub fn of_block(
    block: &Block,
    writes: Option<&WriteSet>,
    opener: Option<&Opener>,
    filter: &Filter,
    from: Offset,
) -> Vec<Event> {
    let mut events = Events::new(block.header.id.0, from);
    for trx in block.trxs.iter().filter(|trx| trx.trx_type() == Some(TrxType::Post)) {
        events.add(filter.wants(EventKind::Post), EventKind::Post, || post_json(trx, opener));
    }
    events.add_writes(writes, filter);
    events.found
}

/// The events of an entry after `from`.
#[must_use]
pub fn of(entry: &FinalEntry, opener: &Opener, filter: &Filter, from: Offset) -> Vec<Event> {
    match entry {
        FinalEntry::Block { block, writes, .. } => {
            of_block(block, writes.as_ref(), Some(opener), filter, from)
        }
        FinalEntry::Derived { block, writes } => {
            let mut events = Events::new(block.height, from);
            events.add_writes(Some(writes), filter);
            events.found
        }
        FinalEntry::Transaction { transaction, .. } => {
            let mut events = Events::new(transaction.id.seqno, from);
            events.add_writes(Some(&transaction.writes), filter);
            events.found
        }
    }
}

/// How many events a block or transaction has, with those that a filter would leave out.
#[must_use]
pub fn count(entry: &FinalEntry) -> u32 {
    let count = match entry {
        FinalEntry::Block { block, writes, .. } => {
            let posts = block.trxs.iter().filter(|trx| trx.trx_type() == Some(TrxType::Post));
            posts.count() + writes.as_ref().map_or(0, WriteSet::len)
        }
        FinalEntry::Derived { writes, .. } => writes.len(),
        FinalEntry::Transaction { transaction, .. } => transaction.writes.len(),
    };
    u32::try_from(count).unwrap_or(u32::MAX)
}

struct Events {
    at: Offset,
    from: Offset,
    found: Vec<Event>,
}

impl Events {
    const fn new(block: u64, from: Offset) -> Self {
        Self { at: Offset { block, event: 0 }, from, found: Vec::new() }
    }

    fn add(&mut self, wanted: bool, kind: EventKind, data: impl FnOnce() -> String) {
        self.at.event += 1;
        if wanted && self.at > self.from {
            self.found.push(Event { offset: self.at, kind, data: data() });
        }
    }

    fn add_writes(&mut self, writes: Option<&WriteSet>, filter: &Filter) {
        for (map, key, value) in writes.into_iter().flat_map(WriteSet::iter) {
            let wanted = filter.wants(EventKind::Write) && filter.wants_key(map, key);
            let value = value.map(|value| &**value);
            self.add(wanted, EventKind::Write, || write_json(map, key, value));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn offsets_are_read_as_they_are_written() {
        for (text, offset) in [("12:3", Offset { block: 12, event: 3 }), ("12", Offset::after(12))]
        {
            assert_eq!(text.parse(), Ok(offset));
            assert_eq!(offset.to_string(), text);
        }
        for text in ["", ":", "1:", ":1", "-1", "+1", "1:2:3", "latest", "99999999999999999999"] {
            assert_eq!(text.parse::<Offset>(), Err(OffsetError), "{text}");
        }
    }

    #[test]
    fn bytes_that_are_no_text_are_told_in_base64() {
        assert_eq!(
            write_json("m", b"k\n", Some(&[0xff])),
            r#"{"map":"m","key":"k\n","value_base64":"/w=="}"#
        );
        assert_eq!(
            write_json("m", &[0xff], None),
            r#"{"map":"m","key_base64":"/w==","deleted":true}"#
        );
    }

    #[test]
    fn events_after_any_place_are_the_rest() {
        let mut writes = WriteSet::new();
        for key in ["a", "b", "c"] {
            writes.put("m", key, key.as_bytes()).expect("short");
        }
        let all = |from, filter: &Filter| {
            let mut events = Events::new(7, from);
            events.add_writes(Some(&writes), filter);
            events.found
        };
        let whole = all(Offset::default(), &Filter::default());
        assert_eq!(whole.len(), 3);
        for (place, event) in whole.iter().enumerate() {
            assert_eq!(all(event.offset, &Filter::default()), whole[place + 1..]);
        }
        let filter = Filter { map: Some("m".into()), prefix: b"b".to_vec(), ..Filter::default() };
        assert_eq!(
            all(Offset::default(), &filter),
            whole[1..2],
            "numbers do not depend on filters"
        );
        assert!(all(Offset::after(7), &Filter::default()).is_empty());
    }
}
