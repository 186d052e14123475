//! The side of a node that the members do not serve: it asks to join with its invitation, and keeps what they answer.
//!
//! An answer is one peer's word. So it only shows in the status, and the node goes on asking. A join counts as failed
//! when no peer has said anything better for a while, and the node refuses its clients' trxs only when `f + 1`
//! producers say that its member is removed.

use std::collections::BTreeSet;

use quorate_consensus::committee::Committee;
use quorate_consensus::core::Time;
use quorate_consensus::image::Image;
use quorate_crypto::member::MemberPublicKey;
use quorate_ledger::encoding::ids::BlockId;
use quorate_ledger::governance::audience::{Audience, Credential};
use quorate_ledger::governance::{self, Role};

use super::Joining;
use crate::api::{Address, PeerRef};
use crate::blocks::admission::{Admission, Removal};
use crate::blocks::parts::local::Local;
use crate::blocks::parts::{Out, nanoseconds, send};
use crate::blocks::wire::{self, Knock};
use crate::limits::{
    ANSWER_VALID_MS, KNOCK_FAILED_MS, KNOCK_MS, POLL_MS, REFUSAL_VALID_MS, UNKNOWN_FAILED_MS,
};

/// A join in progress.
#[derive(Clone, Image)]
struct Application {
    knock: Knock,
    /// The invitation's, in nanoseconds since the Unix epoch.
    expiry: i64,
    ask_at: Time,
    /// The last answer that gives hope, and its time.
    hope: Option<(Admission, Time)>,
    /// The last answer, if it gives none, and since when there have been only such answers.
    failure: Option<(Admission, Time)>,
}

impl Application {
    fn admission(&self, local: &Local) -> Admission {
        let now = local.now;
        let patience = |why: &Admission| {
            if *why == Admission::Unknown { UNKNOWN_FAILED_MS } else { KNOCK_FAILED_MS }
        };
        let has_expired = nanoseconds(local.wall_clock()) > self.expiry;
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

impl Refusal {
    /// The block of the claimed removal, if this node has that block without the removal.
    fn contradicted_block(&self, local: &Local) -> Option<BlockId> {
        let Admission::Removed(block) = self.why else { return None };
        // A removed producer is turned away only after its view, whose last block it may never get.
        let fits = Some(block) > self.head || local.removal_of(&local.me()) == Some(block);
        (!fits).then_some(block)
    }
}

/// What a node knows about not being served.
#[derive(Clone, Default, Image)]
pub(super) struct Applicant {
    joining: Option<Application>,
    refusal: Option<Refusal>,
}

/// Whether this node's ledger has its member, removed or not.
fn is_listed(local: &Local) -> bool {
    let own = local.state().and_then(|it| governance::standing(it, &local.me().address()));
    own.is_some_and(|standing| standing.role != Role::Application)
}

impl Joining {
    /// When the next request to join is due.
    pub(crate) fn wake(&self) -> Option<Time> {
        self.applicant.joining.as_ref().map(|joining| joining.ask_at)
    }

    /// Begins to ask for a join. The host repeats this command at each start; it does nothing once the ledger has the member.
    pub(crate) fn begin_join(&mut self, local: &Local, knock: Knock, expiry: i64) {
        let joining = Application { knock, expiry, ask_at: local.now, hope: None, failure: None };
        self.applicant.joining = Some(joining);
    }

    /// Asks to join if that is due, each time another peer.
    pub(crate) fn request_join(&mut self, local: &Local, out: &mut Out) {
        if self.applicant.joining.is_some() && is_listed(local) {
            self.applicant.joining = None;
        }
        let (group, now) = (local.group(), local.now);
        if let Some(joining) = self.applicant.joining.as_mut().filter(|it| it.ask_at <= now) {
            let has_failed = joining.admission(local).has_failed();
            joining.ask_at = now.after(if has_failed { POLL_MS } else { KNOCK_MS });
            send(Address::Somebody, wire::encode_knock(&group, &joining.knock), out);
        }
    }

    /// Asks a peer that has connected, unless a member is answering already.
    pub(crate) fn request_join_at(&mut self, local: &Local, peer: &PeerRef, out: &mut Out) {
        let (group, now) = (local.group(), local.now);
        let joining = self.applicant.joining.as_mut();
        if let Some(joining) = joining.filter(|it| it.hope.is_none() && it.failure.is_none()) {
            joining.ask_at = now.after(KNOCK_MS);
            send(Address::Peer(peer.clone()), wire::encode_knock(&group, &joining.knock), out);
        }
    }

    /// Notes what a peer answers to a request with this invitation, or to a question. Returns whether a member has
    /// refused a question.
    pub(crate) fn told(
        &mut self,
        local: &Local,
        credential: Option<Credential>,
        invitation: Option<&MemberPublicKey>,
        admission: &Admission,
    ) -> bool {
        let (audience, now) = (self.audience(local), local.now);
        let Some(Credential { member, has_key }) = credential else { return false };
        let is_member = has_key && audience.lists(&member);
        if let Some(invitation) = invitation {
            // A firm that returns has an old ledger, whose members may all be gone.
            let may_be_member = is_member || (has_key && local.removal_of(&member).is_none());
            let joining = self.applicant.joining.as_mut();
            if let Some(it) =
                joining.filter(|it| may_be_member && it.knock.join.invitation == *invitation)
            {
                let since = it.failure.take().map_or(now, |(_, since)| since);
                if admission.has_failed() {
                    it.failure = Some((admission.clone(), since));
                } else {
                    it.hope = Some((admission.clone(), now));
                }
            }
            return false;
        }
        let head = local.chain().map(|chain| chain.head.id);
        let is_credible = match admission {
            // A node that has found its key in the charter knows better.
            Admission::WrongKey => !has_key && audience == Audience::Anybody,
            Admission::Removed(_) => is_member,
            // Otherwise the peer is behind.
            Admission::NotInvited => is_member && !is_listed(local),
            _ => false,
        };
        if is_credible {
            let earlier = self.last_refusal(local).filter(|earlier| earlier.why == *admission);
            let mut producers = earlier.map(|it| it.producers.clone()).unwrap_or_default();
            producers.extend(local.view().and_then(|view| view.index_of(&member)).map(|_| member));
            self.applicant.refusal =
                Some(Refusal { why: admission.clone(), head, at: now, producers });
        }
        is_member
    }

    /// The last refusal, unless the ledger has advanced since, or nobody has repeated it for long.
    fn last_refusal(&self, local: &Local) -> Option<&Refusal> {
        let head = local.chain().map(|chain| chain.head.id);
        let refusal = self.applicant.refusal.as_ref();
        refusal.filter(|it| it.head == head && local.now < it.at.after(REFUSAL_VALID_MS))
    }

    /// The last refusal, if it fits this node's ledger.
    fn refusal(&self, local: &Local) -> Option<&Refusal> {
        self.last_refusal(local).filter(|it| it.contradicted_block(local).is_none())
    }

    /// The block in which the producers have removed this member, if this node has another block there. A takeover has
    /// then dropped that one. The members serve a removed member nothing, so their word is all that it can get.
    pub(crate) fn removal_in_other_history(&self, local: &Local) -> Option<BlockId> {
        let refusal = self.last_refusal(local)?;
        let all = local.view()?.producers.len();
        let needed = Committee::new(all).one_correct().max(if all > 2 { 2 } else { 1 });
        refusal.contradicted_block(local).filter(|_| refusal.producers.len() >= needed)
    }

    /// Why this node's member does not take part in the group.
    pub(crate) fn admission(&self, local: &Local) -> Option<Admission> {
        let own = local.me();
        let has_members =
            local.state().is_some_and(|state| state.len(governance::maps::MEMBERS) > 0);
        let removed = has_members.then(|| local.removal_of(&own)).flatten();
        let joining = || self.applicant.joining.as_ref().map(|it| it.admission(local));
        let refused = || self.refusal(local).map(|refusal| refusal.why.clone());
        removed.map(Admission::Removed).or_else(joining).or_else(refused)
    }

    /// How far the removal of this node's member is. `is_producer` tells that the node orders in its view.
    pub(crate) fn removal(&self, local: &Local, is_producer: bool) -> Option<Removal> {
        let Admission::Removed(_) = self.admission(local)? else { return None };
        let all = local.view().map_or(1, |view| view.producers.len());
        let mut needed = Committee::new(all).one_correct();
        if is_producer && all > 2 {
            // Otherwise one of three could talk another one into leaving, which stops the group.
            needed = needed.max(2);
        }
        let refusal = self.refusal(local).filter(|it| matches!(it.why, Admission::Removed(_)));
        Some(match local.removal_of(&local.me()) {
            _ if refusal.is_some_and(|it| it.producers.len() >= needed) => Removal::Complete,
            Some(_) if is_producer => Removal::Pending,
            Some(_) => Removal::Complete,
            None => Removal::Claimed,
        })
    }

    /// Whether this node can speak for the members. One that joins itself, or is removed, knows less than they do.
    pub(super) fn takes_part(&self, local: &Local) -> bool {
        self.applicant.joining.is_none()
            && local.removal_of(&local.me()).is_none()
            && self.certain_refusal(local).is_none()
    }

    /// The refusal of the group, if at least one correct producer has given it.
    pub(crate) fn certain_refusal(&self, local: &Local) -> Option<&Admission> {
        let refusal = self.refusal(local)?;
        let needed = Committee::new(local.view()?.producers.len()).one_correct();
        (refusal.producers.len() >= needed).then_some(&refusal.why)
    }
}
