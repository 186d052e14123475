//! Answers nodes that want to join with an invitation. They cannot send trxs, so a member orders the join for them.

use std::collections::BTreeMap;

use quorate_consensus::core::Time;
use quorate_consensus::image::Image;
use quorate_consensus::trace::Trace;
use quorate_crypto::hash::Digest;
use quorate_ledger::encoding::codec::Canonical as _;
use quorate_ledger::encoding::ids::TrxId;
use quorate_ledger::governance::{self, Join, Message, Record, Role, Status, Vote};

use super::Joining;
use crate::api::PeerRef;
use crate::blocks::admission::Admission;
use crate::blocks::api::CommandError;
use crate::blocks::parts::Out;
use crate::blocks::parts::ledger::Chain;
use crate::blocks::parts::local::Local;
use crate::blocks::pool::Pool;
use crate::blocks::wire::Knock;
use crate::executor::govern::obstacle;
use crate::limits::JOIN_AGAIN_MS;

/// The answer for an approved invitation that has ended unused. It travels as the text of a refusal, because release
/// 0.4.0 knows no further kind of answer.
const REVOKED: &str = "the invitation was revoked, by the owners or by a change of the members; ask a partner for a \
                       new invitation";

/// A join that this member has sent to the producers.
#[derive(Clone, Image)]
pub(super) struct SentJoin {
    trx: TrxId,
    at: Time,
}

/// What a member does about a request to join.
pub(crate) enum JoinAnswer {
    /// It tells the peer this.
    Known(Admission),
    /// It sends a GOVERN trx with this payload, and calls [`Joining::note_join`].
    Order(Vec<u8>),
}

impl Joining {
    /// Handles the request of a peer that has proved the cipher key and the joining key. `None` if this node does not
    /// answer now. The peer asks again. `waiting` gives the proposals in the pool, where they stay while the group
    /// stands still.
    pub(crate) fn answer_join(
        &mut self,
        local: &Local,
        (pool, waiting): (&Pool, impl FnOnce(&Chain) -> BTreeMap<Digest, Record>),
        peer: &PeerRef,
        Knock { join, proposal }: &Knock,
    ) -> Option<JoinAnswer> {
        if !self.takes_part(local) || !self.allowance.answer(local.now, peer) {
            return None;
        }
        let known = |admission| Some(JoinAnswer::Known(admission));
        let (state, now) = (&local.chain()?.state, local.time());
        let standing = governance::standing(state, &join.key.address());
        if let Some(standing) = standing.filter(|it| it.role != Role::Application) {
            return known(standing.removed.map_or(Admission::CatchingUp, Admission::Removed));
        }
        if let Some(invitation) = governance::invitation(state, &join.invitation) {
            return match invitation.bound_to {
                _ if now > invitation.expiry => known(Admission::Expired),
                Some(key) if key != join.key => known(Admission::OtherKey),
                _ => self.order_join(local, pool, join, &Message::Join(Box::new(join.clone()))),
            };
        }
        if !self.allowance.lookup() {
            return None;
        }
        let expiry_in = |record: &Record| record.proposal.expiry_of_invitation(&join.invitation);
        let mut waiting = waiting(local.chain()?);
        let record = if *proposal == Digest([0; 32]) {
            let stored = || Some(governance::proposal_of_invitation(state, &join.invitation)?.1);
            waiting.into_values().find(|record| expiry_in(record).is_some()).or_else(stored)
        } else {
            waiting.remove(proposal).or_else(|| governance::proposal(state, proposal))
        };
        // The id of another proposal tells its holder nothing.
        let expiry = record.as_ref().and_then(expiry_in);
        let Some((record, expiry)) = record.zip(expiry) else { return known(Admission::Unknown) };
        let chain = local.chain()?;
        let at = (&**chain.view(), chain.head.timestamp);
        let is_impossible = || obstacle(&local.rules(chain), at, &record.proposal).is_some();
        let has_joined = || {
            let mut own = record.proposal.invitations().filter(|(key, _)| **key == join.invitation);
            own.any(|(_, it)| governance::member_by_name(state, it.name.as_str()).is_some())
        };
        let owners = governance::owners_or(state, &local.config.descriptor.owner);
        known(match record.status_in(state, &owners) {
            Status::Rejected => Admission::Rejected,
            Status::Withdrawn => Admission::Withdrawn,
            _ if now > expiry => Admission::Expired,
            Status::Open if now > record.proposal.expiry => Admission::Expired,
            Status::Open if is_impossible() => Admission::Failed,
            Status::Open if record.proposal.replacement().is_some() => {
                return self.answer_successor(local, pool, join, record);
            }
            Status::Open => Admission::WaitsForApproval,
            Status::Done if has_joined() => Admission::Used,
            Status::Done => Admission::Refused(REVOKED.to_owned()),
            Status::Failed(_) => Admission::Failed,
        })
    }

    /// Answers a node that wants to be a member's next key, and hands in its consent once the owners have named it.
    fn answer_successor(
        &mut self,
        local: &Local,
        pool: &Pool,
        join: &Join,
        mut record: Record,
    ) -> Option<JoinAnswer> {
        if !record.has_chosen(&join.key) {
            let has_other = record.newcomer().is_some_and(|key| record.has_chosen(&key));
            let why = if has_other { Admission::OtherKey } else { Admission::WaitsForApproval };
            return Some(JoinAnswer::Known(why));
        }
        if record.successor().is_some() {
            return Some(JoinAnswer::Known(Admission::Joining));
        }
        record.votes.push(Vote::of_successor(join));
        let message = Message::Propose { proposal: Box::new(record.proposal), votes: record.votes };
        self.order_join(local, pool, join, &message)
    }

    /// Orders the message for a join whose invitation is open, unless one with this invitation waits or has lately had no effect. So
    /// the state's limit on invitations bounds the trxs that outsiders can cause.
    fn order_join(
        &mut self,
        local: &Local,
        pool: &Pool,
        join: &Join,
        message: &Message,
    ) -> Option<JoinAnswer> {
        self.sent_joins
            .retain(|_, it| pool.is_own(&it.trx) || local.now < it.at.after(JOIN_AGAIN_MS));
        if let Some(sent) = self.sent_joins.get(&join.invitation) {
            let why = || Admission::Refused("the join was sent, and has had no effect".to_owned());
            return Some(JoinAnswer::Known(if pool.is_own(&sent.trx) {
                Admission::Joining
            } else {
                why()
            }));
        }
        join.verify(local.group()).then(|| JoinAnswer::Order(message.to_bytes()))
    }

    /// Notes what has become of the trx of [`JoinAnswer::Order`], and returns the answer for the peer.
    pub(crate) fn note_join(
        &mut self,
        now: Time,
        join: &Join,
        accepted: Result<TrxId, CommandError>,
        out: &mut Out,
    ) -> Option<Admission> {
        match accepted {
            Ok(trx) => {
                out.trace(Trace::said("JOIN", format!("orders the join of {}", join.key)));
                self.sent_joins.insert(join.invitation, SentJoin { trx, at: now });
                Some(Admission::Joining)
            }
            Err(CommandError::Invalid(why) | CommandError::Forbidden(why)) => {
                Some(Admission::Refused(why))
            }
            Err(_) => None,
        }
    }
}
