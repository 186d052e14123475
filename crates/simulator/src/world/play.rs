//! What the simulator must know about a protocol.
//!
//! The world provides machines, clocks, packets, disks and faults. [`SimulatedProtocol`] has everything that is
//! specific to a protocol. Most of its hooks receive the whole world. The defaults of the hooks for faults suit a run
//! without those faults.

use std::rc::Rc;

use quorate_consensus::core::{Env, Time};
use quorate_consensus::footprint::Footprint;
use quorate_crypto::hash::Digest;
use quorate_replica::api::PeerRef;
use quorate_replica::link::LinkLoad;
use rand::RngExt as _;

use super::network::Packet;
use super::{MS, MemberId, World};
use crate::faults::DiskDamage;

/// The result of starting a machine.
pub enum StartResult<T> {
    /// All its members have opened, with these first turns.
    Up(Vec<(MemberId, T)>),
    /// Its disk has failed, and the world will retry.
    Later,
    /// The node is permanently lost, as the injected damage allows.
    Gone,
    /// It has failed for this reason although it should start, which is a violation.
    Broken(String),
}

/// The types and hooks through which the world runs a protocol.
pub trait SimulatedProtocol: Sized {
    /// One group's member on one machine, with its storage.
    type Member;
    /// An input of a member.
    type Input;
    /// The outputs of a member's turn.
    type TurnOutput;
    /// The protocol's own events.
    type Event;
    /// The cached result of decoding and verifying a packet.
    type PacketCache;
    /// The protocol's own data about each member.
    type MemberData: Default;
    /// The protocol's record of the damage to each machine.
    type Health: Default;

    /// Whether links detect corrupted packets and drop them.
    const LINKS_NOTICE: bool = false;

    /// Whether the network may duplicate or replay this packet.
    fn repeats(_: &Packet<Self::PacketCache>) -> bool {
        true
    }

    /// The input for a wake-up that is due.
    fn wake() -> Self::Input;
    /// The input for a newly connected peer.
    fn connected(peer: PeerRef) -> Self::Input;
    /// The input for the loads of the links, if the protocol runs on lines with a bandwidth.
    fn links(_: Vec<LinkLoad>) -> Option<Self::Input> {
        None
    }
    /// Rewrites a packet's header to the next wire version.
    fn foreign(_packet: &mut [u8]) {}
    /// Runs a member's turn. Also returns whether it wrote to its disk.
    fn turn(
        member: &mut Self::Member,
        env: &mut Env,
        inputs: Vec<Self::Input>,
    ) -> (Self::TurnOutput, bool);
    /// Reports how full a member's buffers are.
    fn footprint(member: &Self::Member, into: &mut Footprint);

    /// Opens all members of a machine that starts.
    fn open(world: &mut World<Self>, node: usize) -> StartResult<Self::TurnOutput>;
    /// Runs after a member has opened, before the outputs of its first turn are released.
    fn opened(world: &mut World<Self>, place: MemberId, first: &Self::TurnOutput);
    /// How many microseconds a machine that has just started needs to connect to another.
    fn handshake_us(world: &mut World<Self>, _node: usize, _other: usize) -> u64 {
        world.rng.random_range(MS..20 * MS)
    }
    /// Runs before a member's turn, and may add to its inputs.
    fn begins(_: &mut World<Self>, _place: MemberId, _inputs: &mut Vec<Self::Input>) {}
    /// Sends the packets that a turn releases before its disk has synced. It runs even if the power
    /// failed in the turn.
    fn left(_: &mut World<Self>, _place: MemberId, _turn: &mut Self::TurnOutput) {}
    /// Runs after a turn that the machine has survived, before its other outputs are released.
    fn taken(_: &mut World<Self>, _place: MemberId, _turn: &Self::TurnOutput) {}
    /// Returns a turn that lasts as long as the disk's sync. A protocol that times its turns keeps the turn instead,
    /// and the member takes no other until the protocol has called `World::end_turn`.
    fn prolongs(
        _: &mut World<Self>,
        _place: MemberId,
        turn: Self::TurnOutput,
    ) -> Option<Self::TurnOutput> {
        Some(turn)
    }
    /// Sends what a turn released, and shows it to the checkers.
    fn dispatch(world: &mut World<Self>, place: MemberId, turn: Self::TurnOutput);
    /// Lets a member do the writes that follow a turn, which it may defer if `lazy`. Returns when
    /// it needs a wake-up for them.
    fn settle(_: &mut Self::Member, _now: Time, _lazy: bool) -> Option<Time> {
        None
    }
    /// Delivers a packet to a member.
    fn arrive(
        world: &mut World<Self>,
        from: usize,
        to: MemberId,
        packet: &Rc<Packet<Self::PacketCache>>,
    );
    /// Handles one of the protocol's own events.
    fn happen(world: &mut World<Self>, happening: Self::Event);

    /// Lets a member commit its state after its last turn.
    fn stop_cleanly(_: &mut Self::Member) {}
    /// Runs just before a machine loses power.
    fn stops(_: &mut World<Self>, _node: usize) {}
    /// Runs after a power loss and the disk damage that comes with it.
    fn stopped(world: &mut World<Self>, node: usize);
    /// Damages a disk, if the protocol's fault model allows it.
    fn harm(_: &mut World<Self>, _node: usize, _: DiskDamage) {}
    /// Returns whether a machine may misdirect writes for a while.
    fn goes_astray(_: &mut World<Self>, _node: usize) -> bool {
        false
    }
    /// Runs when a machine's disk faults end.
    fn mended(_: &mut World<Self>, _node: usize) {}
    /// Lets the operator stop a damaged machine after the fault phase. Returns whether it did.
    fn operate(_: &mut World<Self>, _node: usize) -> bool {
        false
    }
    /// Whether the protocol's own routing drops a packet between two machines.
    fn misses(_: &mut World<Self>, _from: usize, _to: usize) -> bool {
        false
    }

    /// Describes a member's state for the report of a violation.
    fn stands(world: &World<Self>, place: MemberId) -> String;
    /// Runs the final checks, which are too expensive for every turn.
    fn examine(_: &mut World<Self>) {}
    /// The number of decisions and the digest of the run.
    fn came_to(&self) -> (u64, Digest);
}
