//! A model of a ledger that can drop blocks. It contains only the rows that keepers read, and applies DET-1 to DET-5 and
//! DET-10.

use quorate_ledger::chain::map_write::Version;
use quorate_ledger::encoding::codec::Writer;
use quorate_ledger::encoding::ids::{Address, BlockId};
use quorate_ledger::governance::Role;
use quorate_ledger::governance::detached::{
    self, Blob, CONFIRMED, Confirmation, ENTRIES, ERASURES, Entry, Erasure, Series,
};
use quorate_ledger::governance::maps::MEMBERS;
use quorate_ledger::state::{State, WriteSet};
use quorate_replica::detached::Ledger;

use crate::detached::Upload;

/// The map of all values.
pub const MAP: &str = "files";

/// An acknowledged upload, whose reference a caller can write.
#[derive(Clone)]
pub struct Acknowledged {
    pub upload: Upload,
    pub blob: Blob,
}

struct Block {
    ledger: Ledger,
    writes: WriteSet,
}

/// The final blocks of the current history.
pub struct Chain {
    blocks: Vec<Block>,
}

fn put(writes: &mut WriteSet, map: &str, key: &[u8], value: Vec<u8>) {
    writes.put(map, key, value).expect("a row is within the limits");
}

/// The row of a writer. Keepers read neither its keys nor its name.
fn member_row(removed: BlockId) -> Vec<u8> {
    let mut row = Writer::new();
    row.raw(&[0; 33 + 32]);
    row.u8(Role::Writer as u8);
    row.raw(&Address::default());
    row.bytes(b"firm");
    row.u64(removed.0);
    row.finish()
}

impl Chain {
    /// A ledger whose first block admits these accounts.
    pub fn new(accounts: &[Address], time: i64) -> Self {
        let genesis = Ledger { head: BlockId(0), time, state: State::new() };
        let mut chain = Self { blocks: vec![Block { ledger: genesis, writes: WriteSet::new() }] };
        let mut writes = WriteSet::new();
        for account in accounts {
            put(&mut writes, MEMBERS, account, member_row(BlockId(0)));
        }
        chain.append(time, writes);
        chain
    }

    pub fn head(&self) -> BlockId {
        BlockId(self.blocks.len() as u64 - 1)
    }

    pub fn at(&self, block: BlockId) -> &Ledger {
        &self.blocks[block.0 as usize].ledger
    }

    pub fn last(&self) -> &Ledger {
        self.at(self.head())
    }

    /// The writes of the blocks after `from`, up to and including `to`.
    pub fn writes(&self, from: BlockId, to: BlockId) -> Vec<(u64, WriteSet)> {
        (from.0 + 1..=to.0).map(|id| (id, self.blocks[id as usize].writes.clone())).collect()
    }

    /// Drops all blocks after this one.
    pub fn cut(&mut self, last: BlockId) {
        self.blocks.truncate(last.0 as usize + 1);
    }

    pub fn append(&mut self, time: i64, writes: WriteSet) {
        let mut state = self.last().state.clone();
        state.apply(&writes);
        let ledger = Ledger { head: self.head().next(), time, state };
        self.blocks.push(Block { ledger, writes });
    }

    /// Orders the write of a reference, and returns whether the block accepts it.
    pub fn write(&mut self, time: i64, Acknowledged { upload, blob }: &Acknowledged) -> bool {
        let block = self.head().next();
        let state = &self.last().state;
        let mut accounts = upload.readers.iter().chain([&blob.series.writer]);
        let is_accepted = (blob.series.erased_in(state).0..block.0).contains(&blob.after)
            && time <= blob.until
            && accounts.all(|account| detached::account_of_node(state, account).is_some());
        let mut writes = WriteSet::new();
        if is_accepted {
            let entry = Entry {
                series: blob.series,
                version: Version { block, place: 0 },
                commitment: blob.manifest.commitment(),
                size: blob.manifest.size(),
                total: 0,
                readers: upload.readers.clone(),
                map: MAP.to_owned(),
                key: upload.key.clone(),
            };
            let (key, row) = entry.encode();
            put(&mut writes, ENTRIES, &key, row);
        }
        self.append(time, writes);
        is_accepted
    }

    /// Orders the erasure of a series, unless it has no value left to erase.
    pub fn erase(&mut self, time: i64, series: Series) -> bool {
        let state = &self.last().state;
        if series.last(state).is_none() {
            return false;
        }
        let erasure = Erasure {
            series,
            block: self.head().next(),
            number: detached::erasures(state) + 1,
            eraser: series.writer,
            time: time * 1_000_000_000,
        };
        let (key, row) = erasure.encode();
        let mut writes = WriteSet::new();
        put(&mut writes, ERASURES, &key, row);
        put(&mut writes, CONFIRMED, &[], erasure.number.to_be_bytes().to_vec());
        self.append(time, writes);
        true
    }

    /// The erasures up to a number, in the order of their rows.
    pub fn erasures(&self, number: u64) -> Vec<Erasure> {
        let rows = self.last().state.iter(ERASURES);
        let all = rows.filter_map(|(key, row)| Erasure::decode(&key, &row));
        all.filter(|erasure| erasure.number <= number).collect()
    }

    /// Whether the next block would accept a confirmation with this number under DET-5 alone.
    pub fn is_unconfirmed(&self, account: &Address, number: u64) -> bool {
        let state = &self.last().state;
        detached::account_of_node(state, account).is_some()
            && number > detached::confirmed(state, account)
            && number <= detached::erasures(state)
    }

    pub fn confirm(&mut self, time: i64, account: &Address, confirmation: &Confirmation) {
        let number = confirmation.number;
        let mut writes = WriteSet::new();
        if self.is_unconfirmed(account, number) && confirmation.fits(&self.last().state) {
            put(&mut writes, CONFIRMED, account, number.to_be_bytes().to_vec());
        }
        self.append(time, writes);
    }

    /// Removes a member, and admits its firm again with a new account.
    pub fn readmit(&mut self, time: i64, former: &Address, account: &Address) {
        let mut writes = WriteSet::new();
        put(&mut writes, MEMBERS, former, member_row(self.head().next()));
        put(&mut writes, MEMBERS, account, member_row(BlockId(0)));
        self.append(time, writes);
    }
}
