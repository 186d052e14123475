//! Closes connections that died without notice, and repairs what they leave behind.
//!
//! libp2p's ping reports failures and closes nothing, and gossipsub announces subscriptions only on a peer's
//! first connection. Suppose that a peer loses its connection and dials again while this node still holds the
//! old one. Then the peer never receives this node's subscriptions, and gets no gossip. Therefore:
//!
//! * a connection without an answer to a ping for [`PONG_LIMIT`] is closed;
//! * a peer dials only when it has no connection. If it does although this node has had one for a
//!   while, that one is dead: all are closed, and the next one is the first for both. The exception is a direct
//!   connection beside relayed ones, which it replaces;
//! * a relayed connection is closed when the connection to its relay has ended;
//! * a peer that should be in a group and has not subscribed [`SETTLED`] after it connected is asked where
//!   its member is. If it answers, its subscription was lost, and it is disconnected, a few times. If it does
//!   not, it has left the group. This also repairs an announcement lost with one of several connections that
//!   were made at once.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use libp2p::core::ConnectedPoint;
use libp2p::multiaddr::Protocol;
use libp2p::swarm::ConnectionId;
use libp2p::{Multiaddr, PeerId, ping};
use quorate_ledger::encoding::ids::GroupId;

use super::{Task, topic};
use crate::Relaying;
use crate::circuits::relay_in;
use crate::limits::MAX_TRIES;
use crate::relays::MAX_RESERVATIONS;
use crate::transport::SETUP;

/// How often a connection is pinged.
pub const PING: Duration = if cfg!(test) { Duration::from_secs(1) } else { Duration::from_secs(4) };
/// A ping may take this long. It is less than [`PONG_LIMIT`], so that there is a second attempt.
pub const PING_TIMEOUT: Duration =
    if cfg!(test) { Duration::from_secs(2) } else { Duration::from_secs(6) };
/// A connection that answers no ping for this long is closed. A busy node answers late, so this is
/// longer than the operating system and QUIC need to notice a line that is cut.
const PONG_LIMIT: Duration =
    if cfg!(test) { Duration::from_secs(5) } else { Duration::from_secs(15) };
/// When a peer has several addresses, or both sides dial, several connections are made at once. After this
/// time all of them exist, and the peer's subscriptions have arrived.
pub const SETTLED: Duration =
    if cfg!(test) { Duration::from_secs(2) } else { Duration::from_secs(5) };
/// A dial ends within [`SETUP`]. If it succeeds when there has been a connection for longer, the peer had
/// none when it began: it has lost that one.
const LOST: Duration = if cfg!(test) { SETTLED } else { SETUP };
/// A peer in no group of this node may be disconnected after this time, if there are many.
const STRANGER: Duration = SETTLED.saturating_mul(2);

#[derive(Debug)]
struct Connection {
    id: ConnectionId,
    since: Instant,
    /// When it last answered a ping.
    answered: Instant,
    point: ConnectedPoint,
    /// The peer through which it runs.
    relay: Option<PeerId>,
}

impl Connection {
    fn is_direct(&self) -> bool {
        !self.point.is_relayed()
    }
}

/// A connected peer whose subscriptions are still to be checked.
#[derive(Debug)]
struct SubscriptionCheck {
    next: Instant,
    /// How often it was disconnected.
    renewed: u32,
    /// How often it was asked on the present connection.
    asked: u32,
    /// Groups in which it has announced a member on the present connection.
    present: BTreeSet<GroupId>,
}

/// What to do about a peer that has not subscribed to groups in which it has a member.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Remedy {
    /// Ask it where its member is.
    Ask,
    /// Its subscription was lost: connect anew.
    Renew,
    /// It has left these groups.
    Forget,
}

impl SubscriptionCheck {
    const fn new(now: Instant) -> Self {
        Self { next: now, renewed: 0, asked: 0, present: BTreeSet::new() }
    }

    /// A connection of the peer was opened.
    fn begin(&mut self, now: Instant) {
        self.next = now + SETTLED * 2_u32.pow(self.renewed);
        self.asked = 0;
        self.present.clear();
    }

    /// Notes that the peer has announced its member in the group.
    fn hear(&mut self, group: GroupId, now: Instant) {
        self.present.insert(group);
        if self.asked > 0 {
            self.next = now;
        }
    }

    fn remedy(&mut self, missing: &[GroupId], now: Instant) -> Remedy {
        let (tries, remedy) = if missing.iter().any(|group| self.present.contains(group)) {
            self.renewed += 1;
            (self.renewed, Remedy::Renew)
        } else {
            self.asked += 1;
            (self.asked, Remedy::Ask)
        };
        self.next = now + SETTLED * 2_u32.pow(tries);
        if tries <= MAX_TRIES { remedy } else { Remedy::Forget }
    }
}

/// All established connections.
#[derive(Debug, Default)]
pub struct Connections {
    open: BTreeMap<PeerId, Vec<Connection>>,
    checks: BTreeMap<PeerId, SubscriptionCheck>,
    /// Connected peers that use this node as their relay, each with the last time at which it had the right to.
    relayed: BTreeMap<PeerId, Instant>,
}

impl Connections {
    fn of(&self, peer: &PeerId) -> &[Connection] {
        self.open.get(peer).map_or(&[], Vec::as_slice)
    }

    /// Whether a peer has a connection without a relay.
    pub fn is_direct(&self, peer: &PeerId) -> bool {
        self.of(peer).iter().any(Connection::is_direct)
    }

    /// Whether this node has dialed such a connection.
    pub fn is_dialed(&self, peer: &PeerId) -> bool {
        self.of(peer).iter().any(|it| it.is_direct() && it.point.is_dialer())
    }

    /// The connected peers that have no direct connection.
    pub fn only_relayed(&self) -> BTreeSet<PeerId> {
        self.open.keys().filter(|peer| !self.is_direct(peer)).copied().collect()
    }

    /// The peer through which a new connection runs.
    fn relay_of(&self, point: &ConnectedPoint) -> Option<PeerId> {
        match point {
            ConnectedPoint::Dialer { address, .. } => relay_in(address),
            // libp2p names the remote address of the relay's connection, which lacks the id if the relay has dialed.
            ConnectedPoint::Listener { local_addr, .. } => {
                let mut remote = local_addr.clone();
                remote.pop().filter(|last| *last == Protocol::P2pCircuit)?;
                let is_there = |it: &Connection| *it.point.get_remote_address() == remote;
                self.open.iter().find(|(_, all)| all.iter().any(is_there)).map(|(peer, _)| *peer)
            }
        }
    }
}

impl Task {
    pub(super) fn opened(&mut self, peer: PeerId, id: ConnectionId, point: &ConnectedPoint) {
        let now = Instant::now();
        let mut lost = false;
        let relay = self.connections.relay_of(point);
        let connections = self.connections.open.entry(peer).or_default();
        if let ConnectedPoint::Listener { send_back_addr, .. } = point {
            self.arrivals.admitted(send_back_addr);
            let mut unreplaced =
                connections.iter().filter(|old| old.is_direct() || point.is_relayed());
            lost = unreplaced.any(|old| now.duration_since(old.since) >= LOST);
        }
        connections.push(Connection { id, since: now, answered: now, point: point.clone(), relay });
        self.publish_route(&peer);
        self.connections
            .checks
            .entry(peer)
            .or_insert_with(|| SubscriptionCheck::new(now))
            .begin(now);
        if lost {
            tracing::debug!(%peer, "the peer has lost a connection: reopening all connections to it");
            self.renew(peer);
        }
    }

    pub(super) fn closed(&mut self, peer: PeerId, id: ConnectionId) {
        let Some(connections) = self.connections.open.get_mut(&peer) else { return };
        let was_direct = connections.iter().any(Connection::is_direct);
        connections.retain(|connection| connection.id != id);
        if connections.is_empty() {
            self.connections.open.remove(&peer);
            self.connections.relayed.remove(&peer);
            if !was_direct {
                self.bridges.plan(peer, Instant::now());
            }
        }
        self.publish_route(&peer);
    }

    /// Tells the other threads how a peer is connected.
    fn publish_route(&self, peer: &PeerId) {
        let best = self.connections.of(peer).iter().min_by_key(|it| !it.is_direct());
        if let Some((info, best)) = self.shared.peers.write().get_mut(peer).zip(best) {
            info.through = best.relay;
            info.address = Some(match best.relay {
                Some(relay) => Multiaddr::from(Protocol::P2p(relay)).with(Protocol::P2pCircuit),
                None => best.point.get_remote_address().clone(),
            });
        }
    }

    /// Closes the relayed connections whose relay is gone, and those that a direct connection has replaced.
    pub(super) fn close_detours(&mut self, now: Instant) {
        for (peer, all) in &self.connections.open {
            for relayed in all.iter().filter(|it| !it.is_direct()) {
                let has_relay = relayed.relay.is_some_and(|it| self.connections.is_direct(&it));
                // The peer's subscriptions arrive only on its first connection.
                let is_replaced =
                    self.connections.is_direct(peer) && now >= relayed.since + SETTLED;
                if is_replaced || !has_relay {
                    self.swarm.close_connection(relayed.id);
                }
            }
        }
    }

    /// Notes that a peer uses this node as its relay, so that [`Task::make_room`] keeps it.
    pub(super) fn relays_for(&mut self, peer: PeerId) {
        let Connections { open, relayed, .. } = &mut self.connections;
        let has_room =
            self.settings.relay == Relaying::Members || relayed.len() < MAX_RESERVATIONS as usize;
        if open.contains_key(&peer) && has_room {
            relayed.insert(peer, Instant::now());
        }
    }

    /// Ends the places and circuits of peers that are members no more. libp2p can only end them with the connection,
    /// so a removed member first has [`SETTLED`] to hear of its removal.
    pub(super) fn expel_former_members(&mut self, now: Instant) {
        if self.settings.relay != Relaying::Members {
            return;
        }
        for (peer, entitled) in &mut self.connections.relayed {
            if self.shared.is_member_node(peer) {
                *entitled = now;
            } else if now >= *entitled + SETTLED {
                tracing::debug!(%peer, "a former member loses its reservation at this relay");
                // An error means that the peer is disconnected already.
                let _ = self.swarm.disconnect_peer_id(*peer);
            }
        }
    }

    pub(super) fn pinged(&mut self, event: &ping::Event) {
        let connections = self.connections.open.get_mut(&event.peer);
        let connection =
            connections.and_then(|list| list.iter_mut().find(|c| c.id == event.connection));
        if let Some(connection) = connection {
            match event.result {
                Ok(_) => connection.answered = Instant::now(),
                // The peer does not support ping, so its silence means nothing.
                Err(ping::Failure::Unsupported) => {
                    connection.answered = Instant::now() + Duration::from_secs(365 * 24 * 3600);
                }
                Err(_) => {}
            }
        }
    }

    /// Closes all connections of a peer. This node dials it again at once.
    fn renew(&mut self, peer: PeerId) {
        metrics::counter!("quorate_connections_renewed_total").increment(1);
        // An error means that the peer is disconnected already.
        let _ = self.swarm.disconnect_peer_id(peer);
    }

    /// Closes connections that have died.
    pub(super) fn close_silent(&mut self, now: Instant) {
        let all =
            self.connections.open.iter().flat_map(|(peer, list)| list.iter().map(|c| (*peer, c)));
        let silent: Vec<(PeerId, ConnectionId)> = all
            .filter(|(_, c)| now.saturating_duration_since(c.answered) >= PONG_LIMIT)
            .map(|(peer, connection)| (peer, connection.id))
            .collect();
        for (peer, id) in silent {
            tracing::debug!(%peer, "no answer to pings: the connection is closed");
            metrics::counter!("quorate_connections_silent_total").increment(1);
            self.swarm.close_connection(id);
        }
    }

    /// Notes that a peer has announced its member in the group by stream.
    pub(super) fn is_present(&mut self, group: GroupId, peer: &PeerId) {
        if let Some(check) = self.connections.checks.get_mut(peer) {
            check.hear(group, Instant::now());
        }
    }

    /// Looks for peers that should have subscribed and have not.
    pub(super) fn check_subscriptions(&mut self, now: Instant) {
        let checks = &self.connections.checks;
        let due: Vec<PeerId> =
            checks.iter().filter(|(_, check)| check.next <= now).map(|(peer, _)| *peer).collect();
        for peer in due {
            let missing = self.not_subscribed(&peer);
            if !self.swarm.is_connected(&peer) || missing.is_empty() {
                self.connections.checks.remove(&peer);
                continue;
            }
            let Some(check) = self.connections.checks.get_mut(&peer) else { continue };
            match check.remedy(&missing, now) {
                Remedy::Ask => missing.iter().for_each(|group| self.ask(*group, peer)),
                Remedy::Renew => {
                    tracing::debug!(%peer, groups = ?missing, "no subscription: reconnecting");
                    self.renew(peer);
                }
                Remedy::Forget => {
                    self.connections.checks.remove(&peer);
                    let mut groups = self.shared.groups.write();
                    for group in missing {
                        if let Some(member) = groups.get_mut(&group) {
                            member.table.forget(&peer);
                        }
                    }
                }
            }
        }
    }

    /// Groups of this node in which a peer has a member, and to whose topics it has not subscribed.
    fn not_subscribed(&self, peer: &PeerId) -> Vec<GroupId> {
        let topics = self.subscribed.get(peer);
        let groups = self.shared.groups.read();
        let named = groups.iter().filter(|(_, m)| m.table.iter().any(|item| item.peer == *peer));
        named
            .map(|(id, _)| *id)
            .filter(|id| topics.is_none_or(|topics| !topics.contains(&topic(*id).hash())))
            .collect()
    }

    /// Keeps room for members: when peers that share no group with this node take more than half of the
    /// places, it closes those connected for longest. A node without groups closes none, because it exists to
    /// serve others.
    pub(super) fn make_room(&mut self, now: Instant) {
        let allowed = self.settings.max_peers as usize / 2;
        if self.groups.is_empty() || self.connections.open.len() <= allowed {
            return;
        }
        let mut strangers: Vec<(Instant, PeerId)> = {
            let groups = self.shared.groups.read();
            let book = self.shared.book.lock();
            let known = |peer: &PeerId| {
                groups.values().any(|member| member.peers.contains(peer))
                    || self.bootstrap.iter().any(|node| node.peer == Some(*peer))
                    || self.relays.contains(peer)
                    || self.connections.relayed.contains_key(peer)
                    || book.get(peer).is_some()
            };
            let all = self.connections.open.iter().filter(|(peer, _)| !known(peer));
            all.filter_map(|(peer, list)| Some((list.first()?.since, *peer))).collect()
        };
        strangers.sort_unstable();
        let over = strangers.len().saturating_sub(allowed);
        for (since, peer) in strangers.into_iter().take(over) {
            if now.saturating_duration_since(since) >= STRANGER {
                let _ = self.swarm.disconnect_peer_id(peer);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Instant;

    use quorate_ledger::encoding::ids::GroupId;
    use uuid::Uuid;

    use super::{MAX_TRIES, Remedy, SETTLED, SubscriptionCheck};

    #[test]
    fn who_has_left_a_group_is_asked_and_never_disconnected() {
        let (left, other) = (GroupId(Uuid::from_u128(1)), GroupId(Uuid::from_u128(2)));
        let mut now = Instant::now();
        let mut check = SubscriptionCheck::new(now);
        check.begin(now);
        check.hear(other, now);
        for _ in 0..MAX_TRIES {
            now = check.next;
            assert_eq!(check.remedy(&[left], now), Remedy::Ask);
        }
        now = check.next;
        assert_eq!(check.remedy(&[left], now), Remedy::Forget);
    }

    #[test]
    fn who_is_in_the_group_without_a_subscription_is_connected_anew() {
        let group = GroupId(Uuid::from_u128(1));
        let now = Instant::now();
        let mut check = SubscriptionCheck::new(now);
        check.begin(now);
        assert_eq!(check.next, now + SETTLED);
        assert_eq!(check.remedy(&[group], check.next), Remedy::Ask);
        check.hear(group, now);
        assert_eq!(check.next, now, "the answer is acted on at once");
        assert_eq!(check.remedy(&[group], now), Remedy::Renew);
        // On the new connection its subscription may arrive after its presence item.
        check.begin(now);
        check.hear(group, now);
        assert!(check.next > now);
        for _ in 1..MAX_TRIES {
            assert_eq!(check.remedy(&[group], now), Remedy::Renew);
        }
        assert_eq!(check.remedy(&[group], now), Remedy::Forget, "it cannot subscribe");
    }
}
