//! The event queue of a simulation that has more kinds of events than messages and timers.

use std::collections::BTreeMap;

/// Events by time, in a unit of the caller's choice. Events of one time keep their order.
pub struct EventQueue<E> {
    events: BTreeMap<(u64, u64), E>,
    pushed: u64,
}

impl<E> Default for EventQueue<E> {
    fn default() -> Self {
        Self { events: BTreeMap::new(), pushed: 0 }
    }
}

impl<E> EventQueue<E> {
    /// Schedules an event.
    pub fn push(&mut self, time: u64, event: E) {
        self.pushed += 1;
        self.events.insert((time, self.pushed), event);
    }

    /// The time of the earliest event.
    #[must_use]
    pub fn next_time(&self) -> Option<u64> {
        self.events.first_key_value().map(|((time, _), _)| *time)
    }

    /// Takes the earliest event, unless it is later than `now`.
    pub fn pop(&mut self, now: u64) -> Option<E> {
        self.events.first_entry().filter(|first| first.key().0 <= now).map(|first| first.remove())
    }

    /// Drops all events.
    pub fn clear(&mut self) {
        self.events.clear();
    }
}
