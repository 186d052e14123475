//! Runs the asynchronous jobs of one node on virtual time.
//!
//! A node has few jobs, so the runtime polls all of them in each step, and needs no wakers.

use std::cell::{Cell, RefCell};
use std::future::poll_fn;
use std::pin::Pin;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

type Job = Pin<Box<dyn Future<Output = ()>>>;

#[derive(Default)]
pub struct Runtime {
    jobs: RefCell<Vec<Job>>,
    now: Cell<Duration>,
    /// The earliest deadline of a job that waits.
    wake_at: Cell<Option<Duration>>,
    /// Whether a job has gone on in this pass. It may have done what an earlier job waits for.
    has_progressed: Cell<bool>,
}

impl Runtime {
    pub fn spawn(&self, job: impl Future + 'static) {
        self.has_progressed.set(true);
        self.jobs.borrow_mut().push(Box::pin(async move {
            job.await;
        }));
    }

    pub fn cancel_all(&self) {
        self.jobs.take();
    }

    /// Polls the jobs until all of them wait, and returns the earliest deadline.
    pub fn run(&self, now: Duration) -> Option<Duration> {
        self.now.set(now);
        let mut context = Context::from_waker(Waker::noop());
        loop {
            self.wake_at.set(None);
            let mut jobs = self.jobs.take();
            jobs.retain_mut(|job| job.as_mut().poll(&mut context).is_pending());
            self.jobs.borrow_mut().append(&mut jobs);
            if !self.has_progressed.take() {
                return self.wake_at.get();
            }
        }
    }

    /// Waits until `look` finds something.
    pub async fn wait<T>(&self, mut look: impl FnMut() -> Option<T>) -> T {
        let found = poll_fn(|_| look().map_or(Poll::Pending, Poll::Ready)).await;
        self.has_progressed.set(true);
        found
    }

    /// As [`Self::wait`]; `None` after the timeout.
    pub async fn within<T>(
        &self,
        timeout: Duration,
        mut look: impl FnMut() -> Option<T>,
    ) -> Option<T> {
        let deadline = self.now.get() + timeout;
        self.wait(|| {
            let found = look();
            if found.is_some() || self.now.get() >= deadline {
                return Some(found);
            }
            self.wake_at.update(|other| Some(other.map_or(deadline, |it| it.min(deadline))));
            None
        })
        .await
    }

    pub async fn sleep(&self, time: Duration) {
        self.within(time, || None::<()>).await;
    }
}
