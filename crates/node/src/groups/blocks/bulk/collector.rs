//! Puts the posts of small requests that wait at the same time into one batch.
//!
//! One batch at a time is on its way to the disk, and the next one collects meanwhile. So a lone post does not wait,
//! and batches grow with the load. A fast disk would keep them small, although each costs every producer a signature, a
//! packet and a turn. So in a busy group the next batch also waits briefly for the callers of the last one.

use std::collections::VecDeque;
use std::sync::Arc;

use parking_lot::Mutex;
use quorate_ledger::chain::trx::TrxType;
use quorate_ledger::chain::trx::batch::MAX_BATCH_ITEMS;
use quorate_ledger::encoding::ids::TrxId;
use quorate_replica::limits::BUSY_POOL;
use tokio::sync::{Notify, oneshot};
use tokio::time::{Instant, timeout_at};

use super::{PostError, Sealed};
use crate::groups::AskError;
use crate::groups::blocks::Group;
use crate::groups::blocks::signing::SPACING;
use crate::limits::MAX_COLLECTED_BYTES;

struct Request {
    posts: Vec<Vec<u8>>,
    began: Instant,
    answer: oneshot::Sender<Result<Vec<TrxId>, PostError>>,
}

#[derive(Default)]
pub(super) struct Collector {
    /// The requests that wait for the next batch; `None` while no task makes batches.
    waiting: Mutex<Option<VecDeque<Request>>>,
    arrived: Notify,
}

impl Collector {
    fn len(&self) -> usize {
        self.waiting.lock().as_ref().map_or(0, VecDeque::len)
    }

    /// Waits until so many requests wait, at most until `deadline`.
    async fn gather(&self, count: usize, deadline: Instant) {
        while self.len() < count && timeout_at(deadline, self.arrived.notified()).await.is_ok() {}
    }

    /// The requests for one batch. If there are none, the task must end.
    fn take(&self) -> Option<Vec<Request>> {
        let mut waiting = self.waiting.lock();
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
            let mut waiting = self.intake.collector.waiting.lock();
            if waiting.is_none() {
                tokio::spawn(Arc::clone(self).make_batches());
            }
            waiting.get_or_insert_default().push_back(Request { posts, began, answer });
        }
        self.intake.collector.arrived.notify_one();
        answered.await.map_err(|_| AskError::Stopped)?
    }

    async fn make_batches(self: Arc<Self>) {
        let collector = &self.intake.collector;
        while let Some(requests) = collector.take() {
            let next = Instant::now() + SPACING;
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
            let expected = callers.len() + collector.len();
            for (answer, own) in callers {
                let _ = answer.send(match (&submitted, ids.get(own.start)) {
                    (Ok(_), _) => Ok(ids[own].to_vec()),
                    (Err(error), Some(id)) => Err(PostError::of_submission(error.clone(), *id)),
                    (Err(error), None) => Err(error.clone().into()),
                });
            }
            if expected > 1 && self.live.load().status.pool >= BUSY_POOL {
                collector.gather(expected, next).await;
            }
        }
    }
}
