//! Shares the rule budget of blocks, and their room for writes, among accounts.
//!
//! A block executes its accounts in the order of a draw. Once the budget is spent, it postpones all later *metered*
//! trxs, which are those that VAL-4 applies to. So one account with a backlog of expensive writes would shut every
//! other one out of half of the blocks. What a trx costs is known only after its execution, so a producer lets an
//! account spend first, and leaves it out of its next proposals until the others have had their turn.
//!
//! The room of a block depends on the draw too (ORD-3), because one trx can reserve all of it for the rows of ordered
//! indexes. An account is *crowded out* of a block that has no room for one of its proposed trxs. Its later trxs then
//! wait as well, including the *exempt* ones, which are those that are not metered.
//!
//! | line | rule |
//! |---|---|
//! | RAT-1 | Each block gives each account a *ration* of [`RATION_UNITS`]. What an account spends beyond that is its *debt*, up to [`MAX_PAUSE_BLOCKS`] rations. Later rations repay it. If a block postpones a trx of another account, the account that has spent the most, parsing included, owes at least one ration. An account is *heavy* for [`HEAVY_BLOCKS`] blocks after it has incurred a debt. |
//! | RAT-2 | An account that owes a whole ration is *paused*: a producer proposes none of its metered trxs. An early proposal (OVL-2) also has none of a heavy account whose metered trxs are under way, because their cost is not known yet. |
//! | RAT-3 | If that leaves nothing to propose, the producer proposes the oldest trx alone, though not early. If the last [`HEAVY_BLOCKS`] blocks have had only heavy accounts, it proposes all trxs. So a bulk load in an otherwise idle group gets the whole budget. The oldest trx can be a batch, and RAT-1 caps the debt for it. |
//! | RAT-4 | A block *shuts an account out* if it executes none of its metered trxs, and postpones one or crowds the account out. The account *starves* if the last [`STARVED_BLOCKS`] blocks have executed none either. A leader then makes no early proposal. An even epoch is the *turn* of the account that has starved longest: a producer proposes no other account's metered trxs. If the account was crowded out, the only exempt trxs in its turn are posts and consensus results. So one of them is executed whatever the draw is. |
//! | RAT-5 | An account is *blocked* if one of the last [`HEAVY_BLOCKS`] blocks has crowded it out, and [`EXEMPT_OVERTAKEN_BLOCKS`] blocks have overtaken one of its exempt trxs. In one odd epoch out of [`EXEMPT_EPOCH_PERIOD`] epochs, a producer proposes no metered trxs of blocked accounts, or none at all if one of their exempt trxs needs room. That proposal is never early. |
//!
//! An account is a member together with all its applications, and a batch spends what its items spend. So more keys
//! gain nothing. Batches gain only under RAT-3, in blocks for which no other trx waits.
//!
//! Every producer executes the blocks, and so keeps the same record. A follower uses it for JDG-11 to JDG-13. The
//! record is only in memory: after a restart, one block with a debt restores it.

use std::collections::{BTreeMap, BTreeSet};

use quorate_consensus::footprint::Footprint;
use quorate_consensus::image::Image;
use quorate_ledger::chain::trx::TrxType;
use quorate_ledger::encoding::ids::{Address, Epoch, TrxId};
use quorate_ledger::mutants::{Mutant, mutated};

use super::{Patience, Pool};
use crate::executor::order::Accounts;
use crate::executor::spending::{Spending, Usage};
use crate::executor::{CheckedTrx, RuleContext, values};
use crate::limits::{
    BACKLOG_WRITES, EXCUSED_BLOCKS, EXEMPT_EPOCH_PERIOD, EXEMPT_OVERTAKEN_BLOCKS, HEAVY_BLOCKS,
    MAX_PAUSE_BLOCKS, MAX_RATIONED_ACCOUNTS, OVERTAKEN_BLOCKS, RATION_UNITS, STARVED_BLOCKS,
};

/// The record of one account. Blocks have the numbers of [`Rations::blocks`].
#[derive(Clone, Copy, Debug, Default, Image)]
struct Ration {
    debt: u64,
    /// The first block after which the account is no longer heavy, unless it is paused.
    heavy_until: u64,
    /// JDG-11: the first block whose omissions count against the leader again.
    excused_until: u64,
    /// The last block that has executed a metered trx of the account, or the one before this record began.
    served_at: u64,
    /// RAT-4: the last block since then that has shut it out.
    shut_out_at: Option<u64>,
    /// RAT-5: the first block after which it no longer counts as crowded out.
    crowded_until: u64,
}

impl Ration {
    const fn is_paused(&self) -> bool {
        self.debt >= RATION_UNITS
    }

    const fn is_heavy(&self, block: u64) -> bool {
        self.is_paused() || block < self.heavy_until
    }

    const fn is_starving(&self, block: u64) -> bool {
        self.shut_out_at.is_some() && block >= self.served_at + STARVED_BLOCKS
    }

    const fn is_crowded_out(&self, block: u64) -> bool {
        block < self.crowded_until
    }

    fn is_needed(&self, block: u64) -> bool {
        self.is_heavy(block)
            || self.is_crowded_out(block)
            || block < self.excused_until
            || self.shut_out_at.is_some_and(|at| block < at + HEAVY_BLOCKS)
    }

    /// RAT-1, JDG-11: takes the account's part in a block. It `is_to_blame` if it has spent the most while others had to wait.
    fn note_block(&mut self, block: u64, usage: Usage, is_to_blame: bool) {
        let was_paused = self.is_paused();
        let least = if is_to_blame { RATION_UNITS } else { 0 };
        let debt = (self.debt + usage.units).saturating_sub(RATION_UNITS);
        self.debt = debt.clamp(least, MAX_PAUSE_BLOCKS * RATION_UNITS);
        if is_to_blame || usage.units > RATION_UNITS {
            self.heavy_until = block + HEAVY_BLOCKS;
        }
        if usage.is_crowded_out {
            self.crowded_until = block + HEAVY_BLOCKS;
        }
        if usage.metered > 0 {
            self.served_at = block;
            self.shut_out_at = None;
        } else if usage.postponed > 0
            || (usage.is_crowded_out && !mutated(Mutant::CrowdedOutNeverStarves))
        {
            self.shut_out_at = Some(block);
        }
        // A post is no excuse for a waiting write: a leader that chooses its draw could let only the posts through.
        let has_had_its_share = usage.metered > 0
            && (usage.postponed > 0 || usage.is_crowded_out || self.is_heavy(block));
        if was_paused || has_had_its_share {
            self.excused_until = block + EXCUSED_BLOCKS;
        }
    }
}

/// A waiting trx, as these rules see it.
#[derive(Clone, Copy, Debug)]
struct Waiting {
    id: TrxId,
    account: Address,
    is_metered: bool,
    /// Whether it can take room for writes from another account. A post needs none, and a result enters first (ORD-3).
    competes_for_writes: bool,
    /// RAT-5: whether [`EXEMPT_OVERTAKEN_BLOCKS`] blocks have taken later trxs.
    is_overtaken: bool,
    /// Whether the leader's last proposal has it, and that block is not certified yet.
    is_under_way: bool,
}

/// The records of the accounts that recent blocks have charged a debt, or have had no room for.
#[derive(Clone, Debug, Default, Image)]
pub struct Rations {
    /// How many blocks this record has seen.
    blocks: u64,
    accounts: BTreeMap<Address, Ration>,
    /// RAT-3: the last block for which an account that is not heavy had a trx.
    light_at: u64,
    /// JDG-11: whether a paused account has spent more than its ration in the last block.
    is_pause_ignored: bool,
    /// JDG-12: whether the last block has executed a metered trx of a starving account while room was scarce.
    has_served_starving: bool,
}

impl Rations {
    /// RAT-1: takes a certified block.
    fn note_block(&mut self, spending: &Spending) {
        self.has_served_starving = self.is_room_scarce()
            && spending
                .iter()
                .any(|(account, usage)| usage.metered > 0 && self.is_starving(account));
        self.blocks += 1;
        let block = self.blocks;
        let to_blame = to_blame(spending);
        let overspends = |usage: &Usage| usage.units > RATION_UNITS;
        self.is_pause_ignored =
            spending.iter().any(|(account, usage)| overspends(usage) && self.is_paused(account));
        for (account, usage) in spending {
            let needs_record = overspends(usage)
                || usage.postponed > 0
                || usage.is_crowded_out
                || to_blame == Some(*account);
            // A block has few debtors, and their records matter most.
            let limit =
                if overspends(usage) { MAX_RATIONED_ACCOUNTS } else { MAX_RATIONED_ACCOUNTS / 2 };
            if needs_record && self.accounts.len() < limit {
                let fresh = Ration { served_at: block - 1, ..Ration::default() };
                self.accounts.entry(*account).or_insert(fresh);
            }
        }
        self.accounts.retain(|account, ration| {
            let usage = spending.get(account).copied().unwrap_or_default();
            ration.note_block(block, usage, to_blame == Some(*account));
            ration.is_needed(block)
        });
        if spending.keys().any(|account| !self.is_heavy(account)) {
            self.light_at = block;
        }
    }

    fn is_paused(&self, account: &Address) -> bool {
        self.accounts.get(account).is_some_and(Ration::is_paused)
    }

    fn is_starving(&self, account: &Address) -> bool {
        self.accounts.get(account).is_some_and(|ration| ration.is_starving(self.blocks))
    }

    fn is_crowded_out(&self, account: &Address) -> bool {
        self.accounts.get(account).is_some_and(|ration| ration.is_crowded_out(self.blocks))
    }

    /// JDG-2: whether a recent block has crowded an account out, so that RAT-4 and RAT-5 may hold back any trx.
    #[must_use]
    pub fn is_room_scarce(&self) -> bool {
        self.accounts.values().any(|ration| ration.is_crowded_out(self.blocks))
    }

    /// RAT-1: whether an account has incurred a debt recently.
    #[must_use]
    pub fn is_heavy(&self, account: &Address) -> bool {
        self.accounts.get(account).is_some_and(|ration| ration.is_heavy(self.blocks))
    }

    /// Whether RAT-2 to RAT-4 may keep any trx out of the next proposal.
    fn are_in_force(&self) -> bool {
        self.accounts.values().any(|it| it.is_heavy(self.blocks) || it.is_starving(self.blocks))
    }

    /// RAT-3: whether recent blocks have had a trx of an account that is not heavy.
    const fn has_light_account(&self) -> bool {
        self.blocks < self.light_at + HEAVY_BLOCKS
    }

    /// Whether these rules may keep the trxs of heavy accounts out of a proposal that has no others.
    #[must_use]
    pub fn holds_for_others(&self) -> bool {
        self.has_light_account() && (self.are_in_force() || self.is_room_scarce())
    }

    /// JDG-11: whether the metered trxs of an account that the last block has left out say nothing about the leader.
    #[must_use]
    pub fn excuses(&self, account: &Address) -> bool {
        self.accounts.get(account).is_some_and(|ration| self.blocks < ration.excused_until)
            && !mutated(Mutant::PostponedTrxsCount)
    }

    /// RAT-4: whether the last block has shut an account out.
    #[must_use]
    pub fn has_shut_out(&self, account: &Address) -> bool {
        self.accounts.get(account).is_some_and(|ration| ration.shut_out_at == Some(self.blocks))
    }

    /// JDG-11: whether the wait of an account's metered trxs is no part of the leader's share of the last block.
    fn explains_wait(&self, account: &Address) -> bool {
        if self.is_pause_ignored && !mutated(Mutant::IgnoredPauseExcused) {
            self.is_heavy(account) && self.excuses(account)
        } else {
            self.excuses(account) || self.has_shut_out(account)
        }
    }

    /// RAT-2 to RAT-5: the trxs that stay out of the proposal for an epoch. `waiting` is in the order of arrival.
    fn held_back(&self, waiting: &[Waiting], epoch: Epoch) -> BTreeSet<TrxId> {
        let is_early = waiting.iter().any(|trx| trx.is_under_way);
        let open = || waiting.iter().filter(|trx| !trx.is_under_way);
        let metered = || open().filter(|trx| trx.is_metered);
        match self.starving(waiting) {
            Some(_) if is_early => return open().map(|trx| trx.id).collect(),
            Some(account) if epoch.0.is_multiple_of(2) => {
                let needs_room = self.is_crowded_out(&account);
                let is_rival = |trx: &&Waiting| {
                    if trx.is_metered {
                        trx.account != account
                    } else {
                        needs_room && trx.competes_for_writes
                    }
                };
                return open().filter(is_rival).map(|trx| trx.id).collect();
            }
            _ => {}
        }
        let blocked = self.blocked(waiting, epoch);
        if is_early && !blocked.is_empty() {
            return open().map(|trx| trx.id).collect();
        }
        let mut exempt = open().filter(|trx| !trx.is_metered);
        if exempt.any(|trx| trx.competes_for_writes && blocked.contains(&trx.account)) {
            return metered().map(|trx| trx.id).collect();
        }

        let under_way = waiting.iter().filter(|trx| trx.is_under_way && trx.is_metered);
        let unsettled: BTreeSet<Address> =
            under_way.map(|trx| trx.account).filter(|account| self.is_heavy(account)).collect();
        let must_wait = |account: &Address| {
            self.is_paused(account) || unsettled.contains(account) || blocked.contains(account)
        };
        let held: Vec<TrxId> =
            metered().filter(|trx| must_wait(&trx.account)).map(|trx| trx.id).collect();
        if held.len() < open().count() {
            return held.into_iter().collect();
        }
        if !self.has_light_account() {
            return BTreeSet::new();
        }
        held.into_iter().skip(usize::from(!is_early)).collect()
    }

    /// RAT-5: whether an epoch may be for the exempt trxs of blocked accounts.
    fn may_unblock(&self, epoch: Epoch) -> bool {
        epoch.0 % EXEMPT_EPOCH_PERIOD == 1
            && self.is_room_scarce()
            && !mutated(Mutant::ExemptTrxsWaitForWrites)
    }

    /// RAT-5: the blocked accounts, if the epoch is for their exempt trxs.
    fn blocked(&self, waiting: &[Waiting], epoch: Epoch) -> BTreeSet<Address> {
        if !self.may_unblock(epoch) || !waiting.iter().any(|trx| trx.is_metered) {
            return BTreeSet::new();
        }
        let overtaken = waiting.iter().filter(|trx| !trx.is_metered && trx.is_overtaken);
        overtaken.map(|trx| trx.account).filter(|account| self.is_crowded_out(account)).collect()
    }

    /// RAT-4: the account that has starved longest, among those with a waiting metered trx.
    fn starving(&self, waiting: &[Waiting]) -> Option<Address> {
        let metered = waiting.iter().filter(|trx| trx.is_metered);
        let records = metered.filter_map(|trx| self.accounts.get_key_value(&trx.account));
        let starving = records.filter(|(_, ration)| ration.is_starving(self.blocks));
        starving.min_by_key(|(_, ration)| ration.served_at).map(|(account, _)| *account)
    }

    pub(super) fn footprint(&self, into: &mut Footprint) {
        if !self.accounts.is_empty() {
            into.add("rationed_accounts", self.accounts.len(), MAX_RATIONED_ACCOUNTS);
        }
    }
}

/// RAT-1: the account that has spent the most, if the block has postponed a trx of another one.
fn to_blame(spending: &Spending) -> Option<Address> {
    let (most, _) = spending.iter().max_by_key(|(_, usage)| usage.units + usage.parsing_units)?;
    let has_victim = spending.iter().any(|(account, usage)| account != most && usage.postponed > 0);
    has_victim.then_some(*most)
}

impl Pool {
    /// What the accounts have spent of the last blocks.
    #[must_use]
    pub const fn rations(&self) -> &Rations {
        &self.rations
    }

    /// RAT-1, JDG-11 to JDG-13: takes the spending of a certified block. Call it before [`Self::note_block`].
    pub fn note_spending(&mut self, ground: &RuleContext<'_>, spending: &Spending) {
        self.rations.note_block(spending);
        let mut excused = BTreeSet::new();
        if self.rations.accounts.keys().any(|account| self.rations.excuses(account)) {
            let mut accounts = Accounts::new(ground.state);
            let trxs = self.oldest().filter(|trx| self.rations.excuses(&accounts.of(&trx.sender)));
            excused.extend(trxs.filter(|trx| self.is_rationed(ground, trx)).map(|trx| trx.id));
        }
        self.fairness.excuse_rationed(excused);
        if let Some(followed) = self.followed() {
            self.fairness.patience = self.patience_for(ground, &followed, self.fairness.patience);
        }
        let has_backlog =
            |usage: &Usage| usage.is_crowded_out && usage.exempt_writes >= BACKLOG_WRITES;
        if spending.values().any(has_backlog) {
            let followed = self.overtaken().filter(|trx| !self.is_reserved(&trx.id));
            let followed = followed.map(|trx| Accounts::new(ground.state).of(&trx.sender));
            if followed.and_then(|account| spending.get(&account)).is_some_and(has_backlog) {
                self.fairness.restart();
            }
        }
    }

    /// JDG-12: the patience for a waiting trx after the last block, given the one before that block.
    #[must_use]
    pub fn patience_for(
        &self,
        ground: &RuleContext<'_>,
        id: &TrxId,
        mut patience: Patience,
    ) -> Patience {
        if self.rations.has_served_starving {
            patience.await_turn();
        }
        // A follower watches one trx at a time, so patience for a write would also hide a vote behind it.
        let is_justified = patience != Patience::default()
            && self.get(id).is_some_and(|trx| self.is_rationed(ground, trx))
            && !self.has_overtaken_exempt(ground, OVERTAKEN_BLOCKS);
        if is_justified { patience } else { Patience::default() }
    }

    /// Whether so many blocks have overtaken an exempt trx.
    fn has_overtaken_exempt(&self, ground: &RuleContext<'_>, blocks: u32) -> bool {
        let mut overtaken = self.order.range(..self.fairness.overtaken_below(blocks));
        overtaken.any(|(_, id)| !self.is_rationed(ground, &self.entries[id].trx))
    }

    /// JDG-11: whether the wait of a trx is no part of the leader's share of the last block.
    #[must_use]
    pub fn explains_wait(
        &self,
        ground: &RuleContext<'_>,
        trx: &CheckedTrx,
        accounts: &mut Accounts<'_>,
    ) -> bool {
        self.rations.explains_wait(&accounts.of(&trx.sender)) && self.is_rationed(ground, trx)
    }

    /// Whether a pause applies to a trx. Leaders and followers must agree on this: if a follower excused any other
    /// trx, a leader could censor it for as long as its account is heavy.
    fn is_rationed(&self, ground: &RuleContext<'_>, trx: &CheckedTrx) -> bool {
        // Reusing the last block's answer avoids decoding a whole backlog again for each block and proposal.
        !self.is_reserved(&trx.id)
            && (self.fairness.is_rationed(&trx.id)
                || trx
                    .open(ground.descriptor, ground.keys)
                    .is_ok_and(|admitted| values::is_metered(&admitted)))
    }

    /// RAT-2 to RAT-5: the trxs that stay out of the proposal for an epoch. `time_ns` is the time of the last block.
    #[must_use]
    pub fn held_back(
        &self,
        ground: &RuleContext<'_>,
        time_ns: i64,
        epoch: Epoch,
        under_way: &BTreeSet<TrxId>,
    ) -> BTreeSet<TrxId> {
        let may_hold = self.rations.are_in_force()
            || (self.rations.may_unblock(epoch)
                && self.has_overtaken_exempt(ground, EXEMPT_OVERTAKEN_BLOCKS));
        if !may_hold || mutated(Mutant::RationsIgnored) {
            return BTreeSet::new();
        }
        let overtaken_below = self.fairness.overtaken_below(EXEMPT_OVERTAKEN_BLOCKS);
        let mut accounts = Accounts::new(ground.state);
        let describe = |trx: &CheckedTrx| Waiting {
            id: trx.id,
            account: accounts.of(&trx.sender),
            is_metered: self.is_rationed(ground, trx),
            competes_for_writes: !matches!(trx.kind, TrxType::Post | TrxType::Consensus),
            is_overtaken: self.entries[&trx.id].place < overtaken_below,
            is_under_way: under_way.contains(&trx.id),
        };
        let waiting: Vec<Waiting> = self.unexpired(time_ns).map(describe).collect();
        self.rations.held_back(&waiting, epoch)
    }
}

#[cfg(test)]
mod tests;
