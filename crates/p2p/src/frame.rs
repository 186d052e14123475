//! Frames on a stream between two peers.
//!
//! A stream carries frames from the peer that has opened it to the one that has accepted it. In the
//! other direction goes one byte, [`READY`], when the acceptor begins to read, and then only the
//! acknowledgements of `links::acks`. The acceptor
//! drops streams unread when its short queue of new streams is full. Without this byte, the first
//! batch on such a stream would be lost without an error.
//!
//! ```text
//! length   4 bytes, big-endian: kind, group and payload together
//! kind     1 byte: 0 packet, 1 presence, 2 request of a presence, 3 gossip, 4 packet without its signature
//! group    16 bytes
//! payload  a packet of the replica, a presence item, nothing, or a message of `spread`
//! ```

use std::sync::Arc;

use futures::{AsyncRead, AsyncReadExt as _};
use quorate_ledger::encoding::ids::GroupId;
use uuid::Uuid;

pub use crate::limits::MAX_PAYLOAD;

/// The acceptor of a stream sends this byte when it begins to read.
pub const READY: u8 = 1;

/// Length of kind and group, in bytes.
const FIXED: usize = 1 + 16;

/// The kind of a frame.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[repr(u8)]
pub enum FrameKind {
    /// A packet of a group's replica.
    Packet = 0,
    /// A member's presence item.
    Presence = 1,
    /// Asks the receiver for the presence item of its member.
    Ask = 2,
    /// A message for all admitted peers.
    Gossip = 3,
    /// A packet of the sender's member without its signature.
    Unsigned = 4,
}

impl FrameKind {
    /// The kind of this number.
    pub const fn from_byte(byte: u8) -> Option<Self> {
        match byte {
            0 => Some(Self::Packet),
            1 => Some(Self::Presence),
            2 => Some(Self::Ask),
            3 => Some(Self::Gossip),
            4 => Some(Self::Unsigned),
            _ => None,
        }
    }
}

/// One frame.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Frame {
    /// The kind of the payload.
    pub kind: FrameKind,
    /// The group to which the frame belongs.
    pub group: GroupId,
    /// The packet or item.
    pub payload: Arc<[u8]>,
}

impl Frame {
    /// Length of the encoded frame, in bytes.
    pub(crate) fn len(&self) -> usize {
        4 + FIXED + self.payload.len()
    }

    /// Appends the frame to a batch.
    pub fn encode(&self, out: &mut Vec<u8>) {
        let length = u32::try_from(FIXED + self.payload.len()).expect("payloads are limited");
        out.extend_from_slice(&length.to_be_bytes());
        out.push(self.kind as u8);
        out.extend_from_slice(self.group.0.as_bytes());
        out.extend_from_slice(&self.payload);
    }
}

/// Why a stream cannot be read any further.
#[derive(Debug, thiserror::Error)]
pub enum FrameError {
    /// The stream has ended or failed. Between two frames this is its normal end.
    #[error("the stream ended: {0}")]
    Io(#[from] std::io::Error),
    /// The peer has broken the protocol.
    #[error("malformed frame: {0}")]
    Malformed(&'static str),
}

/// The part of a frame in front of its payload.
#[derive(Clone, Copy, Debug)]
pub struct FrameHeader {
    /// The kind of the payload.
    pub kind: FrameKind,
    /// The group to which the frame belongs.
    pub group: GroupId,
    /// Length of the payload.
    pub len: usize,
}

/// Reads the head of the next frame.
pub async fn read_head(stream: &mut (impl AsyncRead + Unpin)) -> Result<FrameHeader, FrameError> {
    let mut fixed = [0; 4 + FIXED];
    stream.read_exact(&mut fixed).await?;
    let length = u32::from_be_bytes(fixed[..4].try_into().expect("4 bytes")) as usize;
    let len = length.checked_sub(FIXED).ok_or(FrameError::Malformed("too short"))?;
    if len > MAX_PAYLOAD {
        return Err(FrameError::Malformed("too long"));
    }
    let kind = FrameKind::from_byte(fixed[4]).ok_or(FrameError::Malformed("unknown kind"))?;
    let id = fixed[5..].try_into().expect("16 bytes");
    Ok(FrameHeader { kind, group: GroupId(Uuid::from_bytes(id)), len })
}

/// How many bytes of a payload the node reads at a time.
pub const PART: usize = 64 * 1024;

/// Appends the next part of a payload of `len` bytes, and returns the size of the part. Memory is allocated
/// as bytes arrive, so a false length costs nothing.
pub async fn read_part(
    stream: &mut (impl AsyncRead + Unpin),
    payload: &mut Vec<u8>,
    len: usize,
) -> Result<usize, FrameError> {
    let (read, part) = (payload.len(), PART.min(len - payload.len()));
    if payload.capacity() < read + part {
        payload.reserve_exact(read.clamp(part, len - read));
    }
    payload.resize(read + part, 0);
    stream.read_exact(&mut payload[read..]).await?;
    Ok(part)
}

#[cfg(test)]
mod tests {
    use super::{Frame, FrameError, FrameKind, MAX_PAYLOAD, PART, read_head, read_part};
    use futures::executor::block_on;
    use futures::io::Cursor;
    use quorate_ledger::encoding::ids::GroupId;
    use uuid::Uuid;

    async fn read_payload(
        stream: &mut (impl futures::AsyncRead + Unpin),
        len: usize,
    ) -> Result<Vec<u8>, FrameError> {
        let mut payload = Vec::new();
        while read_part(stream, &mut payload, len).await? > 0 {}
        Ok(payload)
    }

    #[test]
    fn frames_in_one_batch_are_read_back_one_by_one() {
        let frames: Vec<Frame> = (0..3_u8)
            .map(|n| Frame {
                kind: if n == 1 { FrameKind::Presence } else { FrameKind::Packet },
                group: GroupId(Uuid::from_u128(u128::from(n))),
                payload: vec![n; 100 * usize::from(n)].into(),
            })
            .collect();
        let mut batch = Vec::new();
        for frame in &frames {
            frame.encode(&mut batch);
        }
        assert_eq!(batch.len(), frames.iter().map(Frame::len).sum::<usize>());
        let mut stream = Cursor::new(batch);
        for frame in &frames {
            let head = block_on(read_head(&mut stream)).expect("a head");
            let payload = block_on(read_payload(&mut stream, head.len)).expect("a payload");
            assert_eq!((head.kind, head.group), (frame.kind, frame.group));
            assert_eq!(*payload, *frame.payload);
        }
        assert!(matches!(block_on(read_head(&mut stream)), Err(FrameError::Io(_))));
    }

    #[test]
    fn malformed_frames_are_refused() {
        let head = |length: u32, kind: u8| {
            let mut bytes = length.to_be_bytes().to_vec();
            bytes.push(kind);
            bytes.extend_from_slice(&[0; 16]);
            bytes
        };
        for bytes in [head(16, 0), head(0, 0), head(17, 9), head(18 + MAX_PAYLOAD as u32, 0)] {
            let error = block_on(read_head(&mut Cursor::new(bytes))).expect_err("malformed");
            assert!(matches!(error, FrameError::Malformed(_)), "{error}");
        }
        let short = block_on(read_payload(&mut Cursor::new(vec![1, 2, 3]), 4));
        assert!(matches!(short, Err(FrameError::Io(_))));
    }

    #[test]
    fn payloads_of_any_size_are_read_whole() {
        for len in [0, 1, PART - 1, PART, PART + 1, 2 * PART + 1, 5 * PART] {
            let bytes: Vec<u8> = (0..len + 7).map(|n| (n % 251) as u8).collect();
            let mut stream = Cursor::new(&bytes);
            let payload = block_on(read_payload(&mut stream, len)).expect("all of it is there");
            assert!(payload == bytes[..len], "{len}");
            assert_eq!(stream.position(), len as u64);
        }
    }
}
