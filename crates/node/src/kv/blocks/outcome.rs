//! What an ordered trx has done: whether it has taken effect, and what its gets have seen.

use std::collections::BTreeMap;
use std::sync::Arc;

use quorate_client::answers::kv::{BlockRange, TransactionStatus};
use quorate_ledger::block::Block;
use quorate_ledger::changes::{Before, BlockWrites};
use quorate_ledger::ids::{BlockId, TrxId};
use quorate_ledger::proto::MapWriteOp;
use quorate_ledger::result::{Breach, Reason, TrxResult};
use quorate_ledger::state::Value;
use quorate_ledger::trx::read_map_writes;
use quorate_replica::blocks::query::progress::Progress;
use quorate_replica::cft::limits::MAX_RESULTS;
use quorate_replica::executor::writers::authority;
use quorate_replica::kv::{Op, OpResult, Wait};

use super::{read, values};
use crate::groups::AskError;
use crate::groups::blocks::Group;
use crate::kv::rules::{self, Refused};
use crate::kv::{Content, Error, Found, TxStatus, deadline};

/// The result of an ordered trx.
enum Effect {
    Done,
    /// With the place of the entry, if the block records it.
    ConditionFailed(Option<u16>),
    Refused(Reason),
    RefusedByRule(Breach),
}

async fn effect(group: &Group, id: TrxId, block: &Block, place: usize) -> Result<Effect, Error> {
    match block.results.get(place) {
        Some(TrxResult::Done) => return Ok(Effect::Done),
        Some(TrxResult::ConditionFailed { write }) => {
            return Ok(Effect::ConditionFailed(Some(*write)));
        }
        Some(TrxResult::Refused { reason }) => return Ok(Effect::Refused(*reason)),
        Some(TrxResult::RefusedByRule(breach)) => return Ok(Effect::RefusedByRule(*breach)),
        None => {}
    }
    // A block of format 1 has no results, but this node has noted which trxs have written.
    let trx = &block.trxs[place];
    let batch = values::payload_of(group, trx).and_then(|payload| read_map_writes(&payload).ok());
    if batch.unwrap_or_default().entries.iter().all(|entry| entry.op() != MapWriteOp::CompareAndSet)
    {
        return Ok(Effect::Done);
    }
    let writes = group.writes_of(block.header.id).await?.ok_or(Error::NoResult(id))?;
    let wrote = writes.authors.iter().any(|author| author.trx == trx.trx_id);
    Ok(if wrote { Effect::Done } else { Effect::ConditionFailed(None) })
}

/// Checks that the trx of these operations has taken effect.
pub async fn require_effect(
    group: &Arc<Group>,
    ops: &[Op],
    id: TrxId,
    block: &Block,
    place: usize,
) -> Result<(), Error> {
    let sender = block.trxs[place].sender_pubkey.parse().ok();
    let (effect, block) = (effect(group, id, block, place).await?, block.header.id);
    match effect {
        Effect::Done => Ok(()),
        Effect::Refused(Reason::NotAWriter) => {
            let (_, view) = group.read(|ledger| ledger.committee()).await?;
            let state = group.read(|ledger| ledger.state().cloned()).await?;
            let authority = authority(&group.descriptor().owner, &state, &view);
            Err(Error::NotAWriter { id, block, authority: group.with_names(authority) })
        }
        Effect::Refused(reason) => Err(Error::NoEffect { id, block, reason }),
        Effect::RefusedByRule(breach) => {
            let refused = rules::explain(group, sender, values::entries(ops)?, breach).await;
            Err(Error::Rule(Box::new(Refused { ordered: Some((id, block)), ..refused })))
        }
        Effect::ConditionFailed(entry) => {
            let mut current = None;
            if let [Op::CompareAndSet { map, key, .. }] = ops {
                let get = vec![Op::Get { map: Arc::clone(map), key: key.clone() }];
                if let Ok(mut answer) = read(group, get).await
                    && let Some(Found::Value(value)) = answer.results.pop()
                {
                    current = Some(value);
                }
            }
            let message = match entry.and_then(|entry| operation_of(ops, entry)) {
                Some(at) => format!("the comparison of operation {at} failed"),
                None => "a comparison failed".to_owned(),
            };
            Err(Error::ConditionFailed { message, ordered: Some((id, block)), current })
        }
    }
}

/// The place of the operation from which an entry of the trx comes.
fn operation_of(ops: &[Op], entry: u16) -> Option<usize> {
    let mut entries = 0;
    ops.iter().position(|op| {
        entries += values::entries_of(op).len();
        entries > usize::from(entry)
    })
}

/// See [`Store::status`](crate::kv::Store::status).
pub async fn status(group: &Group, id: TrxId, wait: Wait) -> Result<TransactionStatus, Error> {
    let mut found = TransactionStatus::new(id.to_string(), TxStatus::Invalid);
    let timeout_ms = if let Wait::Committed { timeout_ms } = wait { timeout_ms } else { 0 };
    match group.progress(id, deadline(Some(timeout_ms))).await? {
        Progress::Unknown => {
            found.status = TxStatus::Unknown;
            // A node that has joined with a state does not know the ids of all earlier blocks.
            if let first @ 2.. = group.first_block() {
                found.missing = Some(BlockRange { first: 1, last: first - 1 });
            }
        }
        Progress::Waiting(_) => found.status = TxStatus::Pending,
        Progress::Pruned => return Err(Error::Pruned { id, first: group.first_block() }),
        Progress::Dropped(dropped) => {
            found.reason = Some(crate::dropped::code(&dropped).to_owned())
        }
        Progress::Ordered(block, place) => {
            found.block = Some(block.header.id.0);
            match effect(group, id, &block, place).await? {
                Effect::Done => found.status = TxStatus::Committed,
                Effect::ConditionFailed(_) => found.reason = Some("condition_failed".to_owned()),
                Effect::RefusedByRule(_) => found.reason = Some("refused_by_rule".to_owned()),
                // Only its serialized form has the name of a reason.
                Effect::Refused(reason) => {
                    found.reason = serde_json::json!(reason).as_str().map(str::to_owned)
                }
            }
        }
    }
    Ok(found)
}

/// Values by map and key; `None` for an absent key.
type Values = BTreeMap<(Arc<str>, Vec<u8>), Option<Value>>;

/// The results of the operations of a trx that has taken effect. Producers execute no gets, so this
/// node finds what they would have seen at the trx's place in the ledger.
pub async fn results(
    group: &Arc<Group>,
    ops: &[Op],
    block: BlockId,
    trx: &str,
) -> Result<Vec<Found>, Error> {
    if !ops.iter().any(|op| matches!(op, Op::Get { .. })) {
        return Ok(ops.iter().map(|_| Found::Done).collect());
    }
    let Some(seen) = stored_before(group, ops, block, trx).await? else { return Ok(Vec::new()) };
    let mut results = values::open_all(group, ops.to_vec(), seen).await?;
    let mut own = BTreeMap::new();
    for (op, result) in ops.iter().zip(&mut results) {
        let (at, value) = match op {
            Op::Put { map, key, value } => ((map, key), Some(value)),
            Op::CompareAndSet { map, key, value, .. }
            | Op::SetIfVersion { map, key, value, .. } => ((map, key), value.as_ref()),
            Op::Delete { map, key } => ((map, key), None),
            Op::Get { map, key } => {
                if let Some(value) = own.get(&(map, key)) {
                    *result = Found::Value(Option::<&Value>::cloned(*value).into());
                }
                continue;
            }
            Op::Range { .. } | Op::Signed(_) | Op::Add { .. } => continue,
        };
        own.insert(at, value);
    }
    let size = |found: &Found| {
        if let Found::Value(Content::Plain(value)) = found { value.len() } else { 0 }
    };
    Ok(if results.iter().map(size).sum::<usize>() > MAX_RESULTS { Vec::new() } else { results })
}

/// For each get, the stored value just before a trx; `None` if this node does not know them, or they
/// are too large for an answer.
async fn stored_before(
    group: &Group,
    ops: &[Op],
    block: BlockId,
    trx: &str,
) -> Result<Option<Vec<OpResult>>, AskError> {
    let (state, head) = group.read(|ledger| Ok((ledger.state()?.clone(), ledger.head()?))).await?;
    let place = |op: &Op| {
        if let Op::Get { map, key } = op { Some((Arc::clone(map), key.clone())) } else { None }
    };
    let mut values = Values::new();
    for (map, key) in ops.iter().filter_map(place) {
        let value = state.get(&map, &key).cloned();
        values.insert((map, key), value);
    }
    for id in (block.0..=head.0).rev() {
        let writes = group.writes_of(BlockId(id)).await?;
        if writes.and_then(|writes| undo(&mut values, &writes, trx)).is_none() {
            return Ok(None);
        }
    }
    let size: usize = ops.iter().filter_map(|op| Some(values[&place(op)?].as_ref()?.len())).sum();
    let result = |op| place(op).map_or(OpResult::Done, |at| OpResult::Value(values[&at].clone()));
    Ok((size <= MAX_RESULTS).then(|| ops.iter().map(result).collect()))
}

/// Takes back the writes of a block to these values, but for those that come before `trx` in it.
fn undo(values: &mut Values, block: &BlockWrites, trx: &str) -> Option<()> {
    let place = block.authors.iter().position(|author| author.trx == trx).unwrap_or(0);
    let is_earlier = |author: Option<usize>| author.is_some_and(|author| author < place);
    // Both are sorted by map and key.
    let mut changes = block.writes.iter().zip(&block.keys);
    for ((map, key), value) in values {
        if block.writes.get(map, key).is_none() {
            continue;
        }
        let (_, change) = changes.find(|((m, k, _), _)| (*m, *k) == (&**map, key.as_slice()))?;
        if is_earlier(change.author) {
            continue;
        }
        let earlier = change.overwritten.iter().rfind(|version| is_earlier(version.author));
        *value = match (earlier, &change.before) {
            (Some(version), _) => version.value.clone(),
            (None, Before::Value(before)) => Some(Arc::clone(before)),
            (None, Before::Absent) => None,
            (None, Before::Unknown) => return None,
        };
    }
    Some(())
}
