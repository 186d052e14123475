use super::{CHUNKS, ClosedIndex, Key, PAGE, TrxIndex, index_name, parse_name};
use crate::error::StoreError;
use crate::testing::{MemDisk, trx_id};

const MANY: u64 = 3 * PAGE as u64 + 5;

fn closed(disk: &mut MemDisk) -> TrxIndex {
    let mut index = TrxIndex::default();
    for block in 1..=MANY {
        index.insert(block, &[trx_id(block, 0), trx_id(block, 1)]);
    }
    index.insert(MANY + 1, &[trx_id(MANY + 1, 0)]);
    index.close(disk, 1, MANY).expect("writes");
    index
}

fn find(index: &TrxIndex, disk: &MemDisk, key: &Key) -> Option<(u64, u32)> {
    index.find(disk, key, |_| panic!("no page is bad")).expect("reads")
}

#[test]
fn every_trx_is_found_in_memory_in_the_file_and_after_loading() {
    let mut disk = MemDisk::default();
    let index = closed(&mut disk);
    let mut loaded = TrxIndex::default();
    loaded.adopt(ClosedIndex::load(&disk, 1, MANY).expect("good"));
    loaded.insert(MANY + 1, &[trx_id(MANY + 1, 0)]);
    for index in [&index, &loaded] {
        assert_eq!(index.len(), 2 * MANY + 1);
        for block in 1..=MANY + 1 {
            assert_eq!(find(index, &disk, &trx_id(block, 0)), Some((block, 0)));
        }
        assert_eq!(find(index, &disk, &trx_id(5, 1)), Some((5, 1)));
        for absent in [[0; 16], [255; 16], trx_id(5, 2)] {
            assert_eq!(find(index, &disk, &absent), None);
        }
    }
}

#[test]
fn the_filter_spares_nearly_all_reads() {
    let mut disk = MemDisk::default();
    let index = closed(&mut disk);
    // Without the file, each look-up that passes the filter is unsure.
    disk.lose(&index_name(1, MANY));
    disk.no_fault();
    let mut unsure = 0;
    for n in 0..10_000 {
        let found = index.find(&disk, &trx_id(1_000_000 + n, 9), |_| {
            unsure += 1;
            Ok(None)
        });
        assert_eq!(found, Ok(None));
    }
    assert!(unsure < 300, "{unsure} of 10000");
}

#[test]
fn a_flipped_bit_at_every_byte_is_detected() {
    let mut disk = MemDisk::default();
    closed(&mut disk);
    let name = index_name(1, MANY);
    for at in 0..disk.files()[&name].len() {
        disk.tamper(&name, |bytes| bytes[at] ^= 0x10);
        let verified = super::verify_file(&disk, 1, MANY);
        assert!(matches!(verified, Err(StoreError::Corrupt(c)) if c.file == name), "byte {at}");
        disk.tamper(&name, |bytes| bytes[at] ^= 0x10);
    }
    super::verify_file(&disk, 1, MANY).expect("good again");
    disk.tamper(&name, |bytes| bytes.truncate(20));
    assert!(super::verify_file(&disk, 1, MANY).is_err());
}

#[test]
fn a_chunk_without_trxs_has_an_index() {
    let mut disk = MemDisk::default();
    TrxIndex::default().close(&mut disk, 3, 9).expect("writes");
    let mut index = TrxIndex::default();
    index.adopt(ClosedIndex::load(&disk, 3, 9).expect("good"));
    assert_eq!((index.len(), find(&index, &disk, &[7; 16])), (0, None));
    assert_eq!(parse_name("index_3-9"), Some((3, 9)));
    assert_eq!(parse_name("index_0-0"), None);
    assert_eq!(parse_name("index_3-9.tmp"), None);
}

/// Closed chunks of one block and 50 trxs each, and a last one without a joint filter.
fn long(disk: &mut MemDisk) -> TrxIndex {
    let mut index = TrxIndex::default();
    for block in 1..=LONG {
        index.insert(block, &(0..50).map(|n| trx_id(block, n)).collect::<Vec<_>>());
        index.close(disk, block, block).expect("writes");
    }
    index.join_filters(disk);
    index
}

const LONG: u64 = 3 * CHUNKS as u64 + 1;

fn finds_all(index: &TrxIndex, disk: &MemDisk) {
    for block in 1..=LONG {
        for position in [0, 49] {
            let found = find(index, disk, &trx_id(block, position));
            assert_eq!(found, Some((block, position as u32)));
        }
    }
}

#[test]
fn a_long_ledger_costs_a_new_trx_hardly_more_reads() {
    let mut disk = MemDisk::default();
    let index = long(&mut disk);
    finds_all(&index, &disk);
    let before = disk.reads();
    for n in 0..10_000 {
        assert_eq!(find(&index, &disk, &trx_id(1_000_000 + n, 9)), None);
    }
    // Without joint filters each of the chunks would cause nearly 100.
    let reads = disk.reads() - before;
    assert!(reads < 500, "{reads} reads for 10000 trxs");
}

#[test]
fn joint_filters_are_read_again_and_made_again() {
    let mut disk = MemDisk::default();
    long(&mut disk);
    let name = format!("filter_1-{CHUNKS}");
    let good = disk.files()[&name].clone();
    let other = disk.files()[&format!("filter_{}-{}", CHUNKS + 1, 2 * CHUNKS)].clone();
    let load = |disk: &mut MemDisk| {
        let mut index = TrxIndex::default();
        for block in 1..=LONG {
            index.adopt(ClosedIndex::load(disk, block, block).expect("good"));
        }
        let before = disk.reads();
        index.join_filters(disk);
        finds_all(&index, disk);
        assert!(disk.files()[&name] == good);
        disk.reads() - before
    };
    let reads = load(&mut disk);
    disk.lose(&name);
    assert!(load(&mut disk) > reads, "it is made of the pages of the indexes");
    for damage in [
        |bytes: &mut Vec<u8>| bytes[200] ^= 1,
        |bytes: &mut Vec<u8>| bytes.truncate(100),
        |bytes: &mut Vec<u8>| bytes.clear(),
    ] {
        disk.tamper(&name, damage);
        assert!(load(&mut disk) > reads);
    }
    disk.tamper(&name, |bytes| *bytes = other);
    assert!(load(&mut disk) > reads, "it was the filter of other chunks");
}

#[test]
fn without_a_page_of_an_index_the_other_chunks_are_still_found() {
    let mut disk = MemDisk::default();
    long(&mut disk);
    disk.lose(&format!("filter_1-{CHUNKS}"));
    disk.tamper(&index_name(2, 2), |bytes| *bytes.last_mut().expect("not empty") ^= 1);
    let mut index = TrxIndex::default();
    for block in 1..=LONG {
        index.adopt(ClosedIndex::load(&disk, block, block).expect("its head is good"));
    }
    index.join_filters(&mut disk);
    for block in (1..=LONG).filter(|block| *block != 2) {
        let found = index.find(&disk, &trx_id(block, 7), |_| Ok(None));
        assert_eq!(found, Ok(Some((block, 7))));
    }
    let asked = index.find(&disk, &trx_id(2, 7), |unsure| Ok(Some((unsure.first, 7))));
    assert_eq!(asked, Ok(Some((2, 7))), "the store searches the chunk itself");
}
