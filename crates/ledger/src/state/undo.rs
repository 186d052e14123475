//! Takes back the latest writes of a logged [`StateView`].

use smallvec::SmallVec;

use super::{StateView, Value};

/// What a view needs to return to an earlier moment.
#[derive(Clone, Debug)]
pub(super) struct Undo {
    /// How many authors the log had.
    authors: usize,
    /// For each write since then, what the view's set had for its key.
    pub(super) replaced: SmallVec<Option<Option<Value>>, 1>,
}

impl StateView<'_> {
    /// Sets the moment to which [`Self::undo`] returns.
    pub fn begin(&mut self) {
        let authors = self.log.as_ref().map(|log| log.authors.len());
        self.undo = authors.map(|authors| Undo { authors, replaced: SmallVec::new() });
    }

    /// Takes back all writes since [`Self::begin`], with their authors and bills.
    ///
    /// # Panics
    /// If the view is not logged, or has no such moment.
    pub fn undo(&mut self) {
        let (undo, log) = self.undo.take().zip(self.log.as_mut()).expect("the view has begun");
        for before in undo.replaced.into_iter().rev() {
            let (map, key, _) = log.writes.pop().expect("each write is logged");
            let rows = self.writes.maps.get_mut(&map).expect("the set has each logged write");
            if let Some(before) = before {
                rows.insert(key, before);
                continue;
            }
            rows.remove(&key);
            self.writes.writes -= 1;
            if rows.is_empty() {
                self.writes.maps.remove(&map);
            }
        }
        log.authors.truncate(undo.authors);
        log.billed.truncate(log.billed.partition_point(|range| range.end <= log.writes.len()));
    }
}
