//! The rate limit for rejections and failures.
//!
//! Each caller has a limit of its own, so that a flood does not hide the others. A caller is a verified token, or else an
//! address together with the client that a proxy reports. Anybody can forge that report, so the address has a limit, too.

use std::collections::HashMap;
use std::net::{IpAddr, Ipv6Addr};

use super::record::Actor;
use crate::limits::{
    MAX_ACCESS_CALLERS, MAX_ACCESS_LINES, MAX_ACCESS_LINES_OF_ADDRESS, MAX_ACCESS_LINES_OF_CALLER,
};

#[derive(PartialEq, Eq, Hash)]
enum Source {
    Token(String),
    Client(Option<IpAddr>, Option<String>),
}

#[derive(Default)]
struct Tally {
    /// The first actor that was counted here.
    actor: Actor,
    written: u32,
    dropped: u64,
}

/// The counts of one period.
#[derive(Default)]
pub struct Limiter {
    callers: HashMap<Source, Tally>,
    /// An entry is only created together with one in `callers`, which bounds this map too.
    addresses: HashMap<Option<IpAddr>, Tally>,
    all: Tally,
}

/// A single IPv6 host can use every address of its /64 network.
fn network_of(address: IpAddr) -> IpAddr {
    match address {
        IpAddr::V4(_) => address,
        IpAddr::V6(address) => Ipv6Addr::from_bits(address.to_bits() & (u128::MAX << 64)).into(),
    }
}

impl Limiter {
    /// Whether a record of this actor may be written. If not, it is counted.
    pub fn admit(&mut self, actor: &Actor) -> bool {
        let network = actor.address.map(network_of);
        let source = match &actor.caller_id {
            Some(id) => Source::Token(id.clone()),
            None => Source::Client(network, actor.forwarded_for.clone()),
        };
        let is_anonymous = actor.caller_id.is_none();
        let address = self.addresses.get_mut(&network).filter(|_| is_anonymous);
        let has_room = address.as_ref().is_none_or(|it| it.written < MAX_ACCESS_LINES_OF_ADDRESS);
        // A caller's first line ignores the total, so that a flood from many addresses leaves a trace of everybody else.
        let is_welcome = has_room && self.callers.len() < MAX_ACCESS_CALLERS;
        match self.callers.get_mut(&source) {
            Some(caller)
                if has_room
                    && caller.written < MAX_ACCESS_LINES_OF_CALLER
                    && self.all.written < MAX_ACCESS_LINES =>
            {
                caller.written += 1;
            }
            Some(caller) => {
                caller.dropped += 1;
                return false;
            }
            None if is_welcome => {
                let actor = Actor { origin: None, ..actor.clone() };
                self.callers.insert(source, Tally { actor, written: 1, dropped: 0 });
            }
            None => {
                address.unwrap_or(&mut self.all).dropped += 1;
                return false;
            }
        }
        if is_anonymous {
            let actor = Actor { address: actor.address, ..Actor::default() };
            let first = Tally { actor, ..Tally::default() };
            self.addresses.entry(network).or_insert(first).written += 1;
        }
        self.all.written += 1;
        true
    }

    /// Begins a new period, and returns how many records of which actors were dropped in the last one.
    pub fn reset(&mut self) -> Vec<(Actor, u64)> {
        let Self { callers, addresses, all } = std::mem::take(self);
        let tallies = callers.into_values().chain(addresses.into_values()).chain([all]);
        tallies.filter(|it| it.dropped > 0).map(|it| (it.actor, it.dropped)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn actor(address: impl Into<IpAddr>, client: u32) -> Actor {
        let forwarded_for = Some(client.to_string());
        Actor { address: Some(address.into()), forwarded_for, ..Actor::default() }
    }

    fn dropped(limiter: &mut Limiter) -> u64 {
        limiter.reset().iter().map(|(_, count)| count).sum()
    }

    #[test]
    fn forged_clients_and_addresses_of_one_network_hide_no_other_address_and_no_token() {
        let mut limiter = Limiter::default();
        let forged = |n: u32| actor(Ipv6Addr::from_bits((1 << 100) + u128::from(n)), n);
        let written = (0..50_000).filter(|n| limiter.admit(&forged(*n))).count();
        assert_eq!(written, MAX_ACCESS_LINES_OF_ADDRESS as usize);
        for other in [actor([192, 0, 2, 1], 0), Actor { caller_id: Some("a".into()), ..forged(0) }]
        {
            assert!((0..MAX_ACCESS_LINES_OF_CALLER).all(|_| limiter.admit(&other)));
            assert!(!limiter.admit(&other));
        }
        assert_eq!(dropped(&mut limiter), 50_002 - written as u64);
        assert!(limiter.admit(&forged(0)), "a new period has begun");
    }

    #[test]
    fn a_flood_from_many_addresses_is_bounded_and_counted() {
        let mut limiter = Limiter::default();
        let mut written = 0;
        for n in 0..100_000u32 {
            written += usize::from(limiter.admit(&actor((n / 100).to_be_bytes(), 0)));
        }
        assert!(limiter.admit(&actor([192, 0, 2, 1], 0)), "a new caller gets its first line");
        for n in 0..100_000u32 {
            written += usize::from(limiter.admit(&actor(n.to_be_bytes(), 1)));
        }
        assert!(written <= MAX_ACCESS_LINES as usize + MAX_ACCESS_CALLERS, "{written}");
        assert!(limiter.callers.len().max(limiter.addresses.len()) <= MAX_ACCESS_CALLERS);
        assert_eq!(dropped(&mut limiter), 200_000 - written as u64);
    }
}
