//! Decides when a new generation of the group's key comes into force.
//!
//! | line | rule |
//! |---|---|
//! | GEN-1 | The newest generation is in force from the first block after its making in whose view all producers are members, and enough of them hold it ([`quorate_ledger::governance::keys::awaited`]). Any other view might order nothing with it. |
//! | GEN-2 | The block before that one notes it. So the state at a block's parent names the key of its trxs, its secret and its values. |
//! | GEN-3 | A member holds the newest generation if it has approved or accepted its proposal (KEY-5), or has said so since (KEY-8). |

use std::collections::BTreeSet;

use quorate_crypto::member::MemberPublicKey;
use quorate_ledger::chain::map_write::WriteError;
use quorate_ledger::chain::result::Reason;
use quorate_ledger::chain::view::View;
use quorate_ledger::encoding::ids::Address;
use quorate_ledger::encoding::proto::ChangeConsensusResultBundle;
use quorate_ledger::governance::keys::{self, HOLDERS};
use quorate_ledger::governance::maps::{GENERATIONS, GROUP};
use quorate_ledger::governance::{self, Act, Record, Verdict};
use quorate_ledger::mutants::{Mutant, mutated};
use quorate_ledger::state::StateView;

use super::committee::Position;

/// Most writes of [`close`].
pub(super) const WRITES: usize = 1;

/// Completes a block after all its trxs. `change` is the result that ends the view in it, and `elected` the view that
/// the committee has chosen instead.
pub(super) fn close(
    state: &mut StateView<'_>,
    position: &Position<'_>,
    change: Option<&ChangeConsensusResultBundle>,
    elected: Option<&View>,
) -> Result<(), WriteError> {
    let newest = keys::waiting_generation(state);
    let Some(newest) = newest.filter(|_| !mutated(Mutant::GovernOldKeyStays)) else {
        return Ok(());
    };
    let producers: Vec<MemberPublicKey> = match change.and_then(|change| change.req.as_ref()) {
        Some(req) => req.producer_pubkey_list.iter().filter_map(|key| key.parse().ok()).collect(),
        None => elected.unwrap_or(position.view).producers.iter().map(|it| it.member).collect(),
    };
    if !keys::awaited(state, &producers).is_empty() {
        return Ok(());
    }
    state.put(GENERATIONS, newest.to_be_bytes(), position.block.next().0.to_be_bytes())
}

/// GEN-3: the first holders of the generation that a proposal makes, if it makes one.
pub(super) fn first_holders(record: &Record) -> Option<BTreeSet<Address>> {
    let key = record.proposal.acts.iter().find_map(|act| match act {
        Act::NewKey { key, .. } => Some(key),
        _ => None,
    })?;
    let votes = record.votes.iter();
    let votes = votes.filter(|vote| matches!(vote.verdict, Verdict::Approve | Verdict::Accept));
    let has_wrap = |address: &Address| key.wraps.iter().any(|(to, _)| to == address);
    Some(votes.map(|vote| vote.key.address()).filter(has_wrap).collect())
}

/// GEN-3: the holders after a member has said that it is one. It can do so also when the generation is in force, so that
/// no producer's trx is dropped because another's was first.
pub(super) fn holders_with(
    state: &StateView<'_>,
    member: Address,
    generation: u32,
) -> Result<BTreeSet<Address>, Reason> {
    if governance::standing(state, &member).is_none() {
        return Err(Reason::NotAMember);
    }
    if generation == 0 || generation != governance::newest_generation(state) {
        return Err(Reason::WrongKey);
    }
    let mut holders = keys::holders(state);
    if holders.insert(member) { Ok(holders) } else { Err(Reason::AlreadyVoted) }
}

pub(super) fn set_holders(
    state: &mut StateView<'_>,
    holders: BTreeSet<Address>,
) -> Result<(), WriteError> {
    state.put(GROUP, HOLDERS, holders.into_iter().flatten().collect::<Vec<u8>>())
}
