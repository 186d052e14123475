//! Orders the trx of an erasure, which is a write of the mark or a GOVERN request. Which of them fits depends on the
//! state, and the first attempt changes that state. So a repetition accepts an earlier trx of either kind.

use std::sync::Arc;

use quorate_ledger::chain::block::{Item, ItemForm};
use quorate_ledger::chain::key_check::MapPayload;
use quorate_ledger::chain::map_write::read_map_writes;
use quorate_ledger::encoding::codec::Canonical as _;
use quorate_ledger::encoding::ids::TrxId;
use quorate_ledger::encoding::proto::{MapWrite, TrxType};
use quorate_ledger::governance::Message;
use quorate_ledger::governance::detached::{ERASED, Erase};
use quorate_replica::blocks::query::progress::Progress;
use tokio::time::Instant;

use super::prepare::Preparer;
use super::{Submission, outcome, values};
use crate::groups::blocks::Group;
use crate::kv::{Answer, Caller, Error, IdempotencyKey, Local, Op, idempotency};

/// The write of the mark, without a condition.
pub fn put_mark(request: &Erase) -> Op {
    Op::Put { map: request.map.as_str().into(), key: request.key.clone(), value: ERASED.into() }
}

/// One call that erases.
pub struct Erasing<'a> {
    pub group: &'a Arc<Group>,
    pub request: &'a Erase,
    pub key: Option<&'a IdempotencyKey>,
    /// Until when the caller waits for the block.
    pub deadline: Instant,
}

impl Erasing<'_> {
    /// The answer to an earlier call with the same idempotency key, if there was one.
    pub async fn repeated(&self) -> Result<Option<Answer>, Error> {
        let Some(key) = self.key else { return Ok(None) };
        let own = idempotency::trx_id(self.group, Some(&key[..]));
        match idempotency::find(self.group, own, key.twin(self.group)).await? {
            Some((id, _)) => self.answer(id, true).await.map(Some),
            None => Ok(None),
        }
    }

    /// Orders the GOVERN request.
    pub async fn send(&self, caller: &dyn Caller) -> Result<Answer, Error> {
        let group = self.group;
        // A member needs no writer's role for this. The token of its application needs all that the mark needs.
        let is_member = caller.member() == Some(group.keys().member.public());
        let caller: &dyn Caller = if is_member { &Local } else { caller };
        Preparer::of(group, caller)
            .await?
            .prepare(&MapPayload::from(vec![self.request.as_mark()]))
            .await?;
        let id = idempotency::trx_id(group, self.key.map(|key| &key[..]));
        let twin = self.key.and_then(|key| key.twin(group));
        match group.send_message(id, twin, &Message::Erase(self.request.clone())).await {
            Ok(()) => self.answer(id, false).await,
            Err(error) if error.leaves_open() => Err(Error::from(error).unconfirmed(id)),
            Err(error) => self.repeated().await?.ok_or_else(|| error.into()),
        }
    }

    async fn answer(&self, id: TrxId, replayed: bool) -> Result<Answer, Error> {
        let end = self.group.progress(id, self.deadline).await.ok();
        let writes = match &end {
            Some(Progress::Ordered(block, place)) => {
                self.writes_of(&outcome::item_at(block, *place))
            }
            Some(Progress::Waiting(trx)) => {
                trx.items().find(|item| item.id == id).and_then(|item| self.writes_of(&item))
            }
            _ => Some(Vec::new()),
        };
        let plain = Arc::new(MapPayload::from(writes.ok_or(Error::KeyReused(id))?));
        let sent = Submission { group: self.group, id, plain, payload: None, replayed };
        sent.answer(&[put_mark(self.request)], end.as_ref(), 0).await
    }

    /// The writes of an item, of which a request has none; `None` if the item is not this erasure.
    fn writes_of(&self, item: &Item<'_>) -> Option<Vec<MapWrite>> {
        if let (Some(TrxType::Govern), ItemForm::Single(trx)) = (item.kind(), &item.form) {
            let (_, payload) = self.group.key_ring().open_any(&trx.data)?;
            return (payload == Message::Erase(self.request.clone()).to_bytes()).then(Vec::new);
        }
        let Erase { map, key, version } = self.request;
        let writes = read_map_writes(&values::payload_of(self.group, item)?).ok()?.entries;
        let is_mark = matches!(&writes[..], [write] if write.map == *map && write.key == *key && write.value == ERASED);
        (is_mark && version.is_none()).then_some(writes)
    }
}
