//! The first attempt of a list of writes that has an idempotency key, in a block format without batches.

use futures::future::try_join_all;
use quorate_replica::blocks::retry;
use tokio::time::Instant;

use super::{Result, Sent, Submission, SubmitError};
use crate::groups::blocks::intake::{self, Envelopes};

impl Submission<'_> {
    /// RTY-7: as [`Self::send`], but sends all lines as single trxs in one command, without a lookup.
    ///
    /// `None` if the node or the group has refused the list for any reason. No line was accepted then, and the caller
    /// continues with [`Self::send`], which looks for an earlier attempt.
    pub async fn send_lines(&self) -> Option<Result<Vec<Sent>>> {
        let key = self.key.as_ref()?;
        let (group, author, count) = (self.group, self.group.author(), self.items.len());
        self.authorize(&Vec::from_iter(&self.items)).await.ok()?;
        // Encoding a line can take a read, so the lines must not wait for each other.
        let encoded = try_join_all(self.items.iter().map(|item| item.encode(group))).await.ok()?;
        if encoded.iter().any(|line| line.must_fail) {
            return None;
        }
        let payloads = Vec::from_iter(encoded.into_iter().map(|line| line.payload));
        let ids = retry::line_ids(author, key, 0..count);
        let sealed = self.seal(payloads.clone(), Envelopes::Singles(ids)).await.ok()?;
        let line = |(id, payload)| Sent { payload: Some(payload), ..Sent::new(id, false) };
        let mut sent = Vec::from_iter(sealed.ids().into_iter().zip(payloads).map(line));
        self.register(&mut sent).ok()?;
        let traces = key.forms().iter().flat_map(|key| retry::traces(author, key, count)).collect();
        match intake::send_all(group, sealed, traces, Instant::now()).await {
            Ok(()) => Some(Ok(self.await_ends(sent).await)),
            Err(error) if error.leaves_open() => Some(SubmitError::of_sending(sent, Err(error))),
            Err(_) => None,
        }
    }
}
