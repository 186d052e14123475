//! Calls to a `poa` or `bft` group. A read uses the certified state of this node. A
//! write is a MAP_WRITE trx of its member, and counts as done only in a certified block.

pub mod erasing;
mod outcome;
mod prepare;
mod privacy;
mod results;
pub mod together;
mod values;

use std::sync::Arc;
use std::time::Duration;

use quorate_ledger::chain::block::{Block, Item};
use quorate_ledger::chain::key_check::MapPayload;
use quorate_ledger::chain::map_write::marker;
use quorate_ledger::encoding::ids::{BlockId, TrxId};
use quorate_ledger::encoding::proto::TrxType;
use quorate_ledger::service::ccf::maps::is_reserved;
use quorate_ledger::state::SYSTEM;
use quorate_replica::blocks::api::CommandError;
use quorate_replica::blocks::query::progress::Progress;
use quorate_replica::kv::check_ops;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, timeout_at};

pub use self::outcome::status;
use self::prepare::Preparer;
pub use self::prepare::prepare_signed;
pub use self::privacy::check_privacy;
pub use self::values::{entries_of, match_conditions, open, open_all};
use super::call::Mode;
use super::{
    Answer, Call, Caller, Code, Consistency, Error, IdempotencyKey, Op, Position, TxStatus, Wait,
    deadline, idempotency,
};
use crate::groups::AskError;
use crate::groups::blocks::Group;

/// Each attempt of a write encrypts its values again.
const SHORTEST_WAIT_FOR_ROOM: Duration = Duration::from_millis(50);

/// Whether only the group itself writes this map.
pub fn is_system(map: &str) -> bool {
    map.starts_with(SYSTEM) || is_reserved(map)
}

/// Limits how many calls of one pipeline hold decrypted values. A call takes a permit just before it reads
/// values, so one that waits for a block keeps no other waiting. The default has no limit.
#[derive(Default)]
pub struct ResultPermit {
    permits: Option<Arc<Semaphore>>,
    _held: Option<OwnedSemaphorePermit>,
}

impl ResultPermit {
    /// One of these permits, not taken yet.
    pub fn of(permits: &Arc<Semaphore>) -> Self {
        Self { permits: Some(Arc::clone(permits)), _held: None }
    }

    async fn take(&mut self) {
        if let Some(permits) = self.permits.take() {
            *self = Self { permits: None, _held: permits.acquire_owned().await.ok() };
        }
    }
}

/// Carries out a call. The caller keeps `permit` as long as the answer. With `may_share`, a write can become an item of
/// a batch together with those of other callers.
pub async fn call(
    group: &Arc<Group>,
    caller: &dyn Caller,
    (call, may_share): (Call, bool),
    permit: &mut ResultPermit,
) -> Result<Answer, Error> {
    let may_share = may_share && call.can_share_a_batch();
    let Call { ops, mode, session, timeout_ms } = call;
    let deadline = deadline(timeout_ms);
    match mode {
        Mode::Read(consistency) => {
            check_ops(&ops, true, None)?;
            catch_up(group, caller, consistency, session, deadline).await?;
            permit.take().await;
            read(group, ops).await
        }
        Mode::Write { idempotency, wait, .. } => {
            catch_up(group, caller, None, session, deadline).await?;
            let (key, until) = (idempotency.as_ref(), (wait, deadline));
            loop {
                // The box keeps this large future out of each read.
                let answer =
                    Box::pin(write(group, caller, (&ops, may_share), key, until, permit)).await;
                if !waits_for_room(group, answer.as_ref().err(), until).await {
                    return answer;
                }
            }
        }
    }
}

/// Waits until a full pool has room, if it has refused a caller who waits for its block and has the time.
async fn waits_for_room(
    group: &Group,
    error: Option<&Error>,
    (wait, deadline): (Wait, Instant),
) -> bool {
    let Some(Error::Group(AskError::Command(CommandError::PoolFull { retry_ms }))) = error else {
        return false;
    };
    let again = Instant::now() + Duration::from_millis(*retry_ms).max(SHORTEST_WAIT_FOR_ROOM);
    if wait == Wait::Response || again >= deadline {
        return false;
    }
    sleep_while_backlog(again, || !group.has_room()).await;
    true
}

/// Sleeps until `latest`, or until a backlog ends.
///
/// The pool estimates that time from the last blocks, and the next block can end a backlog much sooner. A pool that is
/// full without a backlog gives no such sign, and each early attempt would cost a signature.
async fn sleep_while_backlog(latest: Instant, has_backlog: impl Fn() -> bool + Send) {
    if !has_backlog() {
        return tokio::time::sleep_until(latest).await;
    }
    while has_backlog() && Instant::now() < latest {
        tokio::time::sleep_until(latest.min(Instant::now() + SHORTEST_WAIT_FOR_ROOM)).await;
    }
}

/// Waits until this node's state is as recent as a caller asks for.
pub async fn catch_up(
    group: &Group,
    caller: &dyn Caller,
    consistency: Option<Consistency>,
    session: Option<Position>,
    deadline: Instant,
) -> Result<(), Error> {
    let reached = match session {
        Some(Position::Block(block)) => group.reaches(block, deadline).await,
        Some(Position::Trx(id)) => {
            !matches!(group.progress(id, deadline).await?, Progress::Unknown | Progress::Waiting(_))
        }
        Some(Position::Entry(_)) | None => true,
    };
    if !reached {
        let message = "this node has not reached the block or transaction of the session";
        return Err(Error::new(Code::NodeCannotHandleRequest, message));
    }
    if consistency != Some(Consistency::Linearizable) {
        return Ok(());
    }
    let may_order = may_order_barrier(group, caller);
    if group.has_signed_heads() {
        // A producer that may have lost votes signs no head before its next block, which a barrier then brings.
        let spared = deadline.saturating_duration_since(Instant::now()) / 2;
        let until = if may_order.is_ok() { deadline - spared } else { deadline };
        if timeout_at(until, group.confirm_current()).await == Ok(true) {
            return Ok(());
        }
        may_order.map_err(|_| Error::NotCurrent)?;
    } else {
        may_order?;
    }
    Box::pin(barrier(group, deadline)).await
}

/// Whether a caller may make this node's member send a [`barrier`].
pub fn may_order_barrier(group: &Group, caller: &dyn Caller) -> Result<(), Error> {
    if !caller.may_write(group.id()) {
        return Err(Error::ReadWouldWrite);
    }
    Ok(caller.may_send(group, TrxType::MapWrite, &[]).map_err(AskError::from)?)
}

/// Makes a group that is new, just upgraded or just taken over order the block on which proofs can rest.
///
/// A caller that may only read can cause this: the trx's id follows from the head, so all callers
/// together add one trx to the ledger.
pub async fn reach_a_provable_head(group: &Group, deadline: Instant) -> Result<(), AskError> {
    let Some(head) = group.read(|ledger| ledger.unprovable_head()).await? else {
        return Ok(());
    };
    // An idempotency key has no spaces, so no caller's write has this id.
    let id = idempotency::trx_id(group, Some(format!("state root after {head}").as_bytes()));
    let ordered = group.write_maps(id, None, &marker()).await;
    // Another request may have submitted the trx. If the lists deny it, the proof fails with a hint.
    if !matches!(ordered, Err(AskError::Command(CommandError::Forbidden(_)))) {
        group.reaches(BlockId(head.0 + 1), deadline).await;
    }
    Ok(())
}

/// Orders a trx that changes nothing. Its block follows every block that was final before.
pub async fn barrier(group: &Group, deadline: Instant) -> Result<(), Error> {
    let id = group.fresh_id();
    let mut awaited = group.await_trx(id)?;
    let sent = group.write_maps(id, None, &marker()).await;
    sent.map_err(|error| match error {
        // This trx is not the caller's, and changes nothing.
        AskError::Command(CommandError::Unstored { reason, .. }) => {
            CommandError::Stalled(reason).into()
        }
        error => error,
    })?;
    match awaited.until(deadline).await {
        Some(Progress::Ordered(..)) => Ok(()),
        _ => Err(Error::NotCurrent),
    }
}

async fn read(group: &Arc<Group>, ops: Vec<Op>) -> Result<Answer, Error> {
    let found = group.read(|ledger| {
        Ok((ledger.head()?, values::stored_in(ledger.readable_state()?, &ops), ops))
    });
    let (head, results, ops) = found.await?;
    Ok(Answer::read(Position::Block(head), values::open_all(group, ops, results?).await?))
}

async fn write(
    group: &Arc<Group>,
    caller: &dyn Caller,
    (ops, may_share): (&[Op], bool),
    key: Option<&IdempotencyKey>,
    (wait, deadline): (Wait, Instant),
    permit: &mut ResultPermit,
) -> Result<Answer, Error> {
    let plain = prepare::payload(group, ops)?;
    let permitted = async { Preparer::of(group, caller).await?.prepare(&plain).await }.await;
    let mut sealed = values::seal(group, &plain).await?;
    // The expected value may be in a block that this node lacks.
    if sealed.must_fail && wait != Wait::Response && permitted.is_ok() {
        Box::pin(barrier(group, deadline)).await?;
        sealed = values::seal(group, &plain).await?;
    }
    if may_share
        && permitted.is_ok()
        && together::is_possible(group, ops, wait)
        && group.can_collect_write(&sealed.payload)
        && let Some(answer) =
            together::collect(group, (ops, &plain, &sealed.payload), (wait, deadline)).await
    {
        return answer;
    }
    let own = idempotency::trx_id(group, key.map(|key| &**key));
    let mut awaited = group.await_trx(own)?;
    let (id, earlier) =
        submit(group, own, key, permitted.map(|()| &sealed.payload[..])).await?.unzip();
    let id = id.unwrap_or(own);
    let replayed = earlier.is_some();
    let sent = Submission { group, id, plain, payload: Some(sealed.payload), replayed };
    let waiting = match &earlier {
        Some(Progress::Waiting(trx)) => trx.items().find(|item| item.id == id),
        _ => None,
    };
    if let Some(item) = waiting {
        sent.compare(&item).await.map_err(|error| error.unconfirmed(id))?;
    }
    let end = match earlier {
        Some(Progress::Waiting(_)) if wait != Wait::Response && id != own => {
            group.progress(id, deadline).await.ok()
        }
        None | Some(Progress::Waiting(_)) if wait != Wait::Response => {
            awaited.until(deadline).await
        }
        known => known,
    };
    if matches!(end, Some(Progress::Ordered(..)))
        && ops.iter().any(|op| matches!(op, Op::Get { .. }))
    {
        permit.take().await;
    }
    sent.answer(ops, end.as_ref(), 0).await
}

/// Gives the group a payload, unless the node has refused it. Returns the trx of an earlier request with the same key,
/// if there is one: a repetition gets that outcome, also if the node would refuse it now.
async fn submit(
    group: &Group,
    id: TrxId,
    key: Option<&IdempotencyKey>,
    payload: Result<&[u8], Error>,
) -> Result<Option<(TrxId, Progress)>, Error> {
    let twin = key.and_then(|key| key.twin(group));
    let payload = match payload {
        Ok(payload) => payload,
        Err(refusal) if key.is_none() => return Err(refusal),
        Err(refusal) => return idempotency::find(group, id, twin).await?.map(Some).ok_or(refusal),
    };
    let earlier = match group.write_maps(id, twin, payload).await {
        Ok(()) => Ok(None),
        Err(error) if key.is_some() => {
            idempotency::earlier_trx(group, id, twin, error).await.map(Some)
        }
        Err(error) => Err(error),
    };
    earlier.map_err(|error| {
        if error.leaves_open() { Error::from(error).unconfirmed(id) } else { error.into() }
    })
}

/// A write whose trx id the group knows.
struct Submission<'a> {
    group: &'a Arc<Group>,
    id: TrxId,
    /// The writes and checks that the caller asks for, before their values are encrypted.
    plain: Arc<MapPayload>,
    /// `None` for an item of this member's batch. A batch's id covers its sender, so only this member can have sent the item.
    /// Also `None` for an erasure, which compares its trx itself.
    payload: Option<Vec<u8>>,
    replayed: bool,
}

impl Submission<'_> {
    const fn pending(&self) -> Answer {
        Answer {
            at: Position::Trx(self.id),
            undecided: true,
            status: Some(TxStatus::Pending),
            block: None,
            version: None,
            results: Vec::new(),
            replayed: self.replayed,
        }
    }

    /// The answer after this end. `offset` counts from the item that was awaited to this one.
    async fn answer(
        &self,
        ops: &[Op],
        end: Option<&Progress>,
        offset: usize,
    ) -> Result<Answer, Error> {
        let id = self.id;
        let answer = match end {
            Some(Progress::Ordered(block, first)) => self.ordered(ops, block, first + offset).await,
            Some(Progress::Dropped(dropped)) => {
                Err(Error::Dropped { id, dropped: Arc::clone(dropped) })
            }
            Some(Progress::Pruned) => Err(Error::Pruned { id, first: self.group.first_block() }),
            None | Some(Progress::Unknown | Progress::Waiting(_)) => Ok(self.pending()),
        };
        answer.map_err(|error| error.unconfirmed(id))
    }

    /// Checks that a trx with this id has the caller's writes. Any member can send one with others.
    async fn compare(&self, item: &Item<'_>) -> Result<(), Error> {
        let same = match values::payload_of(self.group, item) {
            Some(payload) if Some(&payload) == self.payload.as_ref() => true,
            Some(payload) => values::opens_to(self.group, payload, &self.plain).await?,
            None => false,
        };
        if same { Ok(()) } else { Err(Error::KeyReused(self.id)) }
    }

    async fn ordered(&self, ops: &[Op], block: &Block, place: usize) -> Result<Answer, Error> {
        let (group, mut replayed) = (self.group, self.replayed);
        if self.payload.is_some() {
            let item = outcome::item_at(block, place);
            self.compare(&item).await?;
            replayed |= item.sender_text() != group.keys().member.public().to_string();
        }
        outcome::require_effect(group, ops, self.id, block, place).await?;
        let id = block.header.id;
        let version =
            results::version(block, place).filter(|_| results::puts_a_value(&self.plain.entries));
        let results = if replayed && !results::are_repeated(ops) {
            Vec::new()
        } else {
            // The answer must tell the caller that the write is final, also without results.
            results::of(group, ops, block, place).await.unwrap_or_default()
        };
        let version = version.map(|version| version.to_string());
        let (at, status) = (Position::Trx(self.id), Some(TxStatus::Committed));
        Ok(Answer { at, undecided: false, status, block: Some(id), version, results, replayed })
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU32, Ordering};

    use futures::FutureExt as _;

    use super::*;

    #[tokio::test]
    async fn only_the_end_of_a_backlog_shortens_a_wait_for_room() {
        let next_year = Instant::now() + Duration::from_secs(365 * 86_400);
        assert!(sleep_while_backlog(next_year, || false).now_or_never().is_none());

        let looks = AtomicU32::new(0);
        sleep_while_backlog(next_year, || looks.fetch_add(1, Ordering::Relaxed) < 3).await;
        assert_eq!(looks.into_inner(), 4);
    }
}
