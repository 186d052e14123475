//! Ties the erasures in a group's ledger to the requests that this node has received for them.
//!
//! A response does not show whether a request has erased something: it can precede the decision, be lost, or be a replay.
//! So `erasure.jsonl` gets a request's record only when the ledger shows an erasure of its key, and only once for each
//! erasure and caller. Requests that erase nothing then cannot rotate that file.

use std::collections::{BTreeMap, HashMap};
use std::net::IpAddr;
use std::time::Instant;

use quorate_ledger::encoding::ids::BlockId;
use quorate_ledger::governance;
use quorate_ledger::governance::detached::{Series, erasures};
use quorate_ledger::state::State;

use super::record::{Category, Outcome, Record};
use crate::limits::{
    ERASURE_MEMORY, ERASURE_WAIT, ERASURE_WAIT_BLOCKS, ERASURE_WAIT_DECIDED, MAX_AWAITED_ERASURES,
    MAX_AWAITED_ERASURES_OF_CALLER,
};

/// A map and a key.
pub type Place = (String, Vec<u8>);

/// Each caller has one allowance for keys with detached values and one for others, so a flood of invented keys leaves
/// room for real ones.
#[derive(PartialEq, Eq, Hash)]
struct Allowance {
    caller_id: Option<String>,
    address: Option<IpAddr>,
    has_values: bool,
}

/// The requests of one caller for one key.
struct Requests {
    /// The record of the latest one.
    record: Record,
    /// The number of the group's last erasure that was checked, or that preceded the requests.
    checked: u64,
    /// How many of them no erasure has matched yet.
    open: usize,
    is_undecided: bool,
    since: (Instant, BlockId),
}

impl Requests {
    /// A record for each new erasure of the key.
    fn check(&mut self, (map, key): &Place, state: &State, last: u64) -> Vec<Record> {
        let checked = self.checked;
        if self.open == 0 || last <= checked {
            return Vec::new();
        }
        self.checked = last;
        // Entries come newest first, and all of those behind a checked erasure of their series are known to be erased.
        let entries = Series::all(state, map, key).flat_map(|series| {
            let known = series.erasures(state).find(|erasure| erasure.number <= checked);
            let erased_in = known.map_or(BlockId(0), |erasure| erasure.block);
            series.entries(state).take_while(move |entry| entry.version.block > erased_in)
        });
        let new = entries.filter_map(|entry| entry.erasure(state)).filter(|it| it.number > checked);
        let new = BTreeMap::from_iter(new.map(|erasure| (erasure.number, erasure)));
        self.open = self.open.saturating_sub(new.len());
        self.is_undecided &= self.open > 0;
        if !new.is_empty() {
            self.since.0 = Instant::now();
        }
        let records = new.into_values().map(|erasure| {
            let mut record = Record { category: Category::Erasure, ..self.record.clone() };
            record.object.details.extend([
                ("erased_by".to_owned(), governance::name_of(state, &erasure.eraser).into()),
                ("erased_in_block".to_owned(), erasure.block.0.into()),
                ("confirmed".to_owned(), (self.record.result == Outcome::Success).into()),
            ]);
            record
        });
        records.collect()
    }

    fn has_expired(&self, head: BlockId) -> bool {
        let (age, blocks) = (self.since.0.elapsed(), head.0.saturating_sub(self.since.1.0));
        if self.open == 0 {
            age > ERASURE_MEMORY
        } else if self.is_undecided {
            age > ERASURE_WAIT && blocks > ERASURE_WAIT_BLOCKS
        } else {
            age > ERASURE_WAIT_DECIDED
        }
    }
}

/// The requests that may still take effect in one group.
#[derive(Default)]
pub struct AwaitedErasures {
    requests: HashMap<Allowance, HashMap<Place, Requests>>,
    count: usize,
    /// Whether a task calls [`Self::check`] regularly.
    pub is_followed: bool,
}

impl AwaitedErasures {
    /// Adds a request that arrived after the group's erasure number `after`. Returns the records that are already due.
    pub fn add(
        &mut self,
        place: Place,
        after: u64,
        mut record: Record,
        (head, state): (BlockId, &State),
    ) -> Vec<Record> {
        record.shorten();
        let has_values = Series::all(state, &place.0, &place.1).next().is_some();
        let caller_id = record.actor.caller_id.clone();
        let address = record.actor.address.filter(|_| caller_id.is_none());
        let own = self.requests.entry(Allowance { caller_id, address, has_values }).or_default();
        let (is_undecided, since) = (record.result != Outcome::Success, (Instant::now(), head));
        let mut new = Requests { record, checked: after, open: 1, is_undecided, since };
        if let Some(old) = own.remove(&place) {
            self.count -= 1;
            new.checked = if old.open > 0 { old.checked } else { old.checked.max(after) };
            new.open += old.open;
            new.is_undecided |= old.is_undecided;
        }
        let due = new.check(&place, state, erasures(state));
        let share = if has_values { 1 } else { 8 };
        if own.len() < MAX_AWAITED_ERASURES_OF_CALLER / share
            && self.count < MAX_AWAITED_ERASURES / share
        {
            own.insert(place, new);
            self.count += 1;
        }
        due
    }

    /// Returns the records that are due, and forgets the requests that have expired.
    pub fn check(&mut self, (head, state): (BlockId, &State)) -> Vec<Record> {
        let (last, mut due) = (erasures(state), Vec::new());
        self.requests.retain(|_, own| {
            own.retain(|place, requests| {
                due.extend(requests.check(place, state, last));
                !requests.has_expired(head)
            });
            !own.is_empty()
        });
        self.count = self.requests.values().map(HashMap::len).sum();
        due
    }

    /// Whether no request is left.
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.count == 0
    }
}
