//! The file of a large upload while its bytes arrive.

use std::sync::Arc;

use futures::future::BoxFuture;
use quorate_crypto::hash::Digest;
use quorate_storage::blobs::NewFile;
use tokio::sync::Semaphore;

use crate::detached::{DetachedError, Machine, Result, aside, clean_up};

/// Writes one piece while the next arrives. Dropping it removes the file, and gives its space back.
pub struct Spool {
    /// The file between two writes.
    file: Option<NewFile>,
    writing: Option<BoxFuture<'static, Result<NewFile>>>,
    /// The caller's permits for pieces on their way to the disk.
    writes: Arc<Semaphore>,
}

impl Spool {
    /// Reserves so many bytes. Each piece beyond them reserves its own space before it is written.
    pub async fn new(machine: &Machine, size: u64, writes: Arc<Semaphore>) -> Result<Self> {
        machine
            .on_disk(move |store| {
                Ok(Self { file: Some(store.new_file(size)?), writing: None, writes })
            })
            .await
    }

    /// The file, once it has all pieces so far. A write that has failed has removed it.
    pub async fn written(&mut self) -> Result<&NewFile> {
        if let Some(writing) = &mut self.writing {
            let written = writing.await;
            self.writing = None;
            self.file = Some(written?);
        }
        self.file.as_ref().ok_or(DetachedError::NoUpload)
    }

    /// As [`Self::written`], for a caller that passes the file to a blocking thread at once.
    pub async fn take(&mut self) -> Result<NewFile> {
        self.written().await?;
        self.file.take().ok_or(DetachedError::NoUpload)
    }

    /// Waits for the last piece, and then empties `piece` and begins to write it. A cancelled call changes nothing.
    pub async fn append(&mut self, piece: &mut Vec<u8>) -> Result<()> {
        self.written().await?;
        let permit = Arc::clone(&self.writes).acquire_owned().await;
        let file = self.take().await?;
        let piece = std::mem::take(piece);
        self.writing = Some(aside(move || {
            let _permit = permit;
            Ok(file.append(piece)?)
        }));
        Ok(())
    }

    /// The SHA-256 of all bytes so far. A call that fails or is cancelled removes the file.
    pub async fn sha256(&mut self) -> Result<Digest> {
        let file = self.take().await?;
        let _permit = Arc::clone(&self.writes).acquire_owned().await;
        let (digest, file) = aside(move || Ok((file.sha256()?, file))).await?;
        self.file = Some(file);
        Ok(digest)
    }
}

impl Drop for Spool {
    fn drop(&mut self) {
        let remains = (self.file.take(), self.writing.take());
        clean_up(move || drop(remains));
    }
}
