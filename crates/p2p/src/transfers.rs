//! Transfers: streams on which two nodes exchange the bytes of detached values.
//!
//! A transfer has a protocol of its own, so no packet waits in a queue behind it. It shares the connection with the
//! votes, so it writes only what a [`Window`] allows. The two sides send in turns.
//!
//! ```text
//! frame = 0 length(4) bytes     a part of a message
//!       | 1 length(4) bytes     its last part
//!       | 2 acknowledgement(8)  as on the streams of packets
//! ```

use std::io::{self, ErrorKind};
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, StreamExt as _};
use libp2p::{PeerId, Stream, StreamProtocol};
use libp2p_stream::Control;
use quorate_crypto::member::MemberPublicKey;
use quorate_ledger::encoding::ids::GroupId;
use tokio::sync::{Mutex, OwnedSemaphorePermit, Semaphore, mpsc};
use tokio::time::timeout;

use crate::limits::{
    MAX_OPENED_TRANSFERS, MAX_TRANSFER_MESSAGE, MAX_TRANSFER_PART, MAX_WAITING_TRANSFERS,
};
use crate::links::acks::{Ack, UNIT};
use crate::links::window::Window;
use crate::{Network, NetworkError, behaviour};

/// A stream must open within this time.
const OPENING: Duration = Duration::from_secs(5);
/// A transfer ends after this time without a frame. Nothing else tells that its connection is gone.
const SILENCE: Duration = Duration::from_secs(30);
/// A message must arrive within this time, which a piece needs at 70 kbit/s. So no peer holds a transfer for ever.
const SLOWEST: Duration = Duration::from_secs(120);

const PART: u8 = 0;
const LAST: u8 = 1;
const ACK: u8 = 2;

/// Opens and accepts transfers.
pub(crate) struct Transfers {
    control: Control,
    protocol: StreamProtocol,
    accepted: Mutex<mpsc::Receiver<(PeerId, Stream)>>,
    opened: Arc<Semaphore>,
}

impl Transfers {
    /// Begins to accept streams in the present runtime.
    pub(crate) fn start(mut control: Control, network: &str) -> Result<Self, NetworkError> {
        let protocol = behaviour::protocol(network, "detached/1");
        let incoming = control.accept(protocol.clone());
        let mut incoming = incoming.map_err(|error| NetworkError::Setup(error.to_string()))?;
        let (waiting, accepted) = mpsc::channel(MAX_WAITING_TRANSFERS);
        // The library drops a stream that arrives while another waits, so this task takes each at once.
        tokio::spawn(async move {
            while let Some(opened) = incoming.next().await {
                drop(waiting.try_send(opened));
            }
        });
        let opened = Arc::new(Semaphore::new(MAX_OPENED_TRANSFERS));
        Ok(Self { control, protocol, accepted: accepted.into(), opened })
    }
}

/// One side of a transfer.
pub struct Transfer<S = Stream> {
    stream: S,
    window: Window,
    opened: Instant,
    /// The bytes of all parts that this side has read.
    read: u64,
    _place: Option<OwnedSemaphorePermit>,
}

fn invalid(why: &str) -> io::Error {
    io::Error::new(ErrorKind::InvalidData, why)
}

impl<S: AsyncRead + AsyncWrite + Unpin> Transfer<S> {
    /// A transfer on a stream.
    pub fn on(stream: S) -> Self {
        let opened = Instant::now();
        Self { stream, window: Window::of_transfer(opened), opened, read: 0, _place: None }
    }

    async fn read<const N: usize>(&mut self) -> io::Result<[u8; N]> {
        let mut bytes = [0; N];
        timeout(SILENCE, self.stream.read_exact(&mut bytes)).await??;
        Ok(bytes)
    }

    async fn write(&mut self, head: &[u8], rest: &[u8]) -> io::Result<()> {
        let written = async {
            self.stream.write_all(head).await?;
            self.stream.write_all(rest).await?;
            self.stream.flush().await
        };
        timeout(SILENCE, written).await?
    }

    async fn take_acknowledgement(&mut self) -> io::Result<()> {
        let ack = Ack::from_bytes(self.read().await?);
        let is_true = self.window.acknowledge(Instant::now(), ack);
        is_true.then_some(()).ok_or_else(|| invalid("the peer acknowledges what was not sent"))
    }

    /// Sends a message as fast as the link takes it without delaying other streams.
    ///
    /// # Panics
    /// If it is longer than [`MAX_TRANSFER_MESSAGE`].
    pub async fn send(&mut self, mut message: &[u8]) -> io::Result<()> {
        assert!(message.len() <= MAX_TRANSFER_MESSAGE, "a message is over the wire's limit");
        let all = async {
            loop {
                let wanted = message.len().min(MAX_TRANSFER_PART);
                let room = self.window.room(wanted);
                if room < wanted.min(UNIT) {
                    if self.read().await? != [ACK] {
                        return Err(invalid("the peer sends out of turn"));
                    }
                    self.take_acknowledgement().await?;
                    continue;
                }
                let (part, rest) = message.split_at(room);
                let [a, b, c, d] = (room as u32).to_be_bytes();
                let now = Instant::now();
                self.window.wrote(now, room, now);
                self.write(&[if rest.is_empty() { LAST } else { PART }, a, b, c, d], part).await?;
                if rest.is_empty() {
                    return Ok(());
                }
                message = rest;
            }
        };
        timeout(SLOWEST, all).await?
    }

    /// Receives a message of at most so many bytes.
    pub async fn receive(&mut self, most: usize) -> io::Result<Vec<u8>> {
        let all = async {
            let mut message = Vec::new();
            loop {
                let [kind] = self.read().await?;
                if kind == ACK {
                    self.take_acknowledgement().await?;
                    continue;
                }
                let (start, length) =
                    (message.len(), u32::from_be_bytes(self.read().await?) as usize);
                if kind > LAST || length > MAX_TRANSFER_PART.min(most - start) {
                    return Err(invalid("the peer sends an unknown or too long frame"));
                }
                // A message of several parts is nearly always a whole piece, which growing would copy again and again.
                message.reserve_exact(if kind == PART { most - start } else { length });
                message.resize(start + length, 0);
                timeout(SILENCE, self.stream.read_exact(&mut message[start..])).await??;
                self.acknowledge(length).await;
                if kind == LAST {
                    return Ok(message);
                }
            }
        };
        timeout(SLOWEST, all).await?
    }

    async fn acknowledge(&mut self, bytes: usize) {
        let before = self.read / UNIT as u64;
        self.read += bytes as u64;
        let (units, clock_ms) = (self.read / UNIT as u64, self.opened.elapsed().as_millis() as u32);
        if units > before {
            // The peer may have ended its side after its last message.
            drop(self.write(&[ACK], &Ack { units: units as u32, clock_ms }.to_bytes()).await);
        }
    }

    /// Ends this side, and waits until the peer has ended its own. Dropping a stream earlier can discard what the peer
    /// has yet to read.
    pub async fn finish(mut self) {
        let ended = async {
            self.stream.close().await?;
            futures::io::copy(&mut self.stream, &mut futures::io::sink()).await
        };
        drop(timeout(SLOWEST, ended).await);
    }
}

impl Network {
    /// Opens a transfer to the node of a member.
    ///
    /// # Errors
    /// If that node is not connected, or its release has no detached values.
    pub async fn open_transfer(
        &self,
        group: GroupId,
        member: &MemberPublicKey,
    ) -> io::Result<Transfer> {
        let Some(peer) = self.seek_member(group, member) else {
            return Err(io::Error::new(ErrorKind::NotConnected, "its node is not connected"));
        };
        let (mut control, protocol) =
            (self.transfers.control.clone(), self.transfers.protocol.clone());
        let place = timeout(OPENING, Arc::clone(&self.transfers.opened).acquire_owned()).await?;
        let opened = timeout(OPENING, control.open_stream(peer, protocol)).await?;
        Ok(Transfer { _place: place.ok(), ..Transfer::on(opened.map_err(io::Error::other)?) })
    }

    /// Waits until a peer opens a transfer. `None` when the network has stopped.
    pub async fn next_transfer(&self) -> Option<(PeerId, Transfer)> {
        let (peer, stream) = self.transfers.accepted.lock().await.recv().await?;
        Some((peer, Transfer::on(stream)))
    }
}
