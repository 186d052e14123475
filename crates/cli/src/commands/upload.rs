//! Sends the value of `quorate kv put --detached` and `quorate kv upload`.

use std::io::Cursor;
use std::os::unix::fs::FileTypeExt as _;

use quorate_client::KvApi;
use quorate_client::calls::detached::{Destination, Reference, UploadProgress, Uploader};
use serde::Serialize;

use crate::error::{CliError, Result};
use crate::input;
use crate::output::{Report, TransferBar, print_note};

const USED_PIPE: &str = "a pipe gives its bytes only once, so repeat the whole pipeline";

/// A detached value as the arguments describe it.
pub struct Upload<'a> {
    pub map: &'a str,
    pub key: &'a str,
    /// The value, or `-` for standard input.
    pub value: String,
    /// Empty for all members.
    pub readers: Vec<String>,
    pub size: Option<u64>,
}

impl Upload<'_> {
    /// Runs `kv upload`.
    pub async fn run(self, kv: &KvApi) -> Result<Report> {
        #[derive(Serialize)]
        struct Uploaded<'a> {
            reference: &'a str,
        }
        let reference = self.send(kv.uploader()).await?.encode();
        Ok(Report::of(&Uploaded { reference: &reference }, &reference))
    }

    /// Sends the bytes, and shows the progress of a large value.
    pub async fn send(self, uploader: Uploader) -> Result<Reference> {
        let Self { map, key, value, readers, size } = self;
        let readers = Some(readers.as_slice()).filter(|names| !names.is_empty());
        let to = Destination { map, key: key.as_bytes(), readers };
        let bar = TransferBar::default();
        let uploader = uploader.on_progress(move |progress| match progress {
            UploadProgress::Sending { sent, size } => bar.show("uploading", sent, size),
            UploadProgress::Copying { copied, size } => {
                bar.show("copying to a reader", copied, Some(size));
            }
        });
        if input::is_stdin(&value) {
            return send_standard_input(&uploader, to, size).await;
        }
        if input::is_file(&value) {
            print_note(
                "note: the value is this text, and not the file with this name; `- < FILE` sends a file",
            );
        }
        let size = size.unwrap_or(value.len() as u64);
        Ok(uploader.upload(to, Cursor::new(value), Some(size)).await?)
    }
}

async fn send_standard_input(
    uploader: &Uploader,
    to: Destination<'_>,
    size: Option<u64>,
) -> Result<Reference> {
    let file = input::stdin_file()?;
    let is_pipe = file.metadata().is_ok_and(|found| found.file_type().is_fifo());
    match uploader.upload(to, file, size).await.map_err(CliError::from) {
        Err(error) if is_pipe => {
            let first = error.hint.as_ref().map(|hint| format!("{hint}; ")).unwrap_or_default();
            Err(error.hint(first + USED_PIPE))
        }
        outcome => outcome,
    }
}
