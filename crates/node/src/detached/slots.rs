//! Encrypted records in files whose slots have one size each: `slots-512` to `slots-65536`.
//!
//! A database copies its pages, and so keeps what was deleted. A slot never moves, so zeros in its place leave nothing
//! of its record in any file. Damage to one slot harms no other.
//!
//! ```text
//! slot = zeros | nonce(12) AES-256-GCM(length(4) record zeros) tag(16)
//! ```

use std::collections::BTreeSet;
use std::fs::{File, OpenOptions};
use std::io::{self, BufReader, ErrorKind, Read as _};
use std::os::unix::fs::{FileExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::Mutex;
use quorate_crypto::cipher::{GcmKey, NONCE, OVERHEAD, SymmetricKey};

use crate::data_dir::make_private;

/// The bytes of the smallest slot: one sector, which a disk writes whole.
const SMALLEST: usize = 512;
/// Each further file has slots of twice the size.
const FILES: u8 = 8;

/// Where a record is.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Place {
    file: u8,
    index: u32,
}

impl Place {
    const fn length(self) -> usize {
        SMALLEST << self.file
    }

    const fn offset(self) -> u64 {
        self.index as u64 * self.length() as u64
    }
}

#[derive(Default)]
struct SlotFile {
    /// `None` until it has a record.
    file: Option<Arc<File>>,
    slots: u32,
    free: Vec<u32>,
}

/// The slot files of one directory.
pub struct Slots {
    dir: PathBuf,
    key: GcmKey,
    files: [Mutex<SlotFile>; FILES as usize],
}

/// Opens a file for reading and writing. With `create` it makes one that is missing, and its directory, durably.
pub fn open_file(path: &Path, create: bool) -> io::Result<File> {
    let mut options = OpenOptions::new();
    match options.read(true).write(true).open(path) {
        Err(error) if create && error.kind() == ErrorKind::NotFound => {}
        opened => return opened,
    }
    let dir = path.parent().expect("a file is in a directory");
    // The group's directory, that of all groups, and the data directory.
    let changed = if dir.is_dir() { 1 } else { make_private(dir).map(|()| 3)? };
    let file = options.create(true).mode(0o600).open(path)?;
    dir.ancestors().take(changed).try_for_each(|dir| File::open(dir)?.sync_all())?;
    Ok(file)
}

impl Slots {
    /// Reads all records. `found` returns `false` for one that must go. Damaged slots go, too.
    pub fn open(
        dir: &Path,
        key: SymmetricKey,
        mut found: impl FnMut(Place, &[u8]) -> bool,
    ) -> io::Result<Self> {
        let (slots, mut unwanted) = (
            Self { dir: dir.to_owned(), key: GcmKey::new(&key), files: Default::default() },
            Vec::new(),
        );
        for number in 0..FILES {
            let first = Place { file: number, index: 0 };
            let file = match open_file(&slots.path(first), false) {
                Err(error) if error.kind() == ErrorKind::NotFound => continue,
                file => file?,
            };
            let mut known = slots.files[usize::from(number)].lock();
            known.slots = file.metadata()?.len().div_ceil(first.length() as u64) as u32;
            let (mut reader, mut slot) = (BufReader::with_capacity(1 << 20, &file), Vec::new());
            for index in 0..known.slots {
                slot.clear();
                reader.by_ref().take(first.length() as u64).read_to_end(&mut slot)?;
                let place = Place { index, ..first };
                if slot.iter().all(|byte| *byte == 0) {
                    known.free.push(index);
                } else if !slots.unseal(&slot).is_some_and(|record| found(place, &record)) {
                    unwanted.push(place);
                }
            }
            known.file = Some(Arc::new(file));
        }
        slots.clear(&unwanted)?;
        Ok(slots)
    }

    fn path(&self, place: Place) -> PathBuf {
        self.dir.join(format!("slots-{}", place.length()))
    }

    fn unseal(&self, slot: &[u8]) -> Option<Vec<u8>> {
        let (nonce, rest) = slot.split_first_chunk()?;
        let (text, tag) = rest.split_last_chunk()?;
        let plain = self.key.open(*nonce, &[], text, tag).ok()?;
        let (length, rest) = plain.split_first_chunk()?;
        rest.get(..u32::from_be_bytes(*length) as usize).map(<[u8]>::to_vec)
    }

    fn file(&self, number: u8) -> Arc<File> {
        self.files[usize::from(number)].lock().file.clone().expect("a place has a file")
    }

    fn reserve(&self, record: &[u8]) -> io::Result<Place> {
        let fits = |file: &u8| 4 + record.len() + OVERHEAD <= SMALLEST << file;
        let file = (0..FILES).find(fits).expect("the largest slot has room for any record");
        let mut known = self.files[usize::from(file)].lock();
        if known.file.is_none() {
            known.file = Some(Arc::new(open_file(&self.path(Place { file, index: 0 }), true)?));
        }
        let index = known.free.pop().unwrap_or(known.slots);
        known.slots = known.slots.max(index + 1);
        Ok(Place { file, index })
    }

    fn sync(&self, places: &[Place]) -> io::Result<()> {
        let files = BTreeSet::from_iter(places.iter().map(|place| place.file));
        files.into_iter().try_for_each(|file| self.file(file).sync_data())
    }

    /// Seals each record into its slot. Neighbouring slots share a system call, which costs more than sealing one.
    fn fill(&self, places: &[Place], records: &[Vec<u8>]) -> io::Result<()> {
        let mut records = records.iter();
        for run in places.chunk_by(|one, next| Place { index: one.index + 1, ..*one } == *next) {
            let mut slots = vec![0; run.len() * run[0].length()];
            for (slot, record) in slots.chunks_mut(run[0].length()).zip(&mut records) {
                let (nonce, rest) = slot.split_first_chunk_mut().expect("a slot has a nonce");
                let (text, tag) = rest.split_last_chunk_mut().expect("a slot has a tag");
                text[..4].copy_from_slice(&(record.len() as u32).to_be_bytes());
                text[4..][..record.len()].copy_from_slice(record);
                *nonce = rand::random::<[u8; NONCE]>();
                *tag = self.key.seal_in_place(*nonce, &[], text);
            }
            self.file(run[0].file).write_all_at(&slots, run[0].offset())?;
        }
        Ok(())
    }

    /// Stores records durably.
    pub fn write(&self, records: &[Vec<u8>]) -> io::Result<Vec<Place>> {
        let mut places = Vec::new();
        let reserved =
            records.iter().try_for_each(|record| self.reserve(record).map(|it| places.push(it)));
        let written = reserved.and_then(|()| self.fill(&places, records));
        match written.and_then(|()| self.sync(&places)) {
            Ok(()) => Ok(places),
            Err(error) => {
                // The first error says more. The next start finds what stays, and lets it expire.
                drop(self.clear(&places));
                Err(error)
            }
        }
    }

    /// The record at a place; `None` if its slot is damaged.
    pub fn read(&self, place: Place) -> io::Result<Option<Vec<u8>>> {
        let mut slot = vec![0; place.length()];
        match self.file(place.file).read_exact_at(&mut slot, place.offset()) {
            Err(error) if error.kind() == ErrorKind::UnexpectedEof => Ok(None),
            read => read.map(|()| self.unseal(&slot)),
        }
    }

    /// Overwrites slots with zeros durably, and frees them.
    pub fn clear(&self, places: &[Place]) -> io::Result<()> {
        for place in places {
            self.file(place.file).write_all_at(&vec![0; place.length()], place.offset())?;
        }
        self.sync(places)?;
        for place in places {
            self.files[usize::from(place.file)].lock().free.push(place.index);
        }
        Ok(())
    }
}
