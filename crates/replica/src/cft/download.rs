//! Fetches a snapshot from one node, part after part. Joiners do that, and members that are far
//! behind. The receipt at the end of the snapshot proves all of it, so the caller checks the whole.

use quorate_consensus::image::Image;
use quorate_consensus::raft::Seqno;
use quorate_consensus::raft::durable::SnapshotFile;
use quorate_ledger::service::ccf::snapshot::MAX_SNAPSHOT;
use quorate_ledger::state::blob::{Blob, Source as _};

use super::api::PeerRef;
use super::wire::Packet;

/// The fields of a [`Packet::SnapshotPart`].
pub(super) struct Part<'a> {
    pub seqno: Seqno,
    pub evidence: Seqno,
    pub offset: u64,
    pub total: u64,
    pub bytes: &'a [u8],
}

impl Part<'_> {
    /// Whether its sender has a snapshot, and one that is not too large.
    pub(super) const fn names_snapshot(&self) -> bool {
        self.seqno > 0 && self.total > 0 && self.total <= MAX_SNAPSHOT as u64
    }
}

/// What a part has done to a download.
pub(super) enum Arrived {
    /// Nothing: it is not the part that comes next, or the disk has refused it.
    Ignored,
    /// The download has grown, and the caller asks for the next part.
    More,
    /// It was the last part.
    Whole(SnapshotFile),
}

/// A snapshot, as far as it has arrived.
#[derive(Debug, Image)]
pub(super) struct SnapshotDownload {
    from: PeerRef,
    seqno: Seqno,
    /// The entry with the snapshot's digest, and its size in bytes, as the first part names them.
    named: Option<(Seqno, u64)>,
    bytes: Blob,
}

impl SnapshotDownload {
    /// Begins to fetch the snapshot at `seqno` into an empty blob.
    pub(super) const fn new(from: PeerRef, seqno: Seqno, bytes: Blob) -> Self {
        Self { from, seqno, named: None, bytes }
    }

    /// The node that sends the parts.
    pub(super) const fn source(&self) -> &PeerRef {
        &self.from
    }

    /// The bytes of memory that it takes.
    pub(super) const fn memory(&self) -> u64 {
        self.bytes.memory()
    }

    /// The request for the next part.
    pub(super) fn request(&self) -> Packet {
        Packet::FetchSnapshot { seqno: self.seqno, offset: self.bytes.size() }
    }

    /// Takes a part that [names a snapshot](Part::names_snapshot).
    pub(super) fn receive(&mut self, peer: &PeerRef, part: &Part<'_>) -> Arrived {
        let Part { seqno, evidence, offset, total, bytes } = *part;
        let is_next = (peer, seqno, offset) == (&self.from, self.seqno, self.bytes.size());
        if !is_next
            || bytes.is_empty()
            || *self.named.get_or_insert((evidence, total)) != (evidence, total)
        {
            return Arrived::Ignored;
        }
        if let Err(error) = self.bytes.push(bytes) {
            tracing::warn!(seqno, %error, "a part of a snapshot cannot be written");
            return Arrived::Ignored;
        }
        if self.bytes.size() < total {
            return Arrived::More;
        }
        Arrived::Whole(SnapshotFile { seqno, evidence, bytes: std::mem::take(&mut self.bytes) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_next_part_of_the_same_snapshot_and_sender_counts() {
        let (source, other) = (PeerRef([1].into()), PeerRef([2].into()));
        let mut download = SnapshotDownload::new(source.clone(), 7, Blob::default());
        let first = Part { seqno: 7, evidence: 9, offset: 0, total: 4, bytes: b"ab" };
        let last = Part { offset: 2, bytes: b"cd", ..first };
        assert!(matches!(download.receive(&source, &first), Arrived::More));
        for wrong in [
            first,
            Part { seqno: 8, ..last },
            Part { total: 3, ..last },
            Part { bytes: b"", ..last },
        ] {
            assert!(matches!(download.receive(&source, &wrong), Arrived::Ignored));
        }
        assert!(matches!(download.receive(&other, &last), Arrived::Ignored));
        assert!(matches!(download.request(), Packet::FetchSnapshot { seqno: 7, offset: 2 }));
        let Arrived::Whole(file) = download.receive(&source, &last) else { panic!("it is whole") };
        assert_eq!((file.seqno, file.evidence, file.bytes), (7, 9, b"abcd"[..].into()));
    }
}
