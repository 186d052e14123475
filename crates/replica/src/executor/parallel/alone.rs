//! Executes a PARALLEL trx as a block of its own, as the leader of a `cft` group does.

use std::cell::RefCell;
use std::mem::take;
use std::rc::Rc;

use quorate_cel::Edition;
use quorate_ledger::chain::map_write::WriteError;
use quorate_ledger::chain::result::TrxResult;
use quorate_ledger::chain::trx::Sender;
use quorate_ledger::encoding::ids::TrxId;
use quorate_ledger::parallel::Item;
use quorate_ledger::state::StateView;

use super::{OpenBlock, execute};
use crate::executor::values::{BlockRules, Judge, Objection};

/// How the group evaluates its rules for this trx.
pub(crate) struct Evaluation<'a> {
    /// It keeps the parsed rules, and counts the units. It must be one that explains.
    pub judge: &'a mut Judge,
    pub edition: Edition,
    pub time_ns: i64,
}

/// Returns the result, and the objection if a rule has refused the group's own part or forbidden it to wait.
///
/// `evaluation` is `None` for the act of a proposal, which writes no values (PAR-11).
pub(crate) fn execute_alone(
    state: &mut StateView<'_>,
    mut block: OpenBlock,
    evaluation: Option<Evaluation<'_>>,
    (trx, sender, item): (&TrxId, &Sender, &Item),
) -> Result<(TrxResult, Option<Objection>), WriteError> {
    let Some(Evaluation { judge, edition, time_ns }) = evaluation else {
        block.is_decree = true;
        return Ok((execute(state, &mut block, trx, sender, item)?, None));
    };
    judge.take_objection();
    let shared = Rc::new(RefCell::new(take(judge)));
    block.rules = BlockRules::at(state, false, time_ns)
        .map(|rules| rules.in_edition(edition).with_judge(&shared));
    let result = execute(state, &mut block, trx, sender, item);
    *judge = shared.take();
    // A commit also evaluates rules, for the pending writes of other trxs.
    let objection = judge.take_objection().filter(|_| matches!(item, Item::Write(_)));
    Ok((result?, objection))
}
