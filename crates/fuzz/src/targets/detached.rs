//! What a node reads of detached values: transfers from peers, stored blobs, and references and rows of the ledger.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};

use futures::{AsyncRead, AsyncWrite};
use quorate_ledger::chain::map_write::Version;
use quorate_ledger::encoding::codec::{Reader, Writer};
use quorate_ledger::encoding::ids::BlockId;
use quorate_ledger::governance::detached::{
    Blob, Entry, Erasure, Manifest, Readers, Reference, Series, readers_digest,
};
use quorate_p2p::Transfer;
use quorate_replica::detached::wire::{Refusal, Reply, Request};

use crate::fixtures::group::GROUP;
use crate::input::{choose, tagged};

/// The longest message that [`transfer`] takes.
const MOST: usize = 4096;

pub fn check(input: &[u8]) {
    choose(&[transfer, request, reply, reference, rows, stored], input);
}

/// A peer that sends these bytes, and takes all.
struct Peer<'a>(&'a [u8]);

impl AsyncRead for Peer<'_> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        _: &mut Context<'_>,
        into: &mut [u8],
    ) -> Poll<io::Result<usize>> {
        Poll::Ready(io::Read::read(&mut self.0, into))
    }
}

impl AsyncWrite for Peer<'_> {
    fn poll_write(
        self: Pin<&mut Self>,
        _: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Poll::Ready(Ok(bytes.len()))
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_close(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }
}

/// The node answers each message with one that is 100 times as long, so that it needs acknowledgements.
fn transfer(bytes: &[u8]) {
    thread_local!(static RUNTIME: tokio::runtime::Runtime =
        tokio::runtime::Builder::new_current_thread().enable_time().build().expect("a runtime"));
    let serve = async {
        let mut transfer = Transfer::on(Peer(bytes));
        while let Ok(message) = transfer.receive(MOST).await {
            assert!(message.len() <= MOST);
            request(&message);
            if transfer.send(&vec![0; 100 * message.len()]).await.is_err() {
                break;
            }
        }
    };
    RUNTIME.with(|runtime| runtime.block_on(serve));
}

fn assert_genuine(blobs: &[Blob]) {
    for Blob { manifest, bytes, .. } in blobs.iter().filter(|blob| !blob.is_large()) {
        assert_eq!(*manifest, Manifest::of(*manifest.salt(), bytes));
    }
}

fn request(bytes: &[u8]) {
    let Ok((group, request)) = Request::decode(bytes) else { return };
    assert_eq!(request.encode(group), bytes);
    if let Request::Keep(blobs) = request {
        assert_genuine(&blobs);
    }
}

fn reply(bytes: &[u8]) {
    let Ok(reply) = Reply::decode(bytes) else { return };
    assert_eq!(reply.encode(), bytes);
    if let Reply::Blobs(blobs) = reply {
        assert_genuine(&blobs);
    }
}

fn reference(bytes: &[u8]) {
    assert!(Reference::decode(bytes).is_none_or(|it| it.encode().as_bytes() == bytes));
}

/// The first byte is the length of the row's key. Only executors write rows, so their readers ignore further bytes.
fn rows(bytes: &[u8]) {
    let Some((length, rest)) = bytes.split_first() else { return };
    let Some((key, value)) = rest.split_at_checked(usize::from(*length)) else { return };
    let again = Entry::decode(key, value).map(|it| it.encode());
    for (row, stored) in again.into_iter().chain(Erasure::decode(key, value).map(|it| it.encode()))
    {
        assert!(key.starts_with(&row) && value.starts_with(&stored));
    }
}

fn encoded(blob: &Blob) -> Vec<u8> {
    let mut writer = Writer::new();
    blob.write(&mut writer);
    writer.finish()
}

/// A record of the store begins with its blob.
fn stored(bytes: &[u8]) {
    let Ok(blob) = Blob::read(&mut Reader::new(bytes)) else { return };
    assert_eq!(encoded(&blob), bytes[..blob.length()]);
    assert_genuine(&[blob]);
}

pub fn seeds() -> Vec<Vec<u8>> {
    let (series, readers) = (Series::new("files", b"key", [1; 20]), vec![[1; 20], [2; 20]]);
    let (version, digest) = (Version { block: BlockId(9), place: 1 }, readers_digest(&readers));
    let blob = |value: &[u8]| {
        let manifest = Manifest::of([7; 32], value);
        let blob = Blob { series, readers: digest, after: 8, until: 99, manifest, bytes: vec![] };
        Blob { bytes: if blob.is_large() { vec![] } else { value.to_vec() }, ..blob }
    };
    let (small, large, row) = (blob(b"1200"), blob(&vec![1; 70_000]), (series, version));
    let requests = [
        Request::Keep(vec![small.clone(), blob(b"")]),
        Request::Keep(vec![large.clone()]),
        Request::Fetch(vec![row]),
        Request::Pieces(row, vec![0, 3]),
        Request::Ask(vec![row, row]),
        Request::Follow { blob: large.clone(), readers: readers.clone(), source: [2; 20] },
        Request::Relay {
            series,
            name: large.id().name,
            readers: readers.clone(),
            pieces: vec![0, 3],
        },
    ];
    let (mut seeds, mut frames) = (Vec::new(), Vec::new());
    for message in requests.map(|request| request.encode(GROUP)) {
        for (kind, part) in [(0, &message[..9]), (1, &message[9..])] {
            frames.extend([&[kind][..], &(part.len() as u32).to_be_bytes(), part].concat());
        }
        frames.extend([2, 0, 0, 0, 1, 0, 0, 0, 5]);
        seeds.extend([tagged(0, &frames), tagged(1, message)]);
    }
    seeds.extend([&small, &large].map(|it| tagged(5, encoded(it))));
    let commitment = small.manifest.commitment();
    let replies = [
        Reply::Lacks(vec![1, 2]),
        Reply::Blobs(vec![small, large]),
        Reply::Holds(vec![true]),
        Reply::Refused(Refusal::Disk),
    ];
    seeds.extend(replies.map(|reply| tagged(2, reply.encode())));
    for readers in [Readers::All, Readers::Named(vec!["Ann".into(), "Größe".into()])] {
        let named =
            Reference { commitment, size: 4, writer: "Ann".into(), readers, after: 8, until: 99 };
        seeds.push(tagged(3, named.encode()));
    }
    let entry = Entry {
        series,
        version,
        commitment,
        size: 4,
        total: 4,
        readers,
        map: "files".into(),
        key: b"key".into(),
    };
    let erasure = Erasure { series, block: BlockId(10), number: 1, eraser: [2; 20], time: 5 };
    for (key, value) in [entry.encode(), erasure.encode()] {
        seeds.push(tagged(4, [&[key.len() as u8][..], &key, &value].concat()));
    }
    seeds
}
