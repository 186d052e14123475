//! Shares the work on a large block among threads. The results do not depend on how many there are.

use super::State;
use super::file::StateFiles;

/// A thread takes at least so many writes. They take milliseconds, so its start and its cold caches do not count.
const LEAST_SHARE: usize = 192;

/// The threads that may work on a block. The default is the caller's alone.
#[derive(Clone, Copy, Debug, Default)]
pub struct Workers<'a> {
    files: Option<&'a dyn StateFiles>,
    threads: usize,
}

impl State {
    /// The threads of this state's group.
    #[must_use]
    pub fn workers(&self) -> Workers<'_> {
        let files = self.keeping.files.as_deref();
        Workers { files, threads: files.map_or(1, StateFiles::threads) }
    }
}

impl Workers<'_> {
    /// Whether the work for so many writes is worth a second thread.
    const fn would_share(self, writes: usize) -> bool {
        self.threads > 1 && writes >= 2 * LEAST_SHARE
    }

    /// Calls `work` with each of two parts. For enough writes that happens at the same time, with half of the threads each.
    pub(crate) fn both<T: Send, R: Send>(
        self,
        writes: usize,
        parts: [T; 2],
        work: impl Fn(T, Self) -> R + Sync,
    ) -> [R; 2] {
        let Some(files) = self.files.filter(|_| self.would_share(writes)) else {
            return parts.map(|part| work(part, self));
        };
        let half = Self { threads: self.threads / 2, ..self };
        let ([mut one, mut other], mut first, mut second) = (parts.map(Some), None, None);
        let run = |part: &mut Option<T>| part.take().map(|part| work(part, half));
        files.join(&mut || first = run(&mut one), &mut || second = run(&mut other));
        [first, second].map(|result| result.expect("`join` runs both"))
    }

    /// The results of `work` for consecutive parts of `items`, in their order.
    pub(crate) fn map<T: Sync, R: Send>(
        self,
        items: &[T],
        work: &(impl Fn(&[T]) -> Vec<R> + Sync),
    ) -> Vec<R> {
        if !self.would_share(items.len()) {
            return work(items);
        }
        let halves: [&[T]; 2] = items.split_at(items.len() / 2).into();
        let [mut first, second] =
            self.both(items.len(), halves, |half, workers| workers.map(half, work));
        first.extend(second);
        first
    }
}
