//! The status in which a producer tells the committee its progress, and its encoding.

use quorate_consensus::image::Image;
use quorate_crypto::hash::Digest;
use quorate_ledger::encoding::codec::{Canonical as _, CodecError, Reader, Writer};
use quorate_ledger::encoding::ids::{BlockId, Epoch};

/// These bits tell which of the last fields a status has. Each field has eight bytes, in this
/// order.
const STATUS_RESEND: u8 = 1;
const STATUS_CHALLENGE: u8 = 2;
const STATUS_ANSWER: u8 = 4;
const STATUS_HEARD: u8 = 8;
const STATUS_WORDS: u8 = 16;

/// The bits of a challenge that tell which fields the sender's release can read.
pub const HEARD_MASK: u64 = 0xffff_ff00_0000_0000;
/// The value of these bits if the sender reads [`Status::heard`]. Earlier releases refuse a status with that
/// field.
pub const HEARD_ASKED: u64 = 0x6865_6100_0000_0000;

/// What a producer tells the committee about its progress, in a signed frame.
#[derive(Clone, PartialEq, Eq, Debug, Image)]
pub struct Status {
    /// First epoch of the view whose outcome the producer has not applied: the outcome of every
    /// epoch before it is either no block or a block up to `head`.
    pub epoch: Epoch,
    /// Its last certified block.
    pub head: BlockId,
    /// That block's hash.
    pub hash: Digest,
    /// The producer has restarted or lost messages: it asks the others to send their messages of
    /// this epoch and of later ones again.
    pub resend_from: Option<Epoch>,
    /// The producer may have sent more than its journal holds (AMN-1). It draws this number anew
    /// each time it opens, so an answer that repeats the number was certainly sent after that.
    pub challenge: Option<u64>,
    /// The receiver's challenge that this status answers.
    pub answer: Option<u64>,
    /// In an answer: how far the sender has heard the receiver.
    pub heard: Option<Spoken>,
}

/// How far a producer has gone in its view, measured by the binding statements that it has made.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default, Image)]
pub struct Spoken {
    /// The last epoch in which it has made a binding statement.
    pub epoch: Epoch,
    /// How many different binding statements it has made in that epoch.
    pub words: u64,
}

pub(super) fn read_status(bytes: &[u8]) -> Result<Status, CodecError> {
    let mut reader = Reader::new(bytes);
    let status = Status {
        epoch: Epoch::read(&mut reader)?,
        head: BlockId::read(&mut reader)?,
        hash: Digest::read(&mut reader)?,
        resend_from: None,
        challenge: None,
        answer: None,
        heard: None,
    };
    let fields = reader.u8()?;
    if fields & !(STATUS_RESEND | STATUS_CHALLENGE | STATUS_ANSWER | STATUS_HEARD | STATUS_WORDS)
        != 0
    {
        return Err(CodecError::Invalid("status"));
    }
    let mut field = |bit| (fields & bit != 0).then(|| reader.u64()).transpose();
    let resend_from = field(STATUS_RESEND)?.map(Epoch);
    let (challenge, answer) = (field(STATUS_CHALLENGE)?, field(STATUS_ANSWER)?);
    let heard = field(STATUS_HEARD)?.map(Epoch).zip(field(STATUS_WORDS)?);
    let heard = heard.map(|(epoch, words)| Spoken { epoch, words });
    reader.finish()?;
    Ok(Status { resend_from, challenge, answer, heard, ..status })
}

pub(super) fn write_status(status: &Status) -> Vec<u8> {
    let mut writer = Writer::new();
    status.epoch.write(&mut writer);
    status.head.write(&mut writer);
    status.hash.write(&mut writer);
    let fields = [
        (STATUS_RESEND, status.resend_from.map(|epoch| epoch.0)),
        (STATUS_CHALLENGE, status.challenge),
        (STATUS_ANSWER, status.answer),
        (STATUS_HEARD, status.heard.map(|heard| heard.epoch.0)),
        (STATUS_WORDS, status.heard.map(|heard| heard.words)),
    ];
    let present = fields.into_iter().filter_map(|(bit, value)| Some((bit, value?)));
    writer.u8(present.clone().fold(0, |bits, (bit, _)| bits | bit));
    for (_, value) in present {
        writer.u64(value);
    }
    writer.finish()
}
