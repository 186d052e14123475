//! Uploads in virtual time, beside readers that are slow, silent or away.

use quorate_crypto::hash::Digest;
use quorate_ledger::governance::detached::Series;

use super::*;

const PEERS: [Address; 3] = [[1; 20], [2; 20], [3; 20]];
const TRIP: Duration = Duration::from_millis(40);
const NEVER: Duration = Duration::from_secs(3_600);

fn copying(size: u64) -> Copying {
    let id = BlobId { series: Series::new("files", b"key", [0; 20]), name: Digest([0; 32]), size };
    Copying::new(vec![id], Vec::new())
}

#[derive(Default)]
struct Writer {
    copier: Copier,
    now: Duration,
    sent_pieces: u32,
}

impl Writer {
    /// The time of an upload of so many pieces, or of a small value for 0. Each peer has its own time for a message.
    fn upload(&mut self, pieces: u32, times: [Duration; 3]) -> Duration {
        let began = self.now;
        let mut copying = copying(u64::from(pieces) * PIECE as u64);
        let mut events: Vec<(Duration, Address, CopyEvent)> = Vec::new();
        loop {
            match self.copier.step(self.now, &PEERS, &mut copying) {
                CopyStep::Send { peer, .. } => {
                    let time = times[usize::from(peer[0]) - 1];
                    events.extend(
                        (1..=pieces).map(|n| (self.now + time * n, peer, CopyEvent::Piece)),
                    );
                    events.push((self.now + time * (pieces + 1), peer, CopyEvent::Taken));
                    events.sort_by_key(|event| event.0);
                }
                CopyStep::Cancel(peer) => events.retain(|event| event.1 != peer),
                CopyStep::Wait(pause) if self.now + pause < events[0].0 => self.now += pause,
                CopyStep::Wait(_) => {
                    let (time, peer, event) = events.remove(0);
                    self.now = time;
                    self.sent_pieces += u32::from(event == CopyEvent::Piece);
                    copying.report(peer, event);
                }
                CopyStep::Acknowledge => return self.now - began,
                step => panic!("{step:?}"),
            }
        }
    }
}

#[test]
fn a_silent_or_slow_reader_delays_one_small_upload_and_no_later_one() {
    for slow in [NEVER, 20 * TRIP] {
        let mut writer = Writer::default();
        let all: Duration = (0..20).map(|_| writer.upload(0, [slow, TRIP, TRIP])).sum();
        assert_eq!(all, 20 * TRIP + SHORTEST_STALL);
    }
}

#[test]
fn a_large_upload_leaves_a_reader_that_trickles() {
    let mut writer = Writer::default();
    let all: Duration = (0..6).map(|_| writer.upload(100, [2 * LONGEST_STALL, TRIP, TRIP])).sum();
    assert_eq!(all, 6 * 101 * TRIP + LONGEST_STALL);
}

#[test]
fn a_writer_with_a_slow_link_sends_few_pieces_twice() {
    let mut writer = Writer::default();
    writer.upload(100, [4 * LONGEST_STALL; 3]);
    assert!(writer.sent_pieces <= 100 + 2 * DECIDING_PIECES, "{}", writer.sent_pieces);
}

#[test]
fn an_upload_waits_longer_for_a_reader_that_has_taken_pieces() {
    for (mut pieces, patience) in [(0, PATIENCE), (2, PATIENCE_TO_RESUME)] {
        let Writer { mut copier, mut now, .. } = Writer::default();
        let mut copying = copying(10 * PIECE as u64);
        loop {
            match copier.step(now, &PEERS[..1], &mut copying) {
                CopyStep::Send { peer, .. } => {
                    for _ in 0..std::mem::take(&mut pieces) {
                        copying.report(peer, CopyEvent::Piece);
                    }
                    copying.report(peer, CopyEvent::Failed);
                }
                CopyStep::Wait(pause) => now += pause,
                CopyStep::NotCopied => break,
                step => panic!("{step:?}"),
            }
        }
        assert_eq!(now, patience);
    }
}
