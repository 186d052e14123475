//! What a stream of packets adds to its frames, and the receiver's side of it.
//!
//! ```text
//! before each frame  2 bytes, big-endian: bit 15 is set if more frames wait; bits 14 to 0: how long this one has waited, in ms
//! acknowledgement    whole units read (4 bytes), the receiver's clock in ms (4 bytes); big-endian, and both wrap
//! ```

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use futures::{AsyncRead, AsyncWrite};
use parking_lot::Mutex;

/// The receiver acknowledges whole units of so many bytes, so that a lone vote or post costs no answer.
pub(crate) const UNIT: usize = 8 * 1024;
/// A stream that brings nothing for this long has nothing on its way, whatever its last frame has announced.
const SILENCE: Duration = Duration::from_secs(2);
/// A frame still counts as arriving for this long after its last byte, because other threads check it first.
const CHECKING: Duration = Duration::from_millis(50);
const MORE: u16 = 1 << 15;

/// An acknowledgement.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Ack {
    pub units: u32,
    pub clock_ms: u32,
}

impl Ack {
    pub const LEN: usize = 8;

    pub fn to_bytes(self) -> [u8; Self::LEN] {
        (u64::from(self.units) << 32 | u64::from(self.clock_ms)).to_be_bytes()
    }

    pub const fn from_bytes(bytes: [u8; Self::LEN]) -> Self {
        let both = u64::from_be_bytes(bytes);
        Self { units: (both >> 32) as u32, clock_ms: both as u32 }
    }
}

/// The two bytes before a frame.
pub(super) fn frame_prefix(waited: Duration, more: bool) -> [u8; 2] {
    let ms = waited.as_millis().min(u128::from(MORE - 1)) as u16;
    (ms | if more { MORE } else { 0 }).to_be_bytes()
}

/// What is on its way on an incoming stream.
#[derive(Debug)]
pub struct Arriving {
    /// When the peer queued the latest frame, by its own word.
    queued: Instant,
    /// When the last bytes were read.
    read: Instant,
    /// Whether bytes of that frame are missing, or the peer has announced more frames.
    goes_on: bool,
    announces: bool,
}

impl Arriving {
    /// A stream on which nothing has arrived.
    pub const fn new(now: Instant) -> Self {
        Self { queued: now, read: now, goes_on: false, announces: false }
    }

    /// Notes the bytes before a frame.
    pub fn begin(&mut self, now: Instant, prefix: [u8; 2]) {
        let prefix = u16::from_be_bytes(prefix);
        let waited = Duration::from_millis(u64::from(prefix & !MORE));
        self.queued = now.checked_sub(waited).unwrap_or(now);
        (self.read, self.goes_on, self.announces) = (now, true, prefix & MORE != 0);
    }

    /// Notes that the frame is whole.
    pub const fn end(&mut self) {
        self.goes_on = self.announces;
    }

    /// For how long the frame that arrives now has been on its way.
    pub fn age(&self, now: Instant) -> Duration {
        let quiet = now.saturating_duration_since(self.read);
        let until = match self.goes_on {
            true if quiet < SILENCE => now,
            false if quiet < CHECKING => self.read,
            _ => self.queued,
        };
        until.saturating_duration_since(self.queued)
    }
}

/// An incoming stream that acknowledges what is read from it. It never waits for a peer that reads no
/// acknowledgements: a later one replaces those that it could not write.
pub struct Acknowledging<S> {
    stream: S,
    arriving: Arc<Mutex<Arriving>>,
    opened: Instant,
    read: u64,
    acked: u64,
    /// The last acknowledgement, and how many of its bytes are written.
    ack: ([u8; Ack::LEN], usize),
}

impl<S: AsyncWrite + Unpin> Acknowledging<S> {
    pub fn new(stream: S, arriving: Arc<Mutex<Arriving>>) -> Self {
        let ack = ([0; Ack::LEN], Ack::LEN);
        Self { stream, arriving, opened: Instant::now(), read: 0, acked: 0, ack }
    }

    /// Errors are left to the next read, so that the frames of a peer that has gone are still taken.
    fn acknowledge(&mut self, cx: &mut Context<'_>) {
        loop {
            if self.ack.1 == Ack::LEN {
                if self.acked == self.read / UNIT as u64 {
                    return;
                }
                self.acked = self.read / UNIT as u64;
                let clock_ms = self.opened.elapsed().as_millis() as u32;
                self.ack = (Ack { units: self.acked as u32, clock_ms }.to_bytes(), 0);
            }
            match Pin::new(&mut self.stream).poll_write(cx, &self.ack.0[self.ack.1..]) {
                Poll::Ready(Ok(written @ 1..)) => self.ack.1 += written,
                _ => return,
            }
            let _ = Pin::new(&mut self.stream).poll_flush(cx);
        }
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> AsyncRead for Acknowledging<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut [u8],
    ) -> Poll<io::Result<usize>> {
        let this = &mut *self;
        let result = Pin::new(&mut this.stream).poll_read(cx, buffer);
        if let Poll::Ready(Ok(count @ 1..)) = result {
            this.read += count as u64;
            this.arriving.lock().read = Instant::now();
        }
        this.acknowledge(cx);
        result
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_peer_that_announces_frames_and_sends_none_has_nothing_on_its_way() {
        let start = Instant::now() + Duration::from_secs(60);
        let (mut arriving, ms) = (Arriving::new(start), Duration::from_millis);
        arriving.begin(start, frame_prefix(ms(300), true));
        arriving.end();
        assert_eq!(arriving.age(start + ms(100)), ms(400));
        assert_eq!(arriving.age(start + SILENCE), ms(0));
        arriving.begin(start, frame_prefix(ms(100_000), false));
        arriving.end();
        assert_eq!(arriving.age(start + ms(1)), ms(32_767));
        assert_eq!(arriving.age(start + CHECKING), ms(0));
    }
}
