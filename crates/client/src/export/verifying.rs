//! Compares the folder of an export with what its records prove.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{self, BufRead as _, BufReader, Read};
use std::path::Path;

use quorate_ledger::governance::detached::{PIECE, PieceHashes};
use quorate_ledger::proofs::Trust;

use super::check::{Checked, Folder, check};
use super::error::{ExportError, OUT_OF_ORDER, Result, at};
use super::names::{FILES, PROOFS, UNFINISHED, UNPROVED};
use super::record::{Outcome, Record, Records};
use super::tree;

/// Whether a directory looks like an export, or like what is left of one.
#[must_use]
pub fn is_export(dir: &Path) -> bool {
    [PROOFS, UNFINISHED, UNPROVED, FILES, "values"].iter().any(|name| dir.join(name).exists())
}

/// Checks that a folder has exactly the files and bytes that its records prove. The caller decides whether it accepts
/// [gaps](super::Summary::has_gaps).
pub fn verify(dir: &Path, trust: &Trust) -> Result<Checked> {
    let mut found = 0_u64;
    tree::walk(dir, &mut |path, is_file| {
        found += u64::from(is_file);
        match path {
            UNFINISHED => Err(ExportError::Cut),
            UNPROVED => Err(ExportError::Unproved),
            _ => Ok(()),
        }
    })?;
    let mut expected = 0;
    let checked = compare(dir, trust, &mut |_| expected += 1)?;
    if found != expected {
        // Only naming the added file takes memory for all paths.
        let mut paths = BTreeSet::new();
        compare(dir, trust, &mut |path| paths.extend([path.to_owned()]))?;
        tree::walk(dir, &mut |path, is_file| {
            let is_added = is_file && !paths.contains(path);
            if is_added { Err(ExportError::Added(path.to_owned())) } else { Ok(()) }
        })?;
    }
    Ok(checked)
}

/// Compares the files that the records name, and calls `opened` once with each path.
fn compare(dir: &Path, trust: &Trust, opened: &mut dyn FnMut(&str)) -> Result<Checked> {
    opened(PROOFS);
    let records = Records::new(open(dir, PROOFS)?);
    let mut comparer = Comparer { dir, records, lists: BTreeMap::new(), opened };
    let checked = check(&mut comparer, trust)?;
    comparer.records.require_end()?;
    Ok(checked)
}

fn open(dir: &Path, path: &str) -> Result<BufReader<File>> {
    File::open(dir.join(path)).map(BufReader::new).map_err(|error| match error.kind() {
        io::ErrorKind::NotFound => ExportError::Removed(path.to_owned()),
        _ => ExportError::Disk { path: dir.join(path), error },
    })
}

/// The next `length` bytes; fewer only at the end of the file.
fn next_bytes(file: impl Read, length: usize) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::with_capacity(length);
    file.take(length as u64).read_to_end(&mut bytes)?;
    Ok(bytes)
}

struct List {
    file: BufReader<File>,
    /// The number of the next line, from 1.
    line: u64,
}

struct Comparer<'a> {
    dir: &'a Path,
    records: Records<BufReader<File>>,
    lists: BTreeMap<String, List>,
    opened: &'a mut dyn FnMut(&str),
}

impl Folder for Comparer<'_> {
    fn record(&mut self) -> Result<Record> {
        self.records.read()
    }

    fn line(&mut self, path: &str, line: &[u8]) -> Result<()> {
        if !self.lists.contains_key(path) {
            (self.opened)(path);
            self.lists.insert(path.to_owned(), List { file: open(self.dir, path)?, line: 1 });
        }
        let list = self.lists.get_mut(path).expect("the list is open");
        if next_bytes(&mut list.file, line.len()).map_err(at(Path::new(path)))? != line {
            return Err(ExportError::ChangedLine { path: path.to_owned(), line: list.line });
        }
        list.line += 1;
        Ok(())
    }

    fn end_lists(&mut self) -> Result<()> {
        for (path, List { mut file, line }) in std::mem::take(&mut self.lists) {
            if !file.fill_buf().map_err(at(self.dir))?.is_empty() {
                return Err(ExportError::ChangedLine { path, line });
            }
        }
        Ok(())
    }

    fn file(&mut self, path: &str, size: u64) -> Result<(Outcome, PieceHashes)> {
        let Record::File(outcome) = self.record()? else { return Err(OUT_OF_ORDER) };
        let mut hashes = PieceHashes::default();
        if matches!(outcome, Outcome::Saved { .. }) {
            (self.opened)(path);
            // One more byte shows a file that is too long.
            let mut file = open(self.dir, path)?.take(size.saturating_add(1));
            loop {
                let piece = next_bytes(&mut file, PIECE).map_err(at(Path::new(path)))?;
                hashes.add(&piece);
                if piece.len() < PIECE {
                    break;
                }
            }
        }
        Ok((outcome, hashes))
    }
}
