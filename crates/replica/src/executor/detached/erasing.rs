//! Decides what an erasure ends: a write of the mark (DET-3), or from revision 2 on an [`Erase`] request.
//!
//! | line | rule |
//! |---|---|
//! | DET-7 | A request erases the series that a write of the mark would, and writes nothing to the key. Lists, writers and rules judge it as that write. But a member that is a reader can send it too, for its own series. |
//! | DET-8 | A request with a version erases only that entry, and those of its series with the same commitment. The series takes no further entry with that commitment. |
//! | DET-9 | No block takes a request that names no entry. A request for what is erased already succeeds, and writes nothing. |

use quorate_cel::Write;
use quorate_ledger::chain::map_write::{Version, WriteError};
use quorate_ledger::chain::result::{Reason, TrxResult};
use quorate_ledger::chain::trx::Sender;
use quorate_ledger::encoding::proto::{MapWriteBatch, TrxType};
use quorate_ledger::governance;
use quorate_ledger::governance::detached::{
    self, ERASED, Entry, Erase, Erasure, Readers, Reference, Series,
};
use quorate_ledger::mutants::{Mutant, mutated};
use quorate_ledger::state::{Maps, StateView, WriteSet};

use super::{Asked, Detaching, Plan};
use crate::executor::access::{self, Target};
use crate::executor::gate;
use crate::executor::rules::Refusal;
use crate::executor::values::BlockRules;
use crate::limits::{MAX_ERASED_SERIES, MAX_REFUNDED_ENTRIES, MAX_TRX_UNITS};

/// DET-7, DET-9: checks a request as far as that needs no rules for values. Only a block has a budget for those.
pub(in crate::executor) fn admit(
    state: &dyn Maps,
    sender: &Sender,
    Erase { map, key, version }: &Erase,
) -> Result<(), Refusal> {
    if !governance::revision(state).erases_by_request() {
        let text = "this erasure needs revision 2: `quorate group upgrade` raises the revision";
        return Err(Refusal::Govern(Reason::OldFormat, text.to_owned()));
    }
    let names_an_entry = match version {
        Some(version) => Entry::find(state, map, key, *version).is_some(),
        None => Series::all(state, map, key).next().is_some(),
    };
    if !names_an_entry {
        let text = "the key has no such detached value";
        return Err(Refusal::Govern(Reason::InvalidAct, text.to_owned()));
    }
    access::is_listed_for(state, sender, [Target { ledger: "", map, key }]).map_err(|denial| {
        Refusal::Govern(Reason::NotAWriter, denial.refusal("the owners", sender).to_string())
    })
}

/// DET-3: the series that a sender's write of the mark would erase in a block with this time. The view must
/// [open](StateView::opening) values, because rules can read them.
#[must_use]
pub fn erased_by_mark(
    state: &StateView<'_>,
    time_ns: i64,
    sender: &Sender,
    map: &str,
    key: &[u8],
) -> Vec<Series> {
    let rules = BlockRules::at(state, false, time_ns);
    let asked = Asked { state, rules: rules.as_ref(), sender, place: 0 };
    let own = Series::new(map, key, governance::account(state, &governance::address_of(sender)));
    let mut units = MAX_TRX_UNITS;
    erasable(&asked, own, map, key, &mut units).iter().map(|last| last.series).collect()
}

/// DET-3: the last entry of each series that the sender erases.
fn erasable(asked: &Asked<'_>, own: Series, map: &str, key: &[u8], units: &mut u64) -> Vec<Entry> {
    let others = Series::all(asked.state, map, key).filter(|series| *series != own);
    let others = others.filter_map(|series| series.last(asked.state));
    let others = others.filter(|entry| is_permitted(asked, entry, units));
    own.last(asked.state).into_iter().chain(others).take(MAX_ERASED_SERIES).collect()
}

/// DET-3: whether the rules let the sender erase the series that ends with this entry, which they see as `old`.
fn is_permitted(
    &Asked { state, rules, sender, .. }: &Asked<'_>,
    last: &Entry,
    units: &mut u64,
) -> bool {
    let Some(rules) = rules.filter(|_| *units > 0) else { return false };
    let name = |account| governance::name_of(state, account).unwrap_or_default();
    let mut names = Vec::from_iter(last.readers.iter().map(name));
    names.sort_unstable();
    let readers = if names.is_empty() { Readers::All } else { Readers::Named(names) };
    let (commitment, size, writer) = (last.commitment, last.size, name(&last.series.writer));
    let old = Reference { commitment, size, writer, readers, after: 0, until: 0 }.encode();
    let write =
        Write { map: &last.map, key: &last.key, old: Some(old.as_bytes()), new: Some(ERASED) };
    rules.permits_erasure(state, sender, write, units)
}

/// DET-7: what the rules of the map say to the write of the mark.
fn verdict(asked: &Asked<'_>, request: &Erase, units: u64) -> Result<TrxResult, WriteError> {
    let Some(rules) = asked.rules else { return Ok(TrxResult::Done) };
    let batch = MapWriteBatch { entries: vec![request.as_mark()] };
    let mut writes = WriteSet::new();
    writes.put(&request.map, &request.key, ERASED)?;
    Ok(rules.result(asked.state, asked.sender, (&batch, &writes), units))
}

/// DET-8: the bytes that a writer gets back for an entry, and for the recent ones with the same commitment.
fn refund(state: &dyn Maps, named: &Entry) -> u64 {
    let erased_in = named.series.erased_in(state);
    let recent = named.series.entries(state).take(MAX_REFUNDED_ENTRIES);
    let same = recent
        .take_while(|entry| entry.version.block > erased_in)
        .filter(|entry| entry.commitment == named.commitment && entry.version != named.version);
    named.size + same.map(|entry| entry.size).sum::<u64>()
}

impl Detaching<'_> {
    /// Judges a request that [`admit`] has passed. Returns its result, and what it writes if it succeeds.
    pub(in crate::executor) fn plan_request(
        &mut self,
        asked: &Asked<'_>,
        request: &Erase,
        mut units: u64,
    ) -> Result<(TrxResult, Option<Plan>), WriteError> {
        let Erase { map, key, version } = request;
        let state = asked.state;
        // A rule for `erase:MAP` gives its right only to members that could write the mark.
        let may_write = gate::may_send(state, asked.sender, TrxType::MapWrite).is_ok();
        let eraser = Asked { rules: asked.rules.filter(|_| may_write), ..*asked };
        let mut plan = Plan::default();
        let succeeds = match version.filter(|_| !mutated(Mutant::ErasureIgnoresVersion)) {
            Some(version) => self.erase_version(&eraser, request, version, &mut plan, &mut units),
            None => {
                self.erase(&eraser, map, key, &mut plan, &mut units)
                    || Series::all(state, map, key).all(|series| series.last(state).is_none())
            }
        };
        if !succeeds {
            return Ok((TrxResult::Refused { reason: Reason::NotAWriter }, None));
        }
        let result = verdict(asked, request, units)?;
        Ok((result, (result == TrxResult::Done).then_some(plan)))
    }

    /// DET-3. Returns whether it erases a series.
    pub(super) fn erase(
        &mut self,
        asked: &Asked<'_>,
        map: &str,
        key: &[u8],
        plan: &mut Plan,
        units: &mut u64,
    ) -> bool {
        let (_, account) = self.identify(asked.sender);
        let erased = erasable(asked, Series::new(map, key, account), map, key, units);
        for Entry { series, total, .. } in &erased {
            *plan.usage_of(asked.state, series.writer) -= total - series.refunded(asked.state);
            let erasure = self.next_erasure(asked, *series, plan);
            plan.erasures.push(erasure);
        }
        !erased.is_empty()
    }

    /// DET-8. Returns whether the version is erased afterwards.
    fn erase_version(
        &mut self,
        asked: &Asked<'_>,
        Erase { map, key, .. }: &Erase,
        version: Version,
        plan: &mut Plan,
        units: &mut u64,
    ) -> bool {
        let state = asked.state;
        let Some(entry) = Entry::find(state, map, key, version) else { return false };
        if entry.is_erased(state) {
            return true;
        }
        let (_, account) = self.identify(asked.sender);
        let may_erase = entry.series.writer == account
            || entry.series.last(state).is_some_and(|last| is_permitted(asked, &last, units));
        if may_erase {
            plan.value =
                Some(ErasedValue { erasure: self.next_erasure(asked, entry.series, plan), entry });
        }
        may_erase
    }

    fn next_erasure(&mut self, asked: &Asked<'_>, series: Series, plan: &Plan) -> Erasure {
        let (eraser, _) = self.identify(asked.sender);
        let number = detached::erasures(asked.state) + 1 + plan.erasures.len() as u64;
        Erasure { series, block: self.block, number, eraser, time: self.time_ns }
    }
}

/// DET-8: the erasure of one value.
pub(super) struct ErasedValue {
    erasure: Erasure,
    /// The entry that the request names.
    entry: Entry,
}

impl ErasedValue {
    /// Writes the erasure, and gives the writer its bytes back.
    pub(super) fn write(&self, state: &mut StateView<'_>) -> Result<(), WriteError> {
        let series = self.entry.series;
        let bytes = refund(state, &self.entry);
        let usage = detached::usage(state, &series.writer) - bytes;
        state.put(detached::USAGE, series.writer, usage.to_be_bytes())?;
        let (key, row) = series.encode_refund(state, bytes);
        state.put(detached::REFUNDS, key, row)?;
        let (key, row) = self.erasure.encode_for(&self.entry.commitment);
        state.put(detached::ERASED_VALUES, key, row)?;
        state.put(detached::CONFIRMED, [], self.erasure.number.to_be_bytes())
    }
}
