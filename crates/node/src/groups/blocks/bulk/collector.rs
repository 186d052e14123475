//! Puts the posts of small requests that wait at the same time into one batch.
//!
//! One batch at a time is on its way to the disk, and the next one collects meanwhile. So a lone post does not wait,
//! and batches grow with the load.

use std::collections::VecDeque;
use std::sync::Arc;

use parking_lot::Mutex;
use quorate_ledger::batch::MAX_BATCH_ITEMS;
use quorate_ledger::ids::TrxId;
use quorate_ledger::trx::TrxType;
use tokio::sync::oneshot;
use tokio::time::Instant;

use super::{PostError, Sealed};
use crate::groups::AskError;
use crate::groups::blocks::Group;
use crate::limits::MAX_COLLECTED_BYTES;

struct Request {
    posts: Vec<Vec<u8>>,
    began: Instant,
    answer: oneshot::Sender<Result<Vec<TrxId>, PostError>>,
}

/// The requests that wait for the next batch; `None` while no task makes batches.
#[derive(Default)]
pub(super) struct Collector(Mutex<Option<VecDeque<Request>>>);

impl Collector {
    /// The requests for one batch. If there are none, the task must end.
    fn take(&self) -> Option<Vec<Request>> {
        let mut waiting = self.0.lock();
        let mut queue = waiting.take()?;
        // A caller that has given up would never learn its ids.
        queue.retain(|request| !request.answer.is_closed());
        let (mut posts, mut bytes) = (0, 0);
        let fitting = queue.iter().take_while(|request| {
            posts += request.posts.len();
            bytes += request.posts.iter().map(Vec::len).sum::<usize>();
            posts <= MAX_BATCH_ITEMS && bytes <= MAX_COLLECTED_BYTES
        });
        let count = fitting.count();
        let taken = Vec::from_iter(queue.drain(..count));
        *waiting = (count > 0).then_some(queue);
        (count > 0).then_some(taken)
    }
}

impl Group {
    /// Orders the posts of a [small](super::is_small) request together with others that wait.
    pub(super) async fn collect(
        self: &Arc<Self>,
        posts: Vec<Vec<u8>>,
        began: Instant,
    ) -> Result<Vec<TrxId>, PostError> {
        self.port.check_room().map_err(AskError::from)?;
        let (answer, answered) = oneshot::channel();
        {
            let mut waiting = self.intake.collector.0.lock();
            if waiting.is_none() {
                tokio::spawn(Arc::clone(self).make_batches());
            }
            waiting.get_or_insert_default().push_back(Request { posts, began, answer });
        }
        answered.await.map_err(|_| AskError::Stopped)?
    }

    async fn make_batches(self: Arc<Self>) {
        while let Some(requests) = self.intake.collector.take() {
            let (mut posts, mut callers, began) = (Vec::new(), Vec::new(), requests[0].began);
            for request in requests {
                callers.push((request.answer, posts.len()..posts.len() + request.posts.len()));
                posts.extend(request.posts);
            }
            let posts = Arc::new(posts);
            // A lone post keeps a signature that every reader can check.
            let sealed = match posts.len() {
                1 => self.seal_singly(&posts, vec![self.fresh_id()]).await,
                _ => self.seal_batches(TrxType::Post, &posts, None).await,
            };
            let ids = sealed.as_ref().map(Sealed::ids).unwrap_or_default();
            let submitted = match sealed {
                Ok(sealed) => self.submit(sealed, began).await,
                Err(error) => Err(error),
            };
            for (answer, own) in callers {
                let _ = answer.send(match (&submitted, ids.get(own.start)) {
                    (Ok(_), _) => Ok(ids[own].to_vec()),
                    (Err(error), Some(id)) => Err(PostError::of_submission(error.clone(), *id)),
                    (Err(error), None) => Err(error.clone().into()),
                });
            }
        }
    }
}
