//! Sorts the pages that redb writes in the order of a hash table, so that neighbours share a call of the disk.

use std::collections::BTreeMap;
use std::sync::Arc;

/// A run takes no further page at this many bytes. Linux caches a file in units as large as the writes that made them,
/// which makes later writes of single pages dearer.
pub(super) const RUN: usize = 64 << 10;

/// Pages that follow each other in the file, each with its offset. It has at least one.
pub(super) type Run = Vec<(u64, Arc<[u8]>)>;

/// Pages that have not gone to the disk yet. They do not overlap.
#[derive(Default)]
pub(super) struct Gathered {
    pages: BTreeMap<u64, Arc<[u8]>>,
    bytes: usize,
}

impl Gathered {
    pub(super) fn get(&self, offset: u64) -> Option<Arc<[u8]>> {
        self.pages.get(&offset).cloned()
    }

    /// The run that has to go to the disk before this page is added, because the page overlaps it or because the pages
    /// would exceed `room` bytes.
    pub(super) fn in_the_way(&self, offset: u64, length: usize, room: usize) -> Option<Run> {
        match self.pages.range(..offset + length as u64).next_back() {
            Some((start, page)) if start + page.len() as u64 > offset => Some(self.run_at(*start)),
            _ if self.bytes + length > room => self.first_run(),
            _ => None,
        }
    }

    /// Adds the page, unless a run is [in the way](Self::in_the_way). Returns whether it was added.
    pub(super) fn try_insert(&mut self, offset: u64, page: &Arc<[u8]>, room: usize) -> bool {
        if self.in_the_way(offset, page.len(), room).is_some() {
            return false;
        }
        self.bytes += page.len();
        self.pages.insert(offset, Arc::clone(page));
        true
    }

    /// The run with the lowest offset.
    pub(super) fn first_run(&self) -> Option<Run> {
        self.pages.keys().next().map(|first| self.run_at(*first))
    }

    /// The run that begins with this page. The file's header, which has no seal, is a run of its own.
    fn run_at(&self, first: u64) -> Run {
        let mut run = Run::new();
        let mut end = first;
        while let Some(page) = self.pages.get(&end) {
            run.push((end, Arc::clone(page)));
            end += page.len() as u64;
            if first == 0 || end - first >= RUN as u64 {
                break;
            }
        }
        run
    }

    pub(super) fn remove(&mut self, run: &Run) {
        for (offset, _) in run {
            self.bytes -= self.pages.remove(offset).map_or(0, |page| page.len());
        }
    }
}
