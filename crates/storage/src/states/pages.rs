//! redb's storage on a [`Disk`], with two things that redb lacks.
//!
//! * redb does not check the pages that it reads. So a second file has the CRC-32 of each page.
//! * After a failed write redb refuses all reads. So what a full disk refuses waits here, in its order.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::{Relaxed, SeqCst};
use std::{fmt, io};

use parking_lot::Mutex;

use super::{DIR, SharedDisk};
use crate::disk::{Disk, DiskError};

/// redb's unit. The first page is its header, which has checksums of its own.
const PAGE: u64 = 4096;

pub(super) fn sums_of(path: &str) -> String {
    format!("{path}.sums")
}

/// The offset counts, so that a page in the wrong place is noticed.
fn sum(offset: u64, page: &[u8]) -> [u8; 4] {
    let mut sum = crc32fast::Hasher::new();
    sum.update(&offset.to_le_bytes());
    sum.update(page);
    sum.finalize().to_le_bytes()
}

enum Call {
    Write(u64, Arc<[u8]>),
    SetLength(u64),
    Sync,
}

/// The file as redb knows it, where that differs from the disk.
#[derive(Default)]
struct Refused {
    calls: VecDeque<Call>,
    /// The last write at each offset.
    pages: BTreeMap<u64, Arc<[u8]>>,
    length: u64,
}

pub(super) struct Pages {
    disk: SharedDisk,
    reader: SharedDisk,
    /// The pages, and their sums.
    paths: [String; 2],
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
    let mut disk = disk.lock();
    Ok(call(disk.as_deref_mut().ok_or_else(|| io::Error::other("the group is closed"))?))
}

impl Pages {
    /// Creates the files if they are not there.
    pub(super) fn open([disk, reader]: [SharedDisk; 2], path: String) -> io::Result<Self> {
        let paths = [path.clone(), sums_of(&path)];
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
        Ok(Self { disk, reader, paths, refused, has_refused, has_names, is_damaged, has_ended })
    }

    pub(super) fn is_empty(&self) -> bool {
        self.refused.lock().length == 0
    }

    /// Whether a page had another sum.
    pub(super) fn is_damaged(&self) -> bool {
        self.is_damaged.load(Relaxed)
    }

    /// redb commits once more when it is dropped. That is of no use, and could meet a full disk.
    pub(super) fn end_writes(&self) {
        self.has_ended.store(true, Relaxed);
    }

    fn perform(&self, call: &Call, disk: &mut dyn Disk) -> Result<(), DiskError> {
        let [pages, sums] = &self.paths;
        match call {
            Call::Write(offset, page) => {
                disk.write(pages, *offset, page)?;
                disk.write(sums, offset / PAGE * 4, &sum(*offset, page))
            }
            Call::SetLength(length) => disk.truncate(pages, *length),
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
                return Err(io::Error::other("the file takes no more writes"));
            }
            match with_disk(&self.disk, |disk| self.perform(call, disk))? {
                Ok(()) => refused.calls.pop_front(),
                Err(error) if matches!(call, Call::Sync) => {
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

    fn call(&self, call: Call) -> io::Result<()> {
        if self.has_ended.load(Relaxed) {
            return Err(io::Error::other("the file takes no more writes"));
        }
        let mut refused = self.refused.lock();
        match &call {
            Call::Write(offset, page) => drop(refused.pages.insert(*offset, Arc::clone(page))),
            Call::SetLength(length) => refused.length = *length,
            Call::Sync => {}
        }
        refused.calls.push_back(call);
        if refused.calls.len() == 1 { self.drain(&mut refused) } else { Ok(()) }
    }
}

/// What redb owns of the pages.
#[derive(Debug)]
pub(super) struct Backend(pub(super) Arc<Pages>);

impl redb::StorageBackend for Backend {
    fn len(&self) -> io::Result<u64> {
        Ok(self.0.refused.lock().length)
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> io::Result<()> {
        let Pages { reader, paths: [pages, sums], refused, has_refused, is_damaged, .. } = &*self.0;
        if has_refused.load(SeqCst)
            && let Some(page) = refused.lock().pages.get(&offset).and_then(|it| it.get(..out.len()))
        {
            out.copy_from_slice(page);
            return Ok(());
        }
        let read = with_disk(reader, |disk| {
            Ok((disk.read(pages, offset, out.len())?, disk.read(sums, offset / PAGE * 4, 4)?))
        });
        let (page, stored) = read?.map_err(io::Error::other)?;
        if page.len() != out.len() || (offset > 0 && stored != sum(offset, &page)) {
            is_damaged.store(true, Relaxed);
            return Err(io::Error::other(format!("the page at byte {offset} is damaged")));
        }
        out.copy_from_slice(&page);
        Ok(())
    }

    fn set_len(&self, length: u64) -> io::Result<()> {
        self.0.call(Call::SetLength(length))
    }

    fn sync_data(&self) -> io::Result<()> {
        self.0.call(Call::Sync)
    }

    fn write(&self, offset: u64, page: &[u8]) -> io::Result<()> {
        self.0.call(Call::Write(offset, page.into()))
    }
}
