//! Keeps this node's places at relays.

use std::time::{Duration, Instant};

use libp2p::core::transport::ListenerId;
use libp2p::multiaddr::Protocol;
use libp2p::{Multiaddr, PeerId};

use super::{REDIAL, Task};
use crate::NetworkError;
use crate::limits::MAX_RELAYS;
use crate::relays::Reserved;

/// A relay at which this node has a place, or wants one.
pub struct Relay {
    /// The address that leads through it.
    address: Multiaddr,
    /// The request for a place, or the place.
    listener: Option<ListenerId>,
    placed: bool,
    pause: Duration,
    next: Instant,
    /// Callers that wait for the place.
    waiting: Vec<Reserved>,
}

impl Relay {
    fn answer(&mut self, why: Option<&str>) {
        for done in self.waiting.drain(..) {
            let result = match why {
                None => Ok(()),
                Some(why) => {
                    Err(NetworkError::Relay { address: self.address.clone(), why: why.to_owned() })
                }
            };
            // The caller may have stopped waiting.
            let _ = done.send(result);
        }
    }
}

impl Task {
    /// Asks for a place at a relay, unless this node has one there.
    pub(super) fn reserve(&mut self, address: Multiaddr, done: Option<Reserved>) {
        let now = Instant::now();
        let known = self.relays.iter().position(|relay| relay.address == address);
        let place = known.unwrap_or(self.relays.len());
        if known.is_none() {
            self.relays.push(Relay {
                address,
                listener: None,
                placed: false,
                pause: REDIAL.0,
                next: now,
                waiting: Vec::new(),
            });
        }
        let relay = &mut self.relays[place];
        // Callers that have stopped waiting would pile up while the relay cannot be reached.
        relay.waiting.retain(|done| !done.is_closed());
        relay.waiting.extend(done);
        if relay.placed {
            relay.answer(None);
        } else if place >= MAX_RELAYS {
            tracing::warn!(address = %relay.address, "not asked for a place: {MAX_RELAYS} are enough");
            relay.answer(Some("this node has places at enough relays"));
            self.relays.truncate(MAX_RELAYS);
        } else {
            relay.next = now;
            self.keep_places(now);
        }
    }

    /// Asks relays again at which this node has no place now.
    pub(super) fn keep_places(&mut self, now: Instant) {
        for relay in &mut self.relays {
            if relay.listener.is_some() || relay.next > now {
                continue;
            }
            relay.next = now + relay.pause;
            relay.pause = (relay.pause * 2).min(REDIAL.1);
            match self.swarm.listen_on(relay.address.clone()) {
                Ok(listener) => relay.listener = Some(listener),
                Err(error) => relay.answer(Some(&error.to_string())),
            }
        }
    }

    /// A listener has an address now: if it is one at a relay, this node has its place.
    pub(super) fn placed(&mut self, listener: ListenerId) {
        let relay = self.relays.iter_mut().find(|relay| relay.listener == Some(listener));
        if let Some(relay) = relay.filter(|relay| !relay.placed) {
            tracing::info!(address = %relay.address, "reachable through a relay");
            relay.placed = true;
            relay.pause = REDIAL.0;
            relay.answer(None);
        }
    }

    /// A listener has closed: if it was one at a relay, this node asks for another place soon. Without a
    /// refusal the relay could not be asked, for example because the node was just connecting to it; then
    /// callers wait for the next attempt.
    pub(super) fn displaced(&mut self, listener: ListenerId, refusal: Option<&str>) {
        let relay = self.relays.iter_mut().find(|relay| relay.listener == Some(listener));
        let Some(relay) = relay else { return };
        let why = refusal.unwrap_or("there is no connection to it");
        if relay.placed {
            tracing::warn!(address = %relay.address, why, "no longer reachable through a relay");
        } else {
            tracing::debug!(address = %relay.address, why, "a relay gives no place");
        }
        relay.listener = None;
        relay.placed = false;
        relay.next = Instant::now() + relay.pause;
        if refusal.is_some() {
            relay.answer(refusal);
        }
    }

    /// Whether this node has a place at a peer, or wants one.
    pub(super) fn is_relay(&self, peer: &PeerId) -> bool {
        let names = |relay: &Relay| relay.address.iter().any(|part| part == Protocol::P2p(*peer));
        self.relays.iter().any(names)
    }
}
