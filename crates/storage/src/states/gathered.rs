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

    /// Whether a page overlaps no other, and all then fit into `room` bytes.
    pub(super) fn takes(&self, offset: u64, length: usize, room: usize) -> bool {
        let before = self.pages.range(..offset + length as u64).next_back();
        self.bytes + length <= room
            && before.is_none_or(|(start, page)| start + page.len() as u64 <= offset)
    }

    pub(super) fn insert(&mut self, offset: u64, page: Arc<[u8]>) {
        self.bytes += page.len();
        self.pages.insert(offset, page);
    }

    /// The run with the lowest offset. The file's header, which has no seal, is a run of its own.
    pub(super) fn first_run(&self) -> Option<Run> {
        let first = *self.pages.keys().next()?;
        let mut run = Run::new();
        let mut end = first;
        while let Some(page) = self.pages.get(&end) {
            run.push((end, Arc::clone(page)));
            end += page.len() as u64;
            if first == 0 || end - first >= RUN as u64 {
                break;
            }
        }
        Some(run)
    }

    /// Removes so many pages with the lowest offsets.
    pub(super) fn remove_first(&mut self, pages: usize) {
        for _ in 0..pages {
            self.bytes -= self.pages.pop_first().map_or(0, |(_, page)| page.len());
        }
    }
}
