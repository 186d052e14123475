//! Takes trxs that the rules refuse out of the pool. From block format 4 on, a trx that only the
//! state refuses stays, because the next block takes it with the reason (EXE-9).
//!
//! | line | rule |
//! |---|---|
//! | DRP-1 | Every node judges by its own certified state and its own clock. No message says that a trx is refused, so no peer can make a node believe it. |
//! | DRP-2 | After each block, and after each epoch without one, a producer drops the gossiped trxs that the rules refuse. So it neither proposes them nor expects its leader to. |
//! | DRP-3 | A node drops the trxs of its clients in the same way, records the reason, and tells its watchers. While it knows that it lacks blocks it waits, because one of them may have the trx. |
//! | DRP-4 | A gossiped trx that is refused on arrival may be *early*: its sender has a block that this producer lacks. The producer keeps it outside the pool until the sender would repeat it, and judges it again after each block that is not younger than the trx. A sender never stamps a trx earlier than its last block, so a younger block cannot be the one that it relied on. |

use std::collections::BTreeSet;

use quorate_consensus::core::{Core, Time};
use quorate_consensus::image::Image;
use quorate_ledger::govern::maps::USAGE;
use quorate_ledger::ids::TrxId;
use quorate_ledger::keyring::{GENERATIONS, Generation, Generations as _};
use quorate_ledger::mutants::{Mutant, mutated};
use quorate_ledger::proto::{Trx, TrxType};
use quorate_ledger::state::entry::MAPS;
use quorate_ledger::state::{SYSTEM, WriteSet};

use super::ledger::Chain;
use super::{Out, Replica};
use crate::executor::{self, Admitted, CheckedTrx, Payload, Refusal};
use crate::limits::DROP_DELAY_MS;

/// Which trxs a change can have made impossible. Each scope includes those before it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Image)]
pub(super) enum Scope {
    /// Time has passed: expired trxs.
    Time,
    /// Maps of the system have changed: trxs whose payload the rules compare with them.
    System,
    /// Permissions or the key in force have changed: any trx.
    All,
}

impl Scope {
    fn of(writes: &WriteSet) -> Self {
        let system = writes
            .iter()
            .filter(|(map, ..)| map.starts_with(SYSTEM) && ![MAPS, USAGE].contains(map));
        let is_for_all = |map| executor::holds_permissions(map) || map == GENERATIONS;
        let scope = |map| if is_for_all(map) { Self::All } else { Self::System };
        system.map(|(map, ..)| scope(map)).max().unwrap_or(Self::Time)
    }
}

impl<C: Core> Replica<C> {
    /// Applies the rules that compare the payload of a trx with the certified state.
    pub(super) fn admit_payload(
        &self,
        chain: &Chain,
        trx: &CheckedTrx,
        admitted: &Admitted,
    ) -> Result<(), Refusal> {
        executor::admit_format(trx, chain.view().format)?;
        executor::admit_id(
            chain.view().format,
            &admitted.id,
            self.pool.expiry_time(self.now, &self.ledger),
        )?;
        // With the trx's own time all nodes judge alike, and a vote that came too late does not
        // become a call for a new election by waiting.
        let time = match admitted.payload {
            // No block takes a vote or join after the expiry, whenever its trx was made.
            Payload::Govern(_) => {
                self.time(self.now).max(self.pool.expiry_time(self.now, &self.ledger))
            }
            _ => trx.trx.time_stamp.clamp(chain.head.timestamp, self.time(self.now)),
        };
        self.admit_signer(chain, admitted, time)?;
        executor::admit_payload(&Self::ground(&self.config, chain), chain.view(), time, admitted)
    }

    /// Whether the next block could take a trx that has passed TRX-1 and is not in the ledger.
    pub(super) fn judge(&self, chain: &Chain, trx: &CheckedTrx) -> Result<(), Refusal> {
        let ground = Self::ground(&self.config, chain);
        let admitted =
            executor::admit(&ground, trx, self.pool.expiry_time(self.now, &self.ledger))?;
        self.admit_payload(chain, trx, &admitted)
            .or_else(|refusal| refusal.unless_recorded_in(chain.view().format))?;
        // One member signs a result for all owners. If it is wrong, no producer may propose it or wait for it.
        match &admitted.payload {
            Payload::Consensus(bundle) if chain.view().format.has_history() => {
                executor::next_view::<C::Generation>(&ground, chain.view(), bundle, &trx.trx.trx_id)
                    .map(drop)
            }
            _ => Ok(()),
        }
    }

    /// The own or the gossiped trxs of a scope that the rules refuse.
    fn refused_trxs(&self, scope: Scope, own: bool) -> Vec<(TrxId, Refusal)> {
        let Some(chain) = self.ledger.chain() else { return Vec::new() };
        let (ground, time) =
            (Self::ground(&self.config, chain), self.pool.expiry_time(self.now, &self.ledger));
        // Proposals expire, and so does the approval of a change (AUT-2).
        let is_timed = |trx: &CheckedTrx| {
            matches!(trx.kind, TrxType::Govern | TrxType::Consensus)
                && chain.view().format.has_history()
        };
        let refusal = |checked: &CheckedTrx| {
            let trx = &checked.trx;
            // This node signs expired trxs of its own member again.
            if trx.is_expired(time) && !(own && self.can_sign(trx)) {
                return Some(Refusal::Expired);
            }
            // An upgrade ends the ids of version 8. A ledger that was cut back to before it says nothing about batches.
            if chain.view().format.has_history()
                && let Err(refusal) = executor::admit_format(checked, chain.view().format)
            {
                return Some(refusal);
            }
            if scope > Scope::Time
                && chain.keys.in_force() > Generation::SEED
                && let Err(refusal) = checked.open(ground.descriptor, ground.keys)
            {
                let forbidden = executor::permit(&ground, &checked.sender, checked.kind).err();
                return forbidden.or(Some(refusal));
            }
            match checked.kind {
                TrxType::Committee
                | TrxType::Parallel
                | TrxType::Consensus
                | TrxType::Writers
                | TrxType::Govern
                    if scope > Scope::Time || is_timed(checked) =>
                {
                    let admitted = executor::admit(&ground, checked, i64::MIN);
                    admitted
                        .and_then(|admitted| self.admit_payload(chain, checked, &admitted))
                        .or_else(|refusal| refusal.unless_recorded_in(chain.view().format))
                        .err()
                }
                // Only its payload shows whether a reader's write is a barrier.
                TrxType::MapWrite
                    if scope == Scope::All
                        && executor::gate::may_send(
                            &chain.state,
                            &checked.sender,
                            checked.kind,
                        )
                        .is_err() =>
                {
                    self.judge(chain, checked).err().filter(|it| matches!(it, Refusal::Govern(..)))
                }
                kind if scope == Scope::All => {
                    executor::permit(&ground, &checked.sender, kind).err()
                }
                _ => None,
            }
        };
        let expired = |id| executor::admit_id(chain.view().format, id, time).err();
        // KEY-6 has sealed the trxs of this node's member again. Another key is ahead of a ledger that was cut back.
        let stays = |trx: &CheckedTrx, refusal: &Refusal| match refusal {
            Refusal::NoKey(_) => own,
            Refusal::OtherKey(_) => own && self.can_sign(&trx.trx),
            _ => false,
        };
        let refusal = |trx| refusal(trx).filter(|refusal| !stays(trx, refusal));
        self.pool
            .of_kind(own)
            .filter_map(|(id, trx)| Some((*id, expired(id).or_else(|| refusal(trx))?)))
            .collect()
    }

    /// DRP-2: drops gossiped trxs, and notes that own ones are due.
    pub(super) fn sweep(&mut self, scope: Scope) {
        let Some(chain) = self.ledger.chain() else { return };
        self.pool.judge_later(self.now, chain.head.id, scope);
        if mutated(Mutant::ProducerKeepsRefused) {
            return;
        }
        for (id, _) in self.refused_trxs(scope, false) {
            self.pool.drop_gossiped(&id);
        }
    }

    /// DRP-2: an epoch with this time (nanoseconds) has made no block.
    pub(super) fn sweep_after_epoch(&mut self, time_ns: i64) {
        self.pool.note_barren_epoch(self.now, time_ns);
        self.sweep(Scope::Time);
    }

    /// DRP-2, DRP-4: a block with these trxs and writes has become the head.
    pub(super) fn sweep_after_block(&mut self, trxs: &[Trx], writes: &WriteSet) {
        self.sweep(Scope::of(writes));
        let early = self.pool.take_early(self.now);
        if early.is_empty() {
            return;
        }
        // A trx that is sealed again keeps its TimeStamp.
        let has_new_key = writes.iter().any(|(map, ..)| map == GENERATIONS);
        let ordered: BTreeSet<TrxId> = trxs.iter().filter_map(Trx::id).collect();
        for (came, id, trx) in early {
            let may_be_due = has_new_key || trx.trx.time_stamp >= self.ledger.block_time();
            if may_be_due && !ordered.contains(&id) {
                self.offer(came, id, trx);
            }
        }
    }

    /// DRP-4: puts a gossiped trx that is not in the ledger into the pool if the rules allow it.
    /// Without room the producer ignores it, and its sender sends it again.
    pub(super) fn offer(&mut self, came: Time, id: TrxId, trx: CheckedTrx) {
        self.count_later(&trx);
        let (true, Some(chain)) = (self.keeps(&trx), self.ledger.chain()) else { return };
        match self.judge(chain, &trx) {
            Ok(()) => self.pool.keep_gossiped(self.now, trx, chain.accounts()),
            Err(
                Refusal::Forbidden(_)
                | Refusal::Format(_)
                | Refusal::OtherKey(_)
                | Refusal::Unapproved
                | Refusal::Committee(_)
                | Refusal::Parallel(..)
                | Refusal::Govern(..)
                | Refusal::Writers(..),
            ) => {
                self.pool.keep_early(self.now, (came, id, trx));
            }
            Err(_) => {}
        }
    }

    /// DRP-3: drops the own trxs that the rules refuse, unless this node lacks blocks.
    pub(super) fn drop_refused(&mut self, out: &mut Out) {
        let head = self.ledger.head_id();
        let waits = |since: Time| {
            let behind = if self.ordering.is_producer() {
                self.ordering.is_behind(head)
            } else {
                self.sync.is_behind() && self.now < since.after(DROP_DELAY_MS)
            };
            behind || mutated(Mutant::SenderKeepsRefused)
        };
        let Some(scope) = self.pool.take_unjudged(head, waits) else { return };
        for (id, refusal) in self.refused_trxs(scope, true) {
            self.pool.drop_own(self.now, head, id, &refusal, out);
        }
    }
}
