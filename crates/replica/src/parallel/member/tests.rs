//! A member that follows a main group whose last block is never settled, as in a busy `cft` group.

use quorate_ledger::encoding::ids::TrxId;
use quorate_ledger::encoding::proto::{MapWrite, MapWriteBatch, ParallelPart};
use quorate_ledger::parallel::Title;
use quorate_ledger::parallel::derive::{MainBlock, MainTrx};

use super::*;
use crate::main_group::ChainRecord;
use crate::testing::{MemoryJournal, START, env};

/// A main group each of whose blocks up to `last` writes `bytes` times its number to one key of the chain.
struct Busy {
    last: u64,
    bytes: usize,
}

fn hash(block: u64) -> Digest {
    Digest([block as u8; 32])
}

impl MainGroup for Busy {
    type Error = String;

    fn ends(&self) -> Result<MainHeights, String> {
        Ok(MainHeights { last: self.last, settled: self.last - 1 })
    }

    fn hash(&self, block: u64) -> Result<Option<Digest>, String> {
        Ok((block <= self.last).then(|| hash(block)))
    }

    fn blocks(&self, title: &Title, first: u64, most: usize) -> Result<Vec<MainBlock>, String> {
        let block = |block: u64| {
            let value = vec![block as u8; self.bytes];
            let write =
                MapWrite { map: "m".into(), key: b"k".to_vec(), value, ..MapWrite::default() };
            let writes = Some(MapWriteBatch { entries: vec![write] });
            let parts = vec![ParallelPart { title: title.to_string(), writes }];
            let id = TrxId::from_random([block as u8; 16]);
            MainBlock {
                point: Point { block, hash: hash(block) },
                previous: hash(block - 1),
                timestamp: 0,
                busy: true,
                trxs: vec![MainTrx { id, done: true, parts, moved: None }],
                terms: Vec::new(),
            }
        };
        Ok((first..=self.last).take(most).map(block).collect())
    }

    fn standing(&self, _: &Title, _: u64, _: usize) -> Result<Option<ChainRecord>, String> {
        Ok(None)
    }
}

fn open(journal: &MemoryJournal) -> ChainDriver<MemoryJournal> {
    let rules = Rules { title: "store".parse().expect("a title"), interval: 100 };
    let settings = Settings { halt_after: 1_000, ..Settings::default() };
    let config = Config { rules, start: 0, key: None, settings };
    ChainDriver::open(START, config, journal.recover(), journal.clone()).expect("opens")
}

#[test]
fn the_settled_state_is_stored_after_many_bytes() {
    let (journal, bytes) = (MemoryJournal::default(), 1 << 19);
    let mut driver = open(&journal);
    let height = SNAPSHOT_BACKLOG / bytes as u64;
    for last in 1..height + 3 {
        driver.turn(&mut env(0, START), &Busy { last, bytes });
        if last == 5 {
            driver = open(&journal);
        }
    }
    let (id, state) = journal.recover().snapshot.expect("a stored state");
    assert_eq!((id.0, state.get("m", b"k").map(|value| value[0])), (height, Some(height as u8)));
}

#[test]
fn all_blocks_can_be_read_while_the_disk_is_full() {
    let journal = MemoryJournal::default();
    let mut driver = open(&journal);
    driver.turn(&mut env(0, START), &Busy { last: 2, bytes: 1 });
    journal.set_full(true);
    assert!(driver.turn(&mut env(0, START), &Busy { last: 4, bytes: 1 }).stalled.is_some());
    for height in 1..=4 {
        let block = driver.ledger().block(height);
        assert_eq!(block.map(|block| block.map(|block| block.height)), Ok(Some(height)));
    }
}
