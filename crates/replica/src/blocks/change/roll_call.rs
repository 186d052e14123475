//! The roll call, by which the members of a stalled view find out that it is dead before any of them binds itself.
//!
//! A consent uses up a producer's vote for the next block, so consents in a view that is only slow could split its votes
//! and stop it. A roll call binds nobody, and no rule of safety depends on it. It ends with the next block.
//!
//! A member calls the view dead when it has heard all keepers at its own head, without a break, for this long:
//!
//! | what the producers say meanwhile | time |
//! |---|---|
//! | more than `f` cannot vote, in a view of four or more | [`HANDOVER_MS`] |
//! | fewer than `n - f` can vote | [`handover_pause`] and [`ABSENCE_MS`] |
//! | anything else | [`BARREN_QUORUM_MS`] |

use std::collections::{BTreeMap, BTreeSet};

use quorate_consensus::committee::Committee;
use quorate_consensus::core::Time;
use quorate_consensus::image::Image;
use quorate_crypto::hash::Digest;
use quorate_crypto::member::MemberPublicKey;
use quorate_ledger::chain::view::View;
use quorate_ledger::encoding::codec::{Canonical, CodecError, Reader, Writer};

use crate::limits::{
    ABSENCE_MS, BARREN_QUORUM_MS, HANDOVER_LATEST_MS, HANDOVER_MS, POOL_COUNT_MS, PRESENCE_MS,
    ROLL_CALL_MS,
};

/// HND-1: for how many milliseconds a view that works can be without progress.
#[must_use]
pub fn handover_pause(view: &View) -> u64 {
    view.interval_ms.saturating_mul(5).clamp(HANDOVER_MS, HANDOVER_LATEST_MS)
}

/// What a member says in a roll call.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Image)]
pub struct Presence {
    /// The hash of its head.
    pub head: Digest,
    /// Whether it could help to order the next block.
    pub can_vote: bool,
    /// The hash of the block of its motion.
    pub backs: Option<Digest>,
}

impl Canonical for Presence {
    const MAX_BYTES: usize = 1 + 32 + 1 + 1 + 32;

    fn write(&self, writer: &mut Writer) {
        self.head.write(writer);
        writer.u8(u8::from(self.can_vote));
        writer.option(self.backs, |writer, block| block.write(writer));
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, CodecError> {
        Ok(Self {
            head: Digest::read(reader)?,
            can_vote: reader.bool()?,
            backs: reader.option(Digest::read)?,
        })
    }
}

/// What one member has heard in the roll call after one block.
#[derive(Clone, Image)]
pub struct RollCall {
    head: Digest,
    /// Empty until the first count.
    keepers: BTreeSet<MemberPublicKey>,
    /// The last word of each producer and keeper, this member included, and when it came.
    heard: BTreeMap<MemberPublicKey, (Time, Presence)>,
    count_at: Time,
    /// For each row of the table above: since when it holds.
    since: [Option<Time>; 3],
    dead_since: Option<Time>,
}

impl RollCall {
    /// Begins after the block with this hash. A view that works orders the change before the first count.
    #[must_use]
    pub fn new(now: Time, head: Digest) -> Self {
        Self {
            head,
            keepers: BTreeSet::new(),
            heard: BTreeMap::new(),
            count_at: now.after(POOL_COUNT_MS),
            since: [None; 3],
            dead_since: None,
        }
    }

    /// The hash of the block after which it began.
    #[must_use]
    pub const fn head(&self) -> Digest {
        self.head
    }

    /// The keepers at the last count.
    #[must_use]
    pub const fn keepers(&self) -> &BTreeSet<MemberPublicKey> {
        &self.keepers
    }

    /// When the next count is due.
    #[must_use]
    pub const fn count_at(&self) -> Time {
        self.count_at
    }

    /// Since when each count has found the view dead.
    #[must_use]
    pub const fn dead_since(&self) -> Option<Time> {
        self.dead_since
    }

    /// The last word of a member that is present.
    #[must_use]
    pub fn word_of(&self, member: &MemberPublicKey) -> Option<Presence> {
        self.heard.get(member).map(|(_, presence)| *presence)
    }

    /// Notes the word of a producer or keeper that has the same head.
    pub fn hear(&mut self, now: Time, view: &View, from: MemberPublicKey, presence: Presence) {
        if presence.head == self.head
            && (view.index_of(&from).is_some() || self.keepers.contains(&from))
        {
            self.heard.insert(from, (now, presence));
        }
    }

    /// Judges the view. `keepers` are those of the latest change, and none if no change can end the view. A view whose
    /// head `is_taken_over` gets no more time.
    pub fn count(
        &mut self,
        now: Time,
        view: &View,
        keepers: BTreeSet<MemberPublicKey>,
        is_taken_over: bool,
    ) {
        self.count_at = now.after(ROLL_CALL_MS);
        self.heard.retain(|_, (at, _)| now < at.after(PRESENCE_MS));
        if keepers != self.keepers {
            self.keepers = keepers;
            self.since = [None; 3];
        }
        let is_complete = !self.keepers.is_empty()
            && self.keepers.iter().all(|keeper| self.heard.contains_key(keeper));
        let committee = Committee::new(view.producers.len());
        let words = || view.producers.iter().filter_map(|producer| self.word_of(&producer.member));
        let able = words().filter(|word| word.can_vote).count();
        let unable = words().count() - able;
        let rows = [
            (committee.faulty() > 0 && unable > committee.faulty(), HANDOVER_MS),
            (able < committee.correct(), handover_pause(view) + ABSENCE_MS),
            (true, BARREN_QUORUM_MS),
        ];
        let mut is_dead = is_complete && is_taken_over;
        for (since, (holds, wait_ms)) in self.since.iter_mut().zip(rows) {
            *since = (is_complete && holds).then(|| since.unwrap_or(now));
            is_dead |= since.is_some_and(|since| since.after(wait_ms) <= now);
        }
        self.dead_since = is_dead.then(|| self.dead_since.unwrap_or(now));
    }
}
