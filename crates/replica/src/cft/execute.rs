//! Executes the operations of a request. Writes see the state after the last appended transaction,
//! reads the committed state.

use quorate_ledger::ccf::maps::is_reserved;
pub use quorate_ledger::cft::request::version_of;
use quorate_ledger::number;
use quorate_ledger::result::Reason;
use quorate_ledger::state::{Key, MAX_KEY, MAX_MAP_NAME, MAX_VALUE, State, Value, WriteSet};
use quorate_ledger::trx::MAX_TRX;

use super::kv::{Store, merge};
use super::limits::{MAX_IDEMPOTENCY_KEY, MAX_OPS, MAX_RANGE, MAX_REQUEST, MAX_RESULTS};
use crate::kv::{Code, Error, Op, OpResult};
use crate::limits::MAX_VERSION;

/// The state that operations read.
#[derive(Clone, Copy, Debug)]
pub enum ReadState<'a> {
    /// The state after the last appended transaction.
    Head(&'a Store),
    /// The same, with the writes that the next transaction has so far.
    Ahead(&'a Store, &'a WriteSet),
    /// The committed state.
    Committed(&'a State),
    /// The state that was committed and durable before the present turn, whose writes to the disk
    /// may still fail.
    Settled(&'a Store),
}

impl<'a> ReadState<'a> {
    /// The value of a key.
    pub fn get(self, map: &str, key: &[u8]) -> Option<Value> {
        match self {
            Self::Head(store) => store.head(map, key),
            Self::Ahead(store, writes) => current(Self::Head(store), writes, map, key),
            Self::Committed(state) => state.get(map, key),
            Self::Settled(store) => store.settled(map, key),
        }
    }

    /// The entries of a map from key `from` on.
    pub fn range(self, map: &str, from: &[u8]) -> Box<dyn Iterator<Item = (Key, Value)> + 'a> {
        match self {
            Self::Head(store) => Box::new(store.head_from(map, from)),
            Self::Ahead(store, writes) => {
                let own = writes.rows(map).map(|(key, value)| (&**key, value));
                let own = Vec::from_iter(own.filter(|(key, _)| *key >= from));
                Box::new(merge(store.head_from(map, from), own.into_iter()))
            }
            Self::Committed(state) => Box::new(state.iter_from(map, from)),
            Self::Settled(store) => Box::new(store.settled_from(map, from)),
        }
    }
}

fn invalid(message: impl Into<String>) -> Error {
    Error::new(Code::InvalidInput, message)
}

/// As [`check_ops`], and that each version has the form of this kind of group.
pub fn check(ops: &[Op], reads_only: bool, idempotency: Option<&[u8]>) -> Result<(), Error> {
    check_ops(ops, reads_only, idempotency)?;
    if ops.iter().any(|op| matches!(op, Op::SetIfVersion { version, .. } if !is_version(version))) {
        return Err(invalid(
            "a version in a cft group has 64 hexadecimal digits: send the one that a read has answered",
        ));
    }
    Ok(())
}

/// Checks the sizes and names of a request to a group of any kind.
///
/// # Errors
/// [`Code::InvalidInput`], [`Code::RequestBodyTooLarge`].
pub fn check_ops(ops: &[Op], reads_only: bool, idempotency: Option<&[u8]>) -> Result<(), Error> {
    let too_large = |what: String| Err(Error::new(Code::RequestBodyTooLarge, what));
    if ops.is_empty() {
        return Err(invalid("a request needs an operation"));
    }
    if ops.len() > MAX_OPS {
        return too_large(format!("{} operations are more than {MAX_OPS}", ops.len()));
    }
    if idempotency.is_some_and(|key| key.is_empty() || key.len() > MAX_IDEMPOTENCY_KEY) {
        return Err(invalid(format!("an idempotency key has 1 to {MAX_IDEMPOTENCY_KEY} bytes")));
    }
    let mut bytes = 0;
    for op in ops {
        let (map, key, values) = match op {
            Op::Signed(_) if reads_only => return Err(invalid("a read cannot write")),
            Op::Signed(_) if ops.len() > 1 => {
                return Err(invalid("a signed trx is a request of its own"));
            }
            Op::Signed(trx) if trx.len() > MAX_TRX => {
                return too_large(format!("a trx has at most {MAX_TRX} bytes"));
            }
            Op::Signed(_) => continue,
            Op::Get { map, key } | Op::Delete { map, key } | Op::Add { map, key, .. } => {
                (map, key, [None, None])
            }
            Op::SetIfVersion { version, .. } if version.len() > MAX_VERSION => {
                return Err(invalid(format!("a version has at most {MAX_VERSION} characters")));
            }
            Op::SetIfVersion { map, key, value, .. } => (map, key, [value.as_deref(), None]),
            Op::Range { map, from, to, .. } => (map, from, [to.as_deref(), None]),
            Op::Put { map, key, value } => (map, key, [Some(&**value), None]),
            Op::CompareAndSet { map, key, expected, value } => {
                (map, key, [expected.as_deref(), value.as_deref()])
            }
        };
        let writes = !matches!(op, Op::Get { .. } | Op::Range { .. });
        if writes && reads_only {
            return Err(invalid("a read cannot write"));
        }
        if writes && is_reserved(map) {
            return Err(invalid(format!("the map {map} is written by the service itself")));
        }
        if map.is_empty() || map.len() > MAX_MAP_NAME {
            return Err(invalid(format!("the name of a map has 1 to {MAX_MAP_NAME} bytes")));
        }
        if key.len() > MAX_KEY {
            return too_large(format!("a key has at most {MAX_KEY} bytes"));
        }
        if values.iter().flatten().any(|value| value.len() > MAX_VALUE) {
            return too_large(format!("a value has at most {MAX_VALUE} bytes"));
        }
        bytes += map.len() + key.len();
        bytes += values.iter().flatten().map(|value| value.len()).sum::<usize>();
        if bytes > MAX_REQUEST {
            return too_large(format!("a request has at most {MAX_REQUEST} bytes"));
        }
    }
    Ok(())
}

/// The result of executing a request.
#[derive(Debug, Default)]
pub struct ExecutionResult {
    /// What the request writes.
    pub writes: WriteSet,
    /// The results of its operations, in order.
    pub results: Vec<OpResult>,
}

/// Executes operations in order. Later ones see the writes of earlier ones.
///
/// # Errors
/// [`Code::PreconditionFailed`] if a comparison fails, [`Code::RequestBodyTooLarge`] if the results
/// are too large. Nothing is written then.
pub fn execute(view: ReadState<'_>, ops: &[Op]) -> Result<ExecutionResult, Error> {
    let mut out =
        ExecutionResult { writes: WriteSet::new(), results: Vec::with_capacity(ops.len()) };
    let (mut rows, mut bytes) = (MAX_RANGE, MAX_RESULTS);
    for (at, op) in ops.iter().enumerate() {
        let result = match op {
            Op::Get { map, key } => {
                let value = current(view, &out.writes, map, key);
                bytes =
                    value.as_ref().map_or(Some(bytes), |v| bytes.checked_sub(v.len())).ok_or_else(
                        || Error::new(Code::RequestBodyTooLarge, "the results are too large"),
                    )?;
                OpResult::Value(value)
            }
            Op::Range { map, from, to, limit } => {
                let limit = rows.min(*limit as usize);
                let (found, more) =
                    range(view, &out.writes, (map, from, to.as_deref()), limit, &mut bytes);
                rows -= found.len();
                OpResult::Range(found, more)
            }
            Op::Put { map, key, value } => set(&mut out.writes, (map, key), Some(value))?,
            Op::Delete { map, key } => set(&mut out.writes, (map, key), None)?,
            Op::CompareAndSet { map, key, expected, value } => {
                require(at, current(view, &out.writes, map, key) == *expected)?;
                set(&mut out.writes, (map, key), value.as_ref())?
            }
            Op::Add { map, key, amount } => {
                let value = current(view, &out.writes, map, key);
                let sum = number::sum(value.as_deref(), *amount).ok_or_else(|| {
                    Error::new(Code::NotANumber, format!("operation {at}: {}", Reason::NotANumber))
                })?;
                out.writes.put(map, key.as_slice(), number::value(sum)).map_err(too_large)?;
                OpResult::Sum(sum)
            }
            Op::SetIfVersion { map, key, version, value } => {
                let found = current(view, &out.writes, map, key);
                require(at, found.is_some_and(|found| version_of(&found) == **version))?;
                set(&mut out.writes, (map, key), value.as_ref())?
            }
            Op::Signed(_) => unreachable!("the member executes it itself"),
        };
        out.results.push(result);
    }
    Ok(out)
}

/// Executes reading operations on any state, within the limits of a request.
///
/// # Errors
/// [`Code::InvalidInput`], [`Code::RequestBodyTooLarge`].
pub fn read_state(state: &State, ops: &[Op]) -> Result<Vec<OpResult>, Error> {
    check(ops, true, None)?;
    Ok(execute(ReadState::Committed(state), ops)?.results)
}

fn is_version(text: &str) -> bool {
    text.len() == 64 && text.bytes().all(|digit| matches!(digit, b'0'..=b'9' | b'a'..=b'f'))
}

fn require(at: usize, holds: bool) -> Result<(), Error> {
    let message = || format!("the comparison of operation {at} failed");
    if holds { Ok(()) } else { Err(Error::new(Code::PreconditionFailed, message())) }
}

/// Puts a value, or removes the key.
pub(super) fn set(
    writes: &mut WriteSet,
    (map, key): (&str, &[u8]),
    value: Option<&Value>,
) -> Result<OpResult, Error> {
    let written = match value {
        Some(value) => writes.put(map, key, value.clone()),
        None => writes.delete(map, key),
    };
    written.map(|()| OpResult::Done).map_err(too_large)
}

fn too_large(error: quorate_ledger::state::WriteError) -> Error {
    Error::new(Code::RequestBodyTooLarge, error.to_string())
}

fn current<'a>(view: ReadState<'a>, writes: &'a WriteSet, map: &str, key: &[u8]) -> Option<Value> {
    match writes.get(map, key) {
        Some(written) => written.cloned(),
        None => view.get(map, key),
    }
}

fn range<'a>(
    view: ReadState<'a>,
    writes: &'a WriteSet,
    (map, from, to): (&'a str, &'a [u8], Option<&'a [u8]>),
    limit: usize,
    bytes: &mut usize,
) -> (Vec<(Vec<u8>, Value)>, bool) {
    let own = writes.iter().filter(|(at, key, _)| *at == map && *key >= from);
    let own = own.map(|(_, key, value)| (key, value));
    let rows = merge(view.range(map, from), own);
    let mut found = Vec::new();
    for (key, value) in rows.take_while(|(key, _)| to.is_none_or(|to| key[..] < *to)) {
        let room = bytes.checked_sub(key.len() + value.len());
        let Some(room) = room.filter(|_| found.len() < limit) else {
            return (found, true);
        };
        *bytes = room;
        found.push((key.to_vec(), value.clone()));
    }
    (found, false)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn put(key: &str, value: &str) -> Op {
        Op::Put { map: "m".into(), key: key.into(), value: value.as_bytes().into() }
    }

    fn cas(key: &str, expected: Option<&str>, value: Option<&str>) -> Op {
        let bytes = |text: &str| Value::from(text.as_bytes());
        Op::CompareAndSet {
            map: "m".into(),
            key: key.into(),
            expected: expected.map(bytes),
            value: value.map(bytes),
        }
    }

    fn all(limit: u32) -> Op {
        Op::Range { map: "m".into(), from: vec![], to: None, limit }
    }

    #[test]
    fn later_operations_see_what_earlier_ones_wrote() {
        let mut store = Store::default();
        let before =
            execute(ReadState::Head(&store), &[put("a", "1"), put("c", "1")]).expect("fits");
        store.append(1, before.writes);
        let ops =
            [put("b", "2"), cas("c", Some("1"), None), cas("b", Some("2"), Some("3")), all(9)];
        let done = execute(ReadState::Head(&store), &ops).expect("compares");
        let value = |text: &str| Value::from(text.as_bytes());
        let rows = vec![(b"a".to_vec(), value("1")), (b"b".to_vec(), value("3"))];
        assert_eq!(done.results.last(), Some(&OpResult::Range(rows.clone(), false)));
        let ops = [put("b", "3"), all(1)];
        let done = execute(ReadState::Head(&store), &ops).expect("fits");
        assert_eq!(done.results[1], OpResult::Range(rows[..1].to_vec(), true));
    }

    #[test]
    fn a_failed_comparison_writes_nothing() {
        let store = Store::default();
        let failed = execute(ReadState::Head(&store), &[put("a", "1"), cas("a", None, Some("2"))]);
        assert_eq!(failed.expect_err("it is there").code, Code::PreconditionFailed);
    }

    #[test]
    fn requests_beyond_the_limits_are_refused() {
        let code = |ops: &[Op], reads| check(ops, reads, None).expect_err("refused").code;
        assert_eq!(code(&[], false), Code::InvalidInput);
        assert_eq!(code(&[put("a", "1")], true), Code::InvalidInput);
        let op = Op::Delete { map: "public:ccf.gov.nodes.info".into(), key: vec![1] };
        assert_eq!(code(&[op], false), Code::InvalidInput);
        let op = Op::Get { map: "m".into(), key: vec![0; MAX_KEY + 1] };
        assert_eq!(code(&[op], false), Code::RequestBodyTooLarge);
        assert_eq!(code(&vec![put("a", "1"); MAX_OPS + 1], false), Code::RequestBodyTooLarge);
        let large = "x".repeat(MAX_VALUE);
        assert_eq!(code(&vec![put("a", &large); 3], false), Code::RequestBodyTooLarge);
        assert!(check(&[put("a", "1")], false, Some(b"")).is_err());
        assert!(check(&[put("a", "1")], false, Some(b"k")).is_ok());
    }
}
