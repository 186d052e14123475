//! Moves the waiting trxs of this node's member to the key in force (KEY-6).

use quorate_consensus::core::Env;
use quorate_consensus::trace::Trace;
use quorate_ledger::chain::generation::{Generation, Generations as _};
use quorate_ledger::chain::trx::{encrypt_payload, shared_signature};
use quorate_ledger::encoding::proto::Trx;
use quorate_ledger::mutants::{Mutant, mutated};

use super::{Mempool, Scope};
use crate::blocks::parts::Out;
use crate::blocks::parts::local::Local;
use crate::blocks::pool::SendRoute;
use crate::executor::{CheckedTrx, Refusal};

/// An own trx with its data under the key in force; a single one has no valid signature. `None` unless it is under an earlier
/// key. A pool keeps the copy with the later TimeStamp, and one nanosecond keeps the order of the sender's trxs.
fn resealed(local: &Local, env: &mut Env, old: &CheckedTrx) -> Option<Trx> {
    let keys = &local.chain()?.keys;
    let is_stale = keys.in_force() > Generation::SEED
        && matches!(old.open(&local.config.descriptor, keys), Err(Refusal::OtherKey(_)))
        && local.can_sign(&old.trx);
    if let Some(mut batch) = is_stale.then(|| old.trx.batch()).flatten() {
        // A ledger that was cut back has an earlier key in force, which a removed member may have.
        if batch.head.generation > keys.in_force() {
            return None;
        }
        batch.head.time = batch.head.time.saturating_add(1);
        batch.head.tag.0[0] ^= u8::from(mutated(Mutant::BatchResealedAnew));
        return batch.reseal(&local.config.member, keys, &mut env.rng).ok();
    }
    let (_, payload) = is_stale.then(|| keys.open_any(&old.trx.data))??;
    let data = encrypt_payload(keys.key_in_force()?, &mut env.rng, &payload);
    Some(Trx { data, time_stamp: old.trx.time_stamp.saturating_add(1), ..old.trx.clone() })
}

/// The trx itself, or a copy under the key in force if it is this member's and under an earlier one.
pub(crate) fn under_key_in_force(local: &Local, env: &mut Env, trx: CheckedTrx) -> CheckedTrx {
    let Some(mut copy) = resealed(local, env, &trx) else { return trx };
    sign_alone(local, &mut copy);
    CheckedTrx::assume(copy)
}

fn sign_alone(local: &Local, resealed: &mut Trx) {
    if !resealed.is_envelope() {
        shared_signature::sign(&local.config.member, std::slice::from_mut(resealed));
    }
}

impl Mempool {
    /// Seals and signs again what waits. The ledger takes an id once, so no trx takes effect twice.
    pub(crate) fn reseal(&mut self, local: &Local, env: &mut Env, out: &mut Out) {
        let stale = self.waiting().filter_map(|(trx, _)| resealed(local, env, trx));
        // A full pool would take seconds with a signature for each trx. Some readers check only single ones.
        let (mut shared, mut single): (Vec<Trx>, Vec<Trx>) = stale.partition(Trx::shares_signature);
        shared_signature::sign(&local.config.member, &mut shared);
        single.iter_mut().for_each(|alone| sign_alone(local, alone));
        let count = shared.len() + single.len();
        for trx in single.into_iter().chain(shared).map(CheckedTrx::assume) {
            self.renew(env.now, trx.id, trx, SendRoute::Gossip, out);
        }
        if count > 0 {
            out.trace(Trace::said("KEY-6", format!("seals {count} waiting trxs again")));
        }
        self.judge_later(local.now, local.head_id(), Scope::All);
    }
}
