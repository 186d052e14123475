//! Uploads, downloads and erasures of detached values. Bytes stream in both directions, and are checked against the
//! reference. Whether the ledger has that reference is for the caller to verify, as [`Group`](crate::group::Group) does.

mod source;

use std::io::{self, Read};
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use http_body::Frame;
use percent_encoding::{NON_ALPHANUMERIC, percent_encode};
use quorate_crypto::hash::Digest;
use quorate_ledger::chain::map_write::Version;
use quorate_ledger::encoding::codec::Reader;
use quorate_ledger::governance::detached::{
    MAX_DETACHED_VALUE, Manifest, PIECE, PieceHashes, Salt,
};
pub use quorate_ledger::governance::detached::{Readers, Reference};
use reqwest::Method;
use serde_json::json;
use tokio::sync::mpsc;
use tokio::task::JoinHandle;

use self::source::Source;
use super::kv::{WriteOptions, escape};
use crate::answers::Received;
use crate::answers::detached::{Copies, Upload, Uploads};
use crate::answers::kv::Written;
use crate::http::key_or_random;
use crate::limits::MAX_KEPT_UPLOAD;
use crate::{Api, ApiError, KvApi};

/// Why a detached value was not sent or received.
#[derive(Clone, Debug, thiserror::Error)]
pub enum TransferError {
    /// The node has not answered, or has refused.
    #[error(transparent)]
    Node(#[from] ApiError),
    /// The value has more bytes than a consortium takes.
    #[error("a detached value has at most 1 GiB")]
    TooLarge,
    /// The caller's source has failed.
    #[error("the value cannot be read: {0}")]
    Source(String),
    /// The node's bytes or its reference are not those of the value. Do not trust this node.
    #[error("{0}")]
    False(&'static str),
}

const OTHER_REFERENCE: &str = "the node's reference is not that of these bytes and readers";

/// The key for which a value is uploaded, and who reads it.
#[derive(Clone, Copy, Debug)]
pub struct Destination<'a> {
    /// The map.
    pub map: &'a str,
    /// The key.
    pub key: &'a [u8],
    /// The readers beside the writer, named exactly as the group spells them; `None` for all members.
    pub readers: Option<&'a [String]>,
}

pub(crate) fn named(map: &str, key: &[u8]) -> String {
    format!("map={}&key={}", escape(map), percent_encode(key, NON_ALPHANUMERIC))
}

impl Destination<'_> {
    fn query(&self) -> String {
        let readers = match self.readers {
            None => String::new(),
            // Without any the node would choose all members.
            Some([]) => "&only_writer=true".to_owned(),
            Some(names) => names.iter().map(|name| format!("&reader={}", escape(name))).collect(),
        };
        named(self.map, self.key) + &readers
    }

    /// Checks the node's answer to the upload of these pieces.
    fn check(&self, upload: &Upload, hashes: PieceHashes) -> Result<Reference, TransferError> {
        let read = Reference::decode(upload.reference.as_bytes()).zip(upload.salt.parse().ok());
        let (reference, Digest(salt)) = read.ok_or(TransferError::False(OTHER_REFERENCE))?;
        let has_readers = match (&reference.readers, self.readers) {
            (Readers::All, None) => true,
            (Readers::Named(all), Some(asked)) => {
                asked.iter().all(|name| all.contains(name))
                    && all.iter().all(|name| asked.contains(name) || *name == reference.writer)
            }
            _ => false,
        };
        let is_right = has_readers && reference.commits_to(&hashes.with_salt(salt));
        is_right.then_some(reference).ok_or(TransferError::False(OTHER_REFERENCE))
    }
}

/// How long a node may take for a value of this size, which it passes on or fetches over a slow link first.
const fn time_for(size: u64) -> Duration {
    Duration::from_secs(60 + size / (64 << 10))
}

/// The next piece of a source; an empty one at its end.
fn next_piece(source: &mut impl Read) -> io::Result<Vec<u8>> {
    let mut piece = Vec::with_capacity(PIECE);
    source.take(PIECE as u64).read_to_end(&mut piece).map(|_| piece)
}

/// The hashes of a source's pieces. It gives each piece to `take`, and ends early if that returns `false`.
pub fn hash_pieces(
    mut source: impl Read,
    mut take: impl FnMut(Vec<u8>) -> bool,
) -> Result<PieceHashes, TransferError> {
    let mut hashes = PieceHashes::default();
    loop {
        let piece = next_piece(&mut source).map_err(|it| TransferError::Source(it.to_string()))?;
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

/// A request's body whose pieces come from another thread.
struct Piped(mpsc::Receiver<io::Result<Bytes>>);

impl http_body::Body for Piped {
    type Data = Bytes;
    type Error = io::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<io::Result<Frame<Bytes>>>> {
        self.0.poll_recv(cx).map(|piece| piece.map(|piece| piece.map(Frame::data)))
    }
}

/// A thread that reads a source. It gives the source back, with the hashes of what it has read.
type Reading<R> = JoinHandle<Result<(R, PieceHashes), TransferError>>;

/// Makes a request's body of a source.
fn pipe<R: Read + Send + 'static>(mut source: R) -> (reqwest::Body, Reading<R>) {
    let (pieces, body) = mpsc::channel(2);
    let reading = tokio::task::spawn_blocking(move || {
        let hashed =
            hash_pieces(&mut source, |piece| pieces.blocking_send(Ok(piece.into())).is_ok());
        if hashed.is_err() {
            // The node must not take the bytes so far for the value.
            drop(pieces.blocking_send(Err(io::ErrorKind::Interrupted.into())));
        }
        hashed.map(|hashes| (source, hashes))
    });
    (reqwest::Body::wrap(Piped(body)), reading)
}

/// The bytes of a detached value as they arrive.
#[derive(Debug)]
pub struct Download {
    body: Body,
    manifest: Manifest,
    next: u32,
}

/// The body of an answer. When the connection fails, it asks again and passes over the bytes that it has.
#[derive(Debug)]
struct Body {
    api: Api,
    path: String,
    /// How long the node may take to begin its answer.
    limit: Duration,
    /// The open response, and how many bytes it has given.
    response: Option<(reqwest::Response, usize)>,
    /// The most bytes that any response has given.
    received: usize,
    rest: Bytes,
}

impl Body {
    async fn take(&mut self, length: usize) -> Result<Vec<u8>, ApiError> {
        let mut taken = Vec::with_capacity(length);
        let mut retry = self.api.retry();
        while taken.len() < length {
            if self.rest.is_empty()
                && let Err(error) = self.receive().await
            {
                retry.after(error).await?;
            }
            taken.extend_from_slice(&self.rest.split_to(self.rest.len().min(length - taken.len())));
        }
        Ok(taken)
    }

    /// Reads the next part of the response, and puts its new bytes into `rest`. An error closes the response.
    async fn receive(&mut self) -> Result<(), ApiError> {
        let (mut response, position) = match self.response.take() {
            Some(open) => open,
            None => (self.api.download(&self.path, self.limit).await?, 0),
        };
        // The node may have to repair a piece first.
        let part = self.api.within(time_for(PIECE as u64), response.chunk()).await?;
        let part = part.map_err(|error| self.api.unreachable(&error))?;
        let part = part.ok_or_else(|| ApiError::lost(self.api.url(), "the value ends early"))?;
        self.rest = part.slice(part.len().min(self.received - position)..);
        self.received += self.rest.len();
        self.response = Some((response, position + part.len()));
        Ok(())
    }
}

impl Download {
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
            return Err(TransferError::False("the node's bytes are not those of the reference"));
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

impl KvApi {
    /// Sends the bytes of a value, and returns the reference that a write of its key must have within an hour. `size`
    /// lets the node refuse before anything is sent. With the same idempotency key and bytes it is the same reference.
    ///
    /// The client repeats a failed upload from its first byte, if the source is a [`File`](std::fs::File) or has given at
    /// most [`MAX_KEPT_UPLOAD`] bytes. Otherwise it returns the error.
    pub async fn upload(
        &self,
        to: Destination<'_>,
        (source, size): (impl Read + Send + 'static, Option<u64>),
        idempotency_key: Option<&str>,
    ) -> Result<Reference, TransferError> {
        if size.is_some_and(|size| size > MAX_DETACHED_VALUE) {
            return Err(TransferError::TooLarge);
        }
        let path = format!("{}/app/uploads?{}", self.root(), to.query());
        // With a key the node stores a repeated upload only once.
        let key = key_or_random(idempotency_key);
        let headers = [("idempotency-key", key.as_str())];
        // A refusal in the middle of a long body would reach this client only as a broken connection.
        if size.is_none_or(|size| size > 64 << 10) {
            let asked = format!("{path}&size={}", size.unwrap_or_default());
            self.api().call(Method::GET, &asked, Vec::new(), &headers).await?;
        }
        let limit = time_for(size.unwrap_or(MAX_DETACHED_VALUE));
        let mut retry = self.api().retry();
        let kept = if retry.left().is_zero() { 0 } else { MAX_KEPT_UPLOAD };
        let mut source = Source::new(source, kept);
        loop {
            let (body, reading) = pipe(source);
            let answer = match self.api().put_stream(&path, body, &headers, limit).await {
                // The thread may wait for a slow source, and a refusal needs nothing from it.
                Err(error) if error.status().is_some() && !retry.follows(&error) => {
                    return Err(error.into());
                }
                answer => answer,
            };
            let read = self.api().within(limit, reading).await?;
            let (used, hashes) =
                read.map_err(|error| TransferError::Source(error.to_string()))??;
            match answer {
                Ok(answer) => {
                    let upload = serde_json::from_slice(&answer)
                        .map_err(|_| TransferError::False(OTHER_REFERENCE))?;
                    return to.check(&upload, hashes);
                }
                Err(error) => {
                    source = used.rewound().ok_or_else(|| error.clone())?;
                    retry.after(error).await?;
                }
            }
        }
    }

    /// [`Self::upload`] for values of up to 60 KiB: at most 1,024, in a request of at most 1 MiB.
    pub async fn upload_all(
        &self,
        values: &[(Destination<'_>, &[u8])],
    ) -> Result<Vec<Reference>, TransferError> {
        let listed = values.iter().map(|(Destination { map, key, readers }, value)| {
            let (key, value) = (STANDARD.encode(key), STANDARD.encode(value));
            json!({ "map": map, "key": key, "value": value, "readers": readers })
        });
        let body = json!({ "values": Vec::from_iter(listed), "encoding": "base64" });
        let path = format!("{}/app/uploads", self.root());
        let key = key_or_random(None);
        let Uploads { uploads } =
            self.api().post_patiently(&path, &body, &[("idempotency-key", key.as_str())]).await?;
        if uploads.len() != values.len() {
            return Err(TransferError::False(OTHER_REFERENCE));
        }
        let check = |((to, value), upload): (&(Destination<'_>, &[u8]), &Upload)| {
            let mut hashes = PieceHashes::default();
            value.chunks(PIECE).for_each(|piece| hashes.add(piece));
            to.check(upload, hashes)
        };
        values.iter().zip(&uploads).map(check).collect()
    }

    /// Begins to read the bytes that a reference of this key names.
    pub async fn download(
        &self,
        map: &str,
        key: &[u8],
        reference: &Reference,
    ) -> Result<Download, TransferError> {
        let Reference { commitment, size, writer, .. } = reference;
        let (root, name, writer) = (self.root(), named(map, key), escape(writer));
        let path = format!(
            "{root}/app/detached?{name}&writer={writer}&commitment={commitment}&manifest=true"
        );
        let mut body = Body {
            api: self.api().clone(),
            path,
            limit: time_for(*size),
            response: None,
            received: 0,
            rest: Bytes::new(),
        };
        let manifest = body.take(Manifest::encoded_length(*size)).await?;
        let manifest = Manifest::read(&mut Reader::new(&manifest), *size).ok();
        let manifest = manifest.filter(|manifest| reference.commits_to(manifest));
        let manifest = manifest
            .ok_or(TransferError::False("the node's hashes are not those of the reference"))?;
        Ok(Download { body, manifest, next: 0 })
    }

    /// Erases the detached values of a key that the node's member has written, and those that a rule lets it erase.
    pub async fn erase(
        &self,
        map: &str,
        key: &[u8],
        options: &WriteOptions,
    ) -> Result<Written, ApiError> {
        let path = format!("/app/detached?{}&", named(map, key));
        self.write(Method::DELETE, &path, Vec::new(), options).await
    }

    /// Erases one version of a key's detached values. The group needs revision 2.
    pub async fn erase_version(
        &self,
        map: &str,
        key: &[u8],
        version: Version,
        options: &WriteOptions,
    ) -> Result<Written, ApiError> {
        let path = format!("/app/erasures?{}&version={version}&", named(map, key));
        self.write(Method::POST, &path, Vec::new(), options).await
    }

    /// Who holds the detached values of a key, and who has confirmed their erasure, on the node's word.
    pub async fn copies(&self, map: &str, key: &[u8]) -> Result<Received<Copies>, ApiError> {
        self.get(format!("/app/copies?{}", named(map, key))).await
    }
}
