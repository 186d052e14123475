//! A real disk that counts the pages which a system would write, and syncs nothing.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use quorate_storage::disk::{Disk, RealDisk, Result};

const PAGE: u64 = 4096;

pub(super) struct PageCounter {
    disk: RealDisk,
    /// For each file: how many pages have become dirty, and those that are dirty since its last sync.
    files: BTreeMap<String, (u64, BTreeSet<u64>)>,
    /// How many files it was asked to sync.
    pub syncs: u64,
}

impl PageCounter {
    pub fn new(root: &Path) -> Self {
        Self { disk: RealDisk::open(root).expect("a directory"), files: BTreeMap::new(), syncs: 0 }
    }

    /// The bytes written to files whose names begin with `prefix`, in whole pages.
    pub fn written(&self, prefix: &str) -> u64 {
        let files = self.files.iter().filter(|(name, _)| name.starts_with(prefix));
        files.map(|(_, (pages, _))| pages * PAGE).sum()
    }
}

impl Disk for PageCounter {
    fn write(&mut self, path: &str, offset: u64, bytes: &[u8]) -> Result<()> {
        let (count, dirty) = self.files.entry(path.to_owned()).or_default();
        let pages = offset / PAGE..(offset + bytes.len() as u64).div_ceil(PAGE);
        *count += pages.filter(|page| dirty.insert(*page)).count() as u64;
        self.disk.write(path, offset, bytes)
    }

    fn sync(&mut self, path: &str) -> Result<()> {
        self.syncs += 1;
        self.files.get_mut(path).into_iter().for_each(|(_, dirty)| dirty.clear());
        Ok(())
    }

    fn sync_dir(&mut self, _: &str) -> Result<()> {
        Ok(())
    }

    fn read(&self, path: &str, offset: u64, len: usize) -> Result<Vec<u8>> {
        self.disk.read(path, offset, len)
    }

    fn len(&self, path: &str) -> Result<u64> {
        self.disk.len(path)
    }

    fn truncate(&mut self, path: &str, len: u64) -> Result<()> {
        self.disk.truncate(path, len)
    }

    fn list(&self, dir: &str) -> Result<Vec<String>> {
        self.disk.list(dir)
    }

    fn rename(&mut self, from: &str, to: &str) -> Result<()> {
        self.disk.rename(from, to)
    }

    fn remove(&mut self, path: &str) -> Result<()> {
        self.disk.remove(path)
    }

    fn create_dir_all(&mut self, dir: &str) -> Result<()> {
        self.disk.create_dir_all(dir)
    }

    fn exists(&self, path: &str) -> Result<bool> {
        self.disk.exists(path)
    }
}
