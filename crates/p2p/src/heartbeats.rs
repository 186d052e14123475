//! Heartbeats: short messages that two nodes exchange for all groups that they share.
//!
//! They have a protocol of their own, so they neither wait behind blocks nor reach a release that does not know them.
//! The receiver acknowledges each with one byte, and a newer heartbeat replaces one that still waits.
//!
//! ```text
//! length   4 bytes, big-endian
//! payload  what the caller has given
//! ```

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::sync::Arc;
use std::time::Duration;

use futures::{AsyncRead, AsyncReadExt as _, AsyncWriteExt as _, StreamExt as _};
use libp2p::{PeerId, Stream, StreamProtocol};
use libp2p_stream::{Control, IncomingStreams};
use parking_lot::Mutex;
use quorate_crypto::member::MemberPublicKey;
use quorate_ledger::encoding::ids::GroupId;
use tokio::runtime::Handle;
use tokio::sync::{mpsc, watch};
use tokio::task::AbortHandle;
use tokio::time::{sleep, timeout};

use crate::limits::{MAX_HEARTBEAT, MAX_WAITING_HEARTBEATS};
use crate::{Network, NetworkError, behaviour};

/// A stream ends after this time without a heartbeat or its acknowledgement. Nothing else tells that its connection
/// is gone.
const TIMEOUT: Duration = Duration::from_secs(5);
/// Pause before the next heartbeat of a peer is read. It bounds what a peer can cost this node.
const PAUSE: Duration = Duration::from_millis(100);

/// A heartbeat, and the peer that has sent it.
type Received = (PeerId, Vec<u8>);

/// The streams for heartbeats.
pub(crate) struct Heartbeats {
    control: Control,
    protocol: StreamProtocol,
    /// The network's runtime, in which the streams are served.
    runtime: Handle,
    /// The newest heartbeat for each peer to which a stream is open.
    newest: Mutex<BTreeMap<PeerId, watch::Sender<Vec<u8>>>>,
    received: tokio::sync::Mutex<mpsc::Receiver<Received>>,
}

impl Heartbeats {
    /// Begins to accept streams in the present runtime.
    pub(crate) fn start(mut control: Control, network: &str) -> Result<Arc<Self>, NetworkError> {
        let protocol = behaviour::protocol(network, "heartbeats/1");
        let incoming = control.accept(protocol.clone());
        let incoming = incoming.map_err(|error| NetworkError::Setup(error.to_string()))?;
        let (sender, received) = mpsc::channel(MAX_WAITING_HEARTBEATS);
        tokio::spawn(accept(incoming, sender));
        let (runtime, newest, received) = (Handle::current(), Mutex::default(), received.into());
        Ok(Arc::new(Self { control, protocol, runtime, newest, received }))
    }

    fn send(&self, peer: PeerId, payload: &[u8]) {
        let length = u32::try_from(payload.len()).expect("heartbeats are limited");
        let message = [&length.to_be_bytes(), payload].concat();
        let mut newest = self.newest.lock();
        let message = match newest.get(&peer) {
            None => message,
            Some(open) => match open.send(message) {
                Ok(()) => return,
                Err(unsent) => unsent.0,
            },
        };
        newest.retain(|_, open| !open.is_closed());
        let (sender, messages) = watch::channel(message);
        newest.insert(peer, sender);
        self.runtime.spawn(write(self.control.clone(), self.protocol.clone(), peer, messages));
    }
}

/// Sends heartbeats to a peer until that fails or none comes. The next heartbeat then opens a new stream.
async fn write(
    mut control: Control,
    protocol: StreamProtocol,
    peer: PeerId,
    mut messages: watch::Receiver<Vec<u8>>,
) -> io::Result<()> {
    let opened = timeout(TIMEOUT, control.open_stream(peer, protocol)).await?;
    let mut stream = opened.map_err(io::Error::other)?;
    loop {
        let message = messages.borrow_and_update().clone();
        let exchange = async {
            stream.write_all(&message).await?;
            stream.flush().await?;
            stream.read_exact(&mut [0]).await
        };
        timeout(TIMEOUT, exchange).await??;
        timeout(TIMEOUT, messages.changed()).await?.map_err(io::Error::other)?;
    }
}

/// Reads one stream of each peer: the newest.
async fn accept(mut incoming: IncomingStreams, received: mpsc::Sender<Received>) {
    let mut readers: BTreeMap<PeerId, AbortHandle> = BTreeMap::new();
    while let Some((peer, stream)) = incoming.next().await {
        readers.retain(|_, reader| !reader.is_finished());
        let reader = tokio::spawn(read(peer, stream, received.clone())).abort_handle();
        if let Some(older) = readers.insert(peer, reader) {
            older.abort();
        }
    }
}

async fn read(
    peer: PeerId,
    mut stream: Stream,
    received: mpsc::Sender<Received>,
) -> io::Result<()> {
    loop {
        sleep(PAUSE).await;
        let exchange = async {
            let payload = read_heartbeat(&mut stream).await?;
            stream.write_all(&[1]).await?;
            stream.flush().await?;
            io::Result::Ok(payload)
        };
        let payload = timeout(TIMEOUT, exchange).await??;
        received.send((peer, payload)).await.map_err(|_| io::Error::from(ErrorKind::BrokenPipe))?;
    }
}

/// Reads the payload of one heartbeat.
pub async fn read_heartbeat(stream: &mut (impl AsyncRead + Unpin)) -> io::Result<Vec<u8>> {
    let mut length = [0; 4];
    stream.read_exact(&mut length).await?;
    let length = u32::from_be_bytes(length) as usize;
    if length > MAX_HEARTBEAT {
        return Err(io::Error::from(ErrorKind::InvalidData));
    }
    let mut payload = vec![0; length];
    stream.read_exact(&mut payload).await?;
    Ok(payload)
}

impl Network {
    /// Sends a heartbeat to a peer, if that is connected and has said that it takes heartbeats.
    ///
    /// # Panics
    /// If the heartbeat is longer than [`MAX_HEARTBEAT`].
    pub fn send_heartbeat(&self, peer: PeerId, payload: &[u8]) {
        assert!(payload.len() <= MAX_HEARTBEAT, "a heartbeat is over the wire's limit");
        let protocol: &str = self.heartbeats.protocol.as_ref();
        if self.shared.peers.read().get(&peer).is_some_and(|it| it.protocols.contains(protocol)) {
            self.heartbeats.send(peer, payload);
        }
    }

    /// Waits for the next heartbeat of any peer. `None` when the network has stopped.
    pub async fn next_heartbeat(&self) -> Option<(PeerId, Vec<u8>)> {
        self.heartbeats.received.lock().await.recv().await
    }

    /// The peer at which a member has said that it is.
    #[must_use]
    pub fn peer_of_member(&self, group: GroupId, member: &MemberPublicKey) -> Option<PeerId> {
        Some(self.shared.groups.read().get(&group)?.table.get(member)?.peer)
    }
}
