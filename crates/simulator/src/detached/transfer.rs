//! A stream of messages between two nodes. Its messages arrive in order, and the loss of one breaks it.

use std::rc::Rc;

use quorate_ledger::encoding::ids::Address;
use quorate_ledger::governance::detached::BlobId;
use quorate_replica::detached::Failure;
use quorate_replica::detached::wire::{Reply, Request};
use quorate_storage::blobs::Incoming;

use super::Output;
use super::node::{Node, Outcome, TIMEOUT};

/// One message of a transfer.
pub struct Frame {
    transfer: u64,
    /// How many messages its sender has sent before in this transfer.
    position: u32,
    is_request: bool,
    message: Vec<u8>,
}

/// One end of a transfer.
pub struct Transfer {
    node: Rc<Node>,
    pub peer: Address,
    number: u64,
    sent: u32,
    received: u32,
}

impl Node {
    /// Opens a transfer with its request.
    pub fn request(self: &Rc<Self>, peer: Address, request: &Request) -> Transfer {
        let mut transfer = Transfer::new(self, peer, self.draw(u64::MAX));
        transfer.send(request.encode(self.identity.group));
        transfer
    }

    /// Takes a frame, and returns this node's end of the transfer if the frame opens one.
    pub fn deliver(self: &Rc<Self>, from: Address, frame: Frame) -> Option<Transfer> {
        self.inbox.borrow_mut().insert((frame.transfer, frame.position), frame.message);
        frame.is_request.then(|| Transfer::new(self, from, frame.transfer))
    }
}

impl Transfer {
    fn new(node: &Rc<Node>, peer: Address, number: u64) -> Self {
        Self { node: Rc::clone(node), peer, number, sent: 0, received: 0 }
    }

    pub fn send(&mut self, message: Vec<u8>) {
        let is_request = self.sent == 0 && self.received == 0;
        let frame = Frame { transfer: self.number, position: self.sent, is_request, message };
        self.node.emit(Output::Send(self.peer, frame));
        self.sent += 1;
    }

    pub async fn receive(&mut self) -> Outcome<Vec<u8>> {
        let next = (self.number, self.received);
        self.received += 1;
        let look = || self.node.inbox.borrow_mut().remove(&next);
        self.node.runtime.within(TIMEOUT, look).await.ok_or(Failure::Peer)
    }

    pub async fn reply(&mut self) -> Outcome<Reply> {
        Reply::decode(&self.receive().await?).map_err(|_| Failure::Peer)
    }

    /// Sends pieces while the peer `may_get` them. An empty message stands for one that this node cannot give.
    pub async fn send_pieces(&mut self, id: BlobId, pieces: &[u32], may_get: impl Fn() -> bool) {
        for &piece in pieces {
            let read = self.node.reading(id, |store| store.pieces(&id)?.read(piece)).await;
            let bytes = read.ok().flatten().filter(|_| may_get());
            if bytes.is_some() {
                self.node.emit(Output::Gave(self.peer, id));
            }
            self.send(bytes.unwrap_or_default());
        }
    }

    /// Stores those of these pieces that the peer gives, and completes the blob if it gives all.
    pub async fn receive_pieces(&mut self, incoming: &Incoming, pieces: &[u32]) -> Outcome {
        for &piece in pieces {
            let bytes = self.receive().await?;
            if !bytes.is_empty() {
                self.node.blocking(|_| incoming.write(piece, bytes)).await?;
            }
        }
        self.node.blocking(|_| incoming.complete()).await
    }
}
