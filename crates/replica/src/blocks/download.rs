//! Collects the segments of a stored state from several members at the same time.
//!
//! Each segment is checked alone, so a wrong one tells who has sent it. The node asks every member
//! for about as many segments as the others, and never for more than twice the mean.
//!
//! A *volunteer* is a source without a seat in the committee. One party can run many of them, and could delay a segment
//! with each in turn. So the first source that is given up, or the first late volunteer, ends the help of all volunteers.

use std::collections::BTreeMap;
use std::sync::Arc;

use quorate_consensus::core::Time;
use quorate_consensus::image::Image;
use quorate_ledger::state::checkpoint::{SEGMENT, Segments};

use crate::api::PeerRef;
use crate::limits::{SEGMENT_MS, SEGMENTS_ASKED, SEGMENTS_LATE};

/// A member that has the state.
#[derive(Clone, Copy, Debug, Default, Image)]
struct StateProvider {
    /// Segments that it was asked for, those included that it has sent.
    given: usize,
    /// Segments that it has not sent yet.
    open: usize,
    /// How often it was late.
    late: usize,
    is_volunteer: bool,
}

/// What became of a segment that a peer has sent.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Received {
    /// It is good, and the node did not have it.
    Taken,
    /// The node has not asked this peer for it, or no longer waits for it.
    Unasked,
    /// The peer no longer has the state.
    Gone,
    /// It is wrong: the peer has sent something else.
    Wrong,
}

/// The segments of one state, as far as they have arrived.
#[derive(Clone, Debug, Image)]
pub struct Download {
    segments: Segments,
    /// How many segments the caller has taken.
    taken: usize,
    /// The later ones that have arrived.
    parts: BTreeMap<usize, Arc<[u8]>>,
    /// The segments asked for: of whom, and until when.
    asked: BTreeMap<usize, (PeerRef, Time)>,
    sources: BTreeMap<PeerRef, StateProvider>,
    takes_volunteers: bool,
}

impl Download {
    /// Nothing has arrived yet. Each of the peers has said that it has the state.
    pub fn new(segments: Segments, peers: impl IntoIterator<Item = PeerRef>) -> Self {
        let sources = peers.into_iter().map(|peer| (peer, StateProvider::default())).collect();
        Self {
            segments,
            taken: 0,
            parts: BTreeMap::new(),
            asked: BTreeMap::new(),
            sources,
            takes_volunteers: true,
        }
    }

    /// Whether a member is left that can be asked.
    #[must_use]
    pub fn has_sources(&self) -> bool {
        !self.sources.is_empty()
    }

    /// Some member that has the state.
    pub fn sources(&self) -> impl Iterator<Item = &PeerRef> {
        self.sources.keys()
    }

    /// Adds a member that has said since that it has the state.
    pub fn add_source(&mut self, peer: PeerRef) {
        self.sources.entry(peer).or_default().is_volunteer = false;
    }

    /// Whether segments are left for which a volunteer could be asked.
    #[must_use]
    pub fn wants_volunteers(&self) -> bool {
        let begun = self.taken + self.parts.len() + self.asked.len();
        self.takes_volunteers && begun < self.segments.count()
    }

    /// Adds a peer that has the state, unless it is a source already or the download wants no volunteers.
    pub fn add_volunteer(&mut self, peer: &PeerRef) {
        if self.wants_volunteers() {
            let volunteer = StateProvider { is_volunteer: true, ..StateProvider::default() };
            self.sources.entry(peer.clone()).or_insert(volunteer);
        }
    }

    /// Gives up a member, and all volunteers.
    pub fn drop_source(&mut self, peer: &PeerRef) {
        self.takes_volunteers = false;
        self.sources.retain(|other, source| other != peer && !source.is_volunteer);
        self.asked.retain(|_, (of, _)| self.sources.contains_key(of));
    }

    /// The segments to ask for now, and whom.
    pub fn questions(&mut self, now: Time) -> Vec<(PeerRef, usize)> {
        self.expire(now);
        let mut questions = Vec::new();
        for index in self.taken..self.segments.count() {
            if self.parts.contains_key(&index) || self.asked.contains_key(&index) {
                continue;
            }
            let Some(peer) = self.next_source() else { break };
            let source = self.sources.get_mut(&peer).expect("just chosen");
            source.given += 1;
            source.open += 1;
            self.asked.insert(index, (peer.clone(), now.after(SEGMENT_MS)));
            questions.push((peer, index));
        }
        questions
    }

    /// The member that was asked for the fewest segments, if it may be asked for another one.
    fn next_source(&self) -> Option<PeerRef> {
        let given: usize = self.sources.values().map(|source| source.given).sum();
        let most = 2 * given / self.sources.len().max(1) + SEGMENTS_ASKED;
        let free = |source: &StateProvider| source.open < SEGMENTS_ASKED && source.given < most;
        let sources = self.sources.iter().filter(|(_, source)| free(source));
        sources.min_by_key(|(_, source)| source.given).map(|(peer, _)| peer.clone())
    }

    fn expire(&mut self, now: Time) {
        let late: Vec<usize> =
            self.asked.iter().filter(|(_, (_, until))| *until <= now).map(|(at, _)| *at).collect();
        for index in late {
            let Some((peer, _)) = self.asked.remove(&index) else { continue };
            let Some(source) = self.sources.get_mut(&peer) else { continue };
            (source.open, source.late) = (source.open.saturating_sub(1), source.late + 1);
            if source.is_volunteer || source.late >= SEGMENTS_LATE {
                self.drop_source(&peer);
            }
        }
    }

    /// Takes a segment of a peer.
    pub fn receive(&mut self, peer: &PeerRef, index: usize, bytes: &Arc<[u8]>) -> Received {
        if self.asked.get(&index).is_none_or(|(of, _)| of != peer) {
            return Received::Unasked;
        }
        if !self.segments.holds(index, bytes) {
            self.drop_source(peer);
            return if bytes.is_empty() { Received::Gone } else { Received::Wrong };
        }
        self.asked.remove(&index);
        self.parts.insert(index, Arc::clone(bytes));
        if let Some(source) = self.sources.get_mut(peer) {
            (source.open, source.late) = (source.open.saturating_sub(1), 0);
        }
        Received::Taken
    }

    /// Gives away the next segment, if it has arrived.
    pub fn take_next(&mut self) -> Option<Arc<[u8]>> {
        self.parts.remove(&self.taken).inspect(|_| self.taken += 1)
    }

    /// Whether the caller has taken all segments.
    #[must_use]
    pub const fn is_complete(&self) -> bool {
        self.taken == self.segments.count()
    }

    /// At most so many bytes have arrived and are not taken.
    #[must_use]
    pub fn waiting_bytes(&self) -> u64 {
        (self.parts.len() * SEGMENT) as u64
    }

    /// When to call [`Download::questions`] at the latest.
    #[must_use]
    pub fn wake(&self) -> Option<Time> {
        self.asked.values().map(|(_, until)| *until).min()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn peers(count: u8) -> Vec<PeerRef> {
        (0..count).map(|peer| PeerRef(Arc::from([peer]))).collect()
    }

    fn state(segments: usize) -> Vec<u8> {
        (0..segments * SEGMENT).map(|at| (at / 999) as u8).collect()
    }

    fn part(state: &[u8], index: usize) -> Arc<[u8]> {
        state.chunks(SEGMENT).nth(index).expect("a segment").into()
    }

    #[test]
    fn members_share_the_work_and_wrong_segments_name_their_sender() {
        let (state, peers) = (state(30), peers(3));
        let mut download = Download::new(Segments::of(&state), peers.clone());
        let (mut served, mut now) = (BTreeMap::new(), Time(0));
        let mut accused = Vec::new();
        let mut taken = Vec::new();
        while !download.is_complete() {
            for (peer, index) in download.questions(now) {
                let good = part(&state, index);
                *served.entry(peer.clone()).or_insert(0) += 1;
                if peer == peers[2] && index > 10 {
                    let other = part(&state, 0);
                    if download.receive(&peer, index, &other) == Received::Wrong {
                        accused.push(peer);
                    }
                } else {
                    assert_eq!(download.receive(&peer, index, &good), Received::Taken);
                }
            }
            taken.extend(std::iter::from_fn(|| download.take_next()));
            now = now.after(1);
        }
        assert!(taken.concat() == state && download.waiting_bytes() == 0);
        assert_eq!(accused, [peers[2].clone()]);
        assert!(served.values().all(|count| *count <= 2 * 30 / 3), "{served:?}");
    }

    #[test]
    fn any_number_of_silent_volunteers_costs_one_timeout() {
        let (state, peers) = (state(8), peers(60));
        let mut download = Download::new(Segments::of(&state), [peers[59].clone()]);
        let mut now = Time(0);
        while !download.is_complete() {
            peers.iter().for_each(|peer| download.add_volunteer(peer));
            let mut questions = download.questions(now);
            questions.retain(|(peer, _)| *peer == peers[59]);
            if questions.is_empty() {
                now = download.wake().expect("a volunteer owes a segment");
            }
            for (peer, index) in questions {
                download.receive(&peer, index, &part(&state, index));
            }
            while download.take_next().is_some() {}
        }
        assert_eq!(now, Time(0).after(SEGMENT_MS));
    }

    #[test]
    fn a_silent_member_is_given_up_and_unasked_segments_do_not_count() {
        let (state, peers) = (state(8), peers(2));
        let mut download = Download::new(Segments::of(&state), peers.clone());
        let mut now = Time(0);
        assert_eq!(download.receive(&peers[0], 0, &part(&state, 0)), Received::Unasked);
        for _ in 0..20 {
            for (peer, index) in download.questions(now) {
                if peer == peers[0] {
                    download.receive(&peer, index, &part(&state, index));
                }
            }
            now = download.wake().unwrap_or(now);
        }
        assert!(Vec::from_iter(std::iter::from_fn(|| download.take_next())).concat() == state);
        assert_eq!(download.sources().collect::<Vec<_>>(), [&peers[0]]);
        let gone = Arc::from([]);
        let mut download = Download::new(Segments::of(&state), [peers[1].clone()]);
        let asked = download.questions(now);
        assert_eq!(download.receive(&peers[1], asked[0].1, &gone), Received::Gone);
        assert!(!download.has_sources());
    }
}
