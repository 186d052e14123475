//! How long members wait for their leader.

use proptest::prelude::*;
use quorate_consensus::core::Time;
use quorate_consensus::modsmart::pacemaker::{
    DECAY_DECISIONS, MAX_TIMEOUT_MS, MIN_TIMEOUT_MS, Pacemaker,
};

/// A group as its pacemakers see it, while trxs always wait.
struct Group {
    pacemaker: Pacemaker,
    now: Time,
    changes: u32,
}

impl Group {
    fn new() -> Self {
        let mut group = Self { pacemaker: Pacemaker::default(), now: Time(0), changes: 0 };
        group.pacemaker.expect(group.now, true);
        group
    }

    /// One decision, with as many changes of regency as the timer asks for. A message takes `delay`, and the
    /// block `work`.
    fn decide(&mut self, delay: u64, work: u64) {
        // PROPOSE, WRITE, ACCEPT.
        let mut needed = 3 * delay + work;
        let mut began = self.now;
        while let Some(due) = self.pacemaker.due().filter(|due| *due < began.after(needed)) {
            assert!(self.pacemaker.expired(due), "it is due");
            // STOP reaches everybody; then STOPDATA, SYNC with PROPOSE, WRITE, ACCEPT.
            began = due.after(delay);
            needed = 4 * delay + work;
            self.pacemaker.changed(began);
            self.changes += 1;
            assert!(self.changes < 100, "endless changes of the leader");
        }
        self.now = began.after(needed);
        self.pacemaker.decided(self.now, true);
    }
}

proptest! {
    /// At five times the capacity every batch is as large as it may be. The queue grows, epochs take longer than
    /// before, and decisions go on.
    #[test]
    fn a_load_of_five_times_the_capacity_changes_no_regency(
        delay in 0_u64..40,
        trx_us in 1_u64..300,
        before in 0_usize..200,
    ) {
        const BATCH: u64 = 1_024;
        let work = |trxs: u64| trxs * trx_us / 1_000;
        let mut group = Group::new();
        for _ in 0..before {
            group.decide(delay, work(1));
        }
        let mut waiting = 1_u64;
        for _ in 0..300 {
            let began = group.now.0;
            let batch = waiting.min(BATCH);
            group.decide(delay, work(batch));
            waiting += (group.now.0 - began + 1) * 1_000 * 5 / trx_us - batch.min(waiting);
        }
        prop_assert!(waiting > BATCH, "the load exceeds the capacity");
        prop_assert_eq!(group.changes, 0);
    }

    #[test]
    fn ten_times_the_latency_changes_the_regency_five_times_at_most(
        delay in 1_u64..1_400,
        before in 20_usize..200,
    ) {
        let mut group = Group::new();
        for _ in 0..before {
            group.decide(delay, 0);
        }
        group.changes = 0;
        for _ in 0..300 {
            group.decide(10 * delay, 0);
        }
        prop_assert!(group.changes <= 5, "{} changes", group.changes);
    }

    /// A leader can make the others patient only by deciding slowly, again and again.
    #[test]
    fn one_decision_lengthens_the_timeout_by_a_bounded_factor(
        durations in proptest::collection::vec(any::<u32>(), 1..50),
    ) {
        let mut pacemaker = Pacemaker::default();
        let mut now = Time(0);
        for duration in durations {
            let before = pacemaker.timeout();
            pacemaker.expect(now, true);
            now = now.after(u64::from(duration));
            pacemaker.decided(now, false);
            let after = pacemaker.timeout();
            prop_assert!(after <= 9 * before / 4 + 1, "{before} ms, then {after} ms");
            prop_assert!((MIN_TIMEOUT_MS..=MAX_TIMEOUT_MS).contains(&after));
        }
    }
}

#[test]
fn the_timer_runs_only_while_a_decision_is_owed() {
    let mut pacemaker = Pacemaker::default();
    assert_eq!(pacemaker.due(), None);
    pacemaker.expect(Time(10), true);
    let due = pacemaker.due();
    assert_eq!(due, Some(Time(10).after(pacemaker.timeout())));
    pacemaker.expect(Time(50), true);
    assert_eq!(pacemaker.due(), due, "more work does not lengthen the time");
    pacemaker.decided(Time(60), true);
    assert_eq!(pacemaker.due(), Some(Time(60).after(pacemaker.timeout())), "a decision does");
    pacemaker.expect(Time(61), false);
    assert_eq!(pacemaker.due(), None);
    assert!(!pacemaker.expired(Time(1_000_000)));
}

#[test]
fn the_back_off_doubles_with_each_regency_and_decays_with_decisions() {
    let mut pacemaker = Pacemaker::default();
    let base = pacemaker.timeout();
    pacemaker.changed(Time(0));
    assert_eq!(pacemaker.timeout(), 2 * base);
    pacemaker.changed(Time(0));
    assert_eq!(pacemaker.timeout(), 4 * base);
    pacemaker.expect(Time(0), false);
    for _ in 0..DECAY_DECISIONS - 1 {
        pacemaker.passed(Time(0), false);
        assert_eq!(pacemaker.timeout(), 4 * base);
    }
    pacemaker.decided(Time(0), false);
    assert_eq!(pacemaker.timeout(), base);
    for _ in 0..100 {
        pacemaker.changed(Time(0));
    }
    assert_eq!(pacemaker.timeout(), MAX_TIMEOUT_MS);
}

#[test]
fn the_longest_back_off_ends_after_four_decisions_unless_they_need_it() {
    for (work, ends) in [(20, true), (10_000, false)] {
        let mut group = Group::new();
        (0..10).for_each(|_| group.pacemaker.changed(group.now));
        (0..4).for_each(|_| group.decide(0, work));
        assert_eq!(group.pacemaker.backoff() == 0, ends);
        assert!(group.pacemaker.timeout() >= 2 * work);
    }
}
