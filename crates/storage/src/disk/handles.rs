//! The files that the disks of this process keep open between calls.
//!
//! Opening a file takes some microseconds, so a [`RealDisk`](super::RealDisk) keeps it open for the
//! next call. The process may open a limited number of files, and a node can have hundreds of
//! groups, most of them idle. So the disks share one limit: when it is reached, the file that has been
//! unused for longest is closed, whichever disk it belongs to. Its disk opens it again when it needs
//! it. A sync through the new handle covers what was written through the old one, and Linux reports to
//! it a failed write that it has reported through no other handle.

use std::collections::BTreeMap;
use std::fs::File;
use std::ops::Deref;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, LazyLock, Mutex, MutexGuard, PoisonError, Weak};

use rustix::process::{Resource, getrlimit};

use crate::limits::{MAX_OPEN_FILES, MAX_OPEN_FILES_OF_DISK};

/// The present value of [`MAX_OPEN_FILES`]. The other files of a process are connections, mostly.
static MOST: LazyLock<usize> = LazyLock::new(|| {
    let quarter = getrlimit(Resource::Nofile).current.map_or(u64::MAX, |files| files / 4);
    usize::try_from(quarter.min(MAX_OPEN_FILES)).expect("at most 4096")
});
/// How many files are open.
static OPEN: AtomicUsize = AtomicUsize::new(0);
/// Number of files that were opened so far: the clock by which uses are compared.
static OPENED: AtomicU64 = AtomicU64::new(0);
/// The tables of all disks.
static TABLES: Mutex<Vec<Weak<Mutex<HandleTable>>>> = Mutex::new(Vec::new());

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// An open file. It counts until it is closed.
#[derive(Debug)]
pub struct OpenFile(File);

impl Deref for OpenFile {
    type Target = File;

    fn deref(&self) -> &File {
        &self.0
    }
}

impl Drop for OpenFile {
    fn drop(&mut self) {
        OPEN.fetch_sub(1, Relaxed);
    }
}

/// How a file was opened. One path can be open in each way.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Mode {
    /// For reading and writing through the cache of the operating system.
    Cached,
    /// For writes that are durable when they return.
    Through,
    /// For writes past the cache.
    Past,
}

#[derive(Debug)]
struct Handle {
    file: Arc<OpenFile>,
    /// Value of [`OPENED`] when it was last used.
    used: u64,
}

#[derive(Debug, Default)]
struct HandleTable([BTreeMap<String, Handle>; 3]);

impl HandleTable {
    fn len(&self) -> usize {
        self.0.iter().map(BTreeMap::len).sum()
    }

    /// The file that has been unused for longest, with the time of its last use.
    fn oldest(&self) -> Option<(u64, usize, &String)> {
        let handles = self.0.iter().enumerate().flat_map(|(mode, handles)| {
            handles.iter().map(move |(path, handle)| (handle, mode, path))
        });
        handles.map(|(handle, mode, path)| (handle.used, mode, path)).min()
    }

    fn close_oldest(&mut self) {
        if let Some((mode, path)) = self.oldest().map(|(_, mode, path)| (mode, path.clone())) {
            self.0[mode].remove(&path);
        }
    }
}

/// The open files of one disk.
#[derive(Debug)]
pub struct Handles(Arc<Mutex<HandleTable>>);

impl Handles {
    /// A disk without open files.
    pub fn new() -> Self {
        let table = Arc::default();
        let mut tables = lock(&TABLES);
        tables.retain(|table| table.strong_count() > 0);
        tables.push(Arc::downgrade(&table));
        Self(table)
    }

    /// The file, if it is open.
    pub fn get(&self, mode: Mode, path: &str) -> Option<Arc<OpenFile>> {
        let mut table = lock(&self.0);
        let handle = table.0[mode as usize].get_mut(path)?;
        handle.used = OPENED.load(Relaxed);
        Some(Arc::clone(&handle.file))
    }

    /// Keeps a file that was just opened, and closes another one if there are too many.
    pub fn keep(&self, mode: Mode, path: &str, file: File) -> Arc<OpenFile> {
        if OPEN.fetch_add(1, Relaxed) >= *MOST {
            make_room();
        }
        let file = Arc::new(OpenFile(file));
        let used = OPENED.fetch_add(1, Relaxed) + 1;
        let handle = Handle { file: Arc::clone(&file), used };
        let mut table = lock(&self.0);
        if table.len() >= MAX_OPEN_FILES_OF_DISK {
            table.close_oldest();
        }
        table.0[mode as usize].insert(path.to_owned(), handle);
        file
    }

    /// Closes a file.
    pub fn forget(&self, path: &str) {
        for handles in &mut lock(&self.0).0 {
            handles.remove(path);
        }
    }
}

/// Closes as many files as there are too many, those first that have been unused for longest. One thread
/// does so at a time: two would choose the same file.
fn make_room() {
    let all = lock(&TABLES);
    let tables: Vec<_> = all.iter().filter_map(Weak::upgrade).collect();
    for _ in *MOST..OPEN.load(Relaxed) {
        let oldest =
            |table: &Arc<Mutex<HandleTable>>| Some((lock(table).oldest()?.0, Arc::clone(table)));
        let oldest = tables.iter().filter_map(oldest).min_by_key(|(used, _)| *used);
        let Some((_, table)) = oldest else { return };
        lock(&table).close_oldest();
    }
}

#[cfg(test)]
mod tests {
    use super::super::{Disk as _, RealDisk, SECTOR};
    use super::*;

    /// How many files a disk has open.
    fn open(disk: &RealDisk) -> usize {
        lock(&disk.handles.0).len()
    }

    /// Other tests of this process open files, too, so this one looks at its own only.
    #[test]
    fn idle_disks_give_their_files_to_busy_ones() {
        let dir = tempfile::tempdir().expect("a directory");
        let disk = |name: &str| RealDisk::open(dir.path().join(name)).expect("a disk");
        let (mut idle, busy) = (disk("idle"), disk("busy"));
        for path in ["a", "b"] {
            idle.write(path, 0, path.as_bytes()).expect("written");
            idle.write_through(path, 0, &[7; SECTOR]).expect("written");
        }
        idle.write("a", 0, b"new").expect("written");
        assert!(open(&idle) >= 2);
        for n in 0..2 * MAX_OPEN_FILES_OF_DISK {
            let path = n.to_string();
            std::fs::write(busy.root().join(&path), &path).expect("written");
            assert_eq!(busy.read(&path, 0, 9).expect("readable"), path.as_bytes());
            assert!(open(&busy) <= MAX_OPEN_FILES_OF_DISK, "{} files are open", open(&busy));
        }
        assert_eq!(busy.read("0", 0, 9).expect("it opens again"), b"0");

        // Many groups write at the same time.
        let disks: Vec<_> =
            (0..=2 * *MOST / MAX_OPEN_FILES_OF_DISK).map(|n| disk(&n.to_string())).collect();
        std::thread::scope(|scope| {
            for disk in &disks {
                scope.spawn(move || {
                    for n in 0..MAX_OPEN_FILES_OF_DISK {
                        let path = n.to_string();
                        std::fs::write(disk.root().join(&path), &path).expect("written");
                        assert_eq!(disk.read(&path, 0, 9).expect("readable"), path.as_bytes());
                    }
                });
            }
        });
        let all: usize = disks.iter().map(open).sum();
        assert!(all <= *MOST, "{all} files are open");
        assert_eq!(open(&idle), 0);
        idle.sync("a").expect("it opens again");
        assert_eq!(idle.read("a", 0, 4).expect("readable"), b"new\x07");
    }
}
