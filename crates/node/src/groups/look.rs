//! Polls for more work briefly before sleeping, because waking a thread takes about as long as a
//! reply from another node.
//!
//! A thread that polls yields its core to every other thread that wants it. It polls only while
//! that pays: if at least one of the last few waits was short.

use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

/// How many of the last waits decide whether polling pays.
const REMEMBERED: u32 = 4;

/// Whether the last waits were short.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Waits {
    /// How many waits there were since the last short one.
    long: u32,
}

impl Waits {
    /// None of the last waits was short.
    pub const LONG: Self = Self { long: REMEMBERED };
    /// The last wait was short.
    pub const SHORT: Self = Self { long: 0 };

    /// Adds a wait. It counts as short if it took less than twice as long as a thread polls.
    #[must_use]
    pub fn and(self, wait: Duration, look: Duration) -> Self {
        if wait < 2 * look { Self::SHORT } else { Self { long: self.long.saturating_add(1) } }
    }

    /// Whether polling pays.
    #[must_use]
    pub const fn worth_it(self) -> bool {
        self.long < REMEMBERED
    }
}

/// The state of polling on a thread of a runtime.
#[derive(Clone, Copy)]
struct Polling {
    waits: Waits,
    /// When the thread last did some work.
    last: Instant,
    /// The thread's event loop does not sleep before this time. `None` if it does not poll.
    until: Option<Instant>,
}

thread_local! {
    /// The task that polls has a handle of its own, because a runtime may move it to another thread.
    static LOOKING: Arc<Mutex<Option<Polling>>> = Arc::default();
}

/// Notes that this thread of a runtime has done some work. If that pays, its event loop polls for
/// more for as long as `look`. Must be called in the runtime.
pub fn look_on(look: Duration) {
    let (now, looking) = (Instant::now(), LOOKING.with(Arc::clone));
    let mut state = looking.lock();
    let before = *state;
    let wait = before.map_or(Duration::MAX, |before| now - before.last);
    let waits = before.map_or(Waits::LONG, |before| before.waits).and(wait, look);
    let looks = before.is_some_and(|before| before.until.is_some());
    let until = waits.worth_it().then_some(now + look);
    // If a task is polling already, a time in the past ends it.
    let until = if looks { until.or(Some(now)) } else { until };
    *state = Some(Polling { waits, last: now, until });
    drop(state);
    if until.is_some() && !looks {
        tokio::spawn(keep_awake(looking));
    }
}

/// Keeps the event loop from sleeping: a runtime with a task that is ready polls its events and
/// continues.
async fn keep_awake(looking: Arc<Mutex<Option<Polling>>>) {
    let goes_on = |state: &mut Polling| {
        state.until = state.until.filter(|until| Instant::now() < *until);
        state.until.is_some()
    };
    while looking.lock().as_mut().is_some_and(goes_on) {
        std::thread::yield_now();
        tokio::task::yield_now().await;
    }
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, Instant};

    use super::{LOOKING, Polling, REMEMBERED, Waits, look_on};

    fn state() -> Option<Polling> {
        LOOKING.with(|looking| *looking.lock())
    }

    fn set(state: Polling) {
        LOOKING.with(|looking| *looking.lock() = Some(state));
    }

    #[test]
    fn who_has_waited_long_again_and_again_sleeps() {
        let look = Duration::from_millis(1);
        assert!(!Waits::LONG.worth_it());
        let mut waits = Waits::LONG.and(look, look);
        for _ in 0..REMEMBERED {
            assert!(waits.worth_it());
            waits = waits.and(2 * look, look);
        }
        assert!(!waits.worth_it());
    }

    // The task runs on the worker, and the test on another thread.
    #[tokio::test(flavor = "multi_thread", worker_threads = 1)]
    async fn a_runtime_looks_while_it_pays_and_ends() {
        let look = Duration::from_secs(60);
        look_on(look);
        let first = state().expect("it is known");
        assert_eq!(first.until, None, "nothing was short yet");
        look_on(look);
        let second = state().expect("it is known");
        assert!(second.until.expect("it looks") >= second.last + look);
        // Other tasks run meanwhile; when the time is up it ends.
        tokio::spawn(async {}).await.expect("it runs");
        set(Polling { until: Some(Instant::now()), ..second });
        while state().is_some_and(|looking| looking.until.is_some()) {
            tokio::task::yield_now().await;
        }
    }

    #[tokio::test]
    async fn a_runtime_that_looks_in_vain_stops() {
        let look = Duration::from_secs(60);
        look_on(look);
        look_on(look);
        for _ in 0..REMEMBERED {
            let looking = state().expect("it is known");
            assert!(looking.waits.worth_it());
            // As if the last had been longer ago.
            set(Polling { last: looking.last - 3 * look, ..looking });
            look_on(look);
        }
        let looking = state().expect("it is known");
        assert!(!looking.waits.worth_it());
        assert!(looking.until.expect("a task ends by it") <= Instant::now());
    }
}
