//! Starts and crashes machines, and runs their members' turns.

use std::fmt;

use super::play::{SimulatedProtocol, StartResult};
use super::{MemberId, World, WorldEvent};
use crate::faults::{DiskDamage, Outage};
use crate::properties::limits;

/// Delay before a machine retries a start that a disk error has interrupted, in ms.
const START_AGAIN_MS: u64 = 500;

impl fmt::Display for MemberId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "n{}/g{}", self.node, self.group)
    }
}

impl<P: SimulatedProtocol> World<P> {
    /// Starts a machine with all its groups.
    pub(super) fn start(&mut self, node: usize) {
        self.nodes[node].life += 1;
        let turns = match P::open(self, node) {
            StartResult::Up(turns) => turns,
            StartResult::Later => return self.start_later(node),
            StartResult::Gone => return,
            StartResult::Broken(why) => return self.fail("starts_again", why),
        };
        if node >= self.plan.founders() && self.nodes[node].life == 1 {
            self.counts.add("joiner");
        }
        self.tell(|| format!("n{node} starts"));
        for (place, turn) in turns {
            P::opened(self, place, &turn);
            self.dispatch(place, turn);
            for other in (0..self.nodes.len()).filter(|&other| other != node) {
                let moment = self.now + P::handshake_us(self, node, other);
                self.at(moment, WorldEvent::Connect { place, other });
                let there = MemberId { node: other, ..place };
                self.at(moment, WorldEvent::Connect { place: there, other: node });
            }
        }
    }

    /// Aborts a start after a disk error, and schedules another attempt.
    fn start_later(&mut self, node: usize) {
        if self.violation.is_none() {
            let outage =
                Outage { fuse: None, back_after_ms: START_AGAIN_MS, harm: DiskDamage::None };
            self.crash(node, outage);
        }
    }

    /// Stops a machine's members cleanly, and then cuts its power.
    pub(super) fn shut_down(&mut self, node: usize, outage: Outage) {
        let machine = &mut self.nodes[node];
        let before = machine.disk.beside().wear().bytes;
        machine.seats.iter_mut().filter_map(|seat| seat.member.as_mut()).for_each(P::stop_cleanly);
        if machine.disk.beside().wear().bytes > before {
            self.counts.add("commit_at_a_stop");
        }
        self.crash(node, outage);
    }

    /// Cuts a machine's power now, and schedules its restart.
    pub(super) fn crash(&mut self, node: usize, outage: Outage) {
        P::stops(self, node);
        let machine = &mut self.nodes[node];
        machine.outage = None;
        for seat in &mut machine.seats {
            seat.member = None;
            seat.wake = None;
            seat.inbox.clear();
            seat.busy_until = 0;
        }
        machine.disk.crash();
        self.clear_lines(node);
        P::harm(self, node, outage.harm);
        P::stopped(self, node);
        self.tell(|| format!("n{node} loses power: {outage:?}"));
        self.counts.add("crash");
        self.in_ms(outage.back_after_ms, WorldEvent::Restart { node });
    }

    /// Runs a member's turn. Its outputs and its next turn wait until its disk has synced.
    pub(super) fn turn(&mut self, place: MemberId, mut inputs: Vec<P::Input>) {
        P::begins(self, place, &mut inputs);
        let now = self.clock(place.node);
        let machine = &mut self.nodes[place.node];
        let seat = &mut machine.seats[place.group];
        let Some(member) = &mut seat.member else { return };
        seat.env.now = seat.env.now.max(now);
        let (mut turn, wrote) = P::turn(member, &mut seat.env, inputs);
        P::left(self, place, &mut turn);
        if self.nodes[place.node].disk.is_dead() {
            // The power failed during the turn, so its remaining outputs are lost.
            return self.power_is_cut(place.node);
        }
        let machine = &self.nodes[place.node];
        let (sync_us, life) = (machine.sync_us, machine.life);
        self.measure(place);
        P::taken(self, place, &turn);
        let Some(turn) = P::prolongs(self, place, turn) else {
            self.seat_mut(place).waits = true;
            return;
        };
        if wrote && sync_us > 0 {
            let until = self.now + sync_us;
            self.seat_mut(place).busy_until = until;
            return self.at(until, WorldEvent::Release { place, life, turn: Box::new(turn) });
        }
        self.dispatch(place, turn);
    }

    /// Ends a turn that the protocol has [prolonged](SimulatedProtocol::prolongs), at the time `until`.
    pub(super) fn end_turn(
        &mut self,
        place: MemberId,
        life: u64,
        turn: Box<P::TurnOutput>,
        until: u64,
    ) {
        self.seat_mut(place).busy_until = until;
        self.at(until, WorldEvent::Release { place, life, turn });
        self.at(until, WorldEvent::Free { place });
    }

    /// Releases the outputs of a turn, then lets the member do its deferred writes.
    pub(super) fn dispatch(&mut self, place: MemberId, turn: P::TurnOutput) {
        P::dispatch(self, place, turn);
        let machine = &mut self.nodes[place.node];
        let seat = &mut machine.seats[place.group];
        let Some(member) = &mut seat.member else { return };
        let again = P::settle(member, seat.env.now, self.lazy);
        if machine.disk.is_dead() {
            return self.power_is_cut(place.node);
        }
        if let Some(again) = again {
            seat.wake = Some(seat.wake.map_or(again, |wake| wake.min(again)));
            self.schedule_wake(place);
        }
    }

    /// Crashes a machine whose disk has reached its scheduled power loss.
    pub(super) fn power_is_cut(&mut self, node: usize) {
        let outage = self.nodes[node].outage.take();
        self.counts.add("power_cut_in_a_turn");
        let back_after_ms = START_AGAIN_MS;
        let outage = outage.unwrap_or(Outage { fuse: None, back_after_ms, harm: DiskDamage::None });
        self.crash(node, outage);
    }

    /// Checks a correct member's buffers against their limits.
    fn measure(&mut self, place: MemberId) {
        let machine = &self.nodes[place.node];
        let Some(member) = &machine.seats[place.group].member else { return };
        if !machine.traitor {
            self.footprint.clear();
            P::footprint(member, &mut self.footprint);
            let result = limits::buffers(|| place.to_string(), &self.footprint);
            self.check(result);
        }
    }
}
