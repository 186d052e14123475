//! An external merge sort of byte strings, whose memory does not grow with their number.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::fs::File;
use std::io::{self, BufRead as _, BufReader, BufWriter, Read as _, Seek as _, Write as _};
use std::ops::Range;

use crate::limits::{MAX_MERGED_RUNS, MAX_SORTED_BYTES};

/// Collects records, and writes them to sorted runs on disk. The files have no names, so no exit leaves one behind.
pub struct Sorter {
    bytes: Vec<u8>,
    records: Vec<Range<usize>>,
    /// Each run with the number of merges that its records have been through. These numbers never rise.
    runs: Vec<(u32, File)>,
    max_bytes: usize,
}

impl Default for Sorter {
    fn default() -> Self {
        Self::with_memory(MAX_SORTED_BYTES)
    }
}

impl Sorter {
    const fn with_memory(max_bytes: usize) -> Self {
        Self { bytes: Vec::new(), records: Vec::new(), runs: Vec::new(), max_bytes }
    }

    /// Adds the record that these parts make.
    pub fn push(&mut self, parts: &[&[u8]]) -> io::Result<()> {
        let start = self.bytes.len();
        parts.iter().for_each(|part| self.bytes.extend_from_slice(part));
        self.records.push(start..self.bytes.len());
        if self.bytes.len() + size_of_val(&*self.records) >= self.max_bytes {
            self.spill()?;
        }
        Ok(())
    }

    /// All records in ascending order.
    pub fn finish(mut self) -> io::Result<Sorted> {
        self.spill()?;
        Sorted::of(self.runs)
    }

    fn spill(&mut self) -> io::Result<()> {
        let bytes = &self.bytes;
        self.records.sort_unstable_by(|a, b| bytes[a.clone()].cmp(&bytes[b.clone()]));
        self.runs.push((0, write_run(self.records.drain(..).map(|at| Ok(&bytes[at])))?));
        self.bytes.clear();
        while let Some(first) = self.runs.len().checked_sub(MAX_MERGED_RUNS)
            && self.runs[first].0 == self.runs[self.runs.len() - 1].0
        {
            let level = self.runs[first].0 + 1;
            let merged = write_run(Sorted::of(self.runs.split_off(first))?)?;
            self.runs.push((level, merged));
        }
        Ok(())
    }
}

fn write_run(records: impl Iterator<Item = io::Result<impl AsRef<[u8]>>>) -> io::Result<File> {
    let mut out = BufWriter::with_capacity(1 << 16, tempfile::tempfile()?);
    for record in records {
        let record = record?;
        let length = u32::try_from(record.as_ref().len()).map_err(io::Error::other)?;
        out.write_all(&length.to_be_bytes())?;
        out.write_all(record.as_ref())?;
    }
    let mut file = out.into_inner()?;
    file.rewind()?;
    Ok(file)
}

/// The merge of sorted runs.
pub struct Sorted {
    runs: Vec<BufReader<File>>,
    /// The next record of each run that has one, with the run's index.
    heads: BinaryHeap<Reverse<(Vec<u8>, usize)>>,
}

impl Sorted {
    fn of(runs: Vec<(u32, File)>) -> io::Result<Self> {
        let runs = Vec::from_iter(runs.into_iter().map(|(_, file)| BufReader::new(file)));
        let mut sorted = Self { runs, heads: BinaryHeap::new() };
        (0..sorted.runs.len()).try_for_each(|run| sorted.advance(run))?;
        Ok(sorted)
    }

    fn advance(&mut self, run: usize) -> io::Result<()> {
        let file = &mut self.runs[run];
        if !file.fill_buf()?.is_empty() {
            let mut length = [0; 4];
            file.read_exact(&mut length)?;
            let mut record = vec![0; u32::from_be_bytes(length) as usize];
            file.read_exact(&mut record)?;
            self.heads.push(Reverse((record, run)));
        }
        Ok(())
    }
}

impl Iterator for Sorted {
    type Item = io::Result<Vec<u8>>;

    fn next(&mut self) -> Option<Self::Item> {
        let Reverse((record, run)) = self.heads.pop()?;
        Some(self.advance(run).map(|()| record))
    }
}

#[cfg(test)]
mod tests {
    use rand::rngs::StdRng;
    use rand::{RngExt as _, SeedableRng as _};

    use super::*;

    #[test]
    fn records_come_out_sorted_after_merges_of_merges_with_few_open_files() {
        let (mut random, mut sorter) = (StdRng::seed_from_u64(1), Sorter::with_memory(40));
        let record = |_| Vec::from_iter((0..random.random_range(0..9)).map(|_| random.random()));
        let mut records: Vec<Vec<u8>> = (0..4 * MAX_MERGED_RUNS.pow(2)).map(record).collect();
        for record in &records {
            sorter.push(&[record]).unwrap();
            assert!(sorter.bytes.len() < 40 && sorter.runs.len() < 3 * MAX_MERGED_RUNS);
        }
        assert_eq!(sorter.runs[0].0, 2);
        records.sort();
        assert_eq!(sorter.finish().unwrap().collect::<io::Result<Vec<_>>>().unwrap(), records);
    }
}
