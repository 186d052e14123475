//! [Detached values](quorate_ledger::governance::detached), in consortia that are not private, from revision 1 on.
//!
//! | line | rule |
//! |---|---|
//! | DET-1 | A trx that changes a key to a value which begins like a reference is refused as a whole, unless that is a reference whose writer is the sender's member, and whose readers are members. Both are judged at the block's parent. |
//! | DET-2 | It is also refused if the reference has expired, if its series was erased after its upload, or if it takes the writer above its quota for detached bytes. Otherwise it makes an entry. |
//! | DET-3 | A write of the mark of an erasure erases the series of the sender's member at that key, and those for which all rules of `erase:MAP` and `erase:*` hold, if there is such a rule. It erases at most [`MAX_ERASED_SERIES`]. If it erases none, it is refused, unless the key has the mark already. |
//! | DET-4 | The writer pays for an entry. No account pays for an erasure, so no quota prevents it. |
//! | DET-5 | A member's node confirms all erasures up to a number, which is higher than its last one. |
//! | DET-6 | A trx makes at most [`MAX_DETACHED_WRITES`] writes for all this, and its further items are refused. A write to parallel chains can do none of it. |
//! | DET-10 | From revision 3 on, a confirmation quotes the row of an erasure with its number or a higher one. It counts only if the state has that row, and so never in another history. |

pub(super) mod erasing;

use std::collections::BTreeMap;

use quorate_ledger::chain::map_write::{Version, WriteError};
use quorate_ledger::chain::result::Reason;
use quorate_ledger::chain::trx::Sender;
use quorate_ledger::encoding::ids::{Address, BlockId};
use quorate_ledger::encoding::proto::{MapWrite, MapWriteBatch};
use quorate_ledger::governance;
use quorate_ledger::governance::detached::{
    self, CONFIRMED, ENTRIES, ERASED, ERASURES, Entry, Erasure, Readers, Reference, Series, USAGE,
};
use quorate_ledger::state::{Maps, StateView, sealed};

use self::erasing::ErasedValue;
use super::committee::Position;
use super::rules::{Payload, RuleContext};
use super::values::BlockRules;
use crate::limits::{MAX_DETACHED_WRITES, MAX_ERASED_SERIES};

/// The writes of a reference: its entry, and its writer's usage.
const OF_REFERENCE: usize = 2;
/// Most writes of an erasure: a row and a usage for each series, and the last number.
pub(super) const OF_ERASURE: usize = 2 * MAX_ERASED_SERIES + 1;

/// Most writes that a value can cause beside its own. One that its writer has sealed may be anything.
fn writes_of(write: &MapWrite) -> usize {
    let value = &write.value[..];
    if value == ERASED || (sealed::looks_encrypted(value) && !sealed::is_for_readers(value)) {
        OF_ERASURE
    } else {
        OF_REFERENCE * usize::from(Reference::is_claimed_by(value))
    }
}

/// DET-6: the most writes of this module for a trx.
pub(super) fn writes(payload: &Payload) -> usize {
    let all = match payload {
        Payload::Maps(batch, _) => batch.entries.iter().map(writes_of).sum(),
        Payload::Writes(items) => items.iter().map(|item| writes(&item.payload)).sum(),
        _ => 0,
    };
    all.min(MAX_DETACHED_WRITES)
}

/// DET-6: whether a batch has a reference or the mark of an erasure.
pub(super) fn is_in(state: &StateView<'_>, batch: &MapWriteBatch) -> bool {
    batch.entries.iter().filter(|write| write.has_value() && writes_of(write) > 0).any(|write| {
        let value = state.unsealed(&write.map, &write.key, &write.value);
        *value == *ERASED || Reference::is_claimed_by(&value)
    })
}

/// DET-5.
pub(super) fn confirm(
    state: &mut StateView<'_>,
    sender: &Sender,
    number: u64,
) -> Result<Result<(), WriteError>, Reason> {
    let key = governance::address_of(sender);
    detached::account_of_node(state, &key).ok_or(Reason::WrongRole)?;
    if number <= detached::confirmed(state, &key) || number > detached::erasures(state) {
        return Err(Reason::InvalidAct);
    }
    Ok(state.put(CONFIRMED, key, number.to_be_bytes()))
}

/// What the detached values of one item write, if the item takes effect.
#[derive(Default)]
pub(super) struct Plan {
    entries: Vec<Entry>,
    erasures: Vec<Erasure>,
    value: Option<ErasedValue>,
    usage: BTreeMap<Address, u64>,
}

impl Plan {
    fn usage_of(&mut self, state: &dyn Maps, account: Address) -> &mut u64 {
        self.usage.entry(account).or_insert_with(|| detached::usage(state, &account))
    }

    /// DET-4: writes the rows for which the sender pays.
    pub(super) fn enter(&self, state: &mut StateView<'_>) -> Result<(), WriteError> {
        self.entries
            .iter()
            .map(Entry::encode)
            .try_for_each(|(key, row)| state.put(ENTRIES, key, row))
    }

    /// DET-4: writes the other rows.
    pub(super) fn complete(self, state: &mut StateView<'_>) -> Result<(), WriteError> {
        if let Some(value) = &self.value {
            value.write(state)?;
        }
        for (account, bytes) in self.usage {
            state.put(USAGE, account, bytes.to_be_bytes())?;
        }
        for (key, row) in self.erasures.iter().map(Erasure::encode) {
            state.put(ERASURES, key, row)?;
        }
        let last = self.erasures.last().map(|erasure| erasure.number.to_be_bytes());
        last.map_or(Ok(()), |last| state.put(CONFIRMED, [], last))
    }
}

/// Why an item is refused for its detached values.
pub(super) struct Unfit<'a> {
    pub reason: Reason,
    /// The write that has caused it, unless all have together.
    pub write: Option<&'a MapWrite>,
}

/// An item with writes, at its place in a block.
pub(super) struct Asked<'a> {
    pub state: &'a StateView<'a>,
    pub rules: Option<&'a BlockRules>,
    pub sender: &'a Sender,
    pub place: u32,
}

/// The detached values of a block that is being executed.
pub(super) struct Detaching<'a> {
    parent: &'a dyn Maps,
    block: BlockId,
    time_ns: i64,
    /// Few names recur in a block, and each takes several rows to find.
    accounts: BTreeMap<String, Option<Address>>,
    /// The last sender, with its address and its account.
    sender: Option<(Sender, Address, Address)>,
    /// DET-6: the writes that the present trx has left.
    left: usize,
}

impl<'a> Detaching<'a> {
    /// `None` in a group without detached values.
    pub(super) fn of(ground: &RuleContext<'a>, position: &Position<'_>) -> Option<Self> {
        (!ground.private() && detached::applies(ground.state))
            .then(|| Self::at(ground.state, position.block, position.timestamp))
    }

    /// For the block with this id and time, in a group that has detached values.
    pub(super) fn at(parent: &'a dyn Maps, block: BlockId, time_ns: i64) -> Self {
        Self { parent, block, time_ns, accounts: BTreeMap::new(), sender: None, left: 0 }
    }

    /// Call it before each trx.
    pub(super) const fn begin_trx(&mut self) {
        self.left = MAX_DETACHED_WRITES;
    }

    fn account_named(&mut self, name: &str) -> Option<Address> {
        if let Some(known) = self.accounts.get(name) {
            return *known;
        }
        *self.accounts.entry(name.to_owned()).or_insert(detached::account_named(self.parent, name))
    }

    /// The address of a sender, and its account.
    fn identify(&mut self, sender: &Sender) -> (Address, Address) {
        self.sender.take_if(|(last, ..)| last != sender);
        let (_, address, account) = self.sender.get_or_insert_with(|| {
            let address = governance::address_of(sender);
            (sender.clone(), address, governance::account(self.parent, &address))
        });
        (*address, *account)
    }

    /// Judges the last write of a batch to each key; `None` if none concerns a detached value. The rules for erasures
    /// take their cost out of `units`.
    pub(super) fn plan<'b>(
        &mut self,
        asked: &Asked<'_>,
        batch: &'b MapWriteBatch,
        units: &mut u64,
    ) -> Result<Option<Plan>, Unfit<'b>> {
        if !is_in(asked.state, batch) {
            return Ok(None);
        }
        let last = BTreeMap::from_iter(batch.entries.iter().map(|it| ((&it.map, &it.key), it)));
        let mut plan = Plan::default();
        for write in last.into_values().filter(|write| write.has_value()) {
            let (map, key) = (&write.map[..], &write.key[..]);
            let value = asked.state.unsealed(map, key, &write.value);
            // Writing a key's value again is the way to guard a transaction.
            let is_unchanged = || asked.state.compared(map, key).as_deref() == Some(&*value);
            let unfit = |reason| Unfit { reason, write: Some(write) };
            if *value == *ERASED {
                if !self.erase(asked, map, key, &mut plan, units) && !is_unchanged() {
                    return Err(unfit(Reason::NotAWriter));
                }
            } else if Reference::is_claimed_by(&value) && !is_unchanged() {
                self.add(asked, (map, key), &value, &mut plan).map_err(unfit)?;
            }
        }
        let writes = plan.entries.len()
            + plan.erasures.len()
            + plan.usage.len()
            + usize::from(!plan.erasures.is_empty());
        let too_many = Unfit { reason: Reason::TooManyPendingWrites, write: None };
        self.left = self.left.checked_sub(writes).ok_or(too_many)?;
        Ok(Some(plan))
    }

    /// DET-1, DET-2.
    fn add(
        &mut self,
        &Asked { state, sender, place, .. }: &Asked<'_>,
        (map, key): (&str, &[u8]),
        value: &[u8],
        plan: &mut Plan,
    ) -> Result<(), Reason> {
        let Reference { commitment, size, writer, readers, after, until } =
            Reference::decode(value).ok_or(Reason::InvalidAct)?;
        let (_, account) = self.identify(sender);
        if self.account_named(&writer) != Some(account) {
            return Err(Reason::NotAWriter);
        }
        let names = if let Readers::Named(names) = &readers { &names[..] } else { &[] };
        let readers: Option<Vec<_>> = names.iter().map(|name| self.account_named(name)).collect();
        let mut readers = readers.ok_or(Reason::NoSuchMember)?;
        readers.sort_unstable();
        let series = Series::new(map, key, account);
        let is_due = (series.erased_in(state).0..self.block.0).contains(&after)
            && series.erasure_of(state, &commitment).is_none();
        if !is_due || self.time_ns.div_euclid(1_000_000_000) > until {
            return Err(Reason::Expired);
        }
        let usage = plan.usage_of(state, account);
        *usage += size;
        if *usage > detached::quota(state, &account) && size > 0 {
            return Err(Reason::Quota);
        }
        let total = size + series.last(state).map_or(0, |last| last.total);
        let (version, map, key) = (Version { block: self.block, place }, map.into(), key.into());
        plan.entries.push(Entry { series, version, commitment, size, total, readers, map, key });
        Ok(())
    }
}
