//! Runs: successive entries whose bytes an image has in one piece.
//!
//! A recording names the long byte strings that the ledger has, and copies the short ones. Most entries are short, but
//! they follow each other in the ledger as they do in a message.

use std::sync::Arc;

use super::{Entry, EntryKind, Seqno, View};
use crate::image::{Image, ImageError, Loader, Saver};

/// An entry of so many bytes is a run of its own, which takes no copy.
const ALONE_FROM: usize = 16 * 1024;
/// Most entries in a run.
pub const LONGEST: usize = 1024;

/// Divides entries into runs, each with its bytes.
pub fn runs(entries: &[Entry]) -> impl Iterator<Item = (&[Entry], Arc<[u8]>)> {
    let short = entries.chunk_by(|a, b| a.bytes.len().max(b.bytes.len()) < ALONE_FROM);
    short.flat_map(|entries| entries.chunks(LONGEST)).map(|run| match run {
        [only] => (run, Arc::clone(&only.bytes)),
        _ => (run, Vec::from_iter(run.iter().map(|entry| &*entry.bytes)).concat().into()),
    })
}

/// The image of one entry or of a run. The first has the name and the fields that it has in release 0.3.0.
#[derive(Image)]
enum Saved {
    Entry { view: View, seqno: Seqno, kind: EntryKind, bytes: Arc<[u8]> },
    Run { heads: Vec<((View, Seqno), EntryKind, usize)>, bytes: Arc<[u8]> },
}

impl Image for Entry {
    fn save(&self, to: &mut Saver) {
        let Self { view, seqno, kind, bytes } = self.clone();
        Saved::Entry { view, seqno, kind, bytes }.save(to);
    }

    fn load(from: &mut Loader<'_>) -> Result<Self, ImageError> {
        match Saved::load(from)? {
            Saved::Entry { view, seqno, kind, bytes } => Ok(Self { view, seqno, kind, bytes }),
            Saved::Run { .. } => Err(ImageError::value::<Self>()),
        }
    }

    fn save_list(entries: &[Self], to: &mut Saver) {
        let head = |it: &Self| ((it.view, it.seqno), it.kind.clone(), it.bytes.len());
        let saved = runs(entries)
            .map(|(run, bytes)| Saved::Run { heads: run.iter().map(head).collect(), bytes });
        Vec::from_iter(saved).save(to);
    }

    fn load_list(from: &mut Loader<'_>) -> Result<Vec<Self>, ImageError> {
        let mut entries = Vec::new();
        for saved in Vec::<Saved>::load(from)? {
            match saved {
                Saved::Entry { view, seqno, kind, bytes } => {
                    entries.push(Self { view, seqno, kind, bytes });
                }
                Saved::Run { heads, bytes } => {
                    let mut rest = &*bytes;
                    for ((view, seqno), kind, length) in heads {
                        let bytes = rest.split_off(..length).ok_or(ImageError::Length)?.into();
                        entries.push(Self { view, seqno, kind, bytes });
                    }
                    if !rest.is_empty() {
                        return Err(ImageError::Length);
                    }
                }
            }
        }
        Ok(entries)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entries() -> Vec<Entry> {
        let entry = |(seqno, length)| Entry {
            view: 2,
            seqno,
            kind: EntryKind::Raw,
            bytes: vec![seqno as u8; length].into(),
        };
        (1..).zip([600, 700, ALONE_FROM, 3, 0, 5]).map(entry).collect()
    }

    #[test]
    fn short_entries_are_saved_in_one_piece_and_loaded_apart() {
        let image = Saver::of(&entries());
        assert_eq!(image.size() as usize - image.copied(), 600 + 700 + ALONE_FROM);
        assert_eq!(Loader::whole(&image.to_bytes()), Ok(entries()));
    }

    #[test]
    fn the_entries_in_an_image_of_an_earlier_release_are_loaded() {
        #[derive(Image)]
        struct Entry {
            view: View,
            seqno: Seqno,
            kind: EntryKind,
            bytes: Arc<[u8]>,
        }
        let earlier =
            |super::Entry { view, seqno, kind, bytes }| Entry { view, seqno, kind, bytes };
        let image = Saver::of(&Vec::from_iter(entries().into_iter().map(earlier)));
        assert_eq!(Loader::whole(&image.to_bytes()), Ok(entries()));
    }
}
