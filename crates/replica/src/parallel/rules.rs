//! Judges the writes to a parallel chain by the rules that its main group has set for them.
//!
//! | line | rule |
//! |---|---|
//! | CHR-1 | A trx whose conditions hold is refused as a whole, with what it moves, unless the rules of its [`Terms`] accept it. They see the chain's maps and no others, and the time of the main block. |
//! | CHR-2 | A chain cannot leave a trx for a later block. So the budget of a trx follows its size, and the main group's limits for a block bound the sum. Beyond it, trxs draw on one reserve of the block, so that a small trx can change a large value. |

use std::collections::BTreeMap;

use quorate_crypto::member::MemberPublicKey;
use quorate_ledger::chain::result::Breach;
use quorate_ledger::chain::trx::Sender;
use quorate_ledger::encoding::ids::TrxId;
use quorate_ledger::parallel::derive::{ChainTrx, Terms};
use quorate_ledger::state::{Key, Maps, SYSTEM, State, StateView, Value, WriteSet};

use crate::executor::values::{Case, Judge, edition};
use crate::limits::{MAX_BLOCK_UNITS, MAX_TRX_UNITS};

/// CHR-2: the units for a trx whose writes to a chain have values of these lengths.
fn budget(lengths: impl IntoIterator<Item = usize>) -> u64 {
    let units = lengths.into_iter().map(|length| 128 + 4 * length as u64);
    MAX_TRX_UNITS.min(4096 + units.sum::<u64>())
}

/// The maps of a chain, and in place of its system maps the [rows](Terms::rows) of its main group.
#[derive(Clone, Copy, Debug)]
pub struct Ruled<'a> {
    /// The chain's state.
    pub chain: &'a dyn Maps,
    /// The rules and the senders.
    pub rows: &'a State,
}

impl Ruled<'_> {
    fn of(&self, map: &str) -> &dyn Maps {
        if map.starts_with(SYSTEM) { self.rows } else { self.chain }
    }
}

impl Maps for Ruled<'_> {
    fn get(&self, map: &str, key: &[u8]) -> Option<Value> {
        self.of(map).get(map, key)
    }

    fn range<'a>(&'a self, map: &str, from: &[u8]) -> Box<dyn Iterator<Item = (Key, Value)> + 'a> {
        self.of(map).range(map, from)
    }
}

/// The rules at work in one block of a chain.
pub(super) struct ChainRules<'a> {
    judge: Judge,
    /// CHR-2: the units that are left of the reserve.
    reserve: u64,
    time_ns: i64,
    trxs: BTreeMap<TrxId, (&'a State, MemberPublicKey)>,
}

impl<'a> ChainRules<'a> {
    pub fn new(terms: &'a [Terms], time_ns: i64) -> Self {
        let trxs = terms.iter().flat_map(|Terms { rows, senders }| {
            senders.iter().map(move |(trx, sender)| (*trx, (rows, *sender)))
        });
        Self { judge: Judge::default(), reserve: MAX_BLOCK_UNITS, time_ns, trxs: trxs.collect() }
    }

    /// CHR-1, for a trx whose net effect is `writes`, which `chain` does not have yet.
    pub fn breach(
        &mut self,
        chain: &dyn Maps,
        trx: &ChainTrx,
        writes: &WriteSet,
    ) -> Option<Breach> {
        let &(rows, sender) = self.trxs.get(&trx.id)?;
        let (ruled, entries) = (Ruled { chain, rows }, &trx.writes.entries);
        let (state, sender) = (&StateView::new(&ruled), &Sender::Key(sender));
        // Also in a private group the members of a chain read all its maps.
        let case = Case {
            edition: edition(rows),
            state,
            private: false,
            time_ns: self.time_ns,
            sender: sender.into(),
        };
        let (own, before) =
            (budget(entries.iter().map(|write| write.value.len())), self.judge.spent());
        let objection = self.judge.objection(&case, writes, MAX_TRX_UNITS.min(own + self.reserve));
        self.reserve =
            self.reserve.saturating_sub((self.judge.spent() - before).saturating_sub(own));
        Some(objection?.breach(entries))
    }
}
