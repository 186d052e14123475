//! Writes the bytes of blobs into an export. A blob that the store cannot read fails alone.

use std::io;

use quorate_client::export::{Outcome, Record};
use quorate_crypto::hash::Digest;
use quorate_ledger::governance::detached::{BlobId, BlobIndex as _};
use quorate_ledger::state::State;
use quorate_replica::detached::{Holding, Inventory};
use quorate_storage::blobs::BlobStore;

use super::output::Output;

/// The blobs that a write has named, or may have named, and that the state lacks.
///
/// A restored node cannot tell an upload from a written value: the write may have followed the backup, and a backup of
/// release 0.5.0 does not say which blobs are named.
pub fn unproved<'a>(state: &'a State, blobs: &'a BlobStore) -> impl Iterator<Item = BlobId> {
    let first = blobs.next(None).filter(|_| blobs.is_restored());
    let doubtful = std::iter::successors(first, move |(id, _)| blobs.next(Some(*id)))
        .filter(|(_, info)| !info.is_named)
        .map(|(id, _)| id)
        .filter(move |id| id.series.entries(state).all(|entry| BlobId::of(&entry) != *id));
    Inventory::unlisted(state, blobs).chain(doubtful)
}

/// Writes the pieces of a blob, and the record that ends them.
pub fn write(blobs: &BlobStore, id: &BlobId, out: &mut Output<'_>) -> io::Result<()> {
    let outcome = match write_pieces(blobs, id, out)? {
        Some(salt) => Outcome::Saved { salt },
        None if Holding::of(blobs, id) == Holding::Missing => Outcome::Missing,
        None => Outcome::Damaged,
    };
    out.record(|| Record::File(outcome))
}

/// As [`write()`], for a blob that no entry describes.
pub fn write_unproved(blobs: &BlobStore, id: &BlobId, out: &mut Output<'_>) -> io::Result<()> {
    let place = hex::encode(id.series.place);
    let writer = hex::encode(id.series.writer);
    out.record(|| Record::Unproved { place, writer, size: id.size })?;
    write(blobs, id, out)
}

/// Returns the blob's salt if the caller lacks the file's end, and the store has given all remaining pieces.
fn write_pieces(
    blobs: &BlobStore,
    id: &BlobId,
    out: &mut Output<'_>,
) -> io::Result<Option<Digest>> {
    let Some(first) = out.first_piece() else { return Ok(None) };
    let Ok(pieces) = blobs.pieces(id) else { return Ok(None) };
    let manifest = &pieces.blob().manifest;
    for number in first..manifest.pieces() {
        let Ok(Some(bytes)) = pieces.read(number) else { return Ok(None) };
        out.piece(&bytes)?;
    }
    Ok(Some(Digest(*manifest.salt())))
}
