//! A crash, an error or a full disk at each call that changes the disk.

use quorate_ledger::governance::detached::{BlobIndex as _, PIECE};

use super::{KEY, LARGE, Sample, ids, is_blank, open, seed};
use crate::blobs::error::Result;
use crate::blobs::{BlobStore, Space};
use crate::testing::{Fault, MemDisk, rng};

#[derive(Clone, Copy)]
enum Act {
    Upload,
    Receive,
    Fetch,
    Prolong,
    Name,
    Destroy,
}

/// Each act has the number of its sample. Later blobs take the slots of destroyed ones.
const STORY: [(Act, usize); 14] = [
    (Act::Upload, 0),
    (Act::Upload, 1),
    (Act::Receive, 2),
    (Act::Prolong, 0),
    (Act::Prolong, 1),
    (Act::Name, 0),
    (Act::Name, 1),
    (Act::Fetch, 3),
    (Act::Destroy, 0),
    (Act::Destroy, 2),
    (Act::Fetch, 4),
    (Act::Destroy, 1),
    (Act::Receive, 2),
    (Act::Name, 2),
];

/// What the store has promised about a blob.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Promise {
    Absent,
    Unknown,
    Held { until: i64 },
    Named,
}

struct Run<'a> {
    samples: &'a [Sample],
    promises: Vec<Promise>,
}

impl<'a> Run<'a> {
    fn new(samples: &'a [Sample]) -> Self {
        Self { samples, promises: vec![Promise::Absent; samples.len()] }
    }

    fn act(&mut self, store: &BlobStore, act: Act, number: usize) -> Result<()> {
        let sample = &self.samples[number];
        if !matches!(act, Act::Prolong | Act::Name) {
            self.promises[number] = Promise::Unknown;
        }
        self.promises[number] = match act {
            Act::Upload => sample.upload(store).map(|()| Promise::Held { until: 100 }),
            Act::Receive => sample.receive(store).map(|()| Promise::Held { until: 100 }),
            Act::Fetch => sample.until(0).receive(store).map(|()| Promise::Named),
            Act::Prolong => sample.until(200).put(store).map(|()| Promise::Held { until: 200 }),
            Act::Name => store.name(&[sample.id]).map(|()| Promise::Named),
            Act::Destroy => store.destroy(&[sample.id]).map(|()| Promise::Absent),
        }?;
        Ok(())
    }

    fn verify(&self, store: &BlobStore, case: &str) {
        for (number, (sample, promise)) in self.samples.iter().zip(&self.promises).enumerate() {
            let info = store.info(&sample.id);
            let is_kept = match *promise {
                Promise::Absent => info.is_none(),
                Promise::Unknown => !store.has(&sample.id) || sample.is_in(store),
                Promise::Held { until } => {
                    sample.is_in(store) && info.is_some_and(|it| it.until >= until)
                }
                Promise::Named => sample.is_in(store) && sample.is_named(store),
            };
            assert!(is_kept, "{case}: blob {number} should be {promise:?}, and is {info:?}");
        }
    }

    /// Does what a node does before it confirms the erasure of all blobs.
    fn erase(&self, store: &BlobStore, disk: &MemDisk, case: &str) {
        assert_eq!(store.sweep(), Ok(Vec::new()), "{case}");
        self.verify(store, case);
        store.destroy(&ids(self.samples)).expect("destroyed");
        disk.crash(&mut rng(0));
        assert!(is_blank(disk), "{case}: {:?}", disk.files().keys());
    }
}

fn samples() -> Vec<Sample> {
    (0..).zip([20, LARGE, LARGE, 3_000, LARGE]).map(|(key, size)| Sample::new(key, size)).collect()
}

fn calls(samples: &[Sample]) -> u64 {
    let disk = MemDisk::default();
    let store = open(&disk);
    let mut run = Run::new(samples);
    STORY.into_iter().for_each(|(act, number)| run.act(&store, act, number).expect("no fault"));
    disk.changes()
}

#[test]
fn a_crash_at_any_call_keeps_each_promise_and_an_erasure_then_leaves_nothing() {
    let samples = samples();
    let mut torn = 0;
    for call in 0..calls(&samples) {
        for round in 0..8 {
            let case = format!("call {call}, round {round}");
            let mut rng = rng(call * 8 + round);
            let disk = MemDisk::default();
            let store = open(&disk);
            let mut run = Run::new(&samples);
            disk.fault(call, Fault::Crash);
            drop(STORY.into_iter().try_for_each(|(act, number)| run.act(&store, act, number)));
            assert!(disk.is_dead(), "{case}");
            disk.crash(&mut rng);

            // The power also fails during the recovery.
            disk.fault((call + 2 * round) % 16, Fault::Crash);
            drop(
                BlobStore::open(disk.clone(), &KEY, Space::new(0), seed())
                    .and_then(|it| it.sweep()),
            );
            disk.crash(&mut rng);

            let store = open(&disk);
            torn += store.unidentified();
            run.erase(&store, &disk, &case);
        }
    }
    assert!(torn > 0, "no crash has torn a slot");
}

#[test]
fn a_call_that_has_failed_can_be_repeated_or_given_up() {
    let samples = samples();
    for call in 0..calls(&samples) {
        for (fault, repeats) in [(Fault::Error, true), (Fault::Error, false), (Fault::Full, true)] {
            let case = format!("call {call}, {fault:?}, repeats: {repeats}");
            let disk = MemDisk::default();
            let mut store = open(&disk);
            let mut run = Run::new(&samples);
            disk.fault(call, fault);
            for (act, number) in STORY {
                match run.act(&store, act, number) {
                    Ok(()) => {}
                    Err(_) if repeats => assert_eq!(run.act(&store, act, number), Ok(()), "{case}"),
                    Err(_) => break,
                }
            }
            disk.no_fault();
            if repeats {
                disk.crash(&mut rng(call));
                store = open(&disk);
            }
            run.erase(&store, &disk, &case);
        }
    }
}

/// The system's cache shows such pieces, although the disk may never get them.
#[test]
fn pieces_whose_sync_has_failed_are_asked_for_again() {
    let disk = MemDisk::default();
    let store = open(&disk);
    let sample = Sample::new(1, PIECE + 1);
    sample.put(&store).expect("stored");
    let incoming = store.receive(&sample.id).expect("opened");
    (0..2).for_each(|piece| incoming.write(piece, sample.piece(piece)).expect("written"));
    disk.fault(0, Fault::Error);
    incoming.complete().expect_err("the sync fails");
    assert_eq!(store.receive(&sample.id).expect("opened").lacking(), [0, 1]);
}
