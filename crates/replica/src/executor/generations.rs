//! Decides when a new generation of the group's key comes into force.
//!
//! | line | rule |
//! |---|---|
//! | GEN-1 | The newest generation is in force from the first block after its making whose view has no removed producer. Such a producer has no wrap, and its view may order nothing without it. |
//! | GEN-2 | The block before that one notes it. So the state at a block's parent names the key of its trxs, its secret and its values. |

use quorate_crypto::member::MemberPublicKey;
use quorate_ledger::govern;
use quorate_ledger::keyring::GENERATIONS;
use quorate_ledger::mutants::{Mutant, mutated};
use quorate_ledger::proto::ChangeConsensusResultBundle;
use quorate_ledger::state::{StateView, WriteError};
use quorate_ledger::view::View;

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
    let newest = govern::newest_generation(state);
    if newest <= govern::generation(state) || mutated(Mutant::GovernOldKeyStays) {
        return Ok(());
    }
    let producers: Vec<MemberPublicKey> = match change.and_then(|change| change.req.as_ref()) {
        Some(req) => req.producer_pubkey_list.iter().filter_map(|key| key.parse().ok()).collect(),
        None => elected.unwrap_or(position.view).producers.iter().map(|it| it.member).collect(),
    };
    if producers.iter().any(|producer| govern::is_removed(state, &producer.address())) {
        return Ok(());
    }
    state.put(GENERATIONS, newest.to_be_bytes(), position.block.next().0.to_be_bytes())
}
