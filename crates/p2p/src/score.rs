//! Counts faults of peers in points. A peer with too many points is banned, and points fade with
//! time.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use libp2p::PeerId;

use crate::limits::MAX_SCORED_PEERS;

/// A peer with so many points is banned.
const LIMIT: f64 = 100.0;
/// Points that fade per second.
const FADE: f64 = 1.0;
/// How long a ban lasts.
const BAN: Duration = Duration::from_secs(600);

/// A fault of a peer.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum PeerFault {
    /// A packet, frame or item that does not decode or verify.
    Malformed,
    /// A packet for a group of which this node is not a member.
    UnknownGroup,
}

impl PeerFault {
    const fn points(self) -> f64 {
        match self {
            Self::Malformed => 25.0,
            Self::UnknownGroup => 1.0,
        }
    }
}

#[derive(Debug)]
struct PeerScore {
    points: f64,
    at: Instant,
}

/// Points and bans of all peers.
#[derive(Debug, Default)]
pub struct Scores {
    points: BTreeMap<PeerId, PeerScore>,
    bans: BTreeMap<PeerId, Instant>,
}

impl Scores {
    /// Records a fault. Returns whether the peer has to be banned now.
    pub fn note(&mut self, peer: PeerId, misdeed: PeerFault, now: Instant) -> bool {
        if self.bans.contains_key(&peer) {
            return false;
        }
        if self.points.len() >= MAX_SCORED_PEERS && !self.points.contains_key(&peer) {
            self.forget_best();
        }
        let entry = self.points.entry(peer).or_insert(PeerScore { points: 0.0, at: now });
        let faded = now.saturating_duration_since(entry.at).as_secs_f64() * FADE;
        entry.points = (entry.points - faded).max(0.0) + misdeed.points();
        entry.at = now;
        if entry.points < LIMIT {
            return false;
        }
        self.points.remove(&peer);
        self.bans.insert(peer, now + BAN);
        true
    }

    /// Ends the bans whose time is over, and returns their peers.
    pub fn pardoned(&mut self, now: Instant) -> Vec<PeerId> {
        let over: Vec<PeerId> =
            self.bans.iter().filter(|(_, until)| **until <= now).map(|(peer, _)| *peer).collect();
        for peer in &over {
            self.bans.remove(peer);
        }
        over
    }

    /// Whether a peer is banned.
    pub fn is_banned(&self, peer: &PeerId) -> bool {
        self.bans.contains_key(peer)
    }

    fn forget_best(&mut self) {
        let best = self.points.iter().min_by(|a, b| a.1.points.total_cmp(&b.1.points));
        if let Some(peer) = best.map(|(peer, _)| *peer) {
            self.points.remove(&peer);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{BAN, PeerFault, Scores};
    use libp2p::PeerId;
    use std::time::{Duration, Instant};

    #[test]
    fn malformed_packets_ban_and_time_heals() {
        let mut scores = Scores::default();
        let peer = PeerId::random();
        let start = Instant::now();
        let mut banned = Vec::new();
        for _ in 0..6 {
            banned.push(scores.note(peer, PeerFault::Malformed, start));
        }
        assert_eq!(banned, [false, false, false, true, false, false]);
        assert!(scores.is_banned(&peer));
        assert!(scores.pardoned(start + BAN - Duration::from_secs(1)).is_empty());
        assert_eq!(scores.pardoned(start + BAN), [peer]);
        assert!(!scores.is_banned(&peer));
    }

    #[test]
    fn slow_faults_fade() {
        let mut scores = Scores::default();
        let peer = PeerId::random();
        let start = Instant::now();
        for n in 0..100 {
            assert!(!scores.note(peer, PeerFault::Malformed, start + Duration::from_secs(30 * n)));
        }
    }
}
