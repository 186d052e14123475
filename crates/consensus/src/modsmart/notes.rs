//! A member's own statements as notes of the journal.
//!
//! Key: the epoch (8 bytes big-endian), kind (1 byte), regency (8 bytes; 0 for [`Note::Over`]).
//! Value: the number of the view (8 bytes), then the statement. A note of another view binds nobody
//! any more and is removed at opening. For each message with a
//! [`binding`](crate::core::Message::binding) there is one note.

use std::collections::BTreeMap;
use std::sync::Arc;

use quorate_crypto::hash::Digest;
use quorate_ledger::encoding::codec::{Canonical, CodecError, Reader, Writer};
use quorate_ledger::encoding::ids::{Epoch, ViewNumber};
use quorate_ledger::mutants::{Mutant, mutated};

use super::message::{Proof, Regency, Value};
use crate::core::{Record, Topic};

/// What a note is about.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[repr(u8)]
pub(super) enum NoteKind {
    /// WRITE.
    Write = 1,
    /// ACCEPT.
    Accept = 2,
    /// STOPDATA: the member votes in no earlier regency any more.
    Report = 3,
    /// The epoch is over for this member.
    Over = 4,
}

/// One remembered statement.
pub(super) enum Note {
    /// WRITE; with the value, unless the member has written it in an earlier regency of the epoch or has given it
    /// up (SYN-9).
    Write(Regency, Digest, Option<Value>),
    /// ACCEPT; with the value that the member has then proposed for the next epoch, if any (AHD-2).
    Accept(Regency, Digest, Option<Value>),
    /// STOPDATA.
    Report(Regency),
    /// The end of the epoch.
    Over(EpochEnd),
}

/// How an epoch ended for a member.
pub(super) struct EpochEnd {
    /// The regency in force.
    pub regency: Regency,
    /// Whether the regency is open for the next epoch (SYN-7).
    pub open: bool,
    /// The decision, unless the member only heard that the epoch is over; with the value, unless a
    /// [`Note::Write`] has it.
    pub decision: Option<(Proof, Option<Value>)>,
}

/// All notes of one epoch.
#[derive(Default)]
pub(super) struct Remembered {
    pub writes: BTreeMap<Regency, Digest>,
    pub accepts: BTreeMap<Regency, Digest>,
    pub values: BTreeMap<Digest, Value>,
    /// The last value that the member has proposed for the next epoch.
    pub ahead: Option<Value>,
    /// The highest regency that the member knew of.
    pub regency: Regency,
    pub over: Option<EpochEnd>,
}

impl Note {
    fn key(&self, epoch: Epoch) -> Vec<u8> {
        let (kind, regency) = match self {
            Self::Write(regency, ..) => (NoteKind::Write, *regency),
            Self::Accept(regency, ..) => (NoteKind::Accept, *regency),
            Self::Report(regency) => (NoteKind::Report, *regency),
            Self::Over(_) => (NoteKind::Over, Regency(0)),
        };
        let mut key = epoch.0.to_be_bytes().to_vec();
        key.push(kind as u8);
        key.extend_from_slice(&regency.0.to_be_bytes());
        key
    }

    /// The record of this note.
    pub(super) fn record(&self, view: ViewNumber, epoch: Epoch) -> Record {
        let mut writer = Writer::new();
        let forgotten = mutated(Mutant::VoteForgotten);
        if forgotten { ViewNumber(u64::MAX) } else { view }.write(&mut writer);
        match self {
            Self::Write(_, hash, value) => {
                hash.write(&mut writer);
                writer.option(value.as_ref(), |writer, value| value.write(writer));
            }
            Self::Accept(_, hash, ahead) => {
                hash.write(&mut writer);
                if let Some(value) = ahead {
                    value.write(&mut writer);
                }
            }
            Self::Report(_) => {}
            Self::Over(EpochEnd { regency, open, decision }) => {
                regency.write(&mut writer);
                writer.u8(u8::from(*open));
                writer.u8(u8::from(decision.is_some()));
                if let Some((proof, value)) = decision {
                    proof.write(&mut writer);
                    writer.option(value.as_ref(), |writer, value| value.write(writer));
                }
            }
        }
        Record::Note { topic: Topic::Vote, key: self.key(epoch), bytes: writer.finish().into() }
    }

    /// Reads a note of the view in force.
    fn read(key: &[u8], bytes: &[u8]) -> Result<(Epoch, Self), CodecError> {
        let mut place = Reader::new(key);
        let (epoch, kind, regency) =
            (Epoch::read(&mut place)?, place.u8()?, Regency::read(&mut place)?);
        place.finish()?;
        let mut reader = Reader::new(bytes);
        ViewNumber::read(&mut reader)?;
        let note = match kind {
            1 => Self::Write(regency, Digest::read(&mut reader)?, reader.option(Value::read)?),
            2 => {
                let hash = Digest::read(&mut reader)?;
                let ahead = (reader.remaining() > 0).then(|| Value::read(&mut reader));
                Self::Accept(regency, hash, ahead.transpose()?)
            }
            3 => Self::Report(regency),
            4 => Self::Over(EpochEnd {
                regency: Regency::read(&mut reader)?,
                open: reader.bool()?,
                decision: match reader.bool()? {
                    true => Some((Proof::read(&mut reader)?, reader.option(Value::read)?)),
                    false => None,
                },
            }),
            _ => return Err(CodecError::Invalid("kind of note")),
        };
        reader.finish()?;
        Ok((epoch, note))
    }
}

/// Removes the notes of an epoch.
pub(super) fn forget(epoch: Epoch) -> Record {
    Record::Forget { topic: Topic::Vote, prefix: epoch.0.to_be_bytes().to_vec() }
}

/// Reads all notes of a view, by epoch. The others are of an earlier view, and their removal is
/// recorded.
///
/// # Panics
/// If a note of the view cannot be read: our own mistake, since the journal returns only what was
/// written.
pub(super) fn recall(
    votes: &[(Vec<u8>, Arc<[u8]>)],
    view: ViewNumber,
    mut record: impl FnMut(Record),
) -> BTreeMap<Epoch, Remembered> {
    let mut epochs: BTreeMap<Epoch, Remembered> = BTreeMap::new();
    for (key, bytes) in votes {
        if bytes.first_chunk() != Some(&view.0.to_be_bytes()) {
            record(Record::Note { topic: Topic::Vote, key: key.clone(), bytes: Arc::from([]) });
            continue;
        }
        let (epoch, note) = Note::read(key, bytes).expect("an own vote can be read");
        let of = epochs.entry(epoch).or_default();
        let regency = match note {
            Note::Write(regency, hash, value) => {
                of.writes.insert(regency, hash);
                of.values.extend(value.map(|value| (hash, value)));
                regency
            }
            Note::Accept(regency, hash, ahead) => {
                of.ahead = ahead;
                of.accepts.insert(regency, hash);
                regency
            }
            Note::Report(regency) => regency,
            Note::Over(over) => {
                let regency = over.regency;
                if let Some((proof, Some(value))) = &over.decision {
                    of.values.insert(proof.hash, value.clone());
                }
                of.over = Some(over);
                regency
            }
        };
        of.regency = of.regency.max(regency);
    }
    epochs
}
