//! Independent writes as the items of batches. Each gets the answer that it would get as a trx of its own.

use std::collections::HashSet;
use std::sync::Arc;

use quorate_ledger::chain::key_check::MapPayload;
use quorate_ledger::chain::result::BreachCause;
use quorate_ledger::chain::trx::batch::MAX_ITEM_PAYLOAD;
use quorate_ledger::encoding::ids::TrxId;
use quorate_ledger::encoding::proto::TrxType;
use quorate_ledger::governance::Coverage;
use quorate_ledger::governance::maps::{RULES, rule_key};
use quorate_replica::blocks::api::CommandError;
use quorate_replica::blocks::query::progress::Progress;
use tokio::time::Instant;

use super::prepare::{self, Preparer};
use super::{Submission, results, values, waits_for_room};
use crate::groups::AskError;
use crate::groups::blocks::{Earlier, Form, Group, Permissions, PostError, align};
use crate::kv::{Answer, Caller, Code, Error, Op, Wait};
use crate::limits::MAX_SEALED_BYTES;

/// The answer to each write.
pub type Answers = Vec<Result<Answer, Error>>;

/// Whether a write with this kind of wait may share a batch. The items share one budget for rules, so under a rule
/// the node must wait for the result, and send again what [has lacked budget](has_lacked_budget).
pub fn is_possible(group: &Group, ops: &[Op], wait: Wait) -> bool {
    let has_no_rule = |known: Arc<Permissions>| {
        let has_rule = |map: &str| {
            let first = rule_key(map, &[]);
            known
                .state()
                .iter_from(RULES, &first)
                .next()
                .is_some_and(|(row, _)| row.starts_with(&first))
        };
        let maps = ops.iter().filter_map(results::written_by).map(|(map, _)| map);
        !maps.chain([Coverage::ALL_MAPS]).any(has_rule)
    };
    group.takes_batches()
        && (wait != Wait::Response || group.permissions().is_some_and(has_no_rule))
}

/// Whether the rules have run out of the budget that this item shared. It has written nothing, and may pass alone.
pub fn has_lacked_budget(answer: &Result<Answer, Error>) -> bool {
    matches!(answer, Err(Error::Rule(refused)) if refused.breach.cause == BreachCause::Budget
        && refused.ordered.is_some_and(|(id, _)| id.in_batch().is_some()))
}

/// Sends one write together with those of other callers. `None`: it has written nothing, and must go alone.
pub(super) async fn collect(
    group: &Arc<Group>,
    (ops, plain, payload): (&[Op], &Arc<MapPayload>, &[u8]),
    (wait, deadline): (Wait, Instant),
) -> Option<Result<Answer, Error>> {
    let (id, mut awaited) = match group.collect_write(payload.to_vec()).await {
        Ok(collected) => collected,
        Err(PostError::Open(id, error)) => return Some(Err(Error::from(error).unconfirmed(id))),
        Err(PostError::Refused(AskError::Command(error))) if is_about_content(&error) => {
            return None;
        }
        Err(PostError::Refused(error)) => return Some(Err(error.into())),
        Err(other) => unreachable!("only posts with a key are compared: {other}"),
    };
    let end = if wait == Wait::Response { None } else { awaited.until(deadline).await };
    let (plain, payload) = (Arc::clone(plain), id.in_batch().is_none().then(|| payload.to_vec()));
    let sent = Submission { group, id, plain, payload, replayed: false };
    Some(sent.answer(ops, end.as_ref(), 0).await).filter(|answer| !has_lacked_budget(answer))
}

/// Writes that have no gets, with the terms that they share.
pub struct Writes<'a> {
    pub group: &'a Arc<Group>,
    pub caller: &'a dyn Caller,
    pub lines: Vec<&'a [Op]>,
    pub wait: Wait,
    pub deadline: Instant,
}

/// The plain entries and checks of each write.
type Entries = Vec<Arc<MapPayload>>;

impl Writes<'_> {
    /// Carries them out. `None`: nothing was sent, and each must go as a trx of its own.
    pub async fn send(&self, key: Option<&[u8]>) -> Option<Answers> {
        loop {
            let answers = self.attempt(key).await?;
            // A full pool refuses all lines or none.
            let error = answers.first().and_then(|answer| answer.as_ref().err());
            if !waits_for_room(self.group, error, (self.wait, self.deadline)).await {
                return Some(answers);
            }
        }
    }

    async fn attempt(&self, key: Option<&[u8]>) -> Option<Answers> {
        let group = self.group;
        if let Some(key) = key.filter(|_| group.takes_batches()) {
            match group.earlier_form(TrxType::MapWrite, key, self.lines.len()).await {
                Ok(Some(Form::Batches)) => return Some(self.repeat(key).await),
                Ok(Some(Form::Singles)) => return None,
                Ok(None) => {}
                Err(error) => return Some(self.all(|| error.clone().into())),
            }
        }
        if !self.lines.iter().all(|ops| is_possible(group, ops, self.wait)) {
            return None;
        }
        let (entries, payloads) = self.payloads().await?;
        let sealed = match group.seal_batches(TrxType::MapWrite, &Arc::new(payloads), key).await {
            Ok(sealed) => sealed,
            Err(error) => return Some(self.all(|| error.clone().into())),
        };
        let ids = sealed.ids();
        let awaited = batches(&ids).map(|items| group.await_trx(items[0]));
        let awaited = match awaited.collect::<Result<Vec<_>, _>>() {
            Ok(awaited) => awaited,
            Err(error) => return Some(self.all(|| error.clone().into())),
        };
        match (group.submit(sealed, Instant::now()).await, key) {
            (Ok(false), Some(key)) => return Some(self.repeat(key).await),
            (Ok(_), _) => {}
            (Err(error), _) if error.leaves_open() => {
                let open = |id: &TrxId| Err(Error::from(error.clone()).unconfirmed(*id));
                return Some(ids.iter().map(open).collect());
            }
            // It may concern only some of the writes.
            (Err(AskError::Command(error)), _) if is_about_content(&error) => return None,
            (Err(error), _) => return Some(self.all(|| error.clone().into())),
        }
        let mut ends = Vec::new();
        for mut awaited in awaited {
            let waits = self.wait != Wait::Response;
            ends.push(if waits { awaited.until(self.deadline).await } else { None });
        }
        Some(self.answers(&ids, entries, ends, &HashSet::new()).await)
    }

    fn all(&self, error: impl Fn() -> Error) -> Answers {
        self.lines.iter().map(|_| Err(error())).collect()
    }

    /// The entries and the payload of each write; `None` if one needs the path of a single write, or its error.
    async fn payloads(&self) -> Option<(Entries, Vec<Vec<u8>>)> {
        let (mut entries, mut payloads, mut bytes) = (Vec::new(), Vec::new(), 0);
        let mut preparer = Preparer::of(self.group, self.caller).await.ok()?;
        for ops in &self.lines {
            let plain = prepare::payload(self.group, ops).ok()?;
            preparer.prepare(&plain).await.ok()?;
            let sealed = values::seal(self.group, &plain).await.ok()?;
            bytes += sealed.payload.len();
            if sealed.must_fail
                || sealed.payload.len() > MAX_ITEM_PAYLOAD
                || bytes > MAX_SEALED_BYTES
            {
                return None;
            }
            entries.push(plain);
            payloads.push(sealed.payload);
        }
        Some((entries, payloads))
    }

    /// The answers to a request whose key an earlier one has used for batches. The node can drop some of a request's
    /// batches, so this sends those that are missing.
    async fn repeat(&self, key: &[u8]) -> Answers {
        let (group, count) = (self.group, self.lines.len());
        let earlier = match group.earlier_batches(TrxType::MapWrite, key, count).await {
            Ok(earlier) => earlier,
            Err(error) => return self.all(|| unknown(&error)),
        };
        let mut ids = Vec::from_iter(earlier.iter().map(|(id, _)| *id));
        let repeated = HashSet::from_iter(ids.iter().copied());
        let Some(&id) = ids.first() else { return self.all(|| unknown(&AskError::Busy)) };
        if earlier.iter().any(|(_, item)| matches!(item, Earlier::Pruned)) {
            return self.all(|| Error::Pruned { id, first: group.first_block() }.unconfirmed(id));
        }
        let mut rest = None;
        if ids.len() < count
            && let Some((_, payloads)) = self.payloads().await
        {
            match group.seal_batches(TrxType::MapWrite, &Arc::new(payloads), Some(key)).await {
                Ok(sealed) => (ids, rest) = (sealed.ids(), Some(sealed)),
                Err(error) => return self.all(|| unknown(&error)),
            }
        }
        let items = align(&ids, &earlier).filter(|items| items.len() == count);
        let mut entries = Vec::new();
        for (ops, item) in self.lines.iter().zip(items.unwrap_or_default()) {
            let Ok(plain) = values::payload(ops).map(Arc::new) else { break };
            let is_same = match item {
                Some(Earlier::Payload(sent)) => values::opens_to(group, sent.clone(), &plain).await,
                other => Ok(other.is_none()),
            };
            match is_same {
                Ok(true) => entries.push(plain),
                Ok(false) => break,
                Err(error) => return self.all(|| unknown(&error)),
            }
        }
        if entries.len() != count {
            return self.all(|| Error::KeyReused(id));
        }
        if let Some(sealed) = rest
            && let Err(error) = group.submit(sealed, Instant::now()).await
        {
            return self.all(|| unknown(&error));
        }
        let deadline = if self.wait == Wait::Response { Instant::now() } else { self.deadline };
        let mut ends = Vec::new();
        for items in batches(&ids) {
            ends.push(group.progress(items[0], deadline).await.ok());
        }
        self.answers(&ids, entries, ends, &repeated).await
    }

    /// `ends` tells how far each batch has come, and `repeated` which items an earlier request has sent.
    async fn answers(
        &self,
        ids: &[TrxId],
        entries: Entries,
        ends: Vec<Option<Progress>>,
        repeated: &HashSet<TrxId>,
    ) -> Answers {
        let (group, mut answers) = (self.group, Vec::with_capacity(ids.len()));
        let mut lines = self.lines.iter().zip(entries);
        for (items, end) in batches(ids).zip(ends) {
            for ((index, &id), (ops, plain)) in items.iter().enumerate().zip(&mut lines) {
                let replayed = repeated.contains(&id);
                let sent = Submission { group, id, plain, payload: None, replayed };
                answers.push(sent.answer(ops, end.as_ref(), index).await);
            }
        }
        answers
    }
}

/// The ids of each batch's items.
fn batches(ids: &[TrxId]) -> impl Iterator<Item = &[TrxId]> {
    ids.chunk_by(|_, next| next.in_batch().is_some_and(|(_, index)| index > 0))
}

const fn is_about_content(error: &CommandError) -> bool {
    use CommandError::{Forbidden, Invalid, NotAWriter, Refused};
    matches!(error, Invalid(_) | Forbidden(_) | NotAWriter(_) | Refused(..))
}

/// The error for a repetition that the node cannot compare now. It must not read as a refusal.
fn unknown(error: &AskError) -> Error {
    Error::new(Code::TransactionReplicationFailed, error.to_string())
}
