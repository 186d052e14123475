//! What the blob store and its checker need of the simulated disk.

use std::collections::BTreeMap;

use quorate_storage::disk::{Disk as _, Result, SharedDisk};
use rand::RngExt as _;

use super::{DiskState, FaultyDisk, File};

/// The contents of the files of a directory, by their names.
pub type Files = BTreeMap<String, Vec<u8>>;

/// A fault that waits for a call in one directory. The ledger makes far more calls than the blob store.
#[derive(Debug)]
pub(super) struct Trap {
    directory: String,
    /// How many calls in that directory it still lets pass.
    skipped: u32,
}

impl Trap {
    /// Counts a call, and returns whether the fault strikes it.
    pub(super) fn strikes(&mut self, path: &str) -> bool {
        if !path.starts_with(&self.directory) {
            return false;
        }
        let is_due = self.skipped == 0;
        self.skipped = self.skipped.saturating_sub(1);
        is_due
    }
}

impl DiskState {
    /// Changes the result of a read, if that is the wrong one.
    pub(super) fn misread(&mut self, path: &str, bytes: &mut [u8]) {
        if bytes.is_empty() || self.wrong_read.take_if(|trap| trap.strikes(path)).is_none() {
            return;
        }
        self.count("wrong_read");
        if self.rng.random_bool(0.5) {
            bytes.fill(0);
        } else {
            bytes[self.rng.random_range(0..bytes.len())] ^= 1;
        }
    }
}

impl FaultyDisk {
    /// Lets one read in this directory return zeros or a flipped bit, after `skipped` others.
    pub fn misread_once(&self, skipped: u32) {
        self.state().wrong_read = Some(Trap { directory: self.dir_at(""), skipped });
    }

    /// Schedules a power loss after `skipped` more writes and syncs in this directory.
    pub fn light_fuse_here(&self, skipped: u32) {
        self.state().power_loss = Some(Trap { directory: self.dir_at(""), skipped });
    }

    /// Makes the disk report so many free bytes from now on, less those that it takes. No write fails because of that.
    pub fn set_free(&self, bytes: u64) {
        let mut state = self.state();
        state.size = state.used.saturating_add(bytes);
    }

    /// The files of this directory as a process reads them.
    #[must_use]
    pub fn files(&self) -> Files {
        let state = self.state();
        self.contents(&state.names, |id| state.files[&id].visible.clone())
    }

    /// The files of this directory after a crash that loses all unsynced changes.
    #[must_use]
    pub fn durable_files(&self) -> Files {
        let state = self.state();
        self.contents(&state.durable_names, |id| state.files[&id].durable.clone())
    }

    fn contents(&self, names: &BTreeMap<String, u64>, content: impl Fn(u64) -> Vec<u8>) -> Files {
        let own = names.iter().filter_map(|(path, id)| Some((path.strip_prefix(&self.root)?, *id)));
        own.map(|(name, id)| (name.to_owned(), content(id))).collect()
    }

    /// Puts durable files into this directory, which must be empty.
    pub fn install(&self, files: Files) {
        let mut state = self.state();
        for (name, durable) in files {
            state.next += 1;
            let id = state.next;
            state.used += durable.len() as u64;
            state.files.insert(id, File { visible: durable.clone(), durable, pending: Vec::new() });
            state.names.insert(self.at(&name), id);
            state.durable_names.insert(self.at(&name), id);
        }
    }
}

impl SharedDisk for FaultyDisk {
    fn share(&self) -> Box<dyn SharedDisk> {
        Box::new(self.clone())
    }

    fn free(&self) -> Result<u64> {
        let state = self.state();
        let size = if state.faults.capacity > 0 { state.faults.capacity } else { state.size };
        Ok(size.saturating_sub(state.used))
    }

    /// A simulated file takes the space of its whole length, so a hole frees none.
    fn punch(&mut self, path: &str, offset: u64, len: u64) -> Result<()> {
        match len.min(self.len(path)?.saturating_sub(offset)) {
            0 => Ok(()),
            length => self.write(path, offset, &vec![0; length as usize]),
        }
    }
}
