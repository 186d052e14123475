//! The [`Heartbeat`] of a `poa` group, which the group's thread shares with the node's task for heartbeats.

use std::time::Instant;

use libp2p::PeerId;
use metrics::{Counter, Gauge};
use parking_lot::Mutex;
use quorate_consensus::core::Time;
use quorate_ledger::encoding::ids::{Epoch, GroupId, ViewNumber};
use quorate_p2p::Network;
use quorate_replica::blocks::api::{GroupStatus, Input};
use quorate_replica::blocks::rest::{Heartbeat, Mark, Report, Stance};

use super::Group;

/// A heartbeat with its clock and metrics.
pub(super) struct Pulse(Mutex<Beating>);

struct Beating {
    heartbeat: Heartbeat,
    /// The time of the last turn, and when that was. Heartbeat and replica compare times, so they share a clock.
    clock: (Time, Instant),
    /// The view and number in the metrics.
    shown: (ViewNumber, Epoch),
    epoch: Gauge,
    epochs: Counter,
}

impl Beating {
    fn now(&self) -> Time {
        self.clock.0.after(u64::try_from(self.clock.1.elapsed().as_millis()).unwrap_or(u64::MAX))
    }

    fn number(&self, (view, epoch): (ViewNumber, Epoch)) -> Epoch {
        self.heartbeat.number(view).map_or(epoch, |number| number.max(epoch))
    }

    /// Adds the epochs that marks have ended to the metrics.
    fn publish(&mut self) {
        let number = self.number(self.shown);
        if number > self.shown.1 {
            self.epochs.increment(number.0 - self.shown.1.0);
            self.epoch.set(number.0 as f64);
            self.shown.1 = number;
        }
    }
}

impl Pulse {
    pub(super) fn new(group: GroupId) -> Self {
        Self(Mutex::new(Beating {
            heartbeat: Heartbeat::default(),
            clock: (Time(0), Instant::now()),
            shown: (ViewNumber(0), Epoch(0)),
            epoch: metrics::gauge!("quorate_epoch", "group" => group.to_string()),
            epochs: metrics::counter!("quorate_epochs_total", "group" => group.to_string()),
        }))
    }

    /// See [`Heartbeat::begin_turn`].
    pub(super) fn begin_turn(&self, now: Time) -> Option<Report> {
        let mut beating = self.0.lock();
        beating.clock = (now, Instant::now());
        beating.heartbeat.begin_turn(now)
    }

    /// Takes what a turn with this time has made durable.
    pub(super) fn end_turn(&self, now: Time, status: &GroupStatus, stance: Option<Stance>) {
        let mut beating = self.0.lock();
        if beating.clock.0 != now {
            beating.clock = (now, Instant::now());
        }
        let now = beating.now();
        beating.heartbeat.end_turn(now, stance);
        beating.shown = (status.view, status.epoch);
        beating.epoch.set(status.epoch.0 as f64);
        beating.publish();
    }
}

impl Group {
    /// The epoch in progress. The group's `status` has the one of its last turn, and a resting group takes no turns.
    #[must_use]
    pub fn epoch(&self, status: &GroupStatus) -> Epoch {
        self.port.pulse.0.lock().number((status.view, status.epoch))
    }

    /// Gives `send` this member's mark for the peer of each other producer.
    pub(in crate::groups) fn beat(&self, network: &Network, mut send: impl FnMut(PeerId, &Mark)) {
        self.with_heartbeat(|heartbeat, now| {
            let Some(mark) = heartbeat.beat(now) else { return true };
            let peers = heartbeat.others().filter_map(|it| network.peer_of_member(self.id(), it));
            peers.for_each(|peer| send(peer, &mark));
            true
        });
    }

    /// Takes a mark that a peer has sent.
    pub(in crate::groups) fn hear_mark(&self, network: &Network, peer: PeerId, mark: Mark) {
        self.with_heartbeat(|heartbeat, now| {
            heartbeat.hear(now, mark, |it| network.peer_of_member(self.id(), it) == Some(peer))
        });
    }

    /// `act` returns whether it may have changed something, so that the marks of strangers do not wake the group.
    fn with_heartbeat(&self, act: impl FnOnce(&mut Heartbeat, Time) -> bool) {
        let mut beating = self.port.pulse.0.lock();
        let now = beating.now();
        if !act(&mut beating.heartbeat, now) {
            return;
        }
        beating.publish();
        if beating.heartbeat.wants_turn(now) {
            drop(beating);
            self.port.packet(Input::Wake, 0);
        }
    }
}
