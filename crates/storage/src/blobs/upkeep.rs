//! Counts, checks and copies all blobs of a store, for an operator's commands. None of this needs the ledger.

use std::collections::BTreeMap;
use std::io;

use quorate_crypto::cipher::TAG;
use quorate_ledger::governance::detached::{BlobId, BlobIndex as _, BlobInfo, Condition, PIECE};
use rand_chacha::ChaCha20Rng;
use rand_core::SeedableRng as _;

use super::error::Result;
use super::file::{self, PARTIAL, PieceFile};
use super::index::Held;
use super::pieces::Pieces;
use super::{BlobStore, carried_out};
use crate::error::Corruption;

/// A copy hands out slots and marks in parts of about so many bytes. A restore syncs each part.
const PART: usize = 1 << 20;

/// Appends bytes to the file with this name.
type Append<'a> = dyn FnMut(&str, &[u8]) -> io::Result<()> + 'a;

/// The numbers of blobs in each condition.
#[derive(Clone, Copy, Default, Debug, PartialEq, Eq)]
pub struct Census {
    /// The whole blobs. Uploads count, because the files of release 0.5.0 do not say which of them a write has named.
    pub whole: u64,
    /// The named blobs that lack pieces.
    pub incomplete: u64,
    /// The blobs that the store could not read.
    pub damaged: u64,
}

impl Census {
    fn add(&mut self, BlobInfo { condition, is_named, .. }: BlobInfo) {
        match condition {
            Condition::Whole => self.whole += 1,
            Condition::Incomplete => self.incomplete += u64::from(is_named),
            Condition::DamagedHeader | Condition::DamagedPieces => self.damaged += 1,
        }
    }
}

impl BlobStore {
    fn all(&self) -> impl Iterator<Item = (BlobId, BlobInfo)> {
        std::iter::successors(self.next(None), |(id, _)| self.next(Some(*id)))
    }

    /// Counts the blobs in the index.
    #[must_use]
    pub fn census(&self) -> Census {
        let mut census = Census::default();
        self.all().for_each(|(_, info)| census.add(info));
        census
    }

    /// [Checks](Self::check) each blob, and says where the damaged ones are.
    pub fn check_all(&self) -> Result<Vec<Corruption>> {
        let mut found = Vec::new();
        for (id, _) in self.all() {
            let condition = self.check(&id)?;
            let held = self.look(&id, Held::clone)?;
            let (path, offset) = match (condition, held.large) {
                (Condition::DamagedHeader, _) => self.0.slots.locate(held.place),
                (Condition::DamagedPieces, Some(large)) => {
                    let piece = large.lacking().first().copied().unwrap_or_default();
                    (PieceFile::new(&large.key).name().to_owned(), file::offset(piece))
                }
                _ => continue,
            };
            let what = format!("a detached value of {} bytes is damaged", id.size);
            found.push(Corruption::new(&path, offset, None, what));
        }
        Ok(found)
    }

    /// Writes the files of a second store with the same key, and counts the blobs in them. `append` gets the name of a
    /// file and its next bytes. `seed` is as for [`Self::open`].
    ///
    /// It goes blob by blob, so the store may change meanwhile, and it hands out only bytes that it has decrypted. Of a
    /// damaged blob the copy has the mark and the readable pieces.
    pub fn copy(
        &self,
        seed: [u8; 32],
        mut append: impl FnMut(&str, &[u8]) -> io::Result<()>,
    ) -> io::Result<Census> {
        let mut rng = ChaCha20Rng::from_seed(seed);
        let mut census = Census::default();
        // Read first, so that the copy has no blob that the recorded erasures have destroyed.
        let erasures = self.carried_out();
        let mut files = BTreeMap::<&str, Vec<u8>>::new();
        for (id, _) in self.all() {
            let Ok(held) = self.look(&id, Held::clone) else { continue };
            let record = self.record(&id).ok();
            let encoded = record.as_ref().map(super::Record::encode);
            let condition = match record {
                Some(record) => copy_pieces(&Pieces::new(self, id, record), &held, &mut append)?,
                None => Condition::DamagedHeader,
            };
            // A read has also failed if the store was closed, or if the blob was being destroyed.
            let locked = self.0.locks.lock(&[id]).map_err(io::Error::other)?;
            let Some(info) = self.info(&id) else { continue };
            drop(locked);
            census.add(BlobInfo { condition, ..info });
            let mark = info.is_named.then(|| held.mark(id).encode());
            for (path, cell) in self.0.slots.sealed(&mut rng, held.place, encoded, mark) {
                let bytes = files.entry(path).or_default();
                bytes.extend(cell);
                if bytes.len() >= PART {
                    append(path, &std::mem::take(bytes))?;
                }
            }
        }
        if !files.is_empty() {
            append(&self.0.fingerprint, &[])?;
            erasures.map_or(Ok(()), |record| append(&carried_out::file_name(record), &[]))?;
        }
        files.iter().try_for_each(|(path, bytes)| append(path, bytes))?;
        Ok(census)
    }
}

/// Returns the condition of the copy.
fn copy_pieces(pieces: &Pieces, held: &Held, append: &mut Append<'_>) -> io::Result<Condition> {
    let (Ok(file), Some(large)) = (pieces.file(), &held.large) else { return Ok(Condition::Whole) };
    let path = file.with_ending(if large.condition == Condition::Whole { "" } else { PARTIAL });
    let mut is_whole = true;
    let mut next = 0;
    for piece in 0..pieces.blob().manifest.pieces() {
        let Ok(Some(bytes)) = pieces.read(piece) else {
            is_whole = false;
            continue;
        };
        (next..piece).try_for_each(|_| append(&path, &vec![0; PIECE + TAG]))?;
        append(&path, &file.seal(piece, bytes).into_bytes())?;
        next = piece + 1;
    }
    Ok(match large.condition {
        _ if is_whole => Condition::Whole,
        Condition::Incomplete => Condition::Incomplete,
        _ => Condition::DamagedPieces,
    })
}
