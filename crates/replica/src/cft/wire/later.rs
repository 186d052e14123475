//! The encoding of `add`, version conditions and key checks in forwarded requests.
//!
//! Each travels as a comparison in a map that no request may write. The expected value is `kind(1) map`, and then the
//! amount (8) or the version. Nodes of release 0.7.0 send and expect this form.

use quorate_ledger::encoding::codec::{CodecError, Reader, Writer};
use quorate_ledger::state::MAX_MAP_NAME;

use crate::kv::{Expected, Op};
use crate::limits::MAX_VERSION;

const WRAPPED: &str = "public:quorate.later_operation";
const WRAPPED_CHECK: &str = "public:quorate.later_check";
const ADD: u8 = 6;
const SET_IF_VERSION: u8 = 7;
const VALUE_CHECK: u8 = 8;
const VERSION_CHECK: u8 = 9;

/// The map in which an operation of this kind travels.
const fn wrapper_of(kind: u8) -> &'static str {
    if matches!(kind, ADD | SET_IF_VERSION) { WRAPPED } else { WRAPPED_CHECK }
}

/// The form in which an operation travels; `None` if it travels as it is.
pub(super) fn wrap(op: &Op) -> Option<Op> {
    let (kind, map, key, value) = match op {
        Op::Add { map, key, .. } => (ADD, map, key, None),
        Op::SetIfVersion { map, key, value, .. } => (SET_IF_VERSION, map, key, value.clone()),
        Op::Check { map, key, expected } => match expected {
            Expected::Value(value) => (VALUE_CHECK, map, key, value.clone()),
            Expected::Version(_) => (VERSION_CHECK, map, key, None),
        },
        _ => return None,
    };
    let mut head = Writer::new();
    head.u8(kind);
    head.bytes(map.as_bytes());
    if let Op::Add { amount, .. } = op {
        head.i64(*amount);
    }
    if let Some(version) = op.expected_version() {
        head.bytes(version.as_bytes());
    }
    let expected = Some(head.finish().into());
    Some(Op::CompareAndSet { map: wrapper_of(kind).into(), key: key.clone(), expected, value })
}

/// The inverse of [`wrap`].
pub(super) fn unwrap(op: Op) -> Result<Op, CodecError> {
    let (wrapper, key, head, value) = match op {
        Op::CompareAndSet { map, key, expected: Some(head), value }
            if matches!(&*map, WRAPPED | WRAPPED_CHECK) =>
        {
            (map, key, head, value)
        }
        known => return Ok(known),
    };
    let mut head = Reader::new(&head);
    let (kind, map) = (head.u8()?, head.text("map name", MAX_MAP_NAME)?.into());
    if &*wrapper != wrapper_of(kind) {
        return Err(CodecError::Invalid("operation"));
    }
    let op = match kind {
        ADD if value.is_none() => Op::Add { map, key, amount: head.i64()? },
        SET_IF_VERSION => {
            Op::SetIfVersion { map, key, version: head.text("version", MAX_VERSION)?.into(), value }
        }
        VALUE_CHECK => Op::Check { map, key, expected: Expected::Value(value) },
        VERSION_CHECK if value.is_none() => {
            let expected = Expected::Version(head.text("version", MAX_VERSION)?.into());
            Op::Check { map, key, expected }
        }
        _ => return Err(CodecError::Invalid("operation")),
    };
    head.finish().map(|()| op)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wrapped_check_is_unwrapped() {
        let empty = Expected::Value(Some(Vec::new().into()));
        for expected in [Expected::Value(None), empty, Expected::Version("ab".into())] {
            let check = Op::Check { map: "m".into(), key: vec![1], expected };
            let sent = wrap(&check).expect("it is a later operation");
            assert_eq!(unwrap(sent), Ok(check));
        }
    }
}
