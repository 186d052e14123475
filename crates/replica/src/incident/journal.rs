//! The journal of a recorded member, and that of a replay.

use std::fmt::Display;
use std::sync::Arc;

use quorate_consensus::core::{BlockTrxIds, Durable, Journal, Record, TileId};
use quorate_consensus::image::Image;
use quorate_ledger::encoding::ids::BlockId;
use quorate_ledger::state::checkpoint::Segments;

use super::outline::count;
use super::tape::{Question, answer_unless, with_tape};

type Found<T> = Result<Option<T>, String>;

/// The reads of any journal, with errors as texts. A member's code is compiled once for this type, so a node and a
/// replay run the same instructions.
pub(crate) struct Reads<'a>(pub(crate) &'a dyn Readable);

/// The reads of [`Journal`], for `dyn`.
pub(crate) trait Readable {
    fn bytes(&self, question: Question) -> Found<Arc<[u8]>>;
    fn place(&self, id: &[u8; 16]) -> Found<(BlockId, u32)>;
    fn ids(&self, first: BlockId, last: BlockId) -> Found<BlockTrxIds>;
    fn missing(&self) -> Option<(BlockId, BlockId)>;
    fn states(&self) -> Result<Vec<(BlockId, Segments)>, String>;
}

impl<J: Journal<Error: Display>> Readable for J {
    fn bytes(&self, question: Question) -> Found<Arc<[u8]>> {
        let bytes = match question {
            Question::Block(id) => self.block(id),
            Question::Certificate(id) => self.certificate(id),
            Question::Writes(id) => self.writes(id),
            Question::Segment(id, index) => self.segment(id, index),
            Question::Tile(id) => self.tile(id),
            other => unreachable!("{other:?} does not ask a journal for bytes"),
        };
        bytes.map_err(|error| error.to_string())
    }

    fn place(&self, id: &[u8; 16]) -> Found<(BlockId, u32)> {
        self.find_trx(id).map_err(|error| error.to_string())
    }

    fn ids(&self, first: BlockId, last: BlockId) -> Found<BlockTrxIds> {
        self.trx_ids(first, last).map_err(|error| error.to_string())
    }

    fn missing(&self) -> Option<(BlockId, BlockId)> {
        self.missing_ids()
    }

    fn states(&self) -> Result<Vec<(BlockId, Segments)>, String> {
        self.checkpoints().map_err(|error| error.to_string())
    }
}

fn find<T: Image>(question: Question, ask: impl FnOnce() -> Found<T>) -> Found<T> {
    answer_unless(&question, ask, |found| matches!(found, Ok(None)))
}

impl Reads<'_> {
    fn read(&self, question: Question) -> Found<Arc<[u8]>> {
        find(question, || self.0.bytes(question))
    }
}

impl Durable for Reads<'_> {
    type Error = String;

    fn append(&mut self, _: &[Record]) -> Result<(), String> {
        unreachable!("a member has only a shared reference to its journal")
    }
}

impl Journal for Reads<'_> {
    fn block(&self, id: BlockId) -> Found<Arc<[u8]>> {
        self.read(Question::Block(id))
    }

    fn certificate(&self, id: BlockId) -> Found<Arc<[u8]>> {
        self.read(Question::Certificate(id))
    }

    fn writes(&self, id: BlockId) -> Found<Arc<[u8]>> {
        self.read(Question::Writes(id))
    }

    fn find_trx(&self, id: &[u8; 16]) -> Found<(BlockId, u32)> {
        find(Question::FindTrx(*id), || self.0.place(id))
    }

    fn trx_ids(&self, first: BlockId, last: BlockId) -> Found<BlockTrxIds> {
        find(Question::TrxIds(first, last), || self.0.ids(first, last))
    }

    fn missing_ids(&self) -> Option<(BlockId, BlockId)> {
        answer_unless(&Question::MissingIds, || self.0.missing(), Option::is_none)
    }

    fn checkpoints(&self) -> Result<Vec<(BlockId, Segments)>, String> {
        let is_empty = |all: &Result<Vec<_>, _>| all.as_ref().is_ok_and(Vec::is_empty);
        answer_unless(&Question::Checkpoints, || self.0.states(), is_empty)
    }

    fn segment(&self, id: BlockId, index: usize) -> Found<Arc<[u8]>> {
        self.read(Question::Segment(id, index))
    }

    fn tile(&self, id: TileId) -> Found<Arc<[u8]>> {
        self.read(Question::Tile(id))
    }
}

/// The writes of a driver to its journal.
pub(crate) struct Appends<'a, J>(pub(crate) &'a mut J);

impl<J: Durable<Error: Display>> Durable for Appends<'_, J> {
    type Error = String;

    fn append(&mut self, records: &[Record]) -> Result<(), String> {
        with_tape(|tape| {
            for record in records {
                let mut add = |name, contents: &[u8], context: &[u8]| {
                    count(&mut tape.stored, (name, None), contents, context);
                };
                match record {
                    Record::Block { bytes, .. } => add("block", bytes, &[]),
                    Record::Writes { bytes, .. } => add("writes", bytes, &[]),
                    Record::Certificate { bytes, .. } => add("certificate", bytes, &[]),
                    Record::Note { key, bytes, .. } => add("note", bytes, key),
                    Record::Forget { prefix, .. } => add("removal of notes", &[], prefix),
                    Record::Secret { name, bytes } => {
                        add("secret", bytes.as_deref().unwrap_or_default(), name.as_bytes());
                    }
                    Record::Snapshot { id, .. } => add("snapshot", &[], &id.0.to_le_bytes()),
                    Record::Prune { before } => {
                        add("removal of blocks", &[], &before.0.to_le_bytes())
                    }
                    Record::Retract { id } => {
                        add("retraction of a block", &[], &id.0.to_le_bytes())
                    }
                    Record::Skip { to } => add("skip of blocks", &[], &to.0.to_le_bytes()),
                    Record::EarlierIds { first, .. } => add("trx ids", &[], &first.0.to_le_bytes()),
                    Record::Tile { bytes, .. } => add("block hashes", bytes, &[]),
                }
            }
        });
        let append = || self.0.append(records).map_err(|error| error.to_string());
        answer_unless(&Question::Append, append, Result::is_ok)?;
        for record in records {
            if let Record::Block { id, bytes, .. } = record {
                super::filed(id.0, bytes);
            }
        }
        Ok(())
    }
}

/// The disk of a replay. It takes every write and finds nothing, so all other answers come from the recording.
pub(crate) struct EmptyDisk;

impl<R> Durable<R> for EmptyDisk {
    type Error = String;

    fn append(&mut self, _: &[R]) -> Result<(), String> {
        Ok(())
    }
}

impl Journal for EmptyDisk {
    fn block(&self, _: BlockId) -> Found<Arc<[u8]>> {
        Ok(None)
    }

    fn certificate(&self, _: BlockId) -> Found<Arc<[u8]>> {
        Ok(None)
    }

    fn writes(&self, _: BlockId) -> Found<Arc<[u8]>> {
        Ok(None)
    }

    fn find_trx(&self, _: &[u8; 16]) -> Found<(BlockId, u32)> {
        Ok(None)
    }

    fn trx_ids(&self, _: BlockId, _: BlockId) -> Found<BlockTrxIds> {
        Ok(None)
    }

    fn missing_ids(&self) -> Option<(BlockId, BlockId)> {
        None
    }

    fn checkpoints(&self) -> Result<Vec<(BlockId, Segments)>, String> {
        Ok(Vec::new())
    }

    fn segment(&self, _: BlockId, _: usize) -> Found<Arc<[u8]>> {
        Ok(None)
    }

    fn tile(&self, _: TileId) -> Found<Arc<[u8]>> {
        Ok(None)
    }
}
