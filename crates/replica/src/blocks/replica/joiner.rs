//! The side of a node that the members do not serve: it knocks with its invitation, and keeps what they answer.
//!
//! An answer is one peer's word. So it only shows in the status, and the node goes on asking. A knock counts as failed
//! when no peer has said anything better for a while, and the node refuses its clients' trxs only when `f + 1`
//! producers say that its member is removed.

use std::collections::BTreeSet;

use quorate_consensus::committee::Committee;
use quorate_consensus::core::{Core, Time};
use quorate_consensus::image::Image;
use quorate_crypto::member::MemberPublicKey;
use quorate_ledger::audience::{Audience, Credential};
use quorate_ledger::govern::{self, Role};
use quorate_ledger::ids::BlockId;

use super::{Out, Replica, nanoseconds, send};
use crate::api::{Address, PeerRef};
use crate::blocks::admission::Admission;
use crate::blocks::wire::{self, Knock};
use crate::limits::{
    ANSWER_VALID_MS, KNOCK_FAILED_MS, KNOCK_MS, POLL_MS, REFUSAL_VALID_MS, UNKNOWN_FAILED_MS,
};

/// A join in progress.
#[derive(Clone, Image)]
struct Joining {
    knock: Knock,
    /// The invitation's, in nanoseconds since the Unix epoch.
    expiry: i64,
    knock_at: Time,
    /// The last answer that gives hope, and its time.
    hope: Option<(Admission, Time)>,
    /// The last answer, if it gives none, and since when there have been only such answers.
    failure: Option<(Admission, Time)>,
}

impl Joining {
    fn admission(&self, now: Time) -> Admission {
        let patience = |why: &Admission| {
            if *why == Admission::Unknown { UNKNOWN_FAILED_MS } else { KNOCK_FAILED_MS }
        };
        let has_expired = nanoseconds(now) > self.expiry;
        match (&self.failure, &self.hope) {
            // The state forgets a proposal at its expiry.
            (Some((Admission::Unknown, _)), _) if has_expired => Admission::Expired,
            (Some((why, since)), _) if now >= since.after(patience(why)) => why.clone(),
            (_, Some((Admission::CatchingUp, _))) => Admission::CatchingUp,
            (_, Some((hope, at))) if now < at.after(ANSWER_VALID_MS) => hope.clone(),
            _ => Admission::Connecting,
        }
    }
}

/// Why peers do not send what follows a head.
#[derive(Clone, Image)]
struct Refusal {
    why: Admission,
    /// `None` without the genesis documents.
    head: Option<BlockId>,
    at: Time,
    /// The producers that have said so.
    producers: BTreeSet<MemberPublicKey>,
}

/// What a node knows about not being served.
#[derive(Clone, Default, Image)]
pub(super) struct Outside {
    joining: Option<Joining>,
    refusal: Option<Refusal>,
}

impl Outside {
    pub(super) fn wake(&self) -> Option<Time> {
        self.joining.as_ref().map(|joining| joining.knock_at)
    }
}

impl<C: Core> Replica<C> {
    /// Begins to knock. The host repeats this command at each start; it does nothing once the ledger has the member.
    pub(super) fn begin_join(&mut self, knock: Knock, expiry: i64) {
        let joining = Joining { knock, expiry, knock_at: self.now, hope: None, failure: None };
        self.door.outside.joining = Some(joining);
    }

    /// Whether this node's ledger has its member, removed or not.
    fn is_listed(&self) -> bool {
        let own = self
            .state()
            .and_then(|it| govern::standing(it, &self.config.member.public().address()));
        own.is_some_and(|standing| standing.role != Role::Application)
    }

    /// Knocks if that is due, each time at another peer.
    pub(super) fn knock(&mut self, out: &mut Out) {
        if self.door.outside.joining.is_some() && self.is_listed() {
            self.door.outside.joining = None;
        }
        let (group, now) = (self.group(), self.now);
        if let Some(joining) = self.door.outside.joining.as_mut().filter(|it| it.knock_at <= now) {
            let has_failed = joining.admission(now).has_failed();
            joining.knock_at = now.after(if has_failed { POLL_MS } else { KNOCK_MS });
            send(Address::Somebody, wire::encode_knock(&group, &joining.knock), out);
        }
    }

    /// Knocks at a peer that has connected, unless a member is answering already.
    pub(super) fn knock_at(&mut self, peer: &PeerRef, out: &mut Out) {
        let (group, now) = (self.group(), self.now);
        let joining = self.door.outside.joining.as_mut();
        if let Some(joining) = joining.filter(|it| it.hope.is_none() && it.failure.is_none()) {
            joining.knock_at = now.after(KNOCK_MS);
            send(Address::Peer(peer.clone()), wire::encode_knock(&group, &joining.knock), out);
        }
    }

    /// Notes what a peer answers to a knock with this invitation, or to a question.
    pub(super) fn told(
        &mut self,
        (peer, credential): (&PeerRef, Option<Credential>),
        invitation: Option<&MemberPublicKey>,
        admission: &Admission,
    ) {
        let (audience, now) = (self.audience(), self.now);
        let Some(Credential { member, has_key }) = credential else { return };
        let is_member = has_key && audience.lists(&member);
        if let Some(invitation) = invitation {
            let joining = self.door.outside.joining.as_mut();
            if let Some(it) =
                joining.filter(|it| is_member && it.knock.join.invitation == *invitation)
            {
                let since = it.failure.take().map_or(now, |(_, since)| since);
                if admission.has_failed() {
                    it.failure = Some((admission.clone(), since));
                } else {
                    it.hope = Some((admission.clone(), now));
                }
            }
            return;
        }
        let head = self.ledger.chain().map(|chain| chain.head.id);
        let is_credible = match admission {
            // A node that has found its key in the charter knows better.
            Admission::WrongKey => !has_key && audience == Audience::Anybody,
            Admission::Removed(block) => is_member && Some(*block) > head,
            // Otherwise the peer is behind.
            Admission::NotInvited => is_member && !self.is_listed(),
            _ => false,
        };
        if is_member {
            self.sync.refused(peer, self.ledger.head_id());
        }
        if is_credible {
            let earlier = self.refusal().filter(|earlier| earlier.why == *admission);
            let mut producers = earlier.map(|it| it.producers.clone()).unwrap_or_default();
            producers.extend(self.view().and_then(|view| view.index_of(&member)).map(|_| member));
            self.door.outside.refusal =
                Some(Refusal { why: admission.clone(), head, at: now, producers });
        }
    }

    /// The last refusal, unless the ledger has advanced since, or nobody has repeated it for long.
    fn refusal(&self) -> Option<&Refusal> {
        let head = self.ledger.chain().map(|chain| chain.head.id);
        let refusal = self.door.outside.refusal.as_ref();
        refusal.filter(|it| it.head == head && self.now < it.at.after(REFUSAL_VALID_MS))
    }

    /// Why this node's member does not take part in the group.
    pub(super) fn admission(&self) -> Option<Admission> {
        let own = self.config.member.public();
        let has_members = self.state().is_some_and(|state| state.len(govern::maps::MEMBERS) > 0);
        let removed = has_members.then(|| self.removal_of(&own)).flatten();
        let joining = || self.door.outside.joining.as_ref().map(|it| it.admission(self.now));
        let refused = || self.refusal().map(|refusal| refusal.why.clone());
        removed.map(Admission::Removed).or_else(joining).or_else(refused)
    }

    /// Whether this node can speak for the members. One that joins itself, or is removed, knows less than they do.
    pub(super) fn takes_part(&self) -> bool {
        self.door.outside.joining.is_none()
            && self.removal_of(&self.config.member.public()).is_none()
            && self.certain_refusal().is_none()
    }

    /// The refusal of the group, if at least one correct producer has given it.
    pub(super) fn certain_refusal(&self) -> Option<&Admission> {
        let refusal = self.refusal()?;
        let needed = Committee::new(self.view()?.producers.len()).one_correct();
        (refusal.producers.len() >= needed).then_some(&refusal.why)
    }
}
