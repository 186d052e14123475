//! The checks that a write passes before the group gets it: alone, in bulk, or signed by a client.

use std::sync::Arc;

use quorate_ledger::chain::map_write::read_map_writes;
use quorate_ledger::chain::trx::Sender;
use quorate_ledger::encoding::proto::{MapWrite, Trx, TrxType};
use quorate_replica::kv::check_ops;

use super::privacy::check_privacy;
use super::values;
use crate::groups::blocks::Group;
use crate::groups::{AskError, Hosted};
use crate::kv::detached::Admission;
use crate::kv::guest::Guest;
use crate::kv::{Caller, Error, Op, idempotency, rules};

/// Who sends the writes of a request.
enum Origin<'a> {
    /// A caller for which this node signs.
    Caller(&'a dyn Caller, Option<Box<Guest>>),
    /// A client that has signed them itself.
    Signer(Sender),
}

/// Checks the writes of one request.
pub(super) struct Preparer<'a> {
    group: &'a Group,
    origin: Origin<'a>,
    detached: Admission<'a>,
}

impl<'a> Preparer<'a> {
    /// For writes that this node signs.
    pub async fn of(group: &'a Arc<Group>, caller: &'a dyn Caller) -> Result<Self, Error> {
        let guest = Guest::of(&Hosted::Group(Arc::clone(group)), caller).await?;
        Ok(Self::new(group, Origin::Caller(caller, guest.map(Box::new))))
    }

    fn new(group: &'a Group, origin: Origin<'a>) -> Self {
        Self { group, origin, detached: Admission::new(group) }
    }

    /// Checks one write against the present state. An error does not apply to a repetition, which gets the outcome of
    /// the first request.
    pub async fn prepare(&mut self, writes: &[MapWrite]) -> Result<(), Error> {
        check_privacy(self.group, writes).await?;
        let (caller, guest) = match &self.origin {
            // The group itself applies lists and rules to a signer, which then gets a receipt of the refusal.
            Origin::Signer(signer) => return Ok(self.detached.admit_signed(signer, writes)?),
            Origin::Caller(caller, guest) => (*caller, guest),
        };
        self.detached.admit(caller, writes)?;
        caller.may_send(self.group, TrxType::MapWrite, writes).map_err(AskError::from)?;
        if let Some(refused) = rules::foresee(self.group, writes) {
            return Err(Error::Rule(Box::new(refused)));
        }
        guest.as_ref().map_or(Ok(()), |guest| guest.check("", writes))
    }
}

/// The plain entries for a caller's operations, if a trx of the group can express them.
pub(super) fn entries(group: &Group, ops: &[Op]) -> Result<Arc<Vec<MapWrite>>, Error> {
    check_ops(ops, false, None)?;
    values::check_supported(group, ops)?;
    values::entries(ops).map(Arc::new)
}

/// Checks the writes in a trx or batch that a client has signed. What cannot be read passes, because the group refuses
/// it and says why.
pub async fn prepare_signed(group: &Group, trx: &Trx) -> Result<(), Error> {
    let (Some(id), Some(signer)) = (trx.id(), trx.sender()) else { return Ok(()) };
    let mut preparer = Preparer::new(group, Origin::Signer(signer));
    let batches: Vec<_> = trx
        .items()
        .filter_map(|item| read_map_writes(&values::payload_of(group, &item)?).ok())
        .collect();
    for batch in batches {
        if let Err(refusal) = preparer.prepare(&batch.entries).await {
            return idempotency::find(group, id, None).await?.map(drop).ok_or(refusal);
        }
    }
    Ok(())
}
