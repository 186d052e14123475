//! The one way in which a node asks its peers: whom it asks, how long it waits, and when it asks again.
//!
//! Any peer may lie, be slow or be silent. So no fetcher waits for one peer without a limit, and a peer that has not
//! helped gets its next turn only after the others. Each fetcher knows who can answer it, and checks the answers itself.

use std::collections::BTreeMap;

use quorate_consensus::core::Time;
use quorate_consensus::image::Image;

use crate::api::Address;
use crate::limits::MAX_SCORED_PEERS;

/// How a peer has behaved. The peer with the smallest value is asked next.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default, Debug, Image)]
struct Score {
    /// For how many questions in a row the fetcher has blamed the peer.
    failures: u32,
    /// The number of the last question for which the peer was chosen; 0 if there was none.
    asked: u64,
}

/// The timer of a fetcher, and its choice of peers.
///
/// It waits `FIRST_MS` for an answer. Each [`Self::back_off`] doubles that time, up to `LONGEST_MS`.
#[derive(Clone, Default, Debug, Image)]
pub(crate) struct Asker<const FIRST_MS: u64, const LONGEST_MS: u64 = FIRST_MS> {
    /// `None` while no timer runs.
    wake: Option<Time>,
    /// How often the wait has doubled.
    doublings: u32,
    /// How often a peer was chosen.
    questions: u64,
    scores: BTreeMap<Address, Score>,
    suggested: Option<Address>,
}

impl<const FIRST_MS: u64, const LONGEST_MS: u64> Asker<FIRST_MS, LONGEST_MS> {
    /// An asker whose first question is due at this time.
    pub(crate) fn due_at(at: Time) -> Self {
        Self { wake: Some(at), ..Self::default() }
    }

    /// When the fetcher needs its next turn.
    pub(crate) const fn wake(&self) -> Option<Time> {
        self.wake
    }

    /// Whether the fetcher may ask, because no timer runs or its time is over.
    pub(crate) fn is_due(&self, now: Time) -> bool {
        self.wake.is_none_or(|at| at <= now)
    }

    /// Begins the wait for the answer to a question that the fetcher sends now.
    pub(crate) fn wait(&mut self, now: Time) {
        let ms = FIRST_MS.saturating_mul(2_u64.saturating_pow(self.doublings));
        self.wake = Some(now.after(ms.min(LONGEST_MS)));
    }

    /// Replaces the wait.
    pub(crate) const fn wake_at(&mut self, at: Time) {
        self.wake = Some(at);
    }

    /// Ends a wait at this time at the latest.
    pub(crate) fn hurry(&mut self, at: Time) {
        self.wake = self.wake.map(|wake| wake.min(at));
    }

    /// Stops the timer.
    pub(crate) const fn stop(&mut self) {
        self.wake = None;
    }

    /// Doubles the next waits, because a question has brought nothing. The links may be slow.
    pub(crate) const fn back_off(&mut self) {
        self.doublings = self.doublings.saturating_add(1);
    }

    /// Returns to the shortest wait.
    pub(crate) const fn reset_back_off(&mut self) {
        self.doublings = 0;
    }

    /// Whom to ask now: the candidate with the fewest failures in a row, among those the one that was asked longest ago,
    /// and among those the first. So candidates that nobody blames take turns.
    pub(crate) fn choose(
        &mut self,
        candidates: impl IntoIterator<Item = Address>,
    ) -> Option<Address> {
        let score = |peer: &Address| self.scores.get(peer).copied().unwrap_or_default();
        let chosen = candidates.into_iter().min_by_key(score)?;
        self.questions += 1;
        self.score(&chosen).asked = self.questions;
        Some(chosen)
    }

    /// Puts a peer behind those with fewer failures, because its answer was late, useless or wrong.
    pub(crate) fn blame(&mut self, peer: &Address) {
        let score = self.score(peer);
        score.failures = score.failures.saturating_add(1);
    }

    /// Forgets the failures of a peer, because its answer was good.
    pub(crate) fn credit(&mut self, peer: &Address) {
        if let Some(score) = self.scores.get_mut(peer) {
            score.failures = 0;
        }
    }

    /// Names a peer for the next question, because it has just helped or is likely to.
    pub(crate) fn suggest(&mut self, peer: Address) {
        self.suggested = Some(peer);
    }

    pub(crate) const fn has_suggestion(&self) -> bool {
        self.suggested.is_some()
    }

    /// The suggested peer. It gets one question, so it cannot keep the fetcher by falling silent.
    pub(crate) const fn take_suggestion(&mut self) -> Option<Address> {
        self.suggested.take()
    }

    /// For how many peers it has a score: at most [`MAX_SCORED_PEERS`].
    pub(crate) fn scored(&self) -> usize {
        self.scores.len()
    }

    /// The score of a peer. If there are too many, the best one is dropped, so that new peers erase no failures.
    fn score(&mut self, peer: &Address) -> &mut Score {
        if self.scores.len() >= MAX_SCORED_PEERS && !self.scores.contains_key(peer) {
            let best = self.scores.iter().min_by_key(|(_, score)| **score);
            if let Some(best) = best.map(|(peer, _)| peer.clone()) {
                self.scores.remove(&best);
            }
        }
        self.scores.entry(peer.clone()).or_default()
    }
}

#[cfg(test)]
mod tests {
    use quorate_consensus::limits::MAX_COMMITTEE;

    use super::*;
    use crate::testing::peer;

    type Patient = Asker<100, 500>;

    fn address(index: usize) -> Address {
        Address::Peer(peer(index))
    }

    /// The peers that get the next `count` questions.
    fn turns(asker: &mut Patient, candidates: &[usize], count: usize) -> Vec<usize> {
        let mut next = || {
            let chosen = asker.choose(candidates.iter().copied().map(address));
            *candidates.iter().find(|index| chosen == Some(address(**index))).expect("a candidate")
        };
        (0..count).map(|_| next()).collect()
    }

    #[test]
    fn a_question_is_due_when_the_wait_for_the_last_one_is_over() {
        let mut asker = Patient::default();
        assert!(asker.is_due(Time(0)) && asker.wake().is_none());
        asker.wait(Time(10));
        assert!(!asker.is_due(Time(109)) && asker.is_due(Time(110)));
        asker.hurry(Time(200));
        assert_eq!(asker.wake(), Some(Time(110)), "hurrying puts nothing off");
        asker.hurry(Time(50));
        assert_eq!(asker.wake(), Some(Time(50)));
        asker.stop();
        asker.hurry(Time(50));
        assert_eq!(asker.wake(), None, "hurrying starts no timer");
    }

    #[test]
    fn the_wait_doubles_up_to_its_limit_and_returns_to_the_shortest() {
        let (mut asker, mut waits) = (Patient::default(), Vec::new());
        for _ in 0..100 {
            asker.wait(Time(0));
            waits.extend(asker.wake().map(|at| at.0));
            asker.back_off();
        }
        assert_eq!((&waits[..4], waits[99]), (&[100, 200, 400, 500][..], 500));
        asker.reset_back_off();
        asker.wait(Time(0));
        assert_eq!(asker.wake(), Some(Time(100)));
    }

    #[test]
    fn candidates_take_turns_also_when_they_change() {
        let mut asker = Patient::default();
        assert_eq!(asker.choose([]), None);
        assert_eq!(turns(&mut asker, &[2, 0, 1], 4), [2, 0, 1, 2]);
        assert_eq!(turns(&mut asker, &[2, 1, 3], 3), [3, 1, 2]);
    }

    #[test]
    fn each_producer_of_the_largest_committee_gets_its_turn() {
        let producers = Vec::from_iter(0..MAX_COMMITTEE);
        let asked = turns(&mut Patient::default(), &producers, 2 * MAX_COMMITTEE);
        assert_eq!(asked, producers.repeat(2));
    }

    #[test]
    fn a_blamed_peer_waits_until_the_others_fail_too_or_it_has_helped() {
        let mut asker = Patient::default();
        asker.blame(&address(0));
        assert_eq!(turns(&mut asker, &[0, 1, 2], 4), [1, 2, 1, 2]);
        asker.blame(&address(1));
        assert_eq!(turns(&mut asker, &[0, 1], 2), [0, 1]);
        asker.credit(&address(1));
        assert_eq!(turns(&mut asker, &[0, 1], 2), [1, 1]);
    }

    #[test]
    fn a_suggested_peer_gets_one_question() {
        let mut asker = Patient::default();
        asker.suggest(address(7));
        assert!(asker.has_suggestion());
        assert_eq!((asker.take_suggestion(), asker.take_suggestion()), (Some(address(7)), None));
    }

    #[test]
    fn many_new_peers_erase_no_failure() {
        let mut asker = Patient::default();
        asker.blame(&address(0));
        for index in 1..2 * MAX_SCORED_PEERS {
            asker.choose([address(index)]);
        }
        assert_eq!(asker.scored(), MAX_SCORED_PEERS);
        let last = 2 * MAX_SCORED_PEERS - 1;
        assert_eq!(turns(&mut asker, &[0, last], 1), [last]);
    }
}
