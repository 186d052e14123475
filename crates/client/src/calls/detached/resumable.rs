//! Sends a large value by tus 1.0, in requests that are short enough for a proxy.

use std::time::Duration;

use bytes::Bytes;
use quorate_ledger::governance::detached::{PieceHashes, Salt};
use reqwest::Method;
use tokio::runtime::Handle;
use tokio::time::{Instant, sleep_until, timeout};

use super::source::{Part, Source};
use super::upload::{Observer, UploadProgress};
use super::{TransferError, time_for};
use crate::answers::detached::{Completion, OpenUpload, Progress, Upload, tus};
use crate::calls::kv::escape;
use crate::http::parse;
use crate::limits::{MAX_UPLOAD_PART, MIN_UPLOAD_PART};
use crate::{Api, ApiError, KvApi};

/// The code with which a node says that it has forgotten an upload.
pub(super) const NO_SUCH_UPLOAD: &str = "NoSuchUpload";
/// The code with which a node says that it has waited in vain for a second reader.
const NOT_COPIED: &str = "NotCopied";
/// The code with which a node says that no reader has sent the value that it should share.
const NOT_HELD: &str = "NotHeld";
const PROTOCOL: (&str, &str) = (tus::RESUMABLE, tus::VERSION);

/// The bytes of the first part: the largest body that nginx takes by default.
const FIRST_PART: usize = 1 << 20;
/// Parts grow while a request takes less than this, so that the round trips between them cost little.
const QUICK: Duration = Duration::from_secs(2);
/// Parts shrink when a request takes longer than this, which is well below the timeouts of proxies.
const SLOW: Duration = Duration::from_secs(10);
/// The least time between two polls, in case a node answers them at once.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// How long a node may report no progress, beyond the value's own time. Other values may be ahead in the peer's queue.
const QUEUE_TIME: Duration = Duration::from_secs(3600);
/// How long an error waits for the node to drop the failed upload. An upload also expires by itself.
const TERMINATION_TIME: Duration = Duration::from_secs(2);

/// Fits the length of parts to the line and to the limit of a proxy.
struct Pace {
    length: usize,
    ceiling: usize,
}

impl Pace {
    const FIRST: Self = Self { length: FIRST_PART, ceiling: MAX_UPLOAD_PART };

    fn arrived(&mut self, length: usize, time: Duration) {
        if time > SLOW {
            self.shrink(length);
        } else if time < QUICK && length == self.length {
            self.length = self.ceiling.min(2 * length);
        }
    }

    fn shrink(&mut self, length: usize) {
        self.length = MIN_UPLOAD_PART.max(length / 2);
    }

    fn too_large(&mut self, length: usize) {
        self.shrink(length);
        self.ceiling = self.length;
    }
}

/// An upload that a node has opened. Dropping it before its end asks the node to free its space.
pub(super) struct Session {
    api: Api,
    /// The API with the patience that the caller has outside transfers.
    caller: Api,
    path: String,
    has_ended: bool,
}

impl Session {
    /// Opens the upload that a query describes.
    pub async fn open(
        kv: &KvApi,
        query: &str,
        size: Option<u64>,
        idempotency_key: &str,
    ) -> Result<Self, ApiError> {
        let base = format!("{}/app/resumable", kv.root());
        let path = format!("{base}?{query}");
        let size = size.map(|size| size.to_string());
        let length = size.as_deref().map_or((tus::DEFER_LENGTH, "1"), |size| (tus::LENGTH, size));
        let headers = [PROTOCOL, length, ("idempotency-key", idempotency_key)];
        let mut retry = kv.api().retry();
        let OpenUpload { id, .. } = loop {
            match kv.api().call(Method::POST, &path, Vec::new(), &headers).await {
                Ok(answer) => break parse::<OpenUpload>(&path, &answer)?,
                Err(error) => retry.after(error).await?,
            }
        };
        let path = format!("{base}/{}", escape(&id));
        let caller = kv.api().clone();
        Ok(Self { api: caller.in_transfer(), caller, path, has_ended: false })
    }

    /// Sends all bytes, and waits until the node has passed them on.
    pub async fn run(
        self,
        source: &mut Source,
        observer: &Observer,
    ) -> Result<(Upload, PieceHashes), TransferError> {
        let outcome = match self.send(source, observer).await {
            Ok(hashes) => {
                let completion = Completion::of(&hashes.clone().with_salt(Salt::default()));
                self.complete(completion, observer).await.map(|upload| (upload, hashes))
            }
            Err(error) => Err(error),
        };
        self.end(outcome).await
    }

    /// Waits until the node has copied the value that the upload shares, and has passed it on.
    pub async fn share(self, size: u64, observer: &Observer) -> Result<Upload, TransferError> {
        let completion = Completion { size, sha256: None, pieces_sha256: None };
        let outcome = self.complete(completion, observer).await;
        self.end(outcome).await
    }

    async fn end<T>(mut self, outcome: Result<T, TransferError>) -> Result<T, TransferError> {
        if outcome.is_err() {
            // A program that exits after the error would not run the task that `drop` starts.
            terminate(self.api.clone(), self.path.clone()).await;
        }
        self.has_ended = true;
        outcome
    }

    async fn send(
        &self,
        source: &mut Source,
        observer: &Observer,
    ) -> Result<PieceHashes, TransferError> {
        let mut offset = 0;
        let mut pace = Pace::FIRST;
        let mut retry = self.api.retry();
        loop {
            observer(UploadProgress::Sending { sent: offset, size: source.size() });
            // An empty part keeps the upload from expiring.
            let bytes = match source.part(offset, pace.length).await? {
                Part::Bytes(bytes) => bytes,
                Part::End(hashes) => return Ok(hashes),
            };
            let length = bytes.len();
            let began = Instant::now();
            match self.append(offset, bytes).await {
                Ok(()) => {
                    offset += length as u64;
                    pace.arrived(length, began.elapsed());
                    retry.renew();
                    continue;
                }
                Err(error) if error.status() == Some(413) && length > MIN_UPLOAD_PART => {
                    pace.too_large(length);
                }
                Err(error) if error.code() == Some("WrongOffset") => retry.pause(error).await?,
                Err(error) => {
                    // A proxy's refusal of a long body can also reach the client as a broken connection.
                    pace.shrink(length);
                    retry.after(error).await?;
                }
            }
            let OpenUpload { offset: held, .. } = self.api.get(&self.path).await?;
            if !(offset..=source.given()).contains(&held) {
                return Err(TransferError::False(
                    "the node's offset does not match the sent bytes",
                ));
            }
            if held > offset {
                offset = held;
                retry.renew();
            }
        }
    }

    async fn append(&self, offset: u64, bytes: Bytes) -> Result<(), ApiError> {
        let offset = offset.to_string();
        let headers =
            [PROTOCOL, (tus::OFFSET, offset.as_str()), ("content-type", tus::CONTENT_TYPE)];
        self.api.call_with(Method::PATCH, &self.path, bytes.into(), &headers).await.map(drop)
    }

    async fn complete(
        &self,
        completion: Completion,
        observer: &Observer,
    ) -> Result<Upload, TransferError> {
        let path = format!("{}/completion", self.path);
        let size = completion.size;
        let mut most_copied = 0;
        let mut last_progress = Instant::now();
        // A node without a second reader alternates between "not yet" and a refusal. So any answer renews the patience
        // with the line, but only copied bytes renew the patience with refusals.
        let mut line = self.api.retry();
        let mut refusals = self.api.retry();
        // If no reader has taken a byte, no transfer can resume. A command then asks only once more.
        let mut absence = self.caller.retry();
        while last_progress.elapsed() < QUEUE_TIME + time_for(size) {
            observer(UploadProgress::Copying { copied: most_copied, size });
            let next_poll = Instant::now() + POLL_INTERVAL;
            match self.api.post(&path, &completion).await {
                Ok(Progress { upload: Some(upload), .. }) => return Ok(upload),
                Ok(Progress { copied, .. }) => {
                    line.renew();
                    if copied.min(size) > most_copied {
                        most_copied = copied.min(size);
                        last_progress = Instant::now();
                        refusals.renew();
                    }
                    sleep_until(next_poll).await;
                }
                Err(error)
                    if most_copied == 0 && matches!(error.code(), Some(NOT_COPIED | NOT_HELD)) =>
                {
                    absence.pause(error).await?;
                }
                Err(error) if error.code().is_some() => refusals.after(error).await?,
                Err(error) => line.after(error).await?,
            }
        }
        Err(ApiError::lost(self.api.url(), "the node has stopped forwarding the value").into())
    }
}

impl Drop for Session {
    fn drop(&mut self) {
        if !self.has_ended
            && let Ok(runtime) = Handle::try_current()
        {
            runtime.spawn(terminate(self.api.clone(), self.path.clone()));
        }
    }
}

async fn terminate(api: Api, path: String) {
    drop(timeout(TERMINATION_TIME, api.call(Method::DELETE, &path, Vec::new(), &[PROTOCOL])).await);
}

#[cfg(test)]
mod tests {
    use std::io::{BufRead as _, BufReader, Write as _};
    use std::net::TcpListener;

    use super::*;

    /// The node answers only twice, so a further repetition would end with another error.
    #[tokio::test]
    async fn a_command_takes_the_second_answer_that_no_reader_runs() {
        let node = TcpListener::bind("127.0.0.1:0").unwrap();
        let url = format!("http://{}", node.local_addr().unwrap());
        std::thread::spawn(move || {
            for _ in 0..2 {
                let (mut stream, _) = node.accept().unwrap();
                BufReader::new(&stream).skip_until(b'}').unwrap();
                let body = r#"{"error":{"code":"NotCopied","message":"no reader runs"}}"#;
                write!(
                    stream,
                    "HTTP/1.1 503 \r\nconnection: close\r\ncontent-length: {}\r\n\r\n{body}",
                    body.len()
                )
                .unwrap();
            }
        });
        let caller = Api::new(&url, None).patient_in_transfers();
        let session =
            Session { api: caller.in_transfer(), caller, path: "/1".to_owned(), has_ended: true };
        let completion = Completion { size: 0, sha256: None, pieces_sha256: None };
        let Err(TransferError::Node(error)) = session.complete(completion, &|_| ()).await else {
            panic!("the node has refused");
        };
        assert!(error.may_pass());
        assert_eq!(error.code(), Some(NOT_COPIED));
    }

    #[test]
    fn parts_follow_the_line_and_stay_below_what_a_proxy_has_refused() {
        let settled = |pace: &mut Pace, time| {
            for _ in 0..20 {
                pace.arrived(pace.length, time);
            }
            pace.length
        };
        let mut pace = Pace::FIRST;
        assert_eq!(settled(&mut pace, Duration::ZERO), MAX_UPLOAD_PART);
        pace.too_large(2 * FIRST_PART);
        assert_eq!(settled(&mut pace, 2 * SLOW), MIN_UPLOAD_PART);
        assert_eq!(settled(&mut pace, Duration::ZERO), FIRST_PART);
    }
}
