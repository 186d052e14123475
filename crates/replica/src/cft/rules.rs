//! The rules for values in a `cft` group. The leader applies them, and followers trust its entries.
//!
//! | line | rule |
//! |---|---|
//! | RUL-1 | The leader judges what a request writes to the group's own maps, by the rules and values at the end of its log. A refused request appends nothing. |
//! | RUL-2 | `sender` is the signer of a trx to a chain. For any other request it is what the stamp states: the caller and the node that was asked. |
//! | RUL-3 | `time` is the leader's, but never earlier than that of a judged transaction before it. |
//! | RUL-4 | Each request has a budget of its own. It is that of a trx, and more for more writes, up to that of a block. |

use quorate_cel::Edition;
use quorate_consensus::core::Time;
use quorate_ledger::chain::result::{Breach, BreachCause};
use quorate_ledger::chain::trx::MAX_MAP_WRITES;
use quorate_ledger::encoding::proto::MapWrite;
use quorate_ledger::governance::{self, Coverage};
use quorate_ledger::service::ccf::maps::{SINGLE, is_reserved};
use quorate_ledger::state::{Maps, SYSTEM, State, StateView, WriteSet};

use super::api::{Caller, NodeId};
use super::execute::{ReadState, set};
use super::parallel::{self, Named};
use super::signed::nanoseconds;
use crate::executor::values::{self, Asker, Case, Judge, Objection};
use crate::kv::{BrokenRule, Code, Error};
use crate::limits::{MAX_BLOCK_UNITS, MAX_TRX_UNITS};

/// The rules, under the name that the ledger has for their map.
const RULES: &str = "public:quorate.rules";
/// One row: the time of the last judged transaction, in milliseconds (8). Streams leave out maps with this prefix.
const CLOCK: &str = "public:ccf.internal.quorate_time";

/// RUL-4.
fn budget(keys: usize) -> u64 {
    (keys as u64 * (MAX_TRX_UNITS / MAX_MAP_WRITES as u64)).clamp(MAX_TRX_UNITS, MAX_BLOCK_UNITS)
}

/// RUL-2: a caller that has signed nothing.
#[derive(Clone, Debug)]
pub struct Stated {
    name: String,
    node: String,
}

impl Stated {
    /// The caller of this node.
    #[must_use]
    pub fn new(node: &NodeId, caller: &Caller) -> Self {
        Self { name: caller.text().unwrap_or_default(), node: hex::encode(node.0) }
    }

    /// How the rules see it.
    #[must_use]
    pub fn asker(&self) -> Asker<'_> {
        Asker::Stated(quorate_cel::Sender {
            key: "",
            name: &self.name,
            role: "",
            member: &self.node,
        })
    }
}

/// A state of the group under the names by which a [`Judge`] reads it.
#[must_use]
pub fn named(state: &State) -> impl Maps + '_ {
    Named(ReadState::Committed(state))
}

/// The language of the rules for the group's own maps. `state` has the names of a group with blocks.
#[must_use]
pub fn edition(state: &dyn Maps) -> Edition {
    values::cft_edition_of(governance::revision(state))
}

/// RUL-3: the `time` of the next write after this state, by a clock that shows `now`. It is in nanoseconds.
#[must_use]
pub fn time_ns(state: &State, now: Time) -> i64 {
    nanoseconds(time(ReadState::Committed(state), now))
}

fn clock(state: ReadState<'_>) -> Time {
    let row = state.get(CLOCK, &SINGLE).and_then(|row| row.first_chunk().copied());
    Time(row.map_or(0, u64::from_be_bytes))
}

fn time(state: ReadState<'_>, now: Time) -> Time {
    let of_chains = u64::try_from(parallel::last_time(state)).unwrap_or_default();
    now.max(clock(state)).max(Time(of_chains.div_ceil(1_000_000)))
}

/// The rules at the end of the log.
pub(super) struct InForce<'a> {
    state: ReadState<'a>,
    /// RUL-3.
    pub time: Time,
}

impl<'a> InForce<'a> {
    /// `None` if the group has no rules.
    pub fn at(state: ReadState<'a>, now: Time) -> Option<Self> {
        let has_rules = state.range(RULES, &[]).next().is_some();
        has_rules.then(|| Self { state, time: time(state, now) })
    }

    /// RUL-1: judges the writes of a transaction, and adds its time to them.
    pub fn apply(
        &self,
        judge: &mut Judge,
        sender: Asker<'_>,
        writes: &mut WriteSet,
    ) -> Result<(), Error> {
        let mut own = WriteSet::new();
        for (map, key, value) in writes.iter().filter(|(map, ..)| !is_reserved(map)) {
            self.check_name(map, key)?;
            set(&mut own, (map, key), value)?;
        }
        if own.is_empty() {
            return Ok(());
        }
        let named = Named(self.state);
        let (state, time_ns) = (&StateView::new(&named), nanoseconds(self.time));
        let case = Case { edition: edition(&named), state, private: false, time_ns, sender };
        if let Some(objection) = judge.objection(&case, &own, budget(own.len())) {
            return Err(refusal_of(&objection));
        }
        if self.time > clock(self.state) {
            set(writes, (CLOCK, &SINGLE), Some(&self.time.0.to_be_bytes().into()))?;
        }
        Ok(())
    }

    /// A request may write to a map whose name is the system's in other groups, and which no rule can read. That must
    /// be no way around the rule for all maps.
    fn check_name(&self, map: &str, key: &[u8]) -> Result<(), Error> {
        if map.starts_with(SYSTEM) && self.state.get(RULES, &Coverage::all().row()).is_some() {
            let breach = Breach { write: 0, cause: BreachCause::Error, scope: Breach::ALL_MAPS };
            let why = format!("because no rule reads a map whose name begins with {SYSTEM}");
            return Err(refusal((map, key), breach, Some(why)));
        }
        Ok(())
    }
}

/// The error for a request to which a rule objects.
pub(super) fn refusal_of(objection: &Objection) -> Error {
    refusal(objection.write(), objection.breach(&[]), objection.part())
}

fn refusal((map, key): (&str, &[u8]), breach: Breach, part: Option<String>) -> Error {
    let write = [MapWrite { map: map.to_owned(), key: key.to_vec(), ..MapWrite::default() }];
    let message = breach.words(&write) + &part.map(|part| format!(" {part}")).unwrap_or_default();
    let [MapWrite { map, key, .. }] = write;
    let broken = Some(Box::new(BrokenRule { map, key, breach }));
    Error { broken, ..Error::new(Code::RefusedByRule, message) }
}
