//! Checks histories for linearizability. An operation includes its answer.
//!
//! The answers of a log say in which order its operations have taken effect, so [`check_log`] only compares that order
//! with the clock. A map needs a search: `todc-utils` implements Wing and Gong's, with Lowe's memoisation.
//! [`check_map`] searches key by key, since a map is linearizable if and only if each key is (Herlihy and Wing:
//! locality).

use std::collections::BTreeMap;
use std::fmt::{self, Debug};
use std::hash::Hash;
use std::marker::PhantomData;

use todc_utils::{Action, History, Specification, WGLChecker};

/// One operation of a client.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Call<O> {
    /// When it began. All times come from one clock, and only their order matters.
    pub invoked: u64,
    /// When its answer arrived. With `None` the operation may take effect at any later time, or
    /// never.
    pub returned: Option<u64>,
    /// The request with its answer.
    pub operation: O,
}

/// The sequential specification of a replicated object.
pub trait Model: Specification<Operation: Clone + Debug, State: Clone + Eq + Hash> {
    /// Whether the search may ignore this operation if it has no answer, as it may a read.
    fn is_void(operation: &Self::Operation) -> bool;
}

/// A history that has no linearization.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct NotLinearizable {
    /// Its operations in the order they began, one in each line.
    pub timeline: Vec<String>,
}

impl NotLinearizable {
    fn of<O: Debug>(mut calls: Vec<&Call<O>>) -> Self {
        calls.sort_by_key(|call| call.invoked);
        let line = |call: &Call<O>| {
            let end = call.returned.map_or_else(|| "never".to_owned(), |end| end.to_string());
            format!("{} .. {end}: {:?}", call.invoked, call.operation)
        };
        Self { timeline: calls.into_iter().map(line).collect() }
    }
}

impl fmt::Display for NotLinearizable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "no order of these operations explains their answers:")?;
        self.timeline.iter().try_for_each(|line| write!(f, "\n    {line}"))
    }
}

/// Searches for a linearization. The search is exponential in the number of concurrent operations,
/// so histories must be short.
///
/// # Errors
/// If there is no linearization.
pub fn check<M: Model>(calls: &[Call<M::Operation>]) -> Result<(), NotLinearizable> {
    if explains::<M>(calls) { Ok(()) } else { Err(NotLinearizable::of(calls.iter().collect())) }
}

fn explains<M: Model>(calls: &[Call<M::Operation>]) -> bool {
    let told = calls.iter().filter(|c| c.returned.is_some() || !M::is_void(&c.operation));
    let mut actions = Vec::new();
    for (process, call) in told.enumerate() {
        let operation = call.operation.clone();
        // Calls sort before responses of the same time, so those operations count as concurrent.
        actions.push(((call.invoked, 0, process), Action::Call(operation.clone())));
        let end = call.returned.unwrap_or(u64::MAX);
        actions.push(((end, 1, process), Action::Response(operation)));
    }
    if actions.is_empty() {
        return true;
    }
    actions.sort_by_key(|(moment, _)| *moment);
    let actions = actions.into_iter().map(|((_, _, process), action)| (process, action));
    WGLChecker::<M>::is_linearizable(History::from_actions(actions.collect()))
}

/// An operation on an append-only log.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum LogCall {
    /// An append that got this index.
    Append(usize),
    /// A read that found a log of this length.
    Read(usize),
}

/// Checks the operations on the length of a log. Other checkers verify its contents.
///
/// # Errors
/// An operation whose length the appends do not explain, or two whose order contradicts the clock.
pub fn check_log(calls: &[Call<LogCall>]) -> Result<(), NotLinearizable> {
    let place = |call: &Call<LogCall>| match call.operation {
        LogCall::Read(length) => (length, false),
        LogCall::Append(index) => (index, true),
    };
    let mut order = Vec::from_iter(calls.iter().filter(|it| it.returned.is_some() || place(it).1));
    // Reads of one length may take any order, and that of their beginnings always fits the clock.
    order.sort_by_key(|call| (place(call), call.invoked));
    let Some(mut last_begun) = order.first().copied() else { return Ok(()) };
    let mut length = 0;
    for call in order {
        let (found, appends) = place(call);
        if found != length {
            return Err(NotLinearizable::of(vec![call]));
        }
        if call.returned.is_some_and(|end| end < last_begun.invoked) {
            return Err(NotLinearizable::of(vec![last_begun, call]));
        }
        last_begun = std::cmp::max_by_key(last_begun, call, |it| it.invoked);
        length += usize::from(appends);
    }
    Ok(())
}

/// An operation on one key of a map. The value `None` means that the key is absent.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum RegisterCall<V> {
    /// A read that returned this value.
    Read(Option<V>),
    /// A write of this value, or a deletion.
    Write(Option<V>),
    /// A write of `new` if the key has the value `expected`.
    CompareAndSet {
        /// The value that the key must have.
        expected: Option<V>,
        /// The value to write.
        new: Option<V>,
        /// Whether the comparison succeeded; `None` if the client got no answer.
        done: Option<bool>,
    },
}

/// One key of a map, initially absent.
#[derive(Clone, Copy, Debug)]
pub struct Register<V>(PhantomData<V>);

impl<V: Clone + Eq + Hash + Debug> Specification for Register<V> {
    type State = Option<V>;
    type Operation = RegisterCall<V>;

    fn init() -> Option<V> {
        None
    }

    fn apply(operation: &RegisterCall<V>, value: &Option<V>) -> (bool, Option<V>) {
        match operation {
            RegisterCall::Read(found) => (found == value, value.clone()),
            RegisterCall::Write(new) => (true, new.clone()),
            RegisterCall::CompareAndSet { expected, new, done } => {
                let equal = expected == value;
                let next = if equal { new.clone() } else { value.clone() };
                (done.is_none_or(|done| done == equal), next)
            }
        }
    }
}

impl<V: Clone + Eq + Hash + Debug> Model for Register<V> {
    fn is_void(operation: &RegisterCall<V>) -> bool {
        matches!(operation, RegisterCall::Read(_))
    }
}

/// Searches for a linearization of the operations on each key of a map.
///
/// # Errors
/// The first key that has none, with its operations.
pub fn check_map<K, V>(calls: &[(K, Call<RegisterCall<V>>)]) -> Result<(), (K, NotLinearizable)>
where
    K: Ord + Clone,
    V: Clone + Eq + Hash + Debug,
{
    let mut keys: BTreeMap<&K, Vec<Call<RegisterCall<V>>>> = BTreeMap::new();
    for (key, call) in calls {
        keys.entry(key).or_default().push(call.clone());
    }
    keys.into_iter().try_for_each(|(key, calls)| {
        check::<Register<V>>(&calls).map_err(|error| (key.clone(), error))
    })
}

#[cfg(test)]
mod tests {
    use rand::{RngExt as _, SeedableRng as _};

    use super::RegisterCall::{CompareAndSet, Read, Write};
    use super::*;

    fn call<O>(invoked: u64, returned: u64, operation: O) -> Call<O> {
        Call { invoked, returned: Some(returned), operation }
    }

    fn unanswered<O>(invoked: u64, operation: O) -> Call<O> {
        Call { invoked, returned: None, operation }
    }

    struct LogModel;

    impl Specification for LogModel {
        type State = usize;
        type Operation = LogCall;

        fn init() -> usize {
            0
        }

        fn apply(operation: &LogCall, length: &usize) -> (bool, usize) {
            match operation {
                LogCall::Append(place) => (place == length, length + 1),
                LogCall::Read(found) => (found == length, *length),
            }
        }
    }

    impl Model for LogModel {
        fn is_void(operation: &LogCall) -> bool {
            matches!(operation, LogCall::Read(_))
        }
    }

    #[test]
    fn the_check_of_a_log_agrees_with_the_search() {
        let (mut rng, mut verdicts) = (rand_chacha::ChaCha8Rng::seed_from_u64(1), [0; 2]);
        for _ in 0..5_000 {
            let mut operations = Vec::from_iter((0..3).map(LogCall::Append));
            operations.extend((0..3).map(|_| match rng.random_range(0..5) {
                length if rng.random_bool(0.1) => LogCall::Append(length),
                length => LogCall::Read(length),
            }));
            let calls = Vec::from_iter(operations.into_iter().map(|operation| {
                let invoked = rng.random_range(0..6);
                let returned = rng.random_bool(0.8).then(|| invoked + rng.random_range(0..6));
                Call { invoked, returned, operation }
            }));
            let verdict = explains::<LogModel>(&calls);
            assert_eq!(check_log(&calls).is_ok(), verdict, "{calls:?}");
            verdicts[usize::from(verdict)] += 1;
        }
        assert!(verdicts.iter().all(|count| *count > 200), "{verdicts:?}");
    }

    #[test]
    fn nothing_is_linearizable() {
        assert_eq!(check_log(&[]), Ok(()));
        assert_eq!(check_log(&[unanswered(1, LogCall::Read(7))]), Ok(()));
    }

    #[test]
    fn appends_at_once_may_take_any_order_and_others_may_not() {
        let at_once = [call(1, 9, LogCall::Append(1)), call(2, 8, LogCall::Append(0))];
        assert_eq!(check_log(&at_once), Ok(()));
        let touching = [call(1, 4, LogCall::Append(1)), call(4, 8, LogCall::Append(0))];
        assert_eq!(check_log(&touching), Ok(()), "one ends as the other begins");
        let apart = [call(1, 3, LogCall::Append(1)), call(4, 8, LogCall::Append(0))];
        let error = check_log(&apart).expect_err("the later one went before");
        assert!(error.to_string().contains("4 .. 8: Append(0)"), "{error}");
    }

    #[test]
    fn a_read_after_an_append_must_show_it() {
        let append = call(1, 3, LogCall::Append(0));
        let reads = |at: u64, length| [append.clone(), call(at, at + 1, LogCall::Read(length))];
        assert_eq!(check_log(&reads(4, 1)), Ok(()));
        assert_eq!(check_log(&reads(2, 0)), Ok(()), "at once with it");
        check_log(&reads(4, 0)).expect_err("a stale read");
        check_log(&reads(4, 2)).expect_err("nobody appended a second");
    }

    #[test]
    fn an_append_without_an_answer_may_have_happened_or_not() {
        let lost = unanswered(1, LogCall::Append(0));
        let read = |length| call(5, 6, LogCall::Read(length));
        assert_eq!(check_log(&[lost.clone(), read(0)]), Ok(()));
        assert_eq!(check_log(&[lost.clone(), read(1)]), Ok(()));
        check_log(&[lost, read(1), call(7, 8, LogCall::Read(0))]).expect_err("it went away");
    }

    #[test]
    fn a_register_is_told_from_a_stale_one() {
        let written = [call(1, 2, Write(Some(1))), call(3, 6, Write(Some(2)))];
        let with = |more: &[Call<RegisterCall<u32>>]| [written.as_slice(), more].concat();
        let good = with(&[call(4, 5, Read(Some(2))), call(7, 8, Read(Some(2)))]);
        assert_eq!(check::<Register<u32>>(&good), Ok(()));
        let stale = with(&[call(7, 8, Read(Some(1)))]);
        check::<Register<u32>>(&stale).expect_err("the second write had ended");
        // Each read alone is valid, but the later one returns the older value.
        let back = with(&[call(3, 4, Read(Some(2))), call(5, 6, Read(Some(1)))]);
        let error = check::<Register<u32>>(&back).expect_err("seen and unseen again");
        assert_eq!(error.timeline.len(), 4);
    }

    #[test]
    fn a_compare_and_set_happens_only_to_what_it_expects() {
        let set = |expected, new, done| CompareAndSet { expected, new: Some(new), done };
        let race = |first, second| {
            [call(1, 9, set(None, 1, Some(first))), call(2, 8, set(None, 2, Some(second)))]
        };
        assert_eq!(check::<Register<u32>>(&race(true, false)), Ok(()));
        check::<Register<u32>>(&race(true, true)).expect_err("both won");
        check::<Register<u32>>(&race(false, false)).expect_err("nobody won");
        let lost = [
            unanswered(1, set(None, 1, None)),
            call(2, 3, Read(None)),
            call(4, 5, Read(Some(1))),
            call(6, 7, Write(None)),
            call(8, 9, Read(None)),
        ];
        assert_eq!(check::<Register<u32>>(&lost), Ok(()));
    }

    #[test]
    fn the_keys_of_a_map_are_checked_apart() {
        let mut calls = vec![
            ("a", call(1, 2, Write(Some(1)))),
            ("b", call(3, 4, Write(Some(2)))),
            ("a", call(5, 6, Read(Some(1)))),
            ("b", call(5, 6, Read(Some(2)))),
        ];
        assert_eq!(check_map(&calls), Ok(()));
        calls.push(("b", call(7, 8, Read(None))));
        let (key, _) = check_map(&calls).expect_err("b was forgotten");
        assert_eq!(key, "b");
    }
}
