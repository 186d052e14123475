//! Writes the records of an export, and passes over those that the caller has from an earlier request.

use std::io::{self, Write};

use quorate_client::export::{Place, Record};

/// The body of one answer.
pub struct Output<'a> {
    out: &'a mut dyn Write,
    /// What is left to pass over.
    skipped: Place,
}

impl<'a> Output<'a> {
    pub fn new(out: &'a mut dyn Write, from: Place) -> Self {
        Self { out, skipped: from }
    }

    /// Writes a record that is no piece. `make` runs only if the caller lacks that record.
    pub fn record(&mut self, make: impl FnOnce() -> Record) -> io::Result<()> {
        if self.skipped.records > 0 {
            self.skipped.records -= 1;
            return Ok(());
        }
        self.skipped.pieces = 0;
        make().write(self.out)
    }

    /// The first piece that the caller lacks of the next file; `None` if it has the whole file.
    pub fn first_piece(&self) -> Option<u32> {
        (self.skipped.records == 0).then_some(self.skipped.pieces)
    }

    pub fn piece(&mut self, bytes: &[u8]) -> io::Result<()> {
        Record::Piece(bytes.len()).write(self.out)?;
        self.out.write_all(bytes)
    }
}
