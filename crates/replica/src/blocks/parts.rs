//! The parts of a [`Replica`](super::Replica).
//!
//! A part keeps its state in private fields. It does not know the replica, and changes no other part: it gets what
//! it reads as arguments, and returns what another part has to do. The replica connects them.
//!
//! | part | job |
//! |---|---|
//! | [`local`] | what all parts read: the settings, the time of the turn, and the [`ledger`] with head, views and state |
//! | [`mempool`] | keeps the trxs that wait, and decides which enter, are sent again or are dropped |
//! | [`ordering`] | runs the core, and turns its decisions and the votes into the next certified block |
//! | [`changing`] | replaces the view when the owners want that, also if it has lost a producer |
//! | [`succession`] | takes this member into the committee that a `bft` group has elected |
//! | [`joining`] | decides who takes part, and handles both sides of a join |
//! | [`fetching`] | asks peers for what this node lacks, and checks their answers |
//! | [`serving`] | answers the questions of peers |
//! | [`keys`] | stores and confirms the generations of the group's key |
//! | [`waiting`] | tells what a group without progress waits for |
//!
//! [`genesis`], [`opening`] and [`owner`] have no state.

pub(crate) mod changing;
pub(crate) mod fetching;
pub(crate) mod genesis;
pub(crate) mod joining;
pub(crate) mod keys;
pub(crate) mod ledger;
pub(crate) mod local;
pub(crate) mod mempool;
pub(crate) mod opening;
pub(crate) mod ordering;
pub(crate) mod owner;
pub(crate) mod serving;
pub(crate) mod succession;
pub(crate) mod waiting;

use std::convert::Infallible;

use quorate_consensus::core::{Env, Step, Time};
use rand_core::Rng as _;
use uuid::Builder;

use crate::api::Address;
use crate::blocks::api::Output;
use crate::blocks::wire::Packet;

/// The step that a turn builds up.
pub(crate) type Out = Step<Infallible, Output>;

/// Adds the step of a core or of a consensus change to `out` and returns its outputs, which the caller
/// handles.
fn adopt<O>(step: Step<Infallible, O>, out: &mut Out) -> Vec<O> {
    let (step, outputs) = step.adopt(|never| match never {});
    out.extend(step);
    outputs
}

pub(crate) fn send(to: Address, packet: Packet, out: &mut Out) {
    out.output(Output::Send { to, packet });
}

pub(crate) fn earliest(times: impl IntoIterator<Item = Option<Time>>) -> Option<Time> {
    times.into_iter().flatten().min()
}

/// Nanoseconds since the Unix epoch.
pub(crate) fn nanoseconds(now: Time) -> i64 {
    i64::try_from(now.0).unwrap_or(i64::MAX).saturating_mul(1_000_000)
}

/// A new version 4 UUID, from the random generator of the turn.
pub(crate) fn fresh_uuid(env: &mut Env) -> uuid::Uuid {
    let mut bytes = [0; 16];
    env.rng.fill_bytes(&mut bytes);
    Builder::from_random_bytes(bytes).into_uuid()
}
