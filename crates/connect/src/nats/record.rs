//! The position of a copy into NATS, in a form that does not depend on the stream's messages.

use serde::{Deserialize, Serialize};

use crate::position::{Mark, Position};

/// The version of the record format that this release reads and writes.
const VERSION: u32 = 1;

/// The id of a message, and the hash of its event's block.
pub type PlannedMessage = (String, Option<String>);

/// The position of a copy at the end of its stream.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Cursor {
    /// The position after the stream's last message.
    pub position: Position,
    /// Number of rewinds so far. A copy that has lost its position counts on from the stream's length.
    pub rewinds: u64,
}

impl Cursor {
    /// The message id for the current offset. The server drops a message whose id it has seen lately, so
    /// offsets get a suffix after a rewind.
    pub fn id(&self) -> String {
        match self.rewinds {
            0 => self.position.offset.to_string(),
            rewinds => format!("{}/{rewinds}", self.position.offset),
        }
    }

    /// The cursor after a message; `None` if its id does not have the form of [`Cursor::id`].
    pub fn after(mut self, (id, hash): &PlannedMessage) -> Option<Self> {
        let (offset, rewinds) = id.split_once('/').unwrap_or((id, "0"));
        self.position.move_to(offset.parse().ok()?, hash.as_deref());
        self.rewinds = rewinds.parse().ok()?;
        Some(self)
    }
}

/// A cursor, and the messages that the sink is about to publish after it.
#[derive(Serialize, Deserialize)]
pub struct PositionRecord {
    version: u32,
    /// The last sequence number of the stream at the cursor.
    pub sequence: u64,
    id: String,
    hashes: Vec<Mark>,
    selection: Option<String>,
    next: Vec<PlannedMessage>,
}

impl PositionRecord {
    /// The record of a stream that ends with `sequence`.
    pub fn new(sequence: u64, cursor: &Cursor, next: Vec<PlannedMessage>) -> Self {
        let Position { marks, selection, .. } = cursor.position.clone();
        Self { version: VERSION, sequence, id: cursor.id(), hashes: marks, selection, next }
    }

    /// The messages that the sink was about to publish, with their sequence numbers.
    pub fn announced(&self) -> impl Iterator<Item = (u64, &PlannedMessage)> {
        (self.sequence..u64::MAX).map(|before| before + 1).zip(&self.next)
    }

    /// Parses a record; `None` if it is malformed or has another version.
    pub fn read(bytes: &[u8]) -> Option<Self> {
        serde_json::from_slice(bytes).ok().filter(|record: &Self| record.version == VERSION)
    }

    /// The cursor of a stream that ends with `sequence`; `None` if the record does not cover that message.
    pub fn cursor_at(&self, sequence: u64) -> Option<Cursor> {
        let published = usize::try_from(sequence.checked_sub(self.sequence)?).ok()?;
        let position = Position {
            marks: self.hashes.clone(),
            selection: self.selection.clone(),
            ..Position::default()
        };
        let first = Cursor { position, rewinds: 0 }.after(&(self.id.clone(), None))?;
        self.next.get(..published)?.iter().try_fold(first, Cursor::after)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_record_gives_the_position_wherever_publishing_has_stopped() {
        let text = r#"{"version":1,"sequence":7,"id":"3:1","hashes":[{"block":3,"hash":"c"}],
            "selection":"--type post","next":[["4:1","d"],["3/1","c"],["4:1/1","e"]]}"#;
        let record = PositionRecord::read(text.as_bytes()).expect("a record");
        for (sequence, id, hash) in
            [(7, "3:1", "c"), (8, "4:1", "d"), (9, "3/1", "c"), (10, "4:1/1", "e")]
        {
            let cursor = record.cursor_at(sequence).expect("it is covered");
            assert_eq!((cursor.id().as_str(), cursor.position.hash()), (id, Some(hash)));
        }
        assert_eq!((record.cursor_at(6), record.cursor_at(11)), (None, None));
        assert!(
            PositionRecord::read(text.replace(r#""version":1"#, r#""version":2"#).as_bytes())
                .is_none()
        );
    }
}
