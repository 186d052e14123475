//! Byzantine member that sends conflicting votes in binary agreement, and forges coins.

use quorate_consensus::core::{Env, Target};
use quorate_consensus::honeybadger::message::{
    AgreementMessage, EpochMessage, HoneyBadgerMessage, SlotMessage, Values,
};
use rand::RngExt;

use super::{Sent, each, in_slot, noise};

/// Number of copies of each false BVAL: a quorum in a committee of four, if a receiver counted
/// messages.
const INSISTS: usize = 3;
/// Bytes of a joint signature.
const JOINT_BYTES: usize = 48;

pub(super) fn double(n: usize, env: &mut Env, target: Target, message: HoneyBadgerMessage) -> Sent {
    let EpochMessage::Slot(proposer, SlotMessage::Agreement(agreement)) = &message.body else {
        return vec![(target, message)];
    };
    let mut sent = Vec::new();
    for to in each(n, target) {
        let flip = env.rng.random_bool(0.5);
        let lie = match agreement.clone() {
            AgreementMessage::BVal { round, value } => {
                // The protocol allows BVAL for both values. The copies expose a receiver that
                // counts messages instead of members.
                let other = SlotMessage::Agreement(AgreementMessage::BVal { round, value: !value });
                let other = in_slot(message.epoch, *proposer, other);
                sent.extend(std::iter::repeat_n((to, other), INSISTS));
                AgreementMessage::BVal { round, value }
            }
            AgreementMessage::Aux { round, value } => {
                AgreementMessage::Aux { round, value: value ^ flip }
            }
            AgreementMessage::Conf { round, .. } => {
                let joint = noise(&mut env.rng, JOINT_BYTES);
                let coin = SlotMessage::Agreement(AgreementMessage::Coin { round, joint });
                sent.push((to, in_slot(message.epoch, *proposer, coin)));
                AgreementMessage::Conf { round, values: Values::one(flip) }
            }
            AgreementMessage::Share { round, share } if flip => {
                AgreementMessage::Share { round, share: noise(&mut env.rng, share.len()) }
            }
            AgreementMessage::Term { value, from } => {
                AgreementMessage::Term { value: value ^ flip, from }
            }
            other => other,
        };
        sent.push((to, in_slot(message.epoch, *proposer, SlotMessage::Agreement(lie))));
    }
    sent
}
