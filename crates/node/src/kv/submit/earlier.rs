//! Loads what an earlier request with the same idempotency key has sent.

use std::collections::HashMap;
use std::sync::Arc;

use quorate_client::calls::bulk::KeysOfList;
use quorate_ledger::encoding::format::Format;
use quorate_ledger::encoding::ids::{BlockId, TrxId};
use quorate_ledger::encoding::proto::{Trx, TrxType};
use quorate_replica::blocks::query::progress::Progress;
use quorate_replica::blocks::retry::{self, Attempt, Known, Obstacle};
use tokio::task::spawn_blocking;

use super::{Content, Submission};
use crate::groups::AskError;
use crate::groups::blocks::Group;
use crate::groups::cft::Precondition;
use crate::kv::{Call, IdempotencyKey};

/// A single trx or a batch that the node knows.
enum Found {
    /// With its block, unless it waits in the pool.
    Trx(Box<Trx>, Option<BlockId>),
    Pruned,
}

/// Searches for an earlier attempt of a single request, or of a list with this number of `lines`.
async fn find(
    group: &Group,
    keys: Vec<IdempotencyKey>,
    kind: TrxType,
    lines: Option<usize>,
) -> Result<Option<Attempt>, AskError> {
    let author = Arc::clone(group.author());
    let has_batches = group.format().is_some_and(Format::takes_batches);
    let attempt = group.read(move |ledger| {
        // Skips the ids that cannot exist. A list of posts becomes single trxs only before block format 5.
        let has_lines = kind != TrxType::Post || !ledger.began_with_history()?;
        let lines = lines.map(|lines| if has_lines { lines } else { 0 });
        let knows = |id: TrxId| Ok((has_batches || !id.is_reserved()) && ledger.knows(id)?);
        retry::find(&author, &keys, lines, knows)
    });
    attempt.await
}

impl Submission<'_> {
    /// Loads the earlier attempt of this request, and adopts the form of its key.
    pub(super) async fn look_up(&mut self) -> Result<Option<Known<Content>>, AskError> {
        let Some(key) = &self.key else { return Ok(None) };
        let lines = self.is_list.then_some(self.items.len());
        let attempt = find(self.group, key.forms(), self.kind(), lines).await?;
        let Some(attempt) = attempt else { return Ok(None) };
        let mut found = load(self.group, attempt.trxs.clone()).await?;
        if found.is_empty() {
            // The node has dropped the trxs since the search.
            return Ok(None);
        }
        self.key = Some(attempt.key.clone());
        let group = Arc::clone(self.group);
        let open = move || {
            let mut items = Vec::new();
            for id in &attempt.trxs {
                match found.remove(id) {
                    Some(Found::Trx(trx, block)) => {
                        items.extend(
                            trx.items().map(|it| (it.id, Content::open(&group, block, &it))),
                        );
                    }
                    Some(Found::Pruned) => items.push((*id, Err(Obstacle::Pruned))),
                    None => {}
                }
            }
            Some(Known { attempt, items })
        };
        spawn_blocking(open).await.map_err(|_| AskError::Stopped)
    }
}

/// Reads each block once, and each in a read of its own, because the group orders nothing during a read.
async fn load(group: &Group, mut open: Vec<TrxId>) -> Result<HashMap<TrxId, Found>, AskError> {
    let mut found = HashMap::new();
    while !open.is_empty() {
        let read = group.read(move |ledger| {
            while let Some(id) = open.pop() {
                match ledger.progress(id)? {
                    Progress::Ordered(block, _) => return Ok((open, found, Some((id, block)))),
                    Progress::Waiting(trx) => found.insert(id, Found::Trx(trx, None)),
                    Progress::Pruned => found.insert(id, Found::Pruned),
                    Progress::Unknown | Progress::Dropped(_) => None,
                };
            }
            Ok((open, found, None))
        });
        let ordered;
        (open, found, ordered) = read.await?;
        let Some((id, block)) = ordered else { break };
        let trxs =
            HashMap::<_, _>::from_iter(block.trxs.iter().filter_map(|it| Some((it.id()?, it))));
        for id in open.iter().chain([&id]) {
            if let Some(trx) = trxs.get(id) {
                found.insert(*id, Found::Trx(Box::new(Trx::clone(trx)), Some(block.header.id)));
            }
        }
        open.retain(|id| !found.contains_key(id));
    }
    Ok(found)
}

/// The check that the lines of a list carry to a `cft` group. Its leader compares each line separately, so it would write
/// the new lines of a list that reuses a key.
pub(in crate::kv) fn unless_reused(key: IdempotencyKey, calls: &[Call]) -> Arc<Precondition> {
    let lines = Vec::from_iter(calls.iter().map(|call| call.ops.clone()));
    Precondition::new(move |ledger| ledger.reuse_of_key(&key, &lines))
}

/// Whether the pool or the ledger contains a single trx or a batch with one of these ids.
pub(super) async fn is_any_known(group: &Group, ids: Vec<TrxId>) -> Result<bool, AskError> {
    group.read(|ledger| ids.into_iter().try_fold(false, |is, id| Ok(is || ledger.knows(id)?))).await
}

/// Whether the pool or the ledger contains a trx of any of these keys. Their other forms do not count.
pub async fn is_any_used(group: &Group, keys: &KeysOfList) -> Result<bool, AskError> {
    // A search for writes covers every form in which a list of posts can be sent.
    if let Some(key) = keys.bulk.as_ref().and_then(|key| IdempotencyKey::new(key.as_bytes()))
        && find(group, vec![key], TrxType::MapWrite, Some(keys.lines)).await?.is_some()
    {
        return Ok(true);
    }
    let ids = keys.singles.iter().map(|key| group.author().keyed_id(key.as_bytes()));
    is_any_known(group, ids.collect()).await
}
