//! The event queue and the machines' clocks.

use std::collections::BTreeSet;

use quorate_consensus::core::Time;

use super::play::SimulatedProtocol;
use super::{BEGIN, MS, MemberId, World, WorldEvent, peer};

/// Maximum number of rounds of turns at one virtual instant. Messages take time, so only a member
/// that keeps asking for an immediate wake-up exceeds it.
const ROUNDS_OF_A_MOMENT: u32 = 10_000;

/// A machine's clock against the world's: `shown = now + ahead + (now - since) * ppm / 10^6`.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Clock {
    since: u64,
    ahead: i64,
    ppm: i64,
    /// How far somebody has set it wrong on top of that, in milliseconds.
    pub(super) wrong_ms: i64,
}

impl Clock {
    /// The clock's reading at the world's time `now`. Both are microseconds from the start.
    pub(super) fn shows(&self, now: u64) -> u64 {
        let drift = (now - self.since) as i64 / 1_000_000 * self.ppm
            + (now - self.since) as i64 % 1_000_000 * self.ppm / 1_000_000;
        now.saturating_add_signed(self.ahead + drift)
    }

    /// The world's time at which the clock reaches `shown`, rounded up.
    fn moment(&self, shown: u64, now: u64) -> u64 {
        let missing = shown.saturating_sub(self.shows(now));
        let rate = (1_000_000 + self.ppm) as u64;
        now + missing.saturating_mul(1_000_000).div_ceil(rate)
    }

    pub(super) fn jump(&mut self, us: u64) {
        self.ahead += us as i64;
    }

    pub(super) fn drift(&mut self, ppm: i64, now: u64) {
        self.ahead = self.shows(now) as i64 - now as i64;
        self.since = now;
        self.ppm = ppm;
    }
}

impl<P: SimulatedProtocol> World<P> {
    pub(super) fn at(&mut self, time: u64, happening: WorldEvent<P>) {
        self.queue.push(time, happening);
    }

    pub(super) fn in_ms(&mut self, ms: u64, happening: WorldEvent<P>) {
        self.at(self.now + ms * MS, happening);
    }

    /// Processes events until the time `end`, a violation, or until `done` holds. Returns `true`
    /// only in the last case.
    pub(super) fn run_until(&mut self, end: u64, mut done: impl FnMut(&mut Self) -> bool) -> bool {
        let mut rounds = 0;
        while let Some(next) = self.queue.next_time() {
            if next > end || self.violation.is_some() {
                break;
            }
            rounds = if next > self.now { 0 } else { rounds + 1 };
            self.now = self.now.max(next);
            if rounds > ROUNDS_OF_A_MOMENT {
                self.fail("time_passes", format!("turns without end at {} us", self.now));
                break;
            }
            while let Some(happening) = self.queue.pop(self.now) {
                self.happen(happening);
            }
            for place in std::mem::take(&mut self.due) {
                self.feed(place);
            }
            if self.violation.is_none() && done(self) {
                return true;
            }
        }
        if self.violation.is_none() {
            self.now = self.now.max(end);
        }
        false
    }

    fn happen(&mut self, happening: WorldEvent<P>) {
        match happening {
            WorldEvent::Deliver { from, to, packet } => P::arrive(self, from, to, &packet),
            WorldEvent::LineFree { from, to } => self.send_chunk(from, to),
            WorldEvent::Wake { place } => {
                let shown = self.clock(place.node);
                if self.seat(place).wake.is_some_and(|wake| wake <= shown) {
                    self.give(place, P::wake());
                }
            }
            WorldEvent::Free { place } => {
                self.seat_mut(place).waits = false;
                self.due.insert(place);
            }
            WorldEvent::Release { place, life, turn } => {
                if self.nodes[place.node].life == life && self.seat(place).member.is_some() {
                    self.dispatch(place, *turn);
                }
            }
            WorldEvent::Connect { place, other } => {
                if self.is_up(other) {
                    self.give(place, P::connected(peer(other)));
                }
            }
            WorldEvent::Restart { node } => {
                if !self.is_up(node) {
                    self.start(node);
                }
            }
            WorldEvent::Blow(blow) => self.strike(blow),
            WorldEvent::DiskWell { node } => self.mend_disk(node),
            WorldEvent::Reunite { until } => {
                if self.island.1 == until {
                    self.island = (BTreeSet::new(), 0);
                    self.connect_all();
                }
            }
            WorldEvent::Play(happening) => P::happen(self, happening),
        }
    }

    /// Adds an input to a member's inbox, unless its machine is down.
    pub(super) fn give(&mut self, place: MemberId, input: P::Input) {
        let seat = self.seat_mut(place);
        if seat.member.is_some() {
            seat.inbox.push(input);
            self.due.insert(place);
        }
    }

    /// Lets a member take a turn with its whole inbox, now or when it is no longer busy or paused.
    fn feed(&mut self, place: MemberId) {
        let machine = &mut self.nodes[place.node];
        let seat = &mut machine.seats[place.group];
        if seat.waits || seat.inbox.is_empty() {
            return;
        }
        let able = machine.paused_until.max(seat.busy_until);
        if able > self.now {
            seat.waits = true;
            self.at(able, WorldEvent::Free { place });
            return;
        }
        let mut inputs = std::mem::take(&mut seat.inbox);
        inputs.splice(..0, self.link_loads(place.node).and_then(P::links));
        self.turn(place, inputs);
    }

    /// The current reading of a machine's clock.
    pub(super) fn clock(&self, node: usize) -> Time {
        let clock = &self.nodes[node].clock;
        Time(BEGIN.saturating_add_signed(clock.wrong_ms) + clock.shows(self.now) / MS)
    }

    pub(super) fn schedule_wake(&mut self, place: MemberId) {
        if let Some(wake) = self.seat(place).wake {
            let begin = BEGIN.saturating_add_signed(self.nodes[place.node].clock.wrong_ms);
            let shown = wake.0.saturating_sub(begin).saturating_mul(MS);
            // A wake-up in the far future means never, and needs no event.
            if shown < u64::MAX / 4 {
                let moment = self.nodes[place.node].clock.moment(shown, self.now);
                self.at(moment, WorldEvent::Wake { place });
            }
        }
    }
}
