//! The node's account of the disk space for blobs.
//!
//! The disk knows what is written, and the account knows what is promised. A byte leaves the account when it is
//! written, so no byte counts twice.

use std::sync::Arc;

use parking_lot::Mutex;

use super::error::{BlobStoreError, Result};
use crate::disk::SharedDisk;

/// The account that the stores of all groups of a node share. Clones share it.
#[derive(Clone, Debug)]
pub struct Space {
    ledger_room: u64,
    reserved: Arc<Mutex<u64>>,
}

impl Space {
    /// An account that leaves `ledger_room` bytes of the disk free.
    #[must_use]
    pub fn new(ledger_room: u64) -> Self {
        Self { ledger_room, reserved: Arc::default() }
    }

    /// The bytes that uploads and transfers have reserved and not yet written.
    #[must_use]
    pub fn reserved(&self) -> u64 {
        *self.reserved.lock()
    }

    pub(super) fn reserve(&self, disk: &dyn SharedDisk, bytes: u64) -> Result<Reservation> {
        let mut reservation = Reservation { space: self.clone(), bytes: 0 };
        reservation.grow_to(disk, bytes)?;
        Ok(reservation)
    }

    fn require(&self, disk: &dyn SharedDisk, bytes: u64) -> Result<()> {
        let has_room = disk.free()?.saturating_sub(self.ledger_room) >= bytes;
        if has_room { Ok(()) } else { Err(BlobStoreError::NoSpace) }
    }
}

/// The right to write so many bytes. Dropping it gives back the rest.
pub struct Reservation {
    space: Space,
    bytes: u64,
}

impl Reservation {
    /// Reserves more, unless so many bytes are left.
    pub fn grow_to(&mut self, disk: &dyn SharedDisk, bytes: u64) -> Result<()> {
        if bytes > self.bytes {
            // Under the lock no write leaves the account between the two readings.
            let mut reserved = self.space.reserved.lock();
            let total = reserved.saturating_add(bytes - self.bytes);
            self.space.require(disk, total)?;
            *reserved = total;
            self.bytes = bytes;
        }
        Ok(())
    }

    /// Writes bytes that may take new space.
    pub fn write(
        &mut self,
        disk: &mut dyn SharedDisk,
        path: &str,
        offset: u64,
        bytes: &[u8],
    ) -> Result<()> {
        let length = bytes.len() as u64;
        self.grow_to(disk, length)?;
        // The ledgers reserve nothing, and may have grown since.
        self.space.require(disk, length)?;
        disk.write(path, offset, bytes)?;
        self.shrink_to(self.bytes - length);
        Ok(())
    }

    /// Gives back all but so many bytes.
    pub fn shrink_to(&mut self, bytes: u64) {
        let surplus = self.bytes.saturating_sub(bytes);
        *self.space.reserved.lock() -= surplus;
        self.bytes -= surplus;
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.shrink_to(0);
    }
}
