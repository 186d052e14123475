//! What an ordered trx has done: whether it has taken effect, and what its gets have seen.

use std::collections::BTreeMap;
use std::sync::Arc;

use quorate_client::answers::error::Cause;
use quorate_ledger::block::Block;
use quorate_ledger::changes::{Before, BlockWrites};
use quorate_ledger::ids::{BlockId, TrxId};
use quorate_ledger::proto::MapWriteOp;
use quorate_ledger::result::{Reason, TrxResult};
use quorate_ledger::state::Value;
use quorate_ledger::trx::read_map_writes;
use quorate_node::groups::AskError;
use quorate_node::groups::blocks::Group;
use quorate_replica::blocks::api::CommandError;
use quorate_replica::blocks::dropped::Dropped;
use quorate_replica::blocks::query::progress::Progress;
use quorate_replica::cft::api::TxStatus;
use quorate_replica::cft::limits::MAX_RESULTS;
use quorate_replica::executor::writers::authority;
use quorate_replica::kv::{Code, Error, Op, OpResult, Wait};
use serde_json::json;

use super::{deadline, read, values};
use crate::ApiError;
use crate::kv::store::{Content, Found};
use crate::kv::{Refusal, status_name};
use crate::own::missing;

/// The result of an ordered trx.
enum Effect {
    Done,
    /// With the place of the entry, if the block records it.
    ConditionFailed(Option<u16>),
    Refused(Reason),
}

/// The error for an ordered trx whose result this node lacks.
fn unknown(id: impl std::fmt::Display) -> Refusal {
    Refusal::not_found(format!("transaction {id} is in a block whose results this node lacks"))
        .hint("it will not be executed again; ask a node that has the whole ledger for its status")
}

/// The error for a trx in one of the blocks that this node lacks.
pub fn pruned(group: &Group, id: TrxId) -> Refusal {
    let (_, message, hint) = missing::pruned_trx(group, id).parts();
    Refusal::not_found(message).hint(hint).pruned(missing::first_block(group))
}

/// The error for a write that this node has dropped.
pub fn dropped(dropped: &Dropped) -> Refusal {
    let (_, message, hint) = ApiError::dropped(dropped, false).parts();
    Refusal::lost(message).hint(hint)
}

async fn effect(group: &Group, block: &Block, place: usize) -> Result<Effect, Refusal> {
    match block.results.get(place) {
        Some(TrxResult::Done) => return Ok(Effect::Done),
        Some(TrxResult::ConditionFailed { write }) => {
            return Ok(Effect::ConditionFailed(Some(*write)));
        }
        Some(TrxResult::Refused { reason }) => return Ok(Effect::Refused(*reason)),
        None => {}
    }
    // A block of format 1 has no results, but this node has noted which trxs have written.
    let trx = &block.trxs[place];
    let batch = values::payload_of(group, trx).and_then(|payload| read_map_writes(&payload).ok());
    if batch.unwrap_or_default().entries.iter().all(|entry| entry.op() != MapWriteOp::CompareAndSet)
    {
        return Ok(Effect::Done);
    }
    let writes = group.writes_of(block.header.id).await?.ok_or_else(|| unknown(&trx.trx_id))?;
    let wrote = writes.authors.iter().any(|author| author.trx == trx.trx_id);
    Ok(if wrote { Effect::Done } else { Effect::ConditionFailed(None) })
}

/// Checks that the trx of these operations has taken effect.
///
/// # Errors
/// 412 if a condition has failed, 403 if a rule has refused it.
pub async fn require_effect(
    group: &Arc<Group>,
    ops: &[Op],
    block: &Block,
    place: usize,
) -> Result<(), Refusal> {
    let details =
        || json!({ "transaction_id": block.trxs[place].trx_id, "block": block.header.id });
    match effect(group, block, place).await? {
        Effect::Done => Ok(()),
        Effect::Refused(Reason::NotAWriter) => {
            let (_, view) = group.read(|ledger| ledger.committee()).await?;
            let authority = authority(&group.descriptor().owner, &view);
            let why =
                format!("a new rule has kept this member from writing; {authority} can allow it");
            Err(Refusal::from(AskError::from(CommandError::NotAWriter(why))).details(details()))
        }
        Effect::Refused(reason) => Err(Refusal::lost(reason.to_string()).details(details())),
        Effect::ConditionFailed(entry) => {
            let mut details = details();
            if let [Op::CompareAndSet { map, key, .. }] = ops {
                let get = vec![Op::Get { map: Arc::clone(map), key: key.clone() }];
                if let Ok(answer) = read(group, get).await
                    && let [Found::Value(current)] = answer.results.as_slice()
                {
                    current.show(&mut details, "current");
                }
            }
            let message = match entry.and_then(|entry| operation_of(ops, entry)) {
                Some(at) => format!("the comparison of operation {at} failed"),
                None => "a comparison failed".to_owned(),
            };
            Err(Refusal::from(Error::new(Code::PreconditionFailed, message)).details(details))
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

/// `GET /app/tx`. A trx is `Committed` only if it has taken effect.
pub async fn status(group: &Group, id: &str, wait: Wait) -> Result<serde_json::Value, Refusal> {
    let id = TrxId::from_canonical(id).ok_or_else(|| {
        Refusal::parameter("transaction_id must be a UUID in this group")
            .cause(Cause::InvalidTransactionId)
    })?;
    let mut shown = json!({ "transaction_id": id });
    let timeout_ms = if let Wait::Committed { timeout_ms } = wait { timeout_ms } else { 0 };
    let (status, reason) = match group.progress(id, deadline(Some(timeout_ms))).await? {
        Progress::Unknown => {
            // A node that has joined with a state does not know the ids of all earlier blocks.
            if let first @ 2.. = missing::first_block(group) {
                shown["missing"] = json!({ "first": 1, "last": first - 1 });
            }
            (TxStatus::Unknown, None)
        }
        Progress::Waiting(_) => (TxStatus::Pending, None),
        Progress::Pruned => return Err(pruned(group, id)),
        Progress::Dropped(dropped) => {
            (TxStatus::Invalid, Some(json!(quorate_node::dropped::code(&dropped))))
        }
        Progress::Ordered(block, place) => {
            shown["block"] = json!(block.header.id);
            match effect(group, &block, place).await? {
                Effect::Done => (TxStatus::Committed, None),
                Effect::ConditionFailed(_) => (TxStatus::Invalid, Some(json!("condition_failed"))),
                Effect::Refused(reason) => (TxStatus::Invalid, Some(json!(reason))),
            }
        }
    };
    shown["status"] = status_name(status).into();
    if let Some(reason) = reason {
        shown["reason"] = reason;
    }
    Ok(shown)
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
) -> Result<Vec<Found>, Refusal> {
    if !ops.iter().any(|op| matches!(op, Op::Get { .. })) {
        return Ok(ops.iter().map(|_| Found::Done).collect());
    }
    let Some(seen) = stored_before(group, ops, block, trx).await? else { return Ok(Vec::new()) };
    let mut results = values::open_all(group, ops.to_vec(), seen).await?;
    let mut own = BTreeMap::new();
    for (op, result) in ops.iter().zip(&mut results) {
        let (at, value) = match op {
            Op::Put { map, key, value } => ((map, key), Some(value)),
            Op::CompareAndSet { map, key, value, .. } => ((map, key), value.as_ref()),
            Op::Delete { map, key } => ((map, key), None),
            Op::Get { map, key } => {
                if let Some(value) = own.get(&(map, key)) {
                    *result = Found::Value(Option::<&Value>::cloned(*value).into());
                }
                continue;
            }
            Op::Range { .. } | Op::Parallel(_) => continue,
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
