//! Operations that releases up to 0.3 do not know, in a form that they decode and refuse.
//!
//! Such a leader would drop a whole packet with an unknown operation, other callers' requests among it, and ban its
//! sender. So the operation travels as a comparison in a map that no request may write. The expected value is
//! `kind(1) map`, and then the amount (8) or the version.

use quorate_ledger::encoding::codec::{CodecError, Reader, Writer};
use quorate_ledger::state::MAX_MAP_NAME;

use crate::kv::{Code, Error, Op};
use crate::limits::MAX_VERSION;

const WRAPPED: &str = "public:quorate.later_operation";
const ADD: u8 = 6;
const SET_IF_VERSION: u8 = 7;

/// The form in which an operation travels; `None` if all releases know it.
pub(super) fn wrap(op: &Op) -> Option<Op> {
    let (kind, map, key, value) = match op {
        Op::Add { map, key, .. } => (ADD, map, key, None),
        Op::SetIfVersion { map, key, value, .. } => (SET_IF_VERSION, map, key, value.clone()),
        _ => return None,
    };
    let mut head = Writer::new();
    head.u8(kind);
    head.bytes(map.as_bytes());
    match op {
        Op::Add { amount, .. } => head.i64(*amount),
        Op::SetIfVersion { version, .. } => head.bytes(version.as_bytes()),
        _ => {}
    }
    let expected = Some(head.finish().into());
    Some(Op::CompareAndSet { map: WRAPPED.into(), key: key.clone(), expected, value })
}

/// The inverse of [`wrap`].
pub(super) fn unwrap(op: Op) -> Result<Op, CodecError> {
    let (key, head, value) = match op {
        Op::CompareAndSet { map, key, expected: Some(head), value } if &*map == WRAPPED => {
            (key, head, value)
        }
        known => return Ok(known),
    };
    let mut head = Reader::new(&head);
    let (kind, map) = (head.u8()?, head.text("map name", MAX_MAP_NAME)?.into());
    let op = match kind {
        ADD if value.is_none() => Op::Add { map, key, amount: head.i64()? },
        SET_IF_VERSION => {
            Op::SetIfVersion { map, key, version: head.text("version", MAX_VERSION)?.into(), value }
        }
        _ => return Err(CodecError::Invalid("operation")),
    };
    head.finish().map(|()| op)
}

/// A leader's refusal, in words about the caller's request if it is about the wrapping.
pub(in crate::cft) fn explained(error: Error) -> Error {
    if error.code != Code::InvalidInput || !error.message.contains(WRAPPED) {
        return error;
    }
    let why = "the leader runs release 0.3 or earlier, which knows neither `add` nor versions, and this attempt has \
               written nothing: update that node, or let another one lead by `quorate member nominate`. If an earlier \
               attempt had no answer, repeat it with the same idempotency key";
    Error::new(Code::InvalidInput, why)
}
