//! Flow control: what a member leaves undone while bytes are under way on its links.
//!
//! | line | rule |
//! |---|---|
//! | FLW-1 | A member does not repeat an own trx while its link to the leader is late, or those to `f + 1` producers are. It does when the trx has waited [`RESEND_MAX_MS`] longer than these links explain. |
//! | FLW-2 | It refuses posts and writes while the links to `f + 1` producers need more than [`crate::limits::BACKLOG_MS`] for what waits for them. So faulty producers alone close no node. |
//! | FLW-3 | The timer for the leader waits while the link to the leader is late, or while data arrive and a proposal lacks trxs. The leader's own waits while its links to `f + 1` producers are late. A trx that the leader may not have received yet does not count as left out. |
//! | FLW-4 | While a link to a producer is late, a producer sends no status (STA-1), repeats nothing to that producer (STA-2), and asks for a decision once at most (FWD-1). |
//! | FLW-5 | While data arrive and a proposal lacks trxs, a producer asks neither for the decision nor for the next few blocks. |
//! | FLW-6 | A fetch of blocks is not late while packets of the asked peer arrive late. |
//! | FLW-7 | The waits of FLW-3 to FLW-6 end [`MAX_FLOW_WAIT_MS`] after the last progress, or after the fetch. |
//!
//! [`super::compact`] has the rule for the trxs of a proposal.

use quorate_consensus::committee::Committee;
use quorate_consensus::core::Time;
use quorate_consensus::image::Image;
use quorate_crypto::threshold::NodeIndex;
use quorate_ledger::chain::view::View;
use quorate_ledger::mutants::{Mutant, mutated};

use crate::api::{Address, PeerRef};
use crate::limits::{
    AFTER_LATE_MS, LATE_MS, MAX_FLOW_WAIT_MS, OVERTAKEN_MS, RESEND_MAX_MS, RESEND_MS,
    STRANGER_WAIT_MS,
};
use crate::link::LinkLoad;

/// The loads of a member's links, and until when they explain what it misses.
#[derive(Clone, Debug, Default, Image)]
pub(crate) struct Flow {
    /// Whether the network has ever reported its links.
    is_known: bool,
    /// The links with a load in this turn, each with the position of its peer among the producers.
    #[unsaved]
    links: Vec<(Option<NodeIndex>, LinkLoad)>,
    /// `f + 1`.
    #[unsaved]
    one_correct: usize,
    /// FLW-1.
    trxs_until: Time,
    /// FLW-3.
    leader_until: Time,
    /// JDG-1.
    congested_until: Time,
    /// FLW-4.
    repeats_until: Time,
    /// FLW-5.
    data_until: Time,
    /// When the core last asked for a decision.
    asked_at: Time,
    /// FLW-6: the peer of the last fetch, and when it was asked.
    fetch: Option<(PeerRef, Time)>,
    fetch_until: Time,
}

/// FLW-7.
fn bounded(until: Time, progress_at: Time) -> Time {
    until.min(progress_at.after(MAX_FLOW_WAIT_MS))
}

impl Flow {
    pub(crate) const fn is_known(&self) -> bool {
        self.is_known
    }

    /// Forgets the loads of the last turn.
    pub(crate) fn begin_turn(&mut self) {
        self.links.clear();
    }

    /// Takes the loads of this turn. `lead` has this member's position and the leader's, if it follows one.
    pub(crate) fn note(
        &mut self,
        now: Time,
        view: Option<&View>,
        lead: Option<(NodeIndex, NodeIndex)>,
        links: Vec<LinkLoad>,
    ) {
        self.is_known = true;
        let Some(view) = view.filter(|_| !mutated(Mutant::LinksIgnored)) else { return };
        let seated = |link: LinkLoad| (link.member.and_then(|key| view.index_of(&key)), link);
        self.links = links.into_iter().map(seated).collect();
        self.one_correct = Committee::new(view.producers.len()).one_correct();
        let late = self.of_producers().filter(|link| link.is_late()).count();
        let is_leader_late = lead.is_some_and(|(_, leader)| self.is_late(leader));
        let leads = lead.is_some_and(|(me, leader)| me == leader);
        if is_leader_late || late >= self.one_correct {
            self.trxs_until = now.after(RESEND_MS);
        }
        if is_leader_late || (leads && late >= self.one_correct) {
            self.leader_until = now.after(AFTER_LATE_MS);
        }
        if late >= self.one_correct {
            self.congested_until = now.after(RESEND_MS);
        }
        if late > 0 {
            self.repeats_until = now.after(AFTER_LATE_MS);
        }
        if let Some((asked, _)) = &self.fetch
            && self.links.iter().any(|(_, link)| link.peer == *asked && link.arriving_ms >= LATE_MS)
        {
            self.fetch_until = now.after(AFTER_LATE_MS);
        }
    }

    fn of_producers(&self) -> impl Iterator<Item = &LinkLoad> {
        self.links.iter().filter_map(|(seat, link)| seat.and(Some(link)))
    }

    fn link(&self, producer: NodeIndex) -> Option<&LinkLoad> {
        self.links.iter().find(|(seat, _)| *seat == Some(producer)).map(|(_, link)| link)
    }

    /// For how long the packet that arrives from a producer has been on its way.
    pub(crate) fn arriving_ms(&self, producer: NodeIndex) -> u64 {
        self.link(producer).map_or(0, |link| link.arriving_ms)
    }

    fn is_late(&self, producer: NodeIndex) -> bool {
        self.link(producer).is_some_and(LinkLoad::is_late)
    }

    /// The largest figure that the links to `f + 1` producers reach.
    fn of_one_correct(&self, figure: impl Fn(&LinkLoad) -> Option<u64>) -> Option<u64> {
        let mut figures: Vec<u64> = self.of_producers().filter_map(figure).collect();
        figures.sort_unstable();
        figures.into_iter().nth_back(self.one_correct.checked_sub(1)?)
    }

    /// FLW-1: own trxs that have waited for less than so many milliseconds are not repeated now.
    pub(crate) fn holds_trxs(&self, now: Time) -> Option<u64> {
        let sending_ms = || self.of_one_correct(|link| Some(link.sending_ms)).unwrap_or(0);
        (now < self.trxs_until).then(|| RESEND_MAX_MS.saturating_add(sending_ms()))
    }

    /// JDG-1: whether the links to `f + 1` producers have just been late, which faulty producers alone cannot cause.
    pub(crate) fn is_congested(&self, now: Time) -> bool {
        now < self.congested_until
    }

    /// FLW-2: in how many milliseconds a client should try again, if the links have no room.
    pub(crate) fn full_for(&self) -> Option<u64> {
        self.of_one_correct(LinkLoad::full_for)
    }

    /// FLW-3: until when the timer for the leader waits, if it has run since `since`.
    pub(crate) fn leader_until(&self, since: Time) -> Time {
        if mutated(Mutant::LeaderAwaitedForEver) {
            return self.leader_until;
        }
        bounded(self.leader_until, since)
    }

    /// FLW-4: until when no status is sent.
    pub(crate) fn status_until(&self, progress_at: Time) -> Time {
        bounded(self.repeats_until, progress_at)
    }

    /// FLW-4: whether nothing is repeated to a producer. `since` is the last progress or repetition.
    pub(crate) fn withholds(&self, now: Time, to: NodeIndex, since: Time) -> bool {
        let is_late = self.link(to).is_some_and(|link| link.sending_ms >= LATE_MS);
        is_late && now < since.after(MAX_FLOW_WAIT_MS)
    }

    /// FLW-4, FLW-5: whether the core's question for a decision may leave.
    pub(crate) fn lets_ask(&mut self, now: Time, progress_at: Time) -> bool {
        let until = if self.asked_at >= progress_at { self.repeats_until } else { self.data_until };
        let asks = now >= bounded(until, progress_at);
        if asks && self.is_known {
            self.asked_at = now;
        }
        asks
    }

    /// FLW-3, FLW-5: notes that a proposal of the leader lacks trxs.
    pub(crate) fn note_partial_proposal(&mut self, now: Time) {
        if self.links.iter().any(|(_, link)| link.arriving_ms > 0) {
            let until = now.after(AFTER_LATE_MS);
            (self.leader_until, self.repeats_until, self.data_until) = (until, until, until);
        }
    }

    /// FLW-5: until when a producer fetches none of the next blocks.
    pub(crate) fn data_until(&self, progress_at: Time) -> Time {
        bounded(self.data_until, progress_at)
    }

    /// Notes a fetch of blocks.
    pub(crate) fn note_fetch(&mut self, now: Time, asked: Address) {
        self.fetch_until = Time(0);
        self.fetch = match asked {
            Address::Peer(peer) if self.is_known => Some((peer, now)),
            _ => None,
        };
    }

    /// FLW-6: until when the last fetch is not late.
    pub(crate) fn fetch_until(&self) -> Time {
        self.fetch.as_ref().map_or(Time(0), |(_, at)| bounded(self.fetch_until, *at))
    }

    /// CMP-4: whether packets still arrive that were sent before a proposal, which `leader` made `waited_ms` ago.
    pub(crate) fn brings_older(&self, leader: NodeIndex, waited_ms: u64) -> bool {
        let is_older = |link: &LinkLoad| {
            link.arriving_ms > 0 && link.arriving_ms.saturating_add(OVERTAKEN_MS) >= waited_ms
        };
        if waited_ms < STRANGER_WAIT_MS {
            return self.links.iter().any(|(_, link)| is_older(link));
        }
        let older = self.of_producers().filter(|link| is_older(link)).count();
        waited_ms < MAX_FLOW_WAIT_MS
            && (self.link(leader).is_some_and(is_older) || older >= self.one_correct.max(1))
    }

    /// CMP-4: whether an own trx that this node accepted at `came` may still be on its way to a producer.
    pub(crate) fn is_under_way(&self, now: Time, to: NodeIndex, came: Time) -> bool {
        let sending = self.link(to).map(|link| link.sending_ms).filter(|ms| *ms > 0);
        sending.is_some_and(|ms| came.after(ms.saturating_add(OVERTAKEN_MS)) >= now)
    }
}
