//! The position of a copy: its offset, and block hashes that identify the history it has read.

use quorate_client::stream::data::End;
use quorate_client::stream::{Event, EventKind, Offset, Selection};
use serde::{Deserialize, Serialize};

/// How many of the latest marks a position keeps without gaps. Older ones are thinned out.
const DENSE: usize = 16;

/// A block that a copy has read. Targets store marks as JSON.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Mark {
    /// Its number.
    pub block: u64,
    /// Its hash; `None` for block 0, which all histories share.
    pub hash: Option<String>,
}

/// The progress of a copy, which the target stores.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Position {
    /// The target has all selected events up to here.
    pub offset: Offset,
    /// The last block in the state with which the copy has begun; 0 if it has begun without one.
    pub known: u64,
    /// The blocks to which the copy can go back, oldest first. Their number grows with the logarithm of the ledger's
    /// length.
    pub marks: Vec<Mark>,
    /// The [`selection_flags`] of the copy; `None` if the target has not recorded them.
    pub selection: Option<String>,
}

impl Position {
    /// The hash of the offset's block, if a node has sent it.
    pub fn hash(&self) -> Option<&str> {
        self.marks.last().filter(|mark| mark.block == self.offset.block)?.hash.as_deref()
    }

    /// Whether the position already has the block of an event, and its hash.
    pub fn is_in_block_of(&self, event: &Event) -> bool {
        event.offset.is_some_and(|offset| offset.block == self.offset.block)
            && (event.hash.is_none() || self.hash().is_some())
    }

    /// Moves to the offset of an event, if it has one.
    pub fn take(&mut self, event: &Event) {
        if event.kind == EventKind::StateEnd {
            self.known = event.read::<End>().unwrap_or_default().last;
        }
        if let Some(offset) = event.offset {
            self.move_to(offset, hash_of(event).as_deref());
        }
    }

    /// Moves forward or back to an offset in a block with this hash.
    pub fn move_to(&mut self, offset: Offset, hash: Option<&str>) {
        self.offset = offset;
        let block = offset.block;
        self.marks.truncate(self.marks.partition_point(|mark| mark.block <= block));
        if block > 0 && (hash.is_none() || hash == self.hash()) {
            return;
        }
        self.marks.pop_if(|mark| mark.block == block);
        self.marks.push(Mark { block, hash: hash.map(str::to_owned) });
        // No new gap is longer than its distance from the end. So a copy repeats at most as many blocks as were lost.
        for index in (1..self.marks.len().saturating_sub(DENSE)).rev() {
            let (earlier, later) = (self.marks[index - 1].block, self.marks[index + 1].block);
            if later.saturating_sub(earlier) <= block.saturating_sub(later) {
                self.marks.remove(index);
            }
        }
    }
}

/// The hash of an event's block, as targets store it.
pub fn hash_of(event: &Event) -> Option<String> {
    event.hash.map(|hash| hash.to_string())
}

/// A selection as flags in ASCII. Selections of the same events have the same text. Targets store it, so its form
/// must not change.
pub fn selection_flags(selection: &Selection) -> String {
    let filter = selection.filter();
    let all = EventKind::SELECTABLE;
    let kinds =
        Vec::from_iter(all.iter().filter(|&kind| filter.wants(kind.clone())).map(EventKind::name));
    let mut flags = format!("--type {}", kinds.join(","));
    for (flag, value) in [("map", &selection.map), ("prefix", &selection.prefix)] {
        if let Some(value) =
            value.as_ref().filter(|value| !value.is_empty() && filter.wants(EventKind::Write))
        {
            flags += &format!(" --{flag} '{}'", value.escape_default());
        }
    }
    flags
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn few_marks_reach_back_to_the_start_and_are_near_every_block() {
        const LAST: u64 = 50_000;
        let mut position = Position::default();
        position.move_to(Offset::default(), None);
        for block in 1..=LAST {
            position.move_to(Offset::new(block, 1), Some(&block.to_string()));
        }
        assert!(position.marks.len() < 50, "{}", position.marks.len());
        for common in 0..=LAST {
            let mark = position.marks.iter().rfind(|mark| mark.block <= common).expect("a mark");
            assert!(common - mark.block <= LAST - common, "{common} goes back to {mark:?}");
        }
        position.move_to(Offset::after(LAST - 9), None);
        assert_eq!(position.hash(), Some("49991"));
    }

    #[test]
    fn selections_of_the_same_events_are_equal() {
        let flags = |kinds: &[&str], map: &str| {
            let kinds = kinds.iter().map(|name| EventKind::named(name)).collect();
            selection_flags(&Selection { kinds, map: Some(map.to_owned()), ..Selection::default() })
        };
        assert_eq!(flags(&[], ""), "--type post,write");
        assert_eq!(flags(&["write", "post", "post"], ""), "--type post,write");
        assert_eq!(flags(&[], "é\n"), r"--type write --map '\u{e9}\n'");
        assert_eq!(flags(&["post"], "m"), "--type post");
    }
}
