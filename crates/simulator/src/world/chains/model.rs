//! Computes what the chain and the main group must contain. It executes each trx in one step, in the
//! order of the main ledger, and shares no code with the executor.

use std::collections::BTreeMap;

use quorate_crypto::member::MemberPublicKey;
use quorate_ledger::encoding::ids::TrxId;
use quorate_ledger::encoding::proto::{MapWrite, MapWriteOp};
use quorate_ledger::parallel::derive::{MainBlock, MainTrx, Moved};

use super::rules;
use crate::properties::Violation;

/// The rows of the clients' map.
pub(super) type Rows = BTreeMap<Vec<u8>, Vec<u8>>;

#[derive(Default)]
pub(super) struct Model {
    pub main: Rows,
    pub chain: Rows,
    /// The gold in the chain.
    pub balances: BTreeMap<MemberPublicKey, u64>,
    /// Whether each trx has taken effect in the chain; `None` if it has failed in the main group.
    pub results: BTreeMap<TrxId, Option<bool>>,
    /// How many the chain's rule has refused.
    pub breaches: usize,
}

fn part(trx: &MainTrx, of_main: bool) -> &[MapWrite] {
    let part = trx.parts.iter().find(|part| part.title.is_empty() == of_main);
    part.and_then(|part| part.writes.as_ref()).map_or(&[], |writes| &writes.entries)
}

/// Whether all conditions hold. Clients name no key twice in a part.
fn holds(rows: &Rows, writes: &[MapWrite]) -> bool {
    let mut conditions = writes.iter().filter(|write| write.op() == MapWriteOp::CompareAndSet);
    conditions.all(|write| rows.get(&write.key) == write.expected.as_ref())
}

fn apply(rows: &mut Rows, writes: &[MapWrite]) {
    for write in writes {
        match write.op() {
            MapWriteOp::Delete => rows.remove(&write.key),
            _ => rows.insert(write.key.clone(), write.value.clone()),
        };
    }
}

impl Model {
    /// Executes the trxs of the next main block. `atomic` is [`super::MainProtocol::is_atomic`].
    pub fn add(&mut self, block: &MainBlock, atomic: bool) -> Result<(), Violation> {
        let (transfers, others): (Vec<_>, Vec<_>) =
            block.trxs.iter().partition(|trx| trx.moved.as_ref().is_some_and(Moved::crosses));
        for trx in transfers.into_iter().chain(others) {
            let mut ruled = block.terms.iter().flat_map(|terms| &terms.senders);
            let is_ruled = ruled.any(|(id, _)| *id == trx.id);
            let result = trx.done.then(|| self.execute_in_chain(trx, is_ruled));
            if self.results.insert(trx.id, result).is_some() {
                return Err(Violation::new("exactly_once", format!("{} is there twice", trx.id)));
            }
            if result.is_some_and(|done| done || !atomic) {
                if !holds(&self.main, part(trx, true)) {
                    let text = format!("{} is done against its condition in the group", trx.id);
                    return Err(Violation::new("both_or_neither", text));
                }
                apply(&mut self.main, part(trx, true));
            }
        }
        Ok(())
    }

    fn execute_in_chain(&mut self, trx: &MainTrx, is_ruled: bool) -> bool {
        if !holds(&self.chain, part(trx, false)) {
            return false;
        }
        if is_ruled && !rules::accepts(&self.chain, part(trx, false)) {
            self.breaches += 1;
            return false;
        }
        if let Some(Moved { from, to, amount, .. }) = trx.moved {
            if let Some(from) = from {
                let balance = self.balances.entry(from).or_default();
                let Some(rest) = balance.checked_sub(amount) else { return false };
                *balance = rest;
            }
            if let Some(to) = to {
                *self.balances.entry(to).or_default() += amount;
            }
        }
        apply(&mut self.chain, part(trx, false));
        true
    }
}
