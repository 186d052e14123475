//! Handles packets of other nodes, forwards commands to the leader, and answers forwarded ones.

use quorate_consensus::core::{Env, Verified};
use quorate_consensus::raft::Event;

use super::Member;
use super::commands::{self};
use crate::cft::api::{Command, PeerRef};
use crate::cft::download::Part;
use crate::cft::forward::ForwardStatus;
use crate::cft::keys::Keys;
use crate::cft::limits::{MAX_FORWARDS, PACKET_BYTES};
use crate::cft::waits::Origin;
use crate::cft::wire::Packet;
use crate::packing::Capacity;

/// How many commands, or answers to them, one packet takes. Each command may need another one that
/// names its caller.
pub(super) const FORWARDS: Capacity = Capacity { items: MAX_FORWARDS / 2, bytes: PACKET_BYTES };

impl<K: Keys> Member<K> {
    pub(super) fn packet(&mut self, env: &mut Env, peer: PeerRef, packet: Packet) {
        match packet {
            Packet::Raft { from, to, messages } => {
                if to != self.raft.me() || self.log.nodes().peer(&from).as_ref() != Some(&peer) {
                    return;
                }
                self.heard(from);
                self.watch.heard(from, self.now);
                for message in messages {
                    self.feed(env, Event::Receive(from, Verified::assume(message)));
                }
            }
            Packet::Forward(commands) => {
                if !self.log.is_admitted(&peer) {
                    return;
                }
                for (id, command) in commands {
                    self.take_forwarded(env, &peer, id, command);
                }
            }
            Packet::Forwarded(answers) if self.log.nodes().is_node(&peer) => {
                for (id, result) in answers {
                    self.forwarded(env, id, result);
                }
            }
            Packet::Decided(decided) if self.log.nodes().is_node(&peer) => {
                for (id, tx, status) in decided {
                    // A former leader may report on another transaction for the same write.
                    let waiter =
                        self.forwards.waiter(id).and_then(|id| self.waits.take_for(id, tx));
                    if let Some(waiter) = waiter {
                        self.answer_waiter(waiter, status);
                    }
                }
            }
            Packet::Forwarded(_) | Packet::Decided(_) => {}
            Packet::Join(request) => {
                if request.peer == peer {
                    self.join_request(env, peer, request, None);
                }
            }
            Packet::RelayJoin(joiner, request) => {
                if request.peer == joiner && self.log.nodes().is_node(&peer) {
                    self.join_request(env, joiner, request, Some(peer));
                }
            }
            Packet::RelayJoinAnswer(joiner, answer) => {
                if self.log.nodes().is_node(&peer) {
                    self.send(joiner, &Packet::JoinAnswer(answer));
                }
            }
            Packet::FetchSnapshot { seqno, offset } => {
                self.hear_peer(&peer);
                self.serve_snapshot(peer, seqno, offset);
            }
            Packet::Introduction(introduction) => self.introduced(peer, &introduction),
            Packet::OfferSnapshot(tx) => self.offered(peer, tx),
            Packet::SnapshotPart { seqno, evidence, offset, total, bytes } => {
                self.offered_part(&peer, &Part { seqno, evidence, offset, total, bytes: &bytes });
            }
            Packet::JoinAnswer(_) => {}
        }
    }

    /// Carries out a command of another node. A command that may change something is carried out
    /// only once, however often it arrives.
    pub(super) fn take_forwarded(
        &mut self,
        env: &mut Env,
        peer: &PeerRef,
        id: u64,
        command: Command,
    ) {
        let origin = Origin::Remote(peer.clone(), id);
        if !matches!(command, Command::Write { .. } | Command::Member(_)) {
            return self.command(env, origin, command);
        }
        match self.replies.take(peer, id) {
            ForwardStatus::New => self.command(env, origin, command),
            ForwardStatus::Open => {}
            ForwardStatus::Refused(error) => self.reply(&origin, Err(error)),
        }
    }

    /// Notes that a leader was found or lost. Commands that wait for one are sent, or carried out
    /// here if this node leads.
    pub(super) fn follow_leader(&mut self, env: &mut Env) {
        let leader = self.raft.leader();
        if leader != self.known_leader {
            self.known_leader = leader;
            self.role_changed = true;
            if leader.is_some() {
                for (ticket, error) in self.forwards.again(None) {
                    self.reply(&Origin::Local(ticket), Err(error));
                }
            }
        }
        if !self.forwards.has_unsent() {
            return;
        }
        if self.leads() {
            if !self.retires() {
                for forward in self.forwards.take_unsent() {
                    if forward.is_doubtful(0) {
                        self.replies.doubt(forward.ticket);
                    }
                    self.command(env, Origin::Local(forward.ticket), forward.command);
                }
            }
            return;
        }
        let Some(peer) = leader.and_then(|leader| self.log.nodes().peer(&leader)) else { return };
        let commands = self.forwards.send(env.now);
        for part in FORWARDS.split(commands, |(_, command)| commands::command_weight(command)) {
            self.send(peer.clone(), &Packet::Forward(part));
        }
    }
}
