//! Takes trxs that the rules refuse out of the pool.
//!
//! | line | rule |
//! |---|---|
//! | DRP-1 | Every node judges by its own certified state and its own clock. No message says that a trx is refused, so no peer can make a node believe it. |
//! | DRP-2 | After each block, and after each epoch without one, a producer drops the gossiped trxs that the rules refuse. So it neither proposes them nor expects its leader to. |
//! | DRP-3 | A node drops the trxs of its clients in the same way, records the reason, and tells its watchers. While it knows that it lacks blocks it waits, because one of them may have the trx. |
//! | DRP-4 | A gossiped trx that is refused on arrival may be *early*: its sender has a block that this producer lacks. The producer keeps it outside the pool until the sender would repeat it, and judges it again after each block that is not younger than the trx. A sender never stamps a trx earlier than its last block, so a younger block cannot be the one that it relied on. |

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

use quorate_consensus::core::{Core, Record, Time, Topic};
use quorate_consensus::footprint::Footprint;
use quorate_consensus::trace::Trace;
use quorate_ledger::ids::{BlockId, TrxId};
use quorate_ledger::mutants::{Mutant, mutated};
use quorate_ledger::proto::{Trx, TrxType};
use quorate_ledger::state::WriteSet;

use super::{Chain, Out, Replica, nanoseconds};
use crate::api::{Notice, Output};
use crate::dropped::Dropped;
use crate::executor::{self, Admitted, Refusal};
use crate::limits::{DROP_DELAY_MS, EARLY_BYTES, RESEND_MS};
use crate::wire::CheckedTrx;

/// Note of [`Topic::Group`] with [`Dropping::floor`].
pub(super) const FLOOR_NOTE: &[u8] = b"accepted-after";

/// Which trxs a change can have made impossible. Each scope includes those before it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) enum Scope {
    /// Time has passed: expired trxs.
    Time,
    /// Maps of the system have changed: trxs whose payload the rules compare with them.
    System,
    /// Permissions have changed: any trx.
    All,
}

impl Scope {
    fn of(writes: &WriteSet) -> Self {
        let system = writes.iter().filter(|(map, ..)| map.starts_with(executor::SYSTEM));
        let scope = |map| if executor::holds_permissions(map) { Self::All } else { Self::System };
        system.map(|(map, ..)| scope(map)).max().unwrap_or(Self::Time)
    }
}

/// What a member remembers to judge the trxs of its pool.
#[derive(Default)]
pub(super) struct Dropping {
    /// Which own trxs have yet to be judged, and since when.
    due: Option<(Scope, Time)>,
    /// No block after this one has written to maps of the system.
    changed: BlockId,
    /// The value of `changed` when this node last accepted a trx. A ledger that damage has cut back
    /// to before it says nothing about own trxs.
    floor: BlockId,
    /// Time of the last epoch without a block, in nanoseconds, but not after this machine's clock.
    barren_ns: i64,
    /// DRP-4: early trxs with the times of their arrival, oldest first.
    early: VecDeque<(Time, TrxId, CheckedTrx)>,
    early_bytes: usize,
}

impl Dropping {
    /// Takes in the [`FLOOR_NOTE`].
    pub(super) fn restore(&mut self, bytes: &[u8]) {
        self.floor = BlockId(bytes.first_chunk().map_or(0, |id| u64::from_be_bytes(*id)));
    }

    /// Notes a change of the state up to `head`, after which own trxs have to be judged.
    pub(super) fn note(&mut self, now: Time, head: BlockId, scope: Scope) {
        let (before, since) = self.due.unwrap_or((scope, now));
        self.due = Some((scope.max(before), since));
        if scope > Scope::Time {
            self.changed = head;
        }
    }

    pub(super) fn has_early(&self) -> bool {
        !self.early.is_empty()
    }

    fn expire_early(&mut self, now: Time) {
        while let Some((came, _, trx)) = self.early.front()
            && came.after(RESEND_MS) < now
        {
            self.early_bytes -= trx.bytes.len();
            self.early.pop_front();
        }
    }

    pub(super) fn footprint(&self, into: &mut Footprint) {
        into.add("early_bytes", self.early_bytes, EARLY_BYTES);
    }
}

impl<C: Core> Replica<C> {
    /// The time by which trxs in the pool expire, in nanoseconds. Epochs without a block count,
    /// because the time of the blocks stands still while only expired trxs wait.
    pub(super) fn expiry_time(&self) -> i64 {
        self.block_time().max(self.dropping.barren_ns.min(nanoseconds(self.now)))
    }

    /// Applies the rules that compare the payload of a trx with the certified state.
    pub(super) fn admit_payload(
        &self,
        chain: &Chain,
        trx: &Trx,
        admitted: &Admitted,
    ) -> Result<(), Refusal> {
        // With the trx's own time all nodes judge alike, and a vote that came too late does not
        // become a call for a new election by waiting.
        let time = trx.time_stamp.clamp(chain.head.timestamp, self.time(self.now));
        executor::admit_payload(&Self::ground(&self.config, chain), chain.view(), time, admitted)
    }

    /// Whether the next block could take a trx that has passed TRX-1 and is not in the ledger.
    pub(super) fn judge(&self, chain: &Chain, trx: &Trx) -> Result<(), Refusal> {
        let ground = Self::ground(&self.config, chain);
        let admitted = executor::admit(&ground, trx, self.expiry_time(), true)?;
        self.admit_payload(chain, trx, &admitted)
    }

    /// The own or the gossiped trxs of a scope that the rules refuse.
    fn refused_trxs(&self, scope: Scope, own: bool) -> Vec<(TrxId, Refusal)> {
        let Some(chain) = &self.chain else { return Vec::new() };
        let (ground, time) = (Self::ground(&self.config, chain), self.expiry_time());
        let refusal = |trx: &Trx| {
            // This node signs expired trxs of its own member again.
            if trx.is_expired(time) && !(own && self.can_sign(trx)) {
                return Some(Refusal::Expired);
            }
            match trx.trx_type()? {
                TrxType::Committee | TrxType::Parallel | TrxType::Consensus
                    if scope > Scope::Time =>
                {
                    let admitted = executor::admit(&ground, trx, i64::MIN, true);
                    admitted.and_then(|admitted| self.admit_payload(chain, trx, &admitted)).err()
                }
                kind if scope == Scope::All => {
                    executor::permit(&ground, &trx.sender()?, kind).err()
                }
                _ => None,
            }
        };
        self.pool.of_kind(own).filter_map(|(id, trx)| Some((*id, refusal(&trx.trx)?))).collect()
    }

    /// DRP-2: drops gossiped trxs, and notes that own ones are due.
    fn sweep(&mut self, scope: Scope) {
        let Some(chain) = &self.chain else { return };
        self.dropping.note(self.now, chain.head.id, scope);
        if mutated(Mutant::ProducerKeepsRefused) {
            return;
        }
        for (id, _) in self.refused_trxs(scope, false) {
            self.pool.discard(&id);
        }
    }

    /// DRP-2: an epoch with this time (nanoseconds) has made no block.
    pub(super) fn sweep_after_epoch(&mut self, time_ns: i64) {
        self.dropping.barren_ns = time_ns.min(nanoseconds(self.now));
        self.sweep(Scope::Time);
    }

    /// DRP-2, DRP-4: a block with these trxs and writes has become the head.
    pub(super) fn sweep_after_block(&mut self, trxs: &[Trx], writes: &WriteSet) {
        self.sweep(Scope::of(writes));
        self.dropping.expire_early(self.now);
        self.dropping.early_bytes = 0;
        let early = std::mem::take(&mut self.dropping.early);
        if early.is_empty() {
            return;
        }
        let ordered: BTreeSet<TrxId> = trxs.iter().filter_map(Trx::id).collect();
        for (came, id, trx) in early {
            if trx.trx.time_stamp >= self.block_time() && !ordered.contains(&id) {
                self.offer(came, id, trx);
            }
        }
    }

    /// DRP-4: puts a gossiped trx that is not in the ledger into the pool if the rules allow it.
    /// Without room the producer ignores it, and its sender sends it again.
    pub(super) fn offer(&mut self, came: Time, id: TrxId, trx: CheckedTrx) {
        let (Some(_), Some(chain)) = (&self.producing, &self.chain) else { return };
        match self.judge(chain, &trx.trx) {
            Ok(()) => {
                let _ = self.pool.add_gossiped(self.now, id, trx);
            }
            Err(Refusal::Forbidden(_) | Refusal::Committee(_) | Refusal::Parallel(_)) => {
                self.dropping.expire_early(self.now);
                if self.dropping.early_bytes + trx.bytes.len() <= EARLY_BYTES {
                    self.dropping.early_bytes += trx.bytes.len();
                    self.dropping.early.push_back((came, id, trx));
                }
            }
            Err(_) => {}
        }
    }

    /// DRP-3: drops the own trxs that the rules refuse, unless this node lacks blocks.
    pub(super) fn drop_refused(&mut self, out: &mut Out) {
        let (Some((scope, since)), Some(chain)) = (self.dropping.due, &self.chain) else { return };
        let behind = match &self.producing {
            Some(producing) => producing.is_behind(chain.head.id),
            None => self.catchup.syncing() && self.now < since.after(DROP_DELAY_MS),
        };
        if behind || chain.head.id < self.dropping.floor || mutated(Mutant::SenderKeepsRefused) {
            return;
        }
        self.dropping.due = None;
        for (id, refusal) in self.refused_trxs(scope, true) {
            self.drop_own(id, &refusal, out);
        }
    }

    /// DRP-3: replaces an own trx by the record of why it was dropped.
    pub(super) fn drop_own(&mut self, id: TrxId, refusal: &Refusal, out: &mut Out) {
        let Some(chain) = &self.chain else { return };
        let Some(CheckedTrx { trx, .. }) = self.pool.discard(&id) else { return };
        let dropped = Arc::new(Dropped {
            number: self.dropped.next_number(),
            at: self.now,
            block: chain.head.id,
            expired: *refusal == Refusal::Expired,
            reason: refusal.to_string(),
            trx,
        });
        for record in self.dropped.add(id, Arc::clone(&dropped)) {
            out.record(record);
        }
        out.record(Self::note_trx(&id, Arc::from([])));
        out.trace(Trace::said("DRP-3", format!("trx {id} is dropped: {refusal}")));
        out.output(Output::Notice(Notice::Dropped(dropped)));
    }

    /// Records an own trx that enters the pool. A client may submit a dropped one again.
    pub(super) fn note_accepted(&mut self, id: &TrxId, bytes: Arc<[u8]>, out: &mut Out) {
        if let Some(record) = self.dropped.remove(id) {
            out.record(record);
        }
        if self.dropping.floor < self.dropping.changed {
            self.dropping.floor = self.dropping.changed;
            let bytes = Arc::from(self.dropping.floor.0.to_be_bytes());
            out.record(Record::Note { topic: Topic::Group, key: FLOOR_NOTE.to_vec(), bytes });
        }
        out.record(Self::note_trx(id, bytes));
    }
}
