//! Answers nodes that want to join with an invitation. They cannot send trxs, so a member orders the join for them.

use std::fmt::Display;

use quorate_consensus::core::{Core, Env, Journal, Time};
use quorate_consensus::image::Image;
use quorate_consensus::trace::Trace;
use quorate_crypto::hash::Digest;
use quorate_ledger::codec::Canonical as _;
use quorate_ledger::govern::{self, Join, Message, Role, Status};
use quorate_ledger::ids::TrxId;
use quorate_ledger::trx::TrxType;

use super::{Out, Replica, send};
use crate::api::{Address, PeerRef};
use crate::blocks::admission::Admission;
use crate::blocks::api::CommandError;
use crate::blocks::wire::{self, Knock};
use crate::limits::JOIN_AGAIN_MS;

/// A join that this member has sent to the producers.
#[derive(Clone, Image)]
pub(super) struct Wrapped {
    trx: TrxId,
    at: Time,
}

impl<C: Core> Replica<C> {
    /// Handles the knock of a peer that has proved the cipher key and the joining key.
    pub(super) fn knocked<J: Journal<Error: Display>>(
        &mut self,
        env: &mut Env,
        journal: &J,
        peer: &PeerRef,
        knock: &Knock,
        out: &mut Out,
    ) {
        if self.takes_part()
            && self.door.allowance.answer(self.now, peer)
            && let Some(answer) = self.answer_knock(env, journal, knock, out)
        {
            let packet =
                wire::encode_admission(&self.group(), Some(&knock.join.invitation), &answer);
            send(Address::Peer(peer.clone()), packet, out);
        }
    }

    /// `None` if this node cannot tell now. The peer knocks again.
    fn answer_knock<J: Journal<Error: Display>>(
        &mut self,
        env: &mut Env,
        journal: &J,
        Knock { join, proposal }: &Knock,
        out: &mut Out,
    ) -> Option<Admission> {
        let (state, now) = (&self.ledger.chain()?.state, self.time(self.now));
        let standing = govern::standing(state, &join.key.address());
        if let Some(standing) = standing.filter(|it| it.role != Role::Application) {
            return Some(standing.removed.map_or(Admission::CatchingUp, Admission::Removed));
        }
        if let Some(invitation) = govern::invitation(state, &join.invitation) {
            return match invitation.bound_to {
                _ if now > invitation.expiry => Some(Admission::Expired),
                Some(key) if key != join.key => Some(Admission::OtherKey),
                _ => self.wrap_join(env, journal, join, out),
            };
        }
        if !self.door.allowance.lookup() {
            return None;
        }
        let record = if *proposal == Digest([0; 32]) {
            govern::proposal_of_invitation(state, &join.invitation).map(|(_, record)| record)
        } else {
            govern::proposal(state, proposal)
        };
        // The id of another proposal tells its holder nothing.
        let expiry = record.as_ref().and_then(|record| {
            record.proposal.acts.iter().find_map(|act| match act {
                govern::Act::Invite { key, invitation } if *key == join.invitation => {
                    Some(invitation.expiry)
                }
                _ => None,
            })
        });
        let Some((record, expiry)) = record.zip(expiry) else { return Some(Admission::Unknown) };
        let owners = govern::owners_or(state, &self.config.descriptor.owner);
        Some(match record.status_in(state, &owners) {
            Status::Rejected => Admission::Rejected,
            Status::Withdrawn => Admission::Withdrawn,
            _ if now > expiry => Admission::Expired,
            Status::Open if now > record.proposal.expiry => Admission::Expired,
            Status::Open => Admission::WaitsForApproval,
            Status::Done => Admission::Used,
            Status::Failed(_) => Admission::Failed,
        })
    }

    /// Orders a join whose invitation is open, unless one with this invitation waits or has lately had no effect. So
    /// the state's limit on invitations bounds the trxs that outsiders can cause.
    fn wrap_join<J: Journal<Error: Display>>(
        &mut self,
        env: &mut Env,
        journal: &J,
        join: &Join,
        out: &mut Out,
    ) -> Option<Admission> {
        let (now, pool) = (self.now, &self.pool);
        self.door.wrapped.retain(|_, it| pool.is_own(&it.trx) || now < it.at.after(JOIN_AGAIN_MS));
        if let Some(wrapped) = self.door.wrapped.get(&join.invitation) {
            let why = || Admission::Refused("the join was sent, and has had no effect".to_owned());
            return Some(if pool.is_own(&wrapped.trx) { Admission::Joining } else { why() });
        }
        if !join.verify(self.group()) {
            return None;
        }
        let payload = Message::Join(Box::new(join.clone())).to_bytes();
        let trx = self.sign(env, TrxType::Govern, &payload).ok()?;
        match self.accept(journal, trx, out) {
            Ok(trx) => {
                out.trace(Trace::said("JOIN", format!("orders the join of {}", join.key)));
                self.door.wrapped.insert(join.invitation, Wrapped { trx, at: now });
                Some(Admission::Joining)
            }
            Err(CommandError::Invalid(why) | CommandError::Forbidden(why)) => {
                Some(Admission::Refused(why))
            }
            Err(_) => None,
        }
    }
}
