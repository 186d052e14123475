//! redb's storage on a [`Disk`], with three things that redb lacks.
//!
//! * redb neither encrypts nor checks its pages, and a `cft` group has private maps in them. So each page is sealed with
//!   AES-256-GCM, and a second file has its nonce and tag.
//! * After a failed write redb refuses all reads. So what a full disk refuses waits here, in its order.
//! * redb writes each page by a call of its own. So pages gather here, and go to the disk in sorted runs.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::Ordering::{Relaxed, SeqCst};
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::{fmt, io};

use parking_lot::{Mutex, MutexGuard};
use quorate_crypto::cipher::{GcmKey, NONCE, SymmetricKey, TAG};
use quorate_crypto::mac::MacKey;
use rand_core::CryptoRng;
use redb::BackendError;

use super::gathered::{Gathered, Run};
use super::pace::Pace;
use super::{DIR, SharedDisk, closed};
use crate::disk::{Disk, DiskError};

/// redb's unit. The first page is its header, which has checksums of its own and stays in the clear.
pub(super) const PAGE: u64 = 4096;

/// Bytes of a page's nonce and tag, with padding so that they lie in one sector.
const SEAL: usize = 32;

/// The pages of a commit are synced after each so many bytes, because the journal's syncs queue behind them on the device.
pub(super) const MOST_UNSYNCED: usize = 1 << 20;

pub(super) fn seals_of(path: &str) -> String {
    format!("{path}.seals")
}

const fn seal_offset(page: u64) -> u64 {
    page / PAGE * SEAL as u64
}

/// Seals the pages of one folder. The offset of a page counts, so that one in the wrong place is noticed.
pub(super) struct Sealer {
    key: GcmKey,
    /// Nonces count up from a random one, so those of two starts do not meet.
    first_nonce: u128,
    /// How many pages it has sealed.
    pub(super) sealed: AtomicU64,
}

impl Sealer {
    pub(super) fn new(key: &SymmetricKey, rng: &mut impl CryptoRng) -> Self {
        let key = SymmetricKey(MacKey::new(key.as_bytes()).tag(b"quorate.state-file.v1"));
        let mut random = [0; 16];
        rng.fill_bytes(&mut random[..NONCE]);
        Self { key: GcmKey::new(&key), first_nonce: u128::from_le_bytes(random), sealed: 0.into() }
    }

    fn seal(&self, offset: u64, page: &mut [u8]) -> [u8; SEAL] {
        let number = self.first_nonce + u128::from(self.sealed.fetch_add(1, Relaxed));
        let nonce = std::array::from_fn(|at| number.to_le_bytes()[at]);
        let tag = self.key.seal_in_place(nonce, &offset.to_le_bytes(), page);
        let mut seal = [0; SEAL];
        seal[..NONCE].copy_from_slice(&nonce);
        seal[SEAL - TAG..].copy_from_slice(&tag);
        seal
    }

    fn open(&self, offset: u64, page: &[u8], seal: &[u8]) -> Option<Vec<u8>> {
        self.key.open(*seal.first_chunk()?, &offset.to_le_bytes(), page, seal.last_chunk()?).ok()
    }
}

enum Call {
    Write(Run),
    SetLength(u64),
    Sync,
    /// Leaves out the seals, whose blocks later writes of the commit change again.
    SyncPages,
}

/// The file as redb knows it, where that differs from the disk.
#[derive(Default)]
struct Refused {
    calls: VecDeque<Call>,
    /// The last write at each offset.
    pages: BTreeMap<u64, Arc<[u8]>>,
    length: u64,
    /// Bytes of pages since the last sync.
    unsynced: usize,
}

pub(super) struct Pages {
    disk: SharedDisk,
    reader: SharedDisk,
    sealer: Arc<Sealer>,
    /// The pages, and their seals.
    paths: [String; 2],
    pace: Arc<Pace>,
    /// Held while a run goes from `gathered` to the disk. redb's readers also write pages, to make room in its cache. The
    /// run stays in `gathered` until the disk has it, so a reader that replaces one of its pages waits for this lock.
    writing: Mutex<()>,
    gathered: Mutex<Gathered>,
    /// The bytes of pages that may gather.
    room: usize,
    refused: Mutex<Refused>,
    /// Whether calls wait in `refused`. A sync holds that lock for long.
    has_refused: AtomicBool,
    has_names: AtomicBool,
    is_damaged: AtomicBool,
    has_ended: AtomicBool,
}

impl fmt::Debug for Pages {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.paths[0])
    }
}

fn with_disk<T>(
    disk: &SharedDisk,
    call: impl FnOnce(&mut dyn Disk) -> Result<T, DiskError>,
) -> io::Result<Result<T, DiskError>> {
    let mut disk = disk.write();
    Ok(call(disk.as_deref_mut().ok_or_else(|| io::Error::other(closed()))?))
}

impl Pages {
    /// Creates the files if they are not there.
    pub(super) fn open(
        [disk, reader]: [SharedDisk; 2],
        sealer: Arc<Sealer>,
        pace: Arc<Pace>,
        path: String,
        room: usize,
    ) -> io::Result<Self> {
        let paths = [path.clone(), seals_of(&path)];
        let length = with_disk(&disk, |disk| {
            for path in &paths {
                if !disk.exists(path)? {
                    disk.write(path, 0, &[])?;
                }
            }
            disk.len(&path)
        });
        let length = length?.map_err(io::Error::other)?;
        let refused = Mutex::new(Refused { length, ..Refused::default() });
        let [has_refused, has_names, is_damaged, has_ended] = [false; 4].map(AtomicBool::new);
        Ok(Self {
            disk,
            reader,
            sealer,
            paths,
            pace,
            writing: Mutex::default(),
            gathered: Mutex::default(),
            room,
            refused,
            has_refused,
            has_names,
            is_damaged,
            has_ended,
        })
    }

    /// The length of the file in bytes.
    pub(super) fn len(&self) -> u64 {
        self.refused.lock().length
    }

    /// Whether a page did not open.
    pub(super) fn is_damaged(&self) -> bool {
        self.is_damaged.load(Relaxed)
    }

    /// redb commits once more when it is dropped. That is of no use, and could meet a full disk.
    pub(super) fn end_writes(&self) {
        self.has_ended.store(true, Relaxed);
    }

    fn write_run(&self, run: &[(u64, Arc<[u8]>)], disk: &mut dyn Disk) -> Result<(), DiskError> {
        let [pages, seals] = &self.paths;
        let first = run[0].0;
        if first == 0 {
            return disk.write(pages, 0, &run[0].1);
        }
        let mut bytes = Vec::with_capacity(run.iter().map(|(_, page)| page.len()).sum());
        let mut their_seals = Vec::new();
        for (offset, page) in run {
            let start = bytes.len();
            bytes.extend_from_slice(page);
            // A page of several units leaves the places of their seals unused.
            their_seals.resize(seal_offset(offset - first) as usize, 0);
            their_seals.extend(self.sealer.seal(*offset, &mut bytes[start..]));
        }
        disk.write(pages, first, &bytes)?;
        disk.write(seals, seal_offset(first), &their_seals)
    }

    fn perform(&self, call: &Call, disk: &mut dyn Disk) -> Result<(), DiskError> {
        let [pages, _] = &self.paths;
        match call {
            Call::Write(run) => self.write_run(run, disk),
            Call::SetLength(length) => disk.truncate(pages, *length),
            Call::SyncPages => disk.sync(pages),
            Call::Sync => {
                disk.sync_all(&self.paths)?;
                if self.has_names.swap(true, Relaxed) { Ok(()) } else { disk.sync_dir(DIR) }
            }
        }
    }

    /// Makes the calls that wait, as far as the disk takes them. After a failed sync nothing is known about the file.
    fn drain(&self, refused: &mut Refused) -> io::Result<()> {
        while let Some(call) = refused.calls.front() {
            if self.has_ended.load(Relaxed) {
                return Err(io::Error::other("the file accepts no more writes"));
            }
            match with_disk(&self.disk, |disk| self.perform(call, disk))? {
                Ok(()) => refused.calls.pop_front(),
                Err(error) if matches!(call, Call::Sync | Call::SyncPages) => {
                    self.end_writes();
                    return Err(io::Error::other(error));
                }
                Err(_) => {
                    self.has_refused.store(true, SeqCst);
                    return Ok(());
                }
            };
        }
        refused.pages.clear();
        self.has_refused.store(false, SeqCst);
        Ok(())
    }

    /// Tries again what the disk has refused. Returns whether a commit can begin, which after a failed sync reports it.
    pub(super) fn retry(&self) -> bool {
        let mut refused = self.refused.lock();
        self.drain(&mut refused).is_err() || refused.calls.is_empty()
    }

    /// Writes the gathered pages. Only the thread that has redb's write transaction may call it.
    pub(super) fn flush(&self) -> io::Result<()> {
        self.flushes().collect()
    }

    /// As [`Self::flush`], with one step for each run.
    pub(super) fn flushes(&self) -> impl Iterator<Item = io::Result<()>> {
        std::iter::from_fn(|| {
            let writing = self.writing.lock();
            let run = self.gathered.lock().first_run()?;
            let result = self.flush_run(&run, &writing);
            // A waiting read must get its turn before the next run.
            MutexGuard::unlock_fair(writing);
            self.pace.step();
            Some(result)
        })
    }

    fn flush_run(&self, run: &Run, _writing: &MutexGuard<'_, ()>) -> io::Result<()> {
        if self.refused.lock().unsynced >= MOST_UNSYNCED {
            self.call(Call::SyncPages)?;
        }
        self.call(Call::Write(run.clone()))?;
        // Reads have found them in memory until now.
        self.gathered.lock().remove(run);
        Ok(())
    }

    /// The last page that redb has written at this offset, if the disk may lack it.
    fn unwritten(&self, offset: u64) -> Option<Arc<[u8]>> {
        let gathered = self.gathered.lock().get(offset);
        if gathered.is_some() || !self.has_refused.load(SeqCst) {
            return gathered;
        }
        self.refused.lock().pages.get(&offset).cloned()
    }

    fn call(&self, call: Call) -> io::Result<()> {
        if self.has_ended.load(Relaxed) {
            return Err(io::Error::other("the file accepts no more writes"));
        }
        let mut refused = self.refused.lock();
        match &call {
            Call::Write(run) => {
                refused.pages.extend(run.iter().cloned());
                refused.unsynced += run.iter().map(|(_, page)| page.len()).sum::<usize>();
            }
            Call::SetLength(length) => refused.length = *length,
            Call::Sync | Call::SyncPages => refused.unsynced = 0,
        }
        refused.calls.push_back(call);
        if refused.calls.len() == 1 { self.drain(&mut refused) } else { Ok(()) }
    }
}

/// What redb owns of the pages.
#[derive(Debug)]
pub(super) struct Backend(pub(super) Arc<Pages>);

impl redb::StorageBackend for Backend {
    fn len(&self) -> Result<u64, BackendError> {
        Ok(self.0.len())
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
        let Pages { reader, paths: [pages, seals], is_damaged, .. } = &*self.0;
        if let Some(page) = self.0.unwritten(offset).as_ref().and_then(|it| it.get(..out.len())) {
            out.copy_from_slice(page);
            return Ok(());
        }
        let read = reader.read().as_deref().ok_or_else(closed).and_then(|disk| {
            Ok((disk.read(pages, offset, out.len())?, disk.read(seals, seal_offset(offset), SEAL)?))
        });
        let (page, seal) = read.map_err(io::Error::other)?;
        let page = if offset == 0 { Some(page) } else { self.0.sealer.open(offset, &page, &seal) };
        let Some(page) = page.filter(|page| page.len() == out.len()) else {
            is_damaged.store(true, Relaxed);
            return Err(io::Error::other(format!("the page at byte {offset} is damaged")).into());
        };
        out.copy_from_slice(&page);
        Ok(())
    }

    fn set_len(&self, length: u64) -> Result<(), BackendError> {
        let grows = length > self.len()?;
        self.0.flush()?;
        self.0.call(Call::SetLength(length))?;
        // redb syncs a new length only together with the header and the pages that need it. A power loss could keep
        // these and lose the length, and redb cannot open such a file.
        if grows {
            self.0.call(Call::SyncPages)?;
        }
        Ok(())
    }

    fn sync_data(&self) -> Result<(), BackendError> {
        self.0.flush()?;
        Ok(self.0.call(Call::Sync)?)
    }

    /// redb calls it on the threads of readers too, and under a lock that reads need. So it never rests, does not count as
    /// a second writer, and waits for the disk only if other pages are in the way.
    fn write(&self, offset: u64, page: &[u8]) -> Result<(), BackendError> {
        let Pages { writing, gathered, room, .. } = &*self.0;
        let page = Arc::from(page);
        while !gathered.lock().try_insert(offset, &page, *room) {
            let writing = writing.lock();
            // Another thread may have flushed the run while this one waited.
            let run = gathered.lock().in_the_way(offset, page.len(), *room);
            if let Some(run) = run {
                self.0.flush_run(&run, &writing)?;
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests;
