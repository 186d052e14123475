//! Records one correct member of each seed as a node does, and checks that a replay is identical.

use std::sync::{Arc, Mutex};

use quorate_replica::incident::{self, Entry, SegmentLimits, Sink};

use super::{MemberId, PoaWorld};
use crate::traitor::ObservedCore;

/// Segments are short, so that a seed has several images of the memory.
const LIMITS: SegmentLimits =
    SegmentLimits { turn_bytes: 256 << 10, age_ms: 3_000, memory_bytes: u64::MAX };

/// The recording of one member, through all its restarts.
#[derive(Clone)]
pub(super) struct Recording {
    place: MemberId,
    bytes: Arc<Mutex<Vec<u8>>>,
}

impl Recording {
    /// The seed chooses the member without the world's generator, so that recording changes no run.
    pub(super) fn new(seed: u64, nodes: usize) -> Self {
        // Other choices depend on the seed's low bits.
        let node = (seed.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 32) as usize % nodes;
        Self { place: MemberId { node, group: 0 }, bytes: Arc::default() }
    }

    /// The sink for a member that opens, if it is the recorded one.
    pub(super) fn sink(&self, place: MemberId) -> Option<Box<dyn Sink>> {
        (place == self.place).then(|| Box::new(self.clone()) as Box<dyn Sink>)
    }
}

impl Sink for Recording {
    fn limits(&self) -> Option<SegmentLimits> {
        Some(LIMITS)
    }

    fn about(&self) -> String {
        String::new()
    }

    fn append(&mut self, entries: Vec<Entry>) -> bool {
        let mut bytes = self.bytes.lock().expect("one thread uses it");
        entries.iter().all(|entry| entry.write(&mut *bytes).is_ok())
    }
}

impl<C: ObservedCore> PoaWorld<C> {
    /// Replays the recording.
    pub(super) fn check_replay(&mut self) {
        let mut recording = self.play.recording.clone();
        recording.append(vec![Entry::end()]);
        let bytes = std::mem::take(&mut *recording.bytes.lock().expect("one thread uses it"));
        let place = recording.place;
        match incident::replay::<C>(&mut bytes.as_slice(), None, &mut |_| {}) {
            Ok(replayed) if replayed.differences.is_empty() && replayed.not_run.is_empty() => {
                self.counts.add_many("turn_replayed", replayed.run);
                self.counts.add_many("memory_compared", replayed.memories);
            }
            Ok(incident::Replayed { turns, differences, not_run, .. }) => {
                self.fail("replay", format!("{place}, turn {turns}: {differences:#?} {not_run:?}"));
            }
            Err(error) => self.fail("replay", format!("{place}: {error}")),
        }
    }

    /// Records the owner instead, from its next turn on, if the recorded member has become Byzantine. A traitor's
    /// turns depend on its adversary, which no recording has.
    pub(super) fn record_no_traitor(&mut self) {
        let place = self.play.recording.place;
        if !self.nodes[place.node].traitor {
            return;
        }
        let owner = MemberId { node: 0, ..place };
        let recording = Recording { place: owner, bytes: Arc::default() };
        if let Some(driver) = &mut self.seat_mut(owner).member {
            driver.record(Box::new(recording.clone()));
        }
        self.play.recording = recording;
    }
}
