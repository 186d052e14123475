//! Reports what each account has used of a block, and which accounts had trxs that did not fit.
//!
//! No block records this and no result depends on it. Producers use it to share blocks among accounts in their proposals,
//! and to tell a wait that a block's limits have caused from one that the leader has caused.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use quorate_consensus::image::Image;
use quorate_ledger::chain::view::View;
use quorate_ledger::encoding::ids::Address;

use super::order::{Accounts, Reservations};
use super::rules::{Admitted, RuleContext};
use super::values::is_metered;

/// What one trx has cost the rule budget of its block.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Cost {
    /// The budget does not apply to it.
    Exempt,
    /// It was executed under the budget.
    Metered {
        /// The units that it has paid from its own budget.
        units: u64,
        /// The units for parsing the rules that it was the first to use.
        parsing_units: u64,
    },
    /// VAL-4: it waits for the next block.
    Postponed,
}

/// One account's part in a block.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Image)]
pub struct Usage {
    /// The units that its trxs have paid from their own budgets.
    pub units: u64,
    /// The units for parsing the rules that its trxs were the first to use.
    pub parsing_units: u64,
    /// The number of its trxs in the block.
    pub trxs: u32,
    /// How many of these are metered (VAL-4), whether or not the group has rules.
    pub metered: u32,
    /// The writes that the block has reserved for the other ones.
    pub exempt_writes: usize,
    /// VAL-4: how many of its proposed trxs the rule budget has postponed.
    pub postponed: u32,
    /// EXE-6, ORD-3: whether the block's other limits had no room for one of its proposed trxs.
    pub is_crowded_out: bool,
}

/// The usage of each account that has a trx in a block, or in its proposals.
pub type Spending = BTreeMap<Address, Usage>;

/// Sums up the trxs that were passed to the execution of a block. `costs` is empty if the group has no rules.
pub(super) fn by_account(
    ground: &RuleContext<'_>,
    view: &View,
    admitted: &[Arc<Admitted>],
    costs: &[Cost],
    crowded_out: &BTreeSet<Address>,
) -> Spending {
    let mut spending = Spending::new();
    let mut accounts = Accounts::new(ground.state);
    let mut reservations = None;
    // In the block that sets the first rule, the costs begin with that trx.
    let before_rules = admitted.len() - costs.len();
    for (index, trx) in admitted.iter().enumerate() {
        let usage = spending.entry(accounts.of(&trx.sender)).or_default();
        match index.checked_sub(before_rules).map(|index| costs[index]) {
            None if is_metered(trx) => {
                usage.trxs += 1;
                usage.metered += 1;
            }
            None | Some(Cost::Exempt) => {
                let reservations =
                    reservations.get_or_insert_with(|| Reservations::new(ground, view));
                usage.trxs += 1;
                usage.exempt_writes += reservations.without_ordered_rows(&trx.payload);
            }
            Some(Cost::Metered { units, parsing_units }) => {
                usage.trxs += 1;
                usage.metered += 1;
                usage.units += units;
                usage.parsing_units += parsing_units;
            }
            Some(Cost::Postponed) => usage.postponed += 1,
        }
    }
    for account in crowded_out {
        spending.entry(*account).or_default().is_crowded_out = true;
    }
    spending
}
