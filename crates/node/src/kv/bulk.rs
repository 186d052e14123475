//! Many independent writes in one call.

use std::time::Duration;

use tokio::time::{Instant, timeout};

use super::blocks::together::Writes;
use super::{
    Answer, Caller, Code, Error, IdempotencyKey, Op, Pipeline, Store, Terms, blocks, deadline,
};
use crate::groups::blocks::line_key;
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
        terms: Terms,
        lines: Vec<Vec<Op>>,
        Packing { must_batch, may_share }: Packing,
    ) -> Result<Vec<Result<Answer, Error>>, Error> {
        if lines.iter().flatten().any(|op| matches!(op, Op::Get { .. })) {
            return Err(Error::new(Code::InvalidInput, "independent writes take no get"));
        }
        let key = terms.idempotency.as_deref();
        let call = |(line, ops)| {
            let idempotency = key.map(|key| IdempotencyKey(line_key(key, line)));
            Terms { idempotency, ..terms }
                .transaction(self, ops)
                .map(|call| call.sharing(may_share))
        };
        let calls = lines.into_iter().enumerate().map(call).collect::<Result<Vec<_>, _>>()?;
        if let (Hosted::Group(group), Some(first)) = (&self.group, calls.first()) {
            let (caller, wait, deadline) = (&self.caller, first.wait(), deadline(terms.timeout_ms));
            blocks::catch_up(group, caller, None, terms.session, deadline).await?;
            let lines = calls.iter().map(|call| call.ops.as_slice()).collect();
            if let Some(answers) = (Writes { group, caller, lines, wait, deadline }).send(key).await
            {
                return Ok(answers);
            }
        }
        if must_batch {
            return Err(Error::NoBatch);
        }
        let (mut pipeline, now) = (Pipeline::new(self.clone()), Instant::now());
        let mut answers = Vec::from_iter(calls.iter().map(|_| Err(AskError::Stopped.into())));
        calls.into_iter().enumerate().for_each(|(line, call)| pipeline.push_alone(line, call, now));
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
