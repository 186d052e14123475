//! Puts the posts or the writes of small requests that wait at the same time into one batch.
//!
//! One batch at a time is on its way to the disk, and the next one collects meanwhile. So a lone request does not wait,
//! and batches grow with the load. A fast disk would keep them small, although each costs every producer a signature, a
//! packet and a turn. So in a busy group the next batch also waits briefly for the callers of the last one.
//! So does the first batch after a pause, because callers that one block has answered return together.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;

use parking_lot::Mutex;
use quorate_ledger::chain::trx::TrxType;
use quorate_ledger::chain::trx::batch::MAX_BATCH_ITEMS;
use quorate_ledger::encoding::ids::TrxId;
use quorate_replica::limits::{BUSY_POOL, GATHERED_ITEMS};
use tokio::sync::{Notify, oneshot};
use tokio::time::{Instant, timeout_at};

use super::{PostError, is_small};
use crate::groups::AskError;
use crate::groups::blocks::Group;
use crate::groups::blocks::spacing;
use crate::groups::blocks::waiters::Awaited;
use crate::limits::MAX_COLLECTED_BYTES;

/// The ids of a request's payloads. A write also has its registration, which must precede the submission.
type Collected = (Vec<TrxId>, Option<Awaited>);

struct Request {
    payloads: Vec<Vec<u8>>,
    began: Instant,
    answer: oneshot::Sender<Result<Collected, PostError>>,
}

#[derive(Default)]
pub(super) struct Collector {
    /// The requests that wait for the next batch; `None` while no task makes batches.
    waiting: Mutex<Option<VecDeque<Request>>>,
    arrived: Notify,
    /// How many requests the last task has taken.
    last_wave: AtomicUsize,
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
        let (mut items, mut bytes) = (0, 0);
        let fitting = queue.iter().take_while(|request| {
            items += request.payloads.len();
            bytes += request.payloads.iter().map(Vec::len).sum::<usize>();
            items <= MAX_BATCH_ITEMS && bytes <= MAX_COLLECTED_BYTES
        });
        let count = fitting.count();
        let taken = Vec::from_iter(queue.drain(..count));
        *waiting = (count > 0).then_some(queue);
        (count > 0).then_some(taken)
    }
}

impl Group {
    /// Whether [`Self::collect_write`] takes this payload.
    pub(crate) fn can_collect_write(&self, payload: &[u8]) -> bool {
        self.takes_batches() && is_small(&[payload])
    }

    /// Orders a write of this node's member together with others that wait. Returns when it is durable on this node.
    pub(crate) async fn collect_write(
        self: &Arc<Self>,
        payload: Vec<u8>,
    ) -> Result<(TrxId, Awaited), PostError> {
        let payloads = vec![payload];
        let _room = self.intake.admit(&payloads, 0)?;
        let (ids, awaited) = self.collect(TrxType::MapWrite, payloads, Instant::now()).await?;
        Ok((ids[0], awaited.expect("each write is awaited")))
    }

    /// Orders the payloads of a [small](is_small) request together with others that wait.
    pub(super) async fn collect(
        self: &Arc<Self>,
        kind: TrxType,
        payloads: Vec<Vec<u8>>,
        began: Instant,
    ) -> Result<Collected, PostError> {
        self.port.check_room().map_err(AskError::from)?;
        let (collector, (answer, answered)) = (self.intake.collector(kind), oneshot::channel());
        {
            let mut waiting = collector.waiting.lock();
            if waiting.is_none() {
                tokio::spawn(Arc::clone(self).make_batches(kind));
            }
            waiting.get_or_insert_default().push_back(Request { payloads, began, answer });
        }
        collector.arrived.notify_one();
        answered.await.map_err(|_| AskError::Stopped)?
    }

    async fn make_batches(self: Arc<Self>, kind: TrxType) {
        let collector = self.intake.collector(kind);
        let is_busy = || self.live.load().status.pool >= BUSY_POOL;
        // If one block has answered all callers, the pool is empty while they return.
        let last_wave = collector.last_wave.swap(0, Relaxed);
        let mut returning =
            if is_busy() || last_wave >= *GATHERED_ITEMS.start() { last_wave } else { 0 };
        collector.gather(returning, Instant::now() + spacing::SHORTEST).await;
        while let Some(requests) = collector.take() {
            returning = returning.saturating_sub(requests.len());
            collector.last_wave.fetch_add(requests.len(), Relaxed);
            let next = Instant::now() + spacing::SHORTEST;
            let (mut all, mut callers, began) = (Vec::new(), Vec::new(), requests[0].began);
            for request in requests {
                callers.push((request.answer, all.len()..all.len() + request.payloads.len()));
                all.extend(request.payloads);
            }
            let (mut awaited, mut ids) = (Vec::new(), Vec::new());
            let submitted = async {
                let all = Arc::new(all);
                // A lone payload keeps a signature that every reader can check.
                let sealed = match all.len() {
                    1 => self.seal_singly(kind, &all, vec![self.fresh_id()]).await?,
                    _ => self.seal_batches(kind, &all, None).await?,
                };
                ids = sealed.ids();
                for id in ids.iter().filter(|_| kind == TrxType::MapWrite) {
                    awaited.push(self.await_trx(*id)?);
                }
                self.submit(sealed, began).await
            };
            let submitted = submitted.await;
            let (expected, mut awaited) = (callers.len() + collector.len(), awaited.into_iter());
            for (answer, own) in callers {
                let _ = answer.send(match (&submitted, ids.get(own.start)) {
                    (Ok(_), _) => Ok((ids[own].to_vec(), awaited.next())),
                    (Err(error), Some(id)) => Err(PostError::of_submission(error.clone(), *id)),
                    (Err(error), None) => Err(error.clone().into()),
                });
            }
            if returning > 0 {
                collector.gather(expected.min(returning), next).await;
            } else if expected > 1 && is_busy() {
                collector.gather(expected, next).await;
            }
        }
    }
}
