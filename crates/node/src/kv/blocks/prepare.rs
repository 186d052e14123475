//! The checks that a write passes before the group gets it: alone, in bulk, or signed by a client.

use std::sync::Arc;

use quorate_ledger::chain::key_check::{MapPayload, read_key_checks};
use quorate_ledger::chain::map_write::read_map_writes;
use quorate_ledger::chain::trx::Sender;
use quorate_ledger::encoding::proto::{Trx, TrxType};
use quorate_ledger::governance;
use quorate_replica::kv::check_ops;

use super::privacy::check_privacy;
use super::values;
use crate::groups::blocks::Group;
use crate::groups::{AskError, Hosted};
use crate::kv::detached::Admission;
use crate::kv::guest::Guest;
use crate::kv::{Caller, Code, Error, Op, idempotency, rules};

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
    pub async fn prepare(&mut self, payload: &MapPayload) -> Result<(), Error> {
        let MapPayload { entries: writes, checks } = payload;
        // A key check only reads, so rights, lists and rules do not apply to it. But the block shows what it expects.
        if !checks.is_empty() {
            check_privacy(self.group, checks).await?;
            require_key_checks(self.group).await?;
        }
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

/// Refuses key checks in a group that would ignore them.
async fn require_key_checks(group: &Group) -> Result<(), Error> {
    let revision = match group.permissions() {
        Some(known) => governance::revision(known.state()),
        None => group.read(|ledger| Ok(governance::revision(ledger.state()?))).await?,
    };
    if revision.has_key_checks() { Ok(()) } else { Err(Error::NoKeyChecks) }
}

/// The plain payload for a caller's operations, if a trx of the group can express them.
pub(super) fn payload(group: &Group, ops: &[Op]) -> Result<Arc<MapPayload>, Error> {
    check_ops(ops, false, None)?;
    values::check_supported(group, ops)?;
    values::payload(ops).map(Arc::new)
}

/// Checks the writes in a trx or batch that a client has signed. Writes that cannot be read pass, because the group
/// refuses them and says why. Invalid key checks do not pass, because a group below revision 2 would ignore them.
pub async fn prepare_signed(group: &Group, trx: &Trx) -> Result<(), Error> {
    let (Some(id), Some(signer)) = (trx.id(), trx.sender()) else { return Ok(()) };
    let mut preparer = Preparer::new(group, Origin::Signer(signer));
    let payloads: Vec<_> =
        trx.items().filter_map(|item| values::payload_of(group, &item)).collect();
    for payload in payloads {
        let Ok(batch) = read_map_writes(&payload) else { continue };
        let prepared = match read_key_checks(&payload, &batch.entries) {
            Ok(checks) => preparer.prepare(&MapPayload { entries: batch.entries, checks }).await,
            Err(error) => Err(Error::new(Code::InvalidInput, error.to_string())),
        };
        if let Err(refusal) = prepared {
            return idempotency::find(group, id, None).await?.map(drop).ok_or(refusal);
        }
    }
    Ok(())
}
