//! Reads and hashes the bytes of an upload on another thread, and keeps those that the client may have to send again.

use std::fmt::Display;
use std::io::{self, Read};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use quorate_ledger::encoding::limits::MAX_SMALL_BLOB;
use quorate_ledger::governance::detached::{MAX_DETACHED_VALUE, PIECE, PieceHashes, is_large};
use tokio::sync::mpsc;
use tokio::time::timeout;

use super::TransferError;
use super::file::FileReader;
use crate::limits::{MAX_KEPT_UPLOAD, MAX_UPLOAD_PART};

/// How long a part waits for a slow source. An empty part then keeps the upload from expiring.
const LINGER: Duration = Duration::from_secs(3);
/// The most bytes of one read: the capacity of a pipe.
const CHUNK: usize = 64 * 1024;

fn unreadable(why: impl Display) -> TransferError {
    TransferError::Source(why.to_string())
}

/// The hashes of a source's pieces. It gives each piece to `take`, and ends early if that returns `false`.
pub fn hash_pieces(
    mut source: impl Read,
    mut take: impl FnMut(Vec<u8>) -> bool,
) -> Result<PieceHashes, TransferError> {
    let mut hashes = PieceHashes::default();
    loop {
        let mut piece = Vec::with_capacity(PIECE);
        source.by_ref().take(PIECE as u64).read_to_end(&mut piece).map_err(unreadable)?;
        if hashes.size() + piece.len() as u64 > MAX_DETACHED_VALUE {
            return Err(TransferError::TooLarge);
        }
        hashes.add(&piece);
        let is_last = piece.len() < PIECE;
        if !take(piece) || is_last {
            return Ok(hashes);
        }
    }
}

/// What the reading thread reports.
enum Chunk {
    Bytes(Vec<u8>),
    End(Result<PieceHashes, TransferError>),
}

/// Passes on the bytes of each read at once, because a slow pipe can take minutes to fill a piece.
struct Tee<R> {
    reader: R,
    chunks: mpsc::Sender<Chunk>,
}

impl<R: Read> Read for Tee<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let most = buffer.len().min(CHUNK);
        let length = self.reader.read(&mut buffer[..most])?;
        let sent = self.chunks.blocking_send(Chunk::Bytes(buffer[..length].to_vec()));
        sent.map(|()| length).map_err(|_| io::ErrorKind::BrokenPipe.into())
    }
}

/// Starts a thread that reads the next part while the present part travels.
fn read_ahead(reader: impl Read + Send + 'static) -> mpsc::Receiver<Chunk> {
    let (chunks, received) = mpsc::channel(MAX_UPLOAD_PART / CHUNK);
    tokio::task::spawn_blocking(move || {
        let mut tee = Tee { reader, chunks };
        let hashed = hash_pieces(&mut tee, |_| true);
        drop(tee.chunks.blocking_send(Chunk::End(hashed)));
    });
    received
}

/// Lets a request send bytes from the window of a source without a copy.
struct SharedWindow(Arc<Vec<u8>>);

impl AsRef<[u8]> for SharedWindow {
    fn as_ref(&self) -> &[u8] {
        &self.0
    }
}

/// What a source has at an offset.
pub(super) enum Part {
    /// Empty while a slow source gives nothing. Drop it before the next call, or the source must copy its whole window.
    Bytes(Bytes),
    /// The value ends here, and has these hashes.
    End(PieceHashes),
}

/// The bytes of an upload. The caller asks for [parts](Self::part) at offsets that never fall, or [rewinds](Self::rewind).
pub(super) struct Source {
    chunks: mpsc::Receiver<Chunk>,
    /// The source at its beginning, if it is a file.
    file: Option<FileReader>,
    size: Option<u64>,
    /// The bytes from the offset `start` on that the thread has given.
    window: Arc<Vec<u8>>,
    start: u64,
    /// Present when the thread has reached the end.
    hashes: Option<PieceHashes>,
}

impl Source {
    /// Begins to read. The source fails unless it has exactly the `stated` size.
    pub fn open(
        mut reader: impl Read + Send + 'static,
        stated: Option<u64>,
    ) -> Result<Self, TransferError> {
        let file = FileReader::of(&mut reader).map_err(unreadable)?;
        if stated.is_none() && file.as_ref().is_some_and(FileReader::is_used_up) {
            return Err(unreadable("the file is already at its end; rewind it, or open it again"));
        }
        // The small lengths of the files in /proc and /sys say nothing about their contents.
        let size = stated.or(file.as_ref().map(FileReader::left).filter(|left| is_large(*left)));
        if size.is_some_and(|size| size > MAX_DETACHED_VALUE) {
            return Err(TransferError::TooLarge);
        }
        let chunks = file.clone().map_or_else(|| read_ahead(reader), read_ahead);
        Ok(Self { chunks, file, size, window: Arc::default(), start: 0, hashes: None })
    }

    /// The value's size, if the client has known it from the beginning.
    pub const fn size(&self) -> Option<u64> {
        self.size
    }

    /// How many bytes the source has given.
    pub fn given(&self) -> u64 {
        self.start + self.window.len() as u64
    }

    /// Whether the source has ended without a byte, and neither a file nor a stated size confirms that the value is empty.
    pub fn may_be_used_up(&self) -> bool {
        self.hashes.is_some() && self.given() == 0 && self.file.is_none() && self.size.is_none()
    }

    /// The whole value, if it is not [large](is_large). Call it before the first part.
    pub async fn small(&mut self) -> Result<Option<Vec<u8>>, TransferError> {
        if self.size.is_some_and(is_large) {
            return Ok(None);
        }
        self.fill(MAX_SMALL_BLOB + 1).await?;
        Ok(self.hashes.is_some().then(|| Vec::clone(&self.window)))
    }

    /// Up to `most` bytes from `offset` on, which must not exceed [`Self::given`].
    pub async fn part(&mut self, offset: u64, most: usize) -> Result<Part, TransferError> {
        if self.file.is_some() || self.given() > MAX_KEPT_UPLOAD as u64 {
            Arc::make_mut(&mut self.window).drain(..(offset - self.start) as usize);
            self.start = offset;
        }
        // A window that grew by doubling would take twice the memory.
        let kept = if self.file.is_some() { 0 } else { MAX_KEPT_UPLOAD };
        let lacking = (kept + MAX_UPLOAD_PART + CHUNK).saturating_sub(self.window.len());
        Arc::make_mut(&mut self.window).reserve_exact(lacking);
        timeout(LINGER, self.fill(offset + most as u64)).await.unwrap_or(Ok(()))?;
        let window = Bytes::from_owner(SharedWindow(Arc::clone(&self.window)));
        let rest = window.slice((offset - self.start) as usize..);
        Ok(match &self.hashes {
            Some(hashes) if rest.is_empty() => Part::End(hashes.clone()),
            _ => Part::Bytes(rest.slice(..rest.len().min(most))),
        })
    }

    /// Lets the next part begin at offset 0, unless the first bytes are gone.
    pub fn rewind(&mut self) -> bool {
        if let Some(file) = self.file.clone() {
            self.chunks = read_ahead(file);
            self.window = Arc::default();
            self.start = 0;
            self.hashes = None;
        }
        self.start == 0
    }

    /// Waits until the source has given so many bytes, or has ended. Cancelling the call loses no byte.
    async fn fill(&mut self, wanted: u64) -> Result<(), TransferError> {
        while self.hashes.is_none() && self.given() < wanted {
            match self.chunks.recv().await.ok_or_else(|| unreadable("its reader has panicked"))? {
                Chunk::Bytes(bytes) => Arc::make_mut(&mut self.window).extend_from_slice(&bytes),
                Chunk::End(hashed) => self.hashes = Some(hashed?),
            }
            self.check_size()?;
        }
        Ok(())
    }

    fn check_size(&self) -> Result<(), TransferError> {
        let given = self.given();
        match self.size {
            Some(size) if given > size => {
                Err(unreadable(format!("it has more than the stated {size} bytes")))
            }
            Some(size) if given < size && self.hashes.is_some() => {
                Err(unreadable(format!("it ends after {given} of the stated {size} bytes")))
            }
            _ if given > MAX_DETACHED_VALUE => Err(TransferError::TooLarge),
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;

    use super::*;

    #[tokio::test]
    async fn a_stream_takes_bounded_memory_and_begins_again_only_while_it_is_kept() {
        for (size, is_kept) in [(MAX_KEPT_UPLOAD, true), (2 * MAX_KEPT_UPLOAD, false)] {
            let mut source = Source::open(io::repeat(7).take(size as u64), None).expect("a stream");
            let mut offset = 0;
            while let Part::Bytes(bytes) = source.part(offset, PIECE).await.expect("read") {
                offset += bytes.len() as u64;
                assert!(source.window.len() <= MAX_KEPT_UPLOAD + PIECE + CHUNK);
            }
            assert_eq!(offset, size as u64);
            assert_eq!(source.rewind(), is_kept);
        }
    }

    #[tokio::test]
    async fn a_source_must_have_its_stated_size() {
        for stated in [0, 6, 7, 8] {
            let mut source = Source::open(&b"invoice"[..], Some(stated)).expect("a stream");
            assert_eq!(source.small().await.is_ok(), stated == 7);
        }
    }

    #[tokio::test]
    #[ignore = "slow"]
    async fn a_part_does_not_wait_until_a_slow_pipe_has_filled_it() {
        let (reader, mut writer) = io::pipe().expect("a pipe");
        writer.write_all(b"first").expect("written");
        let mut source = Source::open(reader, None).expect("a stream");
        source.fill(5).await.expect("read");
        assert!(matches!(source.part(0, PIECE).await, Ok(Part::Bytes(bytes)) if bytes == "first"));
    }
}
