//! Receives a detached value, checks each piece, and resumes after a broken connection or a pause of its caller.

use std::time::Duration;

use bytes::Bytes;
use quorate_ledger::encoding::codec::Reader;
use quorate_ledger::governance::detached::{Manifest, PIECE, Reference, Salt};
use reqwest::StatusCode;
use tokio::time::{Instant, sleep};

use super::{TransferError, time_for};
use crate::{Api, ApiError};

/// The pause after a node has said that it is still fetching the value. The node itself waits before it says so.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The bytes of a detached value as they arrive.
#[derive(Debug)]
pub struct Download {
    body: Body,
    manifest: Manifest,
    next: u32,
}

impl Download {
    /// Reads and checks the manifest with which the answer at `path` begins.
    pub(super) async fn open(
        api: Api,
        path: String,
        reference: &Reference,
    ) -> Result<Self, TransferError> {
        let mut body = Body {
            api,
            path,
            limit: time_for(reference.size),
            response: None,
            received: 0,
            rest: Bytes::new(),
        };
        let manifest = body.take(Manifest::encoded_length(reference.size)).await?;
        let manifest = Manifest::read(&mut Reader::new(&manifest), reference.size).ok();
        let manifest = manifest.filter(|manifest| reference.commits_to(manifest));
        let manifest =
            manifest.ok_or(TransferError::False("the node's hashes do not match the reference"))?;
        Ok(Self { body, manifest, next: 0 })
    }

    /// With it and a proof of the reference, a stranger can check the bytes.
    #[must_use]
    pub const fn salt(&self) -> &Salt {
        self.manifest.salt()
    }

    /// The next piece of up to 1 MiB, which the reference commits to; `None` after the last.
    pub async fn next(&mut self) -> Result<Option<Vec<u8>>, TransferError> {
        if self.next == self.manifest.pieces() {
            return Ok(None);
        }
        let piece = self.body.take(self.manifest.length_of(self.next)).await?;
        if !self.manifest.has(self.next, &piece) {
            return Err(TransferError::False("the node's bytes do not match the reference"));
        }
        self.next += 1;
        Ok(Some(piece))
    }

    /// All further bytes, in memory.
    pub async fn bytes(&mut self) -> Result<Vec<u8>, TransferError> {
        let mut all = Vec::new();
        while let Some(piece) = self.next().await? {
            all.extend(piece);
        }
        Ok(all)
    }
}

/// The body of an answer, across any number of responses. Its path names a commitment, so its bytes never change.
#[derive(Debug)]
struct Body {
    api: Api,
    path: String,
    /// How long the node may take to fetch the value from another reader.
    limit: Duration,
    /// The open response, and the offset of its next byte.
    response: Option<(reqwest::Response, usize)>,
    /// How many bytes of the body have arrived.
    received: usize,
    rest: Bytes,
}

impl Body {
    async fn take(&mut self, length: usize) -> Result<Vec<u8>, ApiError> {
        let mut taken = Vec::with_capacity(length);
        let mut retry = self.api.retry();
        let began = Instant::now();
        while taken.len() < length {
            if !self.rest.is_empty() {
                taken.extend_from_slice(
                    &self.rest.split_to(self.rest.len().min(length - taken.len())),
                );
                retry = self.api.retry();
            } else if let Err(error) = self.receive().await {
                if error.code() == Some("StillFetching") && began.elapsed() < self.limit {
                    retry.renew();
                    sleep(POLL_INTERVAL).await;
                } else {
                    retry.after(error).await?;
                }
            }
        }
        Ok(taken)
    }

    /// Reads the next part of the response, and puts its new bytes into `rest`. An error closes the response.
    async fn receive(&mut self) -> Result<(), ApiError> {
        let (mut response, offset) = if let Some(open) = self.response.take() {
            open
        } else {
            // A range also tells the node that this client asks again, so that no request stays silent for long.
            let response =
                self.api.download_from(&self.path, Some(self.received), self.limit).await?;
            self.api = self.api.in_transfer();
            // A proxy may ignore the range. Bytes of another range would fail the check of their piece.
            let is_range = response.status() == StatusCode::PARTIAL_CONTENT;
            (response, if is_range { self.received } else { 0 })
        };
        // The node may have to repair a piece first.
        let part = self.api.expected_part(&mut response, time_for(PIECE as u64)).await?;
        self.rest = part.slice(part.len().min(self.received - offset)..);
        self.received += self.rest.len();
        self.response = Some((response, offset + part.len()));
        Ok(())
    }
}
