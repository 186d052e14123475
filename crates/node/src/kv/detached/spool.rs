//! The file of a large upload while its bytes arrive.

use futures::future::BoxFuture;
use quorate_storage::blobs::NewFile;

use crate::detached::{DetachedError, Machine, Result, aside, clean_up};

/// Writes one piece while the next arrives. Dropping it removes the file, and gives its space back.
pub struct Spool {
    /// The file between two writes.
    file: Option<NewFile>,
    writing: Option<BoxFuture<'static, Result<NewFile>>>,
}

impl Spool {
    /// Reserves so many bytes. Each piece beyond them reserves its own space before it is written.
    pub async fn new(machine: &Machine, size: u64) -> Result<Self> {
        machine
            .on_disk(move |store| Ok(Self { file: Some(store.new_file(size)?), writing: None }))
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

    /// Waits for the last piece, and begins to write this one.
    pub async fn append(&mut self, piece: Vec<u8>) -> Result<()> {
        let file = self.take().await?;
        self.writing = Some(aside(move || Ok(file.append(piece)?)));
        Ok(())
    }
}

impl Drop for Spool {
    fn drop(&mut self) {
        let remains = (self.file.take(), self.writing.take());
        clean_up(move || drop(remains));
    }
}
