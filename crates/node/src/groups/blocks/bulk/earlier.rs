//! Finds what an earlier request with the same idempotency key has sent.

use std::collections::HashMap;
use std::sync::Arc;

use quorate_ledger::chain::post::Opener;
use quorate_ledger::encoding::ids::{BlockId, TrxId};
use quorate_ledger::encoding::proto::{Trx, TrxType};
use quorate_replica::blocks::query::progress::Progress;
use tokio::task::spawn_blocking;

use super::line_key;
use crate::groups::AskError;
use crate::groups::blocks::Group;

/// How many of a key's batches the node looks for at first. Any of them may have been dropped, and only the request of
/// a private group can have more.
const FIRST_PARTS: u32 = 8;

/// How the lines of a request were sent. A repetition must keep the form, or its lines would get new ids.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Form {
    Batches,
    Singles,
}

/// A single trx or a batch's item that has the id of a line.
pub(crate) enum Earlier {
    /// It is in a block that this node lacks. A batch then counts as one item.
    Pruned,
    /// It has another type.
    Other,
    /// This node cannot open it.
    Unreadable,
    Payload(Vec<u8>),
}

/// A single trx or an envelope, and its block if it has one. `None`: the node lacks that block.
type Found = Option<(Trx, Option<BlockId>)>;

/// The earlier item for each id of a request that was sealed again; `None` where its batch is missing. The whole is
/// `None` if the earlier batches have other ids, so that they are of another request.
pub(crate) fn align<'a>(
    ids: &[TrxId],
    earlier: &'a [(TrxId, Earlier)],
) -> Option<Vec<Option<&'a Earlier>>> {
    let known: HashMap<_, _> = earlier.iter().map(|(id, item)| (id, item)).collect();
    let item_of = |id: &TrxId| match known.get(&id.in_batch()?.0) {
        None => Some(None),
        Some(pruned @ Earlier::Pruned) => Some(Some(*pruned)),
        Some(_) => known.get(id).copied().map(Some),
    };
    let has_all = ids.iter().filter(|id| known.contains_key(id)).count() == known.len();
    ids.iter().map(item_of).collect::<Option<_>>().filter(|_| has_all)
}

impl Group {
    /// The id of the single trx for a line.
    pub(super) fn line_id(&self, key: &[u8], line: usize) -> TrxId {
        TrxId::of_key(&self.descriptor.cipher_key, &line_key(key, line))
    }

    /// The form in which the ledger or the pool has any of the lines of a request with this key.
    pub(crate) async fn earlier_form(
        &self,
        kind: TrxType,
        key: &[u8],
        lines: usize,
    ) -> Result<Option<Form>, AskError> {
        let parts = if self.takes_batches() { FIRST_PARTS } else { 0 };
        let batches = Vec::from_iter((0..parts).map(|part| self.author.batch_id(part, key)));
        let (cipher, key) = (self.descriptor.cipher_key.clone(), key.to_vec());
        self.read(move |ledger| {
            // Posts with a key are single trxs only before block format 5.
            let lines =
                if kind == TrxType::Post && ledger.began_with_history()? { 0 } else { lines };
            let singles = (0..lines).map(|line| TrxId::of_key(&cipher, &line_key(&key, line)));
            let batches = batches.into_iter().map(|id| (id, Form::Batches));
            for (id, form) in batches.chain(singles.map(|id| (id, Form::Singles))) {
                if ledger.knows(id)? {
                    return Ok(Some(form));
                }
            }
            Ok(None)
        })
        .await
    }

    /// The items of all batches with this key, in order. It stops when it has more than `most`.
    pub(crate) async fn earlier_batches(
        &self,
        kind: TrxType,
        key: &[u8],
        most: usize,
    ) -> Result<Vec<(TrxId, Earlier)>, AskError> {
        let (mut items, mut parts) = (Vec::new(), 0..FIRST_PARTS);
        loop {
            let ids = parts.clone().map(|part| self.author.batch_id(part, key));
            let found = self.earlier_items(kind, ids.collect()).await?;
            let is_last = found.is_empty();
            items.extend(found);
            if is_last || items.len() > most {
                break;
            }
            // Batches that are asked for together and share a block need it only once.
            parts = parts.end..2 * parts.end;
        }
        Ok(items)
    }

    /// The items of those single trxs and batches with these ids that the ledger or the pool has, in that order.
    pub(super) async fn earlier_items(
        &self,
        kind: TrxType,
        ids: Vec<TrxId>,
    ) -> Result<Vec<(TrxId, Earlier)>, AskError> {
        let found = self.look_up(ids).await?;
        let opener = match kind {
            TrxType::Post => Opener::new(&self.descriptor, self.key_ring(), &self.keys.encrypt),
            _ => Opener::Group(self.key_ring()),
        };
        let open = move || {
            let mut items = Vec::new();
            for (id, found) in found {
                let Some((trx, block)) = found else {
                    items.push((id, Earlier::Pruned));
                    continue;
                };
                items.extend(trx.items().map(|item| match item.kind() == Some(kind) {
                    true => {
                        let payload = opener.read(block, &item).1;
                        (item.id, payload.map_or(Earlier::Unreadable, Earlier::Payload))
                    }
                    false => (item.id, Earlier::Other),
                }));
            }
            items
        };
        spawn_blocking(open).await.map_err(|_| AskError::Stopped)
    }

    /// Reads each block once, and each in a read of its own, because the group orders nothing during a read.
    async fn look_up(&self, ids: Vec<TrxId>) -> Result<Vec<(TrxId, Found)>, AskError> {
        let mut found: HashMap<TrxId, Found> = HashMap::new();
        let mut open = ids.clone();
        while !open.is_empty() {
            let asked = self.read(move |ledger| {
                let (mut outside, mut block) = (Vec::new(), None);
                while block.is_none()
                    && let Some(id) = open.pop()
                {
                    match ledger.progress(id)? {
                        Progress::Ordered(has_it, _) => block = Some((id, has_it)),
                        Progress::Waiting(trx) => outside.push((id, Some((*trx, None)))),
                        Progress::Pruned => outside.push((id, None)),
                        Progress::Unknown | Progress::Dropped(_) => {}
                    }
                }
                Ok((open, outside, block))
            });
            let (outside, block);
            (open, outside, block) = asked.await?;
            found.extend(outside);
            let Some((id, block)) = block else { continue };
            let (at, trxs) = (block.header.id, Arc::unwrap_or_clone(block).trxs);
            let mut trxs: HashMap<_, _> =
                trxs.into_iter().filter_map(|trx| Some((trx.id()?, trx))).collect();
            open.push(id);
            open.retain(|other| {
                let trx = trxs.remove(other).map(|trx| found.insert(*other, Some((trx, Some(at)))));
                trx.is_none() && *other != id
            });
        }
        Ok(ids.into_iter().filter_map(|id| Some((id, found.remove(&id)?))).collect())
    }
}
