//! The reads of the journal as questions and answers, so that a recording can hold them.

use std::fmt::Display;
use std::sync::Arc;

use quorate_consensus::core::{BlockTrxIds, Durable, Journal, Record};
use quorate_consensus::image::Image;
use quorate_ledger::checkpoint::Segments;
use quorate_ledger::ids::BlockId;

/// A call of the method of [`Journal`] with this name.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Image)]
pub(crate) enum Question {
    Block(BlockId),
    Certificate(BlockId),
    Writes(BlockId),
    FindTrx([u8; 16]),
    TrxIds(BlockId, BlockId),
    MissingIds,
    Checkpoints,
    Segment(BlockId, usize),
}

/// What such a call has returned.
#[derive(Clone, Debug, Image)]
pub(crate) enum Answer {
    /// `None`. This is the answer for each new trx, so a recording leaves it out.
    Nothing,
    Bytes(Arc<[u8]>),
    Place(BlockId, u32),
    Ids(BlockTrxIds),
    Range(BlockId, BlockId),
    Checkpoints(Vec<(BlockId, Segments)>),
    Failed(String),
}

/// Asks a journal.
pub(crate) fn ask<J: Journal<Error: Display>>(journal: &J, question: Question) -> Answer {
    let bytes = |bytes: Option<_>| bytes.map(Answer::Bytes);
    let answer = match question {
        Question::Block(id) => journal.block(id).map(bytes),
        Question::Certificate(id) => journal.certificate(id).map(bytes),
        Question::Writes(id) => journal.writes(id).map(bytes),
        Question::Segment(id, index) => journal.segment(id, index).map(bytes),
        Question::FindTrx(id) => {
            journal.find_trx(&id).map(|place| place.map(|(block, at)| Answer::Place(block, at)))
        }
        Question::TrxIds(first, last) => journal.trx_ids(first, last).map(|it| it.map(Answer::Ids)),
        Question::MissingIds => {
            Ok(journal.missing_ids().map(|(first, last)| Answer::Range(first, last)))
        }
        Question::Checkpoints => journal.checkpoints().map(|it| Some(Answer::Checkpoints(it))),
    };
    answer
        .map_or_else(|error| Answer::Failed(error.to_string()), |it| it.unwrap_or(Answer::Nothing))
}

/// What stands behind an [`Asked`] journal.
pub(crate) trait Source {
    fn answer(&self, question: Question) -> Answer;

    /// The result of the next write.
    fn write(&mut self) -> Result<(), String>;
}

/// The reads of a replica in one turn. The replica's code is compiled once for this type, so a node and
/// a replay run the same instructions.
impl Source for &dyn Fn(Question) -> Answer {
    fn answer(&self, question: Question) -> Answer {
        self(question)
    }

    fn write(&mut self) -> Result<(), String> {
        unreachable!("a replica has only a shared reference to its journal")
    }
}

/// A journal that passes its calls on to a [`Source`].
pub(crate) struct Asked<S>(pub(crate) S);

impl<S: Source> Asked<S> {
    fn read<T>(
        &self,
        question: Question,
        pick: fn(Answer) -> Option<T>,
    ) -> Result<Option<T>, String> {
        match self.0.answer(question) {
            Answer::Failed(error) => Err(error),
            answer => Ok(pick(answer)),
        }
    }

    fn bytes(&self, question: Question) -> Result<Option<Arc<[u8]>>, String> {
        self.read(question, |answer| if let Answer::Bytes(it) = answer { Some(it) } else { None })
    }
}

impl<S: Source> Durable for Asked<S> {
    type Error = String;

    fn append(&mut self, _: &[Record]) -> Result<(), String> {
        self.0.write()
    }
}

impl<S: Source> Journal for Asked<S> {
    fn block(&self, id: BlockId) -> Result<Option<Arc<[u8]>>, String> {
        self.bytes(Question::Block(id))
    }

    fn certificate(&self, id: BlockId) -> Result<Option<Arc<[u8]>>, String> {
        self.bytes(Question::Certificate(id))
    }

    fn writes(&self, id: BlockId) -> Result<Option<Arc<[u8]>>, String> {
        self.bytes(Question::Writes(id))
    }

    fn find_trx(&self, id: &[u8; 16]) -> Result<Option<(BlockId, u32)>, String> {
        self.read(Question::FindTrx(*id), |answer| match answer {
            Answer::Place(block, at) => Some((block, at)),
            _ => None,
        })
    }

    fn trx_ids(&self, first: BlockId, last: BlockId) -> Result<Option<BlockTrxIds>, String> {
        self.read(Question::TrxIds(first, last), |answer| match answer {
            Answer::Ids(ids) => Some(ids),
            _ => None,
        })
    }

    fn missing_ids(&self) -> Option<(BlockId, BlockId)> {
        match self.0.answer(Question::MissingIds) {
            Answer::Range(first, last) => Some((first, last)),
            _ => None,
        }
    }

    fn checkpoints(&self) -> Result<Vec<(BlockId, Segments)>, String> {
        let checkpoints = self.read(Question::Checkpoints, |answer| match answer {
            Answer::Checkpoints(checkpoints) => Some(checkpoints),
            _ => None,
        });
        checkpoints.map(Option::unwrap_or_default)
    }

    fn segment(&self, id: BlockId, index: usize) -> Result<Option<Arc<[u8]>>, String> {
        self.bytes(Question::Segment(id, index))
    }
}
