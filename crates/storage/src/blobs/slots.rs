//! The slots of a store and their marks. Each size class has two files: `slots-512` and `slots-512.named`, and so on up
//! to `slots-65536`. A mark has the same number in its file as its slot.

use std::collections::{BTreeMap, BTreeSet};

use parking_lot::Mutex;
use quorate_crypto::cipher::{GcmKey, SymmetricKey};
use quorate_ledger::governance::detached::BlobId;
use quorate_ledger::mutants::{Mutant, mutated};
use rand_chacha::ChaCha20Rng;

use super::error::{Result, or_absent};
use super::record::{Mark, Record};
use super::space::Reservation;
use super::table::{Cell, FRAMING, Table};
use crate::disk::{BLOCK, SECTOR, SharedDisk};

/// The smallest slot is one sector, and each further class has slots of twice the size.
const CLASSES: usize = 8;
/// The bytes of a mark in its file.
const MARK: usize = Mark::LENGTH + FRAMING;
/// A disk frees only whole blocks, so a hole also covers up to so many free neighbours on each side.
const NEIGHBOURS: usize = BLOCK.div_ceil(MARK);
/// The bytes of slots that a start reads at once.
const SCANNED: usize = 1 << 20;

/// Where a slot and its mark are.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Place {
    class: u8,
    cell: u32,
}

impl Place {
    const fn precedes(self, next: Self) -> bool {
        self.class == next.class && self.cell + 1 == next.cell
    }
}

fn class_for(record: usize) -> u8 {
    let class = (0..CLASSES).find(|class| record + FRAMING <= SECTOR << class);
    class.expect("the largest slot has room for any record") as u8
}

/// The bytes that the slot and the mark for a record of this length take.
pub fn space_for(record: usize) -> u64 {
    ((SECTOR << class_for(record)) + MARK) as u64
}

struct Class {
    slots: Table<Record>,
    marks: Table<Mark>,
    usage: Mutex<Usage>,
}

#[derive(Default)]
struct Usage {
    cells: u32,
    /// The cells whose slot and mark are durably empty.
    free: BTreeSet<u32>,
}

impl Class {
    fn allocate(&self) -> u32 {
        let mut usage = self.usage.lock();
        let cell = usage.free.pop_first().unwrap_or(usage.cells);
        usage.cells = usage.cells.max(cell + 1);
        cell
    }

    /// Frees sorted cells that are empty, and gives their space back to the disk.
    fn release(&self, disk: &mut dyn SharedDisk, cells: &[u32]) {
        for run in cells.chunk_by(|one, next| one + 1 == *next) {
            // The lock keeps new records out of the hole while the disk makes it.
            let mut usage = self.usage.lock();
            usage.free.extend(run);
            let is_free = |cell: &u32| usage.free.contains(cell);
            let start = run[0];
            let end = start + run.len() as u32;
            let before = (0..start).rev().take(NEIGHBOURS).take_while(is_free).count();
            let behind = (end..).take(NEIGHBOURS).take_while(is_free).count();
            let hole = start - before as u32..end + behind as u32;
            if hole.len() * self.slots.length >= BLOCK {
                self.slots.punch(disk, &hole);
                self.marks.punch(disk, &hole);
            }
        }
    }
}

pub struct Slots {
    classes: [Class; CLASSES],
    /// The places that belong to no blob, and that the disk has failed to clear.
    stale: Mutex<Vec<Place>>,
}

impl Slots {
    pub fn new(key: &SymmetricKey) -> Self {
        let key = GcmKey::new(key);
        let classes = std::array::from_fn(|class| {
            let length = SECTOR << class;
            Class {
                slots: Table::new(format!("slots-{length}"), length, key.clone(), Record::decode),
                marks: Table::new(format!("slots-{length}.named"), MARK, key.clone(), Mark::decode),
                usage: Mutex::default(),
            }
        });
        Self { classes, stale: Mutex::default() }
    }

    fn class(&self, class: u8) -> &Class {
        &self.classes[usize::from(class)]
    }

    /// Reads all files, and calls `found` for each place that is not free.
    pub fn scan(
        &self,
        disk: &dyn SharedDisk,
        mut found: impl FnMut(Place, Cell<Record>, Cell<Mark>) -> Result<()>,
    ) -> Result<()> {
        for (number, class) in (0..).zip(&self.classes) {
            let mut usage = class.usage.lock();
            usage.cells = class.slots.cells(disk)?.max(class.marks.cells(disk)?);
            let step = SCANNED / class.slots.length;
            for start in (0..usage.cells).step_by(step) {
                let cells = start..usage.cells.min(start.saturating_add(step as u32));
                let slots = class.slots.scan(disk, &cells);
                let marks = class.marks.scan(disk, &cells);
                for ((cell, slot), mark) in cells.zip(slots).zip(marks) {
                    if matches!((&slot, &mark), (Cell::Empty, Cell::Empty)) {
                        usage.free.insert(cell);
                    } else {
                        found(Place { class: number, cell }, slot, mark)?;
                    }
                }
            }
        }
        Ok(())
    }

    /// Makes durable what the scan has read, because a process that was killed leaves its writes in the system's cache.
    /// It also gives back the space of the free places.
    pub fn settle(&self, disk: &mut dyn SharedDisk) -> Result<()> {
        for class in self.classes.iter().filter(|class| class.usage.lock().cells > 0) {
            or_absent(disk.sync(&class.slots.path))?;
            or_absent(disk.sync(&class.marks.path))?;
            let free = Vec::from_iter(class.usage.lock().free.iter().copied());
            class.release(disk, &free);
        }
        Ok(())
    }

    /// The file and the offset of a slot.
    pub fn locate(&self, place: Place) -> (String, u64) {
        let slots = &self.class(place.class).slots;
        (slots.path.clone(), slots.offset(place.cell))
    }

    /// The slot and the mark for a copy of the blob at a place, each with the name of its file.
    pub fn sealed(
        &self,
        rng: &mut ChaCha20Rng,
        place: Place,
        record: Option<Vec<u8>>,
        mark: Option<Vec<u8>>,
    ) -> [(&str, Vec<u8>); 2] {
        let Class { slots, marks, .. } = self.class(place.class);
        [
            (slots.path.as_str(), slots.sealed(rng, record)),
            (marks.path.as_str(), marks.sealed(rng, mark)),
        ]
    }

    /// Reads the slot and the mark at a place.
    pub fn inspect(&self, disk: &dyn SharedDisk, place: Place) -> (Cell<Record>, Cell<Mark>) {
        let class = self.class(place.class);
        (class.slots.read(disk, place.cell), class.marks.read(disk, place.cell))
    }

    /// The record at a place, if it opens and is that of this blob.
    pub fn read(&self, disk: &dyn SharedDisk, place: Place, id: &BlobId) -> Option<Record> {
        match self.class(place.class).slots.read(disk, place.cell) {
            Cell::Sound(record) if record.blob.id() == *id => Some(record),
            _ => None,
        }
    }

    /// Stores encoded records durably in free slots, each with its mark if it has one.
    pub fn write(
        &self,
        disk: &mut dyn SharedDisk,
        reservation: &mut Reservation,
        rng: &mut ChaCha20Rng,
        contents: &[(Vec<u8>, Option<Mark>)],
    ) -> Result<Vec<Place>> {
        let mut places = Vec::new();
        let mut records = BTreeMap::new();
        let mut marks = BTreeMap::new();
        for (record, mark) in contents {
            let class = class_for(record.len());
            let place = Place { class, cell: self.class(class).allocate() };
            places.push(place);
            records.insert(place, record.as_slice());
            marks.extend(mark.clone().map(|mark| (place, mark)));
        }
        self.fill(disk, reservation, rng, &records)
            .and_then(|()| self.mark(disk, rng, &marks))
            .inspect_err(|_| self.discard(disk, &places))?;
        Ok(places)
    }

    /// Neighbouring slots share a system call, which costs more than sealing one.
    fn fill(
        &self,
        disk: &mut dyn SharedDisk,
        reservation: &mut Reservation,
        rng: &mut ChaCha20Rng,
        records: &BTreeMap<Place, &[u8]>,
    ) -> Result<()> {
        let places = Vec::from_iter(records.keys().copied());
        for of_class in places.chunk_by(|one, next| one.class == next.class) {
            let Class { slots, marks, .. } = self.class(of_class[0].class);
            for run in of_class.chunk_by(|one, next| one.precedes(*next)) {
                let mut cells = Vec::with_capacity(run.len() * slots.length);
                run.iter().for_each(|place| slots.seal(rng, records[place], &mut cells));
                reservation.write(disk, &slots.path, slots.offset(run[0].cell), &cells)?;
                // The marks take their space now, so that a full disk does not keep a blob from being named.
                let zeros = vec![0; run.len() * MARK];
                reservation.write(disk, &marks.path, marks.offset(run[0].cell), &zeros)?;
            }
            if !mutated(Mutant::BlobNotSynced) {
                slots.sync(disk)?;
            }
        }
        Ok(())
    }

    /// Writes marks durably. Their slots must be durable before.
    pub fn mark(
        &self,
        disk: &mut dyn SharedDisk,
        rng: &mut ChaCha20Rng,
        marks: &BTreeMap<Place, Mark>,
    ) -> Result<()> {
        let places = Vec::from_iter(marks.keys().copied());
        for of_class in places.chunk_by(|one, next| one.class == next.class) {
            let table = &self.class(of_class[0].class).marks;
            for run in of_class.chunk_by(|one, next| one.precedes(*next)) {
                let mut cells = Vec::with_capacity(run.len() * MARK);
                run.iter().for_each(|place| table.seal(rng, &marks[place].encode(), &mut cells));
                disk.write(&table.path, table.offset(run[0].cell), &cells)?;
            }
            table.sync(disk)?;
        }
        Ok(())
    }

    /// Clears marks durably.
    pub fn unmark(&self, disk: &mut dyn SharedDisk, places: &[Place]) -> Result<()> {
        for (class, cells) in by_class(places) {
            self.class(class).marks.clear(disk, &cells)?;
        }
        Ok(())
    }

    /// Clears slots and then their marks, durably, and frees them. After an error it has freed none.
    pub fn clear(&self, disk: &mut dyn SharedDisk, places: &[Place]) -> Result<()> {
        let classes = by_class(places);
        for (class, cells) in &classes {
            self.class(*class).slots.clear(disk, cells)?;
        }
        self.unmark(disk, places)?;
        for (class, cells) in &classes {
            self.class(*class).release(disk, cells);
        }
        Ok(())
    }

    /// Clears places that belong to no blob. If the disk fails, it leaves them to [`Self::clear_stale`].
    pub fn discard(&self, disk: &mut dyn SharedDisk, places: &[Place]) {
        if self.clear(disk, places).is_err() {
            self.postpone(places);
        }
    }

    /// Leaves places that belong to no blob to [`Self::clear_stale`].
    pub fn postpone(&self, places: &[Place]) {
        self.stale.lock().extend(places);
    }

    pub fn clear_stale(&self, disk: &mut dyn SharedDisk) -> Result<()> {
        let mut stale = self.stale.lock();
        self.clear(disk, &stale)?;
        stale.clear();
        Ok(())
    }
}

/// The sorted cells of each class, without repetitions.
fn by_class(places: &[Place]) -> BTreeMap<u8, Vec<u32>> {
    let mut classes = BTreeMap::<u8, Vec<u32>>::new();
    for place in BTreeSet::from_iter(places) {
        classes.entry(place.class).or_default().push(place.cell);
    }
    classes
}
