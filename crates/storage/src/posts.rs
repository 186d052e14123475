//! Finds the blocks that hold posts of given senders, while a store appends to the same directory.
//!
//! A search runs on a thread of its own and shares nothing with the store but the files. It reads
//! only blocks up to a certified one that its caller names: they are durable, and the store never
//! changes them.
//!
//! # The index
//! Each closed chunk of the ledger gets a file `posts_<first>-<last>` with the ids of its first and
//! last block. It holds, little endian, the magic, a pair
//! `[u32 CRC-32 of the sender's text][u32 block - first]` for each sender and block, sorted, and
//! the CRC-32 of all that. Two senders may have the same CRC-32: then a search reads a block that
//! holds none of its posts.
//!
//! The first search that comes to a chunk without a good index reads the whole chunk and writes
//! one. So ledgers of earlier releases get their indexes by being searched. The chunk that still
//! grows has no index file. Searches share a [`Tail`] with what they have read of it, so that each
//! reads only the blocks that are new.

use std::ops::Range;
use std::sync::{Arc, Mutex, PoisonError};

use quorate_ledger::encoding::ids::BlockId;
use quorate_ledger::service::ccf::files::ChunkName;

use crate::chunk::{CHUNK_HEADER, closed_table, list_chunks, read_all, read_closed, read_entry};
use crate::disk::{Disk, DiskError};
use crate::entry::{self, Parsed};
use crate::error::{Corruption, StoreError};
use crate::limits::MAX_POSTS_FILE;
use crate::store::LEDGER;

const MAGIC: &[u8; 8] = b"QRTPOST1";
/// How often a search reads the names of the chunks for one block. The store renames a chunk when
/// it closes it, so names read before that moment may lack it.
const LOOKS: usize = 4;
/// How many bytes of a chunk a search reads at once, in the hope that they hold several blocks.
const PIECE: usize = 64 * 1024;

/// A block's id and encoding.
pub type StoredBlock = (BlockId, Arc<[u8]>);

/// A sender and a block of the chunk: CRC-32 of the text, id less that of the chunk's first block.
type Pair = (u32, u32);

/// Removes the indexes of chunks before block `first`, because their blocks are removed.
pub(crate) fn prune(disk: &mut impl Disk, first: u64) -> Result<(), DiskError> {
    for name in disk.list("")? {
        let ids = name.strip_prefix("posts_").and_then(|ids| ids.split_once('-'));
        let last = ids.and_then(|(_, last)| last.parse::<u64>().ok());
        if last.is_some_and(|last| last < first) {
            disk.remove(&name)?;
        }
    }
    Ok(())
}

fn index_name((first, last): (u64, u64)) -> String {
    format!("posts_{first}-{last}")
}

/// What searches have read of the chunk that still grows. It belongs to a store for as long as that
/// is open, and takes some 20 bytes of memory for each block and post of the chunk.
#[derive(Debug, Default)]
pub struct Tail(Mutex<Arc<Scan>>);

/// Where the first blocks of a chunk are, and the senders of their posts.
#[derive(Clone, Debug, Default)]
struct Scan {
    /// Id of the chunk's first block.
    first: u64,
    /// Where each block begins.
    positions: Vec<u32>,
    /// Where the last one ends.
    end: u32,
    pairs: Vec<Pair>,
}

impl Scan {
    fn of(first: u64) -> Self {
        let end = u32::try_from(CHUNK_HEADER).expect("8 bytes");
        Self { first, end, ..Self::default() }
    }

    /// Id of the block after those that were read.
    fn next(&self) -> u64 {
        self.first + self.positions.len() as u64
    }

    /// Reads on in the chunk's file, up to block `last` or to the first one that is not there.
    fn extend(
        &mut self,
        disk: &impl Disk,
        file: &str,
        last: u64,
        senders_of: fn(&[u8]) -> Vec<String>,
    ) -> Result<(), DiskError> {
        let mut size = PIECE;
        while self.next() <= last {
            let bytes = disk.read(file, self.end.into(), size)?;
            let mut at = 0;
            while self.next() <= last
                && let Parsed::Entry { id, payload, next } = entry::parse(&bytes, at)
                && id == self.next()
            {
                let place = u32::try_from(self.positions.len()).expect("an entry has 16 bytes");
                let senders = senders_of(payload);
                let pair = |sender: &String| (crc32fast::hash(sender.as_bytes()), place);
                self.pairs.extend(senders.iter().map(pair));
                self.positions.push(self.end + u32::try_from(at).expect("a chunk is below 4 GiB"));
                at = next;
            }
            self.end += u32::try_from(at).expect("a chunk is below 4 GiB");
            if at == 0 {
                if bytes.len() < size {
                    break;
                }
                // The block is longer than what was read.
                size *= 4;
            }
        }
        // Faster than an unstable sort, because only the end is new.
        self.pairs.sort();
        self.pairs.dedup();
        Ok(())
    }
}

/// A chunk that is searched.
struct Loaded {
    /// Ids of its blocks, as far as they are searched.
    ids: Range<u64>,
    /// Those that may hold wanted posts, in order.
    blocks: Vec<u64>,
    file: String,
    places: Places,
}

/// How a search finds a block in its chunk.
enum Places {
    /// By the position table of a closed chunk: the id of its last block, and where the table begins.
    Table { last: u64, table: u64 },
    /// By what searches have read.
    Scan(Arc<Scan>),
}

/// A walk over the blocks that may hold posts of some senders.
pub struct PostFinder<'a, D> {
    disk: D,
    tail: &'a Tail,
    senders_of: fn(&[u8]) -> Vec<String>,
    head: u64,
    /// CRC-32 of each sender; empty: everybody.
    senders: Vec<u32>,
    /// The ledger's chunks, by first id.
    names: Vec<ChunkName>,
    loaded: Option<Loaded>,
}

impl<'a, D: Disk> PostFinder<'a, D> {
    /// Looks for posts of `senders`, or of everybody if there are none, in the blocks up to `head`,
    /// which must be certified. `senders_of` gives the senders of the posts in an encoded block.
    /// `tail` is what all searches of this store share.
    #[must_use]
    pub fn new(
        disk: D,
        tail: &'a Tail,
        senders_of: fn(&[u8]) -> Vec<String>,
        head: BlockId,
        senders: &[String],
    ) -> Self {
        let senders = senders.iter().map(|sender| crc32fast::hash(sender.as_bytes())).collect();
        Self { disk, tail, senders_of, head: head.0, senders, names: Vec::new(), loaded: None }
    }

    /// The first block from `id` on, or down if `reverse`, that may hold a wanted post, with its
    /// id.
    ///
    /// # Errors
    /// The disk's; corruption.
    pub fn next(&mut self, id: BlockId, reverse: bool) -> Result<Option<StoredBlock>, StoreError> {
        let mut id = id.0;
        let mut looks = 0;
        while (1..=self.head).contains(&id) {
            let chunk = match self.loaded.take() {
                Some(chunk) if chunk.ids.contains(&id) => chunk,
                _ => match self.load(id)? {
                    Some(chunk) => chunk,
                    None => return Ok(None),
                },
            };
            let at = chunk.blocks.partition_point(|block| *block < id + u64::from(reverse));
            let place = if reverse { at.checked_sub(1) } else { Some(at) };
            let found = place.and_then(|place| chunk.blocks.get(place)).copied();
            if let Some(found) = found {
                match self.read(&chunk, found) {
                    // The store has closed the chunk and renamed it.
                    Err(StoreError::Disk(DiskError::NotFound { .. })) if looks < LOOKS => {
                        looks += 1;
                        self.names.clear();
                        continue;
                    }
                    block => {
                        self.loaded = Some(chunk);
                        return Ok(Some((BlockId(found), block?)));
                    }
                }
            }
            id = if reverse { chunk.ids.start.saturating_sub(1) } else { chunk.ids.end };
        }
        Ok(None)
    }

    fn read(&self, chunk: &Loaded, id: u64) -> Result<Arc<[u8]>, StoreError> {
        let first = chunk.ids.start;
        match &chunk.places {
            Places::Table { last, table } => {
                read_closed(&self.disk, &chunk.file, (first, *last), *table, id)
            }
            Places::Scan(scan) => {
                let place = usize::try_from(id - first).expect("below the number of positions");
                let end = scan.positions.get(place + 1).unwrap_or(&scan.end);
                let start = scan.positions[place];
                read_entry(&self.disk, &chunk.file, start.into(), (*end).into(), id)
            }
        }
    }

    /// The chunk with block `id`; `None` if the ledger begins later.
    fn load(&mut self, id: u64) -> Result<Option<Loaded>, StoreError> {
        let mut looks = 0;
        loop {
            looks += 1;
            match self.look(id) {
                Ok(Some(chunk)) if chunk.ids.contains(&id) => return Ok(Some(chunk)),
                Ok(_) | Err(StoreError::Disk(DiskError::NotFound { .. })) if looks < LOOKS => {
                    self.names.clear();
                }
                Ok(Some(chunk)) => {
                    let file = ChunkName::open(chunk.ids.start).text(LEDGER);
                    return Err(Corruption::new(&file, 0, Some(id), "the block is missing").into());
                }
                other => return other,
            }
        }
    }

    /// The last chunk that does not begin after `id`, by the names that are known.
    fn look(&mut self, id: u64) -> Result<Option<Loaded>, StoreError> {
        if self.names.is_empty() {
            self.names = list_chunks(&self.disk, LEDGER)?;
        }
        let after = self.names.partition_point(|name| name.first <= id);
        let Some(name) = after.checked_sub(1).map(|at| self.names[at]) else {
            return Ok(None);
        };
        match name.last {
            Some(last) => self.load_closed((name.first, last)),
            None => self.load_open(&name),
        }
        .map(Some)
    }

    /// Reads a chunk up to block `last`, as far as no earlier search has.
    fn scan(&self, file: &str, first: u64, last: u64) -> Result<Arc<Scan>, StoreError> {
        let mut scan = Arc::clone(&self.tail.0.lock().unwrap_or_else(PoisonError::into_inner));
        if scan.first != first {
            scan = Arc::new(Scan::of(first));
        }
        if scan.next() <= last {
            Arc::make_mut(&mut scan).extend(&self.disk, file, last, self.senders_of)?;
        }
        Ok(scan)
    }

    fn load_open(&self, name: &ChunkName) -> Result<Loaded, StoreError> {
        let file = name.text(LEDGER);
        let scan = self.scan(&file, name.first, self.head)?;
        *self.tail.0.lock().unwrap_or_else(PoisonError::into_inner) = Arc::clone(&scan);
        let ids = name.first..scan.next().min(self.head + 1);
        let blocks = self.wanted(name.first, &scan.pairs);
        Ok(Loaded { ids, blocks, file, places: Places::Scan(scan) })
    }

    fn load_closed(&mut self, (first, last): (u64, u64)) -> Result<Loaded, StoreError> {
        let file = ChunkName::complete(first, last, true).text(LEDGER);
        let table = closed_table(&self.disk, &file, first, last)?;
        let blocks = if let Some(pairs) = self.read_index((first, last))? {
            self.wanted(first, &pairs)
        } else {
            let scan = self.scan(&file, first, last)?;
            if scan.next() <= last {
                let (at, id) = (scan.end.into(), scan.next());
                return Err(Corruption::new(&file, at, Some(id), "the checksum fails").into());
            }
            if let Err(error) = self.write_index((first, last), &scan.pairs) {
                tracing::debug!(%error, first, last, "an index of posts could not be written");
            }
            self.wanted(first, &scan.pairs)
        };
        Ok(Loaded { ids: first..last + 1, blocks, file, places: Places::Table { last, table } })
    }

    /// Ids of the blocks that may hold wanted posts, in order.
    fn wanted(&self, first: u64, pairs: &[Pair]) -> Vec<u64> {
        let id = |pair: &Pair| first + u64::from(pair.1);
        let mut blocks: Vec<u64> = Vec::new();
        if self.senders.is_empty() {
            blocks.extend(pairs.iter().map(id));
        }
        for sender in &self.senders {
            let from = pairs.partition_point(|pair| pair.0 < *sender);
            blocks.extend(pairs[from..].iter().take_while(|pair| pair.0 == *sender).map(id));
        }
        blocks.retain(|block| *block <= self.head);
        blocks.sort_unstable();
        blocks.dedup();
        blocks
    }

    /// `None` if there is no good index.
    fn read_index(&self, ids: (u64, u64)) -> Result<Option<Vec<Pair>>, StoreError> {
        let bytes = match read_all(&self.disk, &index_name(ids), MAX_POSTS_FILE) {
            Err(StoreError::Corrupt(_) | StoreError::Disk(DiskError::NotFound { .. })) => {
                return Ok(None);
            }
            bytes => bytes?,
        };
        let Some((content, crc)) = bytes.split_last_chunk::<4>() else { return Ok(None) };
        let pairs = content.strip_prefix(MAGIC).filter(|pairs| pairs.len().is_multiple_of(8));
        let Some(pairs) = pairs.filter(|_| crc32fast::hash(content).to_le_bytes() == *crc) else {
            return Ok(None);
        };
        let number = |bytes: &[u8]| u32::from_le_bytes(bytes.try_into().expect("4 bytes"));
        let (pairs, _) = pairs.as_chunks::<8>();
        Ok(Some(pairs.iter().map(|p| (number(&p[..4]), number(&p[4..]))).collect()))
    }

    /// Writes an index. Searches may do so at the same time: they write the same bytes. There is no
    /// sync, since an index that a crash has damaged is made again.
    fn write_index(&mut self, ids: (u64, u64), pairs: &[Pair]) -> Result<(), DiskError> {
        let mut bytes = MAGIC.to_vec();
        for (sender, block) in pairs {
            bytes.extend_from_slice(&sender.to_le_bytes());
            bytes.extend_from_slice(&block.to_le_bytes());
        }
        bytes.extend_from_slice(&crc32fast::hash(&bytes).to_le_bytes());
        self.disk.write(&index_name(ids), 0, &bytes)?;
        self.disk.truncate(&index_name(ids), bytes.len() as u64)
    }
}

#[cfg(test)]
mod tests;
