//! Byzantine member that sends each message to only some members.
//!
//! In even epochs it draws the recipients for each message, so retransmissions fill the gaps. In
//! odd epochs they are fixed: two members get the shards of its proposal, only the first of them
//! gets its ECHO and READY, and all get its votes. That is the most that one member can do to make
//! exactly one other deliver the proposal.

use quorate_consensus::core::{Env, Target};
use quorate_consensus::honeybadger::message::{
    BroadcastMessage, EpochMessage, HoneyBadgerMessage, SlotMessage,
};
use quorate_crypto::threshold::NodeIndex;
use rand::RngExt;

use super::{Sent, each};

pub(super) fn withhold(
    n: usize,
    me: NodeIndex,
    env: &mut Env,
    target: Target,
    message: &HoneyBadgerMessage,
) -> Sent {
    let steady = message.epoch.0 % 2 == 1;
    each(n, target)
        .into_iter()
        .filter(|to| if steady { says(n, me, *to, message) } else { env.rng.random_bool(0.5) })
        .map(|to| (to, message.clone()))
        .collect()
}

/// Whether the traitor sends this message to `to` in an odd epoch.
fn says(n: usize, me: NodeIndex, to: Target, message: &HoneyBadgerMessage) -> bool {
    let Target::One(to) = to else { return true };
    // The two recipients are neighbours in the committee, and rotate with the epoch.
    let others = n as u64 - 1;
    let place = (usize::from(to.0) + n - me.get() - 1) as u64 % n as u64;
    let first = message.epoch.0 / 2 % others;
    match &message.body {
        EpochMessage::Slot(proposer, SlotMessage::Broadcast(broadcast)) if *proposer == me => {
            match broadcast {
                BroadcastMessage::Init(_) => place == first || place == (first + 1) % others,
                BroadcastMessage::Echo(_) | BroadcastMessage::Ready(_) => place == first,
            }
        }
        _ => true,
    }
}
