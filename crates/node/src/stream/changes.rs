//! Describes each write of an entry: its key, its transaction, and the values before and after.

use std::borrow::Cow;
use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use quorate_crypto::cipher::SymmetricKey;
use quorate_crypto::recipient::EncryptKey;
use quorate_ledger::block::Block;
use quorate_ledger::cft::stamp::Stamp;
use quorate_ledger::changes::{Author, Before, BlockWrites, KeyChange};
use quorate_ledger::sealed;
use quorate_ledger::state::{Key, MapName, Value, WriteSet};
use serde::Serialize;

use super::events::{EventKind, Filter, Offset, count_posts, is_hidden, json};
use super::{FinalEntry, StreamedLedger};
use crate::node::Hosted;

/// Who has made a write, and when. `None` is what the ledger or this node has not recorded.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize)]
struct Origin {
    trx_id: Option<String>,
    sender: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    caller: Option<String>,
    time: Option<String>,
}

/// One write to a key, with the values as the ledger stores them.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Change {
    /// The place after its event.
    pub offset: Offset,
    /// The map.
    pub map: MapName,
    /// The key.
    pub key: Key,
    /// What the key had before.
    pub before: Before,
    /// What the key has afterwards; `None` after a deletion.
    pub value: Option<Value>,
    origin: Arc<Origin>,
}

/// Decrypts the values of a `poa` or `bft` group. The default takes all values as plain.
#[derive(Clone, Debug, Default)]
pub struct ValueOpener(Option<(SymmetricKey, Option<EncryptKey>)>);

impl ValueOpener {
    /// For a reader that has only the group's key.
    #[must_use]
    pub const fn with_key(cipher: SymmetricKey) -> Self {
        Self(Some((cipher, None)))
    }

    /// With this node's keys.
    #[must_use]
    pub fn of(ledger: &StreamedLedger) -> Self {
        match ledger {
            StreamedLedger::Group(group @ Hosted::Group(_)) => {
                let own = Some(group.keys().encrypt.clone());
                Self(Some((group.descriptor().cipher_key.clone(), own)))
            }
            _ => Self(None),
        }
    }

    fn show(&self, map: &str, key: &[u8], stored: &[u8]) -> Shown {
        let plain = match &self.0 {
            Some((cipher, own)) => sealed::open(cipher, own.as_ref(), map, key, stored),
            None => Some(Cow::Borrowed(stored)),
        };
        let closed =
            || Shown { text: None, base64: Some(STANDARD.encode(stored)), unreadable: true };
        plain.map_or_else(closed, |plain| Shown::of(&plain))
    }
}

/// Bytes as text, or in base64 if they are no text or do not decrypt.
#[derive(Default)]
struct Shown {
    text: Option<String>,
    base64: Option<String>,
    unreadable: bool,
}

impl Shown {
    fn of(bytes: &[u8]) -> Self {
        match std::str::from_utf8(bytes) {
            Ok(text) => Self { text: Some(text.to_owned()), ..Self::default() },
            Err(_) => Self { base64: Some(STANDARD.encode(bytes)), ..Self::default() },
        }
    }
}

#[derive(Serialize)]
struct Row<'a> {
    map: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    key: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    key_base64: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    value: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    value_base64: Option<String>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    deleted: bool,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    unreadable: bool,
}

impl<'a> Row<'a> {
    fn new(map: &'a str, key: &[u8], value: Option<&[u8]>, opener: &ValueOpener) -> Self {
        let deleted = value.is_none();
        let Shown { text: value, base64: value_base64, unreadable } =
            value.map(|value| opener.show(map, key, value)).unwrap_or_default();
        let Shown { text: key, base64: key_base64, .. } = Shown::of(key);
        Self { map, key, key_base64, value, value_base64, deleted, unreadable }
    }
}

#[derive(Serialize)]
enum BeforeField {
    #[serde(rename = "before")]
    Text(Option<String>),
    #[serde(rename = "before_base64")]
    Bytes(String),
    #[serde(rename = "before_unknown")]
    Unknown(bool),
}

#[derive(Serialize)]
struct Data<'a> {
    #[serde(flatten)]
    row: Row<'a>,
    #[serde(flatten)]
    before: BeforeField,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    before_unreadable: bool,
    #[serde(flatten)]
    origin: &'a Origin,
}

/// The data of a `state` event.
#[must_use]
pub fn state_json(map: &str, key: &[u8], value: &[u8], opener: &ValueOpener) -> String {
    json(&Row::new(map, key, Some(value), opener))
}

impl Change {
    /// Whether [`super::history::values_before`] may know more about it.
    #[must_use]
    pub fn lacks_before(&self) -> bool {
        self.before == Before::Unknown && !is_hidden(&self.map)
    }

    /// The fields of its `write` event.
    #[must_use]
    pub fn data<'a>(&'a self, opener: &ValueOpener) -> impl Serialize + use<'a> {
        let (before, before_unreadable) = match &self.before {
            Before::Unknown => (BeforeField::Unknown(true), false),
            Before::Absent => (BeforeField::Text(None), false),
            Before::Value(value) => {
                let Shown { text, base64, unreadable } = opener.show(&self.map, &self.key, value);
                (base64.map_or(BeforeField::Text(text), BeforeField::Bytes), unreadable)
            }
        };
        let row = Row::new(&self.map, &self.key, self.value.as_deref(), opener);
        Data { row, before, before_unreadable, origin: &self.origin }
    }

    /// The data of its `write` event, in one line.
    #[must_use]
    pub fn to_json(&self, opener: &ValueOpener) -> String {
        json(&self.data(opener))
    }
}

/// The changes of an entry after `from`.
#[must_use]
pub fn of(entry: &FinalEntry, filter: &Filter, from: Offset) -> Vec<Change> {
    let all = entry.writes().into_iter().flat_map(WriteSet::iter);
    among(entry, entry.posts(), all.enumerate(), filter, from)
}

/// A write with its place in the write set.
type Placed<'a> = (usize, (&'a str, &'a [u8], Option<&'a Value>));

/// The offset of the write at a place, in an entry whose writes follow `start`.
fn offset_of(start: Offset, place: usize) -> Offset {
    Offset::new(start.block, start.event + place as u32 + 1)
}

/// The changes after `from` among some writes of an entry that has so many posts.
pub(super) fn among<'a>(
    entry: &FinalEntry,
    posts: u32,
    some: impl Iterator<Item = Placed<'a>>,
    filter: &Filter,
    from: Offset,
) -> Vec<Change> {
    let start = Offset::new(entry.number(), posts);
    match entry {
        FinalEntry::Block { writes: None, .. } => Vec::new(),
        FinalEntry::Block { block, writes: Some(writes), .. } => {
            of_writes(start, block.header.timestamp, writes, some, filter, from)
        }
        FinalEntry::Derived { block, writes } => {
            of_writes(start, block.timestamp, writes, some, filter, from)
        }
        FinalEntry::Transaction { transaction, before, .. } => {
            let stamp = Stamp::read(&transaction.claims, Some(&transaction.writes));
            let origin = Arc::new(Origin {
                trx_id: Some(transaction.id.to_string()),
                sender: stamp.as_ref().map(|stamp| hex::encode(stamp.node)),
                caller: stamp.as_ref().and_then(|stamp| stamp.caller.text()),
                time: stamp.map(|stamp| stamp.time_ns().to_string()),
            });
            let mut changes = Vec::new();
            for (place, (map, key, value)) in some {
                let offset = offset_of(start, place);
                if offset > from && filter.wants(EventKind::Write) && filter.wants_key(map, key) {
                    let before = before.get(place).cloned().unwrap_or_default();
                    let (map, key, value) = (map.into(), key.into(), value.cloned());
                    changes.push(Change {
                        offset,
                        map,
                        key,
                        before,
                        value,
                        origin: origin.clone(),
                    });
                }
            }
            changes
        }
    }
}

/// The changes of a block after `from`. Their events follow those of its posts.
#[must_use]
pub fn of_block(block: &Block, writes: &BlockWrites, filter: &Filter, from: Offset) -> Vec<Change> {
    let start = Offset::new(block.header.id.0, count_posts(block));
    of_writes(start, block.header.timestamp, writes, writes.writes.iter().enumerate(), filter, from)
}

fn of_writes<'a>(
    start: Offset,
    time: i64,
    all: &BlockWrites,
    some: impl Iterator<Item = Placed<'a>>,
    filter: &Filter,
    from: Offset,
) -> Vec<Change> {
    let origin = |author: Option<&Author>| Origin {
        trx_id: author.map(|author| author.trx.clone()),
        sender: author.map(|author| author.sender.clone()).filter(|sender| !sender.is_empty()),
        caller: None,
        time: Some(time.to_string()),
    };
    let (mut changes, unknown) = (Vec::new(), KeyChange::default());
    for (place, (map, key, last)) in some {
        let at = offset_of(start, place);
        if at <= from || !filter.wants(EventKind::Write) || !filter.wants_key(map, key) {
            continue;
        }
        let change = all.keys.get(place).unwrap_or(&unknown);
        let earlier = if filter.overwritten { change.overwritten.as_slice() } else { &[] };
        let first = -i32::try_from(earlier.len()).unwrap_or_default();
        let versions = earlier.iter().map(|version| (version.author, version.value.as_ref()));
        let mut current = change.before.clone();
        for (step, (author, value)) in (first..).zip(versions.chain([(change.author, last)])) {
            let (offset, before) =
                (Offset { step, ..at }, std::mem::replace(&mut current, value.into()));
            if offset > from {
                let origin = Arc::new(origin(author.and_then(|place| all.authors.get(place))));
                let (map, key, value) = (map.into(), key.into(), value.cloned());
                changes.push(Change { offset, map, key, before, value, origin });
            }
        }
    }
    changes
}

#[cfg(test)]
mod tests {
    use quorate_ledger::state::{State, StateView};

    use super::*;

    fn changes(filter: &Filter, from: Offset) -> Vec<Change> {
        let state = State::new();
        let mut view = StateView::logged(&state);
        for (trx, key) in [("1", "b"), ("2", "a"), ("3", "b"), ("4", "c"), ("5", "b")] {
            let mark = view.mark();
            view.put("m", key, trx.as_bytes()).expect("short");
            view.attribute(mark, || Author { trx: trx.into(), sender: "s".into() });
        }
        let (writes, log) = view.into_logged();
        let all = BlockWrites::new(writes, log, |_, _| Before::Absent);
        of_writes(Offset::new(7, 0), 9, &all, all.writes.iter().enumerate(), filter, from)
    }

    #[test]
    fn changes_after_any_place_are_the_rest_and_numbers_do_not_depend_on_filters() {
        let every = Filter { overwritten: true, ..Filter::default() };
        let whole = changes(&every, Offset::default());
        let offsets: Vec<_> = whole.iter().map(|change| change.offset.to_string()).collect();
        assert_eq!(offsets, ["7:1", "7:2-2", "7:2-1", "7:2", "7:3"]);
        for (place, change) in whole.iter().enumerate() {
            assert_eq!(changes(&every, change.offset), whole[place + 1..]);
        }
        assert!(changes(&every, Offset::after(7)).is_empty());
        let last = Filter { prefix: b"b".to_vec(), ..Filter::default() };
        let net = Change { before: Before::Absent, ..whole[3].clone() };
        assert_eq!(changes(&last, Offset::default()), [net]);
    }

    #[test]
    fn unknown_absent_and_binary_values_differ() {
        let change = changes(&Filter::default(), Offset::default()).remove(0);
        for (before, field) in [
            (Before::Unknown, r#""before_unknown":true"#),
            (Before::Absent, r#""before":null"#),
            (Before::Value([].into()), r#""before":"""#),
            (Before::Value([0xff].into()), r#""before_base64":"/w==""#),
        ] {
            let change =
                Change { before, key: [0xff_u8][..].into(), value: None, ..change.clone() };
            let (row, origin) = (
                r#""map":"m","key_base64":"/w==","deleted":true"#,
                r#""trx_id":"2","sender":"s","time":"9""#,
            );
            assert_eq!(
                change.to_json(&ValueOpener::default()),
                format!("{{{row},{field},{origin}}}")
            );
        }
    }
}
