//! Many independent writes in one call.

use std::time::Duration;

use quorate_ledger::encoding::proto::TrxType;
use tokio::time::{Instant, timeout};

use super::blocks::together::{Writes, has_lacked_budget};
use super::{Answer, Caller, Code, Error, Op, Pipeline, Store, Terms, blocks, deadline};
use crate::groups::{AskError, Hosted};

/// How often a wait looks for writes that have had no answer in time.
const LOOK: Duration = Duration::from_secs(1);

/// What the caller of [`Store::write_all`] says about putting its writes together.
#[derive(Clone, Copy, Debug, Default)]
pub struct Packing {
    /// The writes must be the items of batches.
    pub must_batch: bool,
    /// In a `cft` group they may [share entries](super::Call::sharing).
    pub may_share: bool,
}

impl<C: Caller + Clone + 'static> Store<C> {
    /// Carries out each list of writes as a transaction, in any order, and returns the answer to each. With an
    /// idempotency key, a repetition at this node writes nothing twice.
    ///
    /// # Errors
    /// If the caller may only read, a list has a get, the terms cannot be met, or with `must_batch` if the writes
    /// would be single trxs. Nothing was written then.
    pub async fn write_all(
        &self,
        mut terms: Terms,
        lines: Vec<Vec<Op>>,
        Packing { must_batch, may_share }: Packing,
    ) -> Result<Vec<Result<Answer, Error>>, Error> {
        if lines.iter().flatten().any(|op| matches!(op, Op::Get { .. })) {
            return Err(Error::new(Code::InvalidInput, "independent writes take no get"));
        }
        if let Hosted::Group(group) = &self.group
            && let Some(key) = terms.idempotency.take()
        {
            terms.idempotency = Some(key.for_bulk(group, TrxType::MapWrite, lines.len()).await?);
        }
        let key = terms.idempotency.as_deref();
        let call = |(line, ops)| {
            let idempotency = terms.idempotency.as_ref().map(|key| key.of_line(line));
            Terms { idempotency, ..terms }
                .transaction(self, ops)
                .map(|call| call.sharing(may_share))
        };
        let calls = lines.into_iter().enumerate().map(call).collect::<Result<Vec<_>, _>>()?;
        let mut batched = None;
        if let (Hosted::Group(group), Some(first)) = (&self.group, calls.first()) {
            let (caller, wait, deadline) = (&self.caller, first.wait(), deadline(terms.timeout_ms));
            blocks::catch_up(group, caller, None, terms.session, deadline).await?;
            let lines = calls.iter().map(|call| call.ops.as_slice()).collect();
            batched = Writes { group, caller, lines, wait, deadline }.send(key).await;
        }
        // Such a caller sends again itself what has lacked budget.
        if must_batch {
            return batched.ok_or(Error::NoBatch);
        }
        let (mut pipeline, now) = (Pipeline::new(self.clone()), Instant::now());
        let (mut batched, mut answers) = (batched.into_iter().flatten(), Vec::new());
        for (line, call) in calls.into_iter().enumerate() {
            answers.push(batched.next().filter(|it| !has_lacked_budget(it)).unwrap_or_else(|| {
                pipeline.push_alone(line, call, now);
                Err(AskError::Stopped.into())
            }));
        }
        pipeline.flush();
        loop {
            while let Some(decided) = pipeline.pop() {
                answers[decided.tag] = decided.answer;
            }
            if pipeline.in_progress() == 0 || timeout(LOOK, pipeline.collect()).await == Ok(false) {
                return Ok(answers);
            }
            pipeline.give_up(Instant::now());
        }
    }
}
