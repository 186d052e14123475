//! The record of the erasures that the node has carried out. It is the name of an empty file, so it cannot be torn, and
//! needs no free space.

use quorate_ledger::governance::detached::CarriedOut;

use super::BlobStore;
use super::error::Result;

/// Begins the file's name. Earlier releases keep all files that begin with `slots-`.
const PREFIX: &str = "slots-erased-";

pub fn file_name(record: CarriedOut) -> String {
    format!("{PREFIX}{}-{}", record.number, record.time)
}

/// The record among the files of a store.
pub fn find(paths: &[String]) -> Option<CarriedOut> {
    let parse = |path: &String| {
        let (number, time) = path.strip_prefix(PREFIX)?.split_once('-')?;
        Some(CarriedOut { time: time.parse().ok()?, number: number.parse().ok()? })
    };
    paths.iter().find_map(parse)
}

impl BlobStore {
    /// Replaces the record durably. Only one call may run at a time.
    pub fn set_carried_out(&self, record: CarriedOut) -> Result<()> {
        let mut change = self.change(&[])?;
        let disk = &mut *change.disk;
        let earlier = *self.0.carried_out.lock();
        if earlier == Some(record) {
            return Ok(());
        }
        self.prepare(disk)?;
        let stored = match earlier {
            Some(earlier) if disk.exists(&file_name(earlier))? => Some(earlier),
            // A failed call may have created or renamed the file.
            _ => find(&disk.list("")?),
        };
        match stored {
            Some(stored) if stored == record => {}
            // A crash leaves exactly one of the two names.
            Some(stored) => disk.rename(&file_name(stored), &file_name(record))?,
            None => disk.write(&file_name(record), 0, &[])?,
        }
        disk.sync_dir("")?;
        *self.0.carried_out.lock() = Some(record);
        Ok(())
    }
}
