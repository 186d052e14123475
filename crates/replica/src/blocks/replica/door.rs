//! Whom a member of a group of format 5 serves and hears.
//!
//! | line | rule |
//! |---|---|
//! | DOR-1 | The [`Audience`] follows from the certified state. From the charter on it has the peers that prove the cipher key. In a closed group they must also prove the key of a member that is not removed, or of a producer of the view in force. The host sends what has no single peer as its address only to the audience. |
//! | DOR-2 | A peer outside the audience gets no part of the ledger, and its packets have no effect. If it asks for something, it is told why. An open group sends anybody its genesis documents, against which a node checks its seed. |
//! | DOR-3 | A frame of the view in force needs no credential, because only its producers have such frames. |
//! | DOR-4 | An outsider with the cipher key may be a member that has joined after this node's head. If it claims a later head, the node asks it once and takes the next block. It hears the outsider's answers like a member's while these advance the ledger, or while no member says anything. Those that it takes for members may have been removed since, so a node that may take a later state (BST-7) always hears the offer of one, and then its parts. |
//! | DOR-5 | A node sends a limited number of packets to outsiders in each second, and a part of that to each. |

use std::collections::BTreeMap;
use std::fmt::Display;
use std::sync::Arc;

use quorate_consensus::core::{Core, Env, Journal, Time};
use quorate_consensus::image::Image;
use quorate_consensus::trace::Trace;
use quorate_crypto::member::MemberPublicKey;
use quorate_ledger::audience::{Audience, Credential};
use quorate_ledger::block::Block;
use quorate_ledger::govern::{self, Member, maps};
use quorate_ledger::ids::BlockId;
use quorate_ledger::state::WriteSet;
use quorate_ledger::state::entry::CHARTER;

use super::joiner::Outside;
use super::knocks::Wrapped;
use super::ledger::Chain;
use super::{Out, Replica, send};
use crate::api::{Address, PeerRef};
use crate::blocks::admission::Admission;
use crate::blocks::wire::{self, Inbound};
use crate::limits::{
    FETCH_START, GUIDE_MS, MAX_ANSWERS_TO_OUTSIDER, MAX_ANSWERS_TO_OUTSIDERS, MAX_PROPOSAL_LOOKUPS,
};

/// DOR-5: what outsiders have cost in the present second.
#[derive(Clone, Default, Image)]
pub(super) struct Allowance {
    second: u64,
    answers: BTreeMap<PeerRef, usize>,
    all: usize,
    lookups: usize,
}

impl Allowance {
    /// Counts an answer to a peer. Returns whether it may be sent.
    pub(super) fn answer(&mut self, now: Time, peer: &PeerRef) -> bool {
        if self.second != now.0 / 1000 {
            *self = Self { second: now.0 / 1000, ..Self::default() };
        }
        let sent = self.answers.get(peer).copied().unwrap_or_default();
        let is_allowed = sent < MAX_ANSWERS_TO_OUTSIDER && self.all < MAX_ANSWERS_TO_OUTSIDERS;
        if is_allowed {
            self.answers.insert(peer.clone(), sent + 1);
            self.all += 1;
        }
        is_allowed
    }

    /// Counts the search for a proposal, for an answer that was allowed. Returns whether it may be made.
    pub(super) fn lookup(&mut self) -> bool {
        self.lookups += 1;
        self.lookups <= MAX_PROPOSAL_LOOKUPS
    }
}

/// What a replica knows about the edge of its group.
#[derive(Clone, Default, Image)]
pub(super) struct Door {
    /// The audience after this block.
    #[unsaved]
    known: Option<(BlockId, Audience)>,
    /// When a peer of the audience has last sent something.
    member_heard: Option<Time>,
    /// The peer whose blocks have last advanced the ledger, and when.
    guide: Option<(PeerRef, Time)>,
    pub(super) allowance: Allowance,
    /// The joins that this member has sent to the producers, by invitation.
    pub(super) wrapped: BTreeMap<MemberPublicKey, Wrapped>,
    pub(super) outside: Outside,
}

impl Door {
    /// Notes that a producer was heard at this time.
    pub(super) fn hear_member(&mut self, at: Time) {
        self.member_heard = self.member_heard.max(Some(at));
    }
}

/// DOR-1.
fn audience_of(chain: &Chain) -> Audience {
    let state = &chain.state;
    if govern::is_closed(state) {
        let members = govern::members(state).filter(Member::holds_keys).map(|member| member.key);
        let producers = chain.view().producers.iter().map(|producer| producer.member);
        Audience::Members(Arc::new(members.chain(producers).collect()))
    } else if chain.documents.charter.is_some() || state.get(maps::GROUP, CHARTER).is_some() {
        Audience::KeyHolders
    } else {
        Audience::Anybody
    }
}

/// Whether a packet answers a node that catches up. The node checks each such answer against certificates.
const fn is_answer<M>(inbound: &Inbound<M>) -> bool {
    match inbound {
        Inbound::Blocks(blocks) => !blocks.is_empty(),
        Inbound::Head { .. }
        | Inbound::Links(..)
        | Inbound::Offer(_)
        | Inbound::States(_)
        | Inbound::Segment { .. }
        | Inbound::Tiles(_) => true,
        _ => false,
    }
}

impl<C: Core> Replica<C> {
    /// The peers that take part in the group (DOR-1). A host must apply it before it sends the outputs of a turn.
    #[must_use]
    pub fn audience(&self) -> Audience {
        match (self.ledger.chain(), &self.door.known) {
            (None, _) => Audience::Anybody,
            (Some(chain), Some((head, known))) if *head == chain.head.id => known.clone(),
            (Some(chain), _) => audience_of(chain),
        }
    }

    /// Keeps the audience, which takes long to compute if there are many members.
    pub(super) fn keep_audience(&mut self) {
        self.door.known = self.ledger.chain().map(|chain| (chain.head.id, self.audience()));
    }

    /// Carries the audience over a block that has become the head, unless the block may have changed it.
    pub(super) fn carry_audience(&mut self, writes: &WriteSet, ends_view: bool) {
        let changes = |(map, ..): (&str, _, _)| map == maps::MEMBERS || map == maps::GROUP;
        let head = self.ledger.head_id();
        let kept = self.door.known.take().filter(|(before, audience)| {
            before.next() == head
                && *audience != Audience::Anybody
                && !ends_view
                && !writes.iter().any(changes)
        });
        self.door.known = kept.map(|(_, audience)| (head, audience));
    }

    /// Handles a packet of a peer that has proved this.
    pub(super) fn screen<J: Journal<Error: Display>>(
        &mut self,
        env: &mut Env,
        journal: &J,
        (peer, credential): (&PeerRef, Option<Credential>),
        mut inbound: Inbound<C::Message>,
        out: &mut Out,
    ) {
        self.keep_audience();
        let is_inside = self.audience().admits(credential);
        let holder = credential.filter(|it| it.has_key).map(|it| it.member);
        let may_be_new = holder.is_some_and(|key| self.removal_of(&key).is_none());
        let head = self.ledger.head_id();
        let is_heard = match &inbound {
            Inbound::Admission(invitation, admission) => {
                return self.told((peer, credential), invitation.as_ref(), admission);
            }
            Inbound::Knock(knock) => {
                if holder == Some(knock.join.key) {
                    self.knocked(env, journal, peer, knock, out);
                }
                return;
            }
            _ if is_inside => {
                self.door.member_heard = Some(self.now);
                true
            }
            Inbound::Committee(frame) => {
                self.view().is_some_and(|view| view.number == frame.get().view)
            }
            _ if !may_be_new => false,
            Inbound::Keys(_) => self.keeper.is_asking(),
            _ if self
                .ledger
                .chain()
                .is_some_and(|it| self.sync.wants(&self.config, it, &inbound)) =>
            {
                true
            }
            Inbound::Blocks(blocks) if !self.is_guided_by(peer) => {
                let first = blocks.first().and_then(|block| Block::peek(&block.bytes().0).ok());
                first.is_some_and(|first| first.id == head.next())
            }
            answer => is_answer(answer) && self.is_guided_by(peer),
        };
        if !is_heard {
            return self.turn_away((peer, credential), may_be_new, &inbound, out);
        }
        let has_blocks = matches!(inbound, Inbound::Blocks(_));
        inbound.asked_by(|| holder);
        self.inbound(env, journal, peer, inbound, out);
        if has_blocks && self.ledger.head_id() > head {
            self.door.guide = Some((peer.clone(), self.now));
        }
    }

    /// The block that has removed a member, as far as this node's ledger goes.
    pub(super) fn removal_of(&self, member: &MemberPublicKey) -> Option<BlockId> {
        govern::standing(self.state()?, &member.address())?.removed
    }

    /// DOR-4.
    fn is_guided_by(&self, peer: &PeerRef) -> bool {
        let is_recent = |at: &Time| self.now < at.after(GUIDE_MS);
        self.door.guide.as_ref().is_some_and(|(guide, at)| guide == peer && is_recent(at))
            || !self.door.member_heard.as_ref().is_some_and(is_recent)
    }

    /// DOR-2, DOR-4: answers a packet of an outsider that is not heard.
    fn turn_away(
        &mut self,
        (peer, credential): (&PeerRef, Option<Credential>),
        may_be_new: bool,
        inbound: &Inbound<C::Message>,
        out: &mut Out,
    ) {
        let (group, Some(chain)) = (self.group(), self.ledger.chain()) else { return };
        let next = chain.head.id.next();
        let is_ahead = match inbound {
            Inbound::Head { id, .. } => *id >= next,
            Inbound::FetchBlocks { from, .. } => *from > next,
            Inbound::FetchGenesis
            | Inbound::FetchLinks(_)
            | Inbound::FetchOffer(_)
            | Inbound::FetchKeys { .. } => false,
            _ => return,
        };
        if !self.door.allowance.answer(self.now, peer) {
            return;
        }
        let packet = match credential {
            _ if matches!(inbound, Inbound::FetchGenesis) && !govern::is_closed(&chain.state) => {
                wire::encode_genesis(&group, &chain.documents)
            }
            _ if is_ahead && may_be_new => wire::encode_fetch_blocks(&group, next, FETCH_START),
            // Its proof may be on its way.
            None => return,
            Some(Credential { member, has_key }) => {
                let removed = self.removal_of(&member).map(Admission::Removed);
                let why = removed.unwrap_or(Admission::NotInvited);
                let why = if has_key { why } else { Admission::WrongKey };
                out.trace(Trace::said("DOR-2", format!("turns {peer:?} away: {why:?}")));
                wire::encode_admission(&group, None, &why)
            }
        };
        send(Address::Peer(peer.clone()), packet, out);
    }
}
