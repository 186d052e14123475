//! What the node of a dishonest member sends. It orders blocks and keeps its own store as the others do.

use std::rc::Rc;

use quorate_ledger::encoding::ids::Address;
use quorate_ledger::governance::detached::{BlobId, ENTRIES, Entry, PIECE};
use quorate_replica::detached::access;
use quorate_replica::detached::wire::{Reply, Request};

use super::node::{Node, Outcome};
use super::transfer::Transfer;
use super::{Output, Upload};

impl Node {
    /// Sends an upload with a false header or false pieces, and keeps no copy.
    pub async fn forge(self: Rc<Self>, upload: Upload, peer: Address) -> Outcome {
        let mut blob = self.blob_of(&upload);
        self.emit(Output::Forged(Box::new(upload.clone()), Box::new(blob.clone())));
        match self.draw(9) {
            0 => blob.after = 0,
            1 => blob.after = u64::MAX,
            2 => blob.until = 0,
            3 => blob.until = i64::MIN,
            4 => blob.until = i64::MAX,
            5 => blob.series.writer = peer,
            6 | 7 => {
                self.count("lie_reference_without_bytes");
                return Ok(());
            }
            _ => {}
        }
        self.count("lie_in_upload");
        let mut transfer = self.request(peer, &Request::Keep(vec![blob]));
        if matches!(transfer.reply().await?, Reply::Lacks(pieces) if !pieces.is_empty()) {
            for piece in upload.bytes.chunks(PIECE) {
                transfer.send(self.falsify(piece.to_vec()));
            }
        }
        Ok(())
    }

    /// Asks in all three ways for the values that are erased, or are for other readers.
    pub async fn pry(self: Rc<Self>, peer: Address) {
        let state = self.state();
        let own = self.identity.account;
        for entry in state.iter(ENTRIES).filter_map(|(key, row)| Entry::decode(&key, &row)) {
            let row = (entry.series, entry.version);
            if access::permitted(&state, &own, row).is_some() {
                continue;
            }
            self.count("lie_about_being_a_reader");
            self.request(peer, &Request::Fetch(vec![row]));
            self.request(peer, &Request::Pieces(row, vec![0]));
            let BlobId { series, name, .. } = BlobId::of(&entry);
            for readers in [entry.readers, vec![own], Vec::new()] {
                self.request(peer, &Request::Relay { series, name, readers, pieces: vec![0] });
            }
        }
    }

    pub async fn answer_falsely(&self, transfer: &mut Transfer, request: Request) {
        match request {
            _ if self.draw(4) == 0 => self.count("lie_by_silence"),
            Request::Keep(blobs) => {
                self.count("lie_about_holding");
                blobs.iter().for_each(|blob| self.emit(Output::Pretends(blob.id())));
                transfer.send(Reply::Lacks(Vec::new()).encode());
            }
            Request::Fetch(rows) => {
                self.count("lie_in_reply");
                let mut blobs = self.give(transfer.peer, rows).await;
                blobs.extend_from_within(..);
                blobs.retain(|_| self.draw(2) == 0);
                blobs.reverse();
                for blob in &mut blobs {
                    blob.after = u64::MAX;
                    blob.until = 1;
                }
                transfer.send(self.falsify(Reply::Blobs(blobs).encode()));
            }
            Request::Pieces(_, pieces) | Request::Relay { pieces, .. } => {
                self.count("lie_in_pieces");
                pieces.iter().for_each(|_| transfer.send(self.falsify(vec![0; 100])));
            }
            Request::Follow { .. } | Request::Ask(_) => {}
        }
    }

    /// Changes a byte of a message, cuts it, empties it, or leaves it alone.
    fn falsify(&self, mut message: Vec<u8>) -> Vec<u8> {
        let position = self.draw(message.len() as u64) as usize;
        match self.draw(6) {
            0 => message[position] ^= 1,
            1 => message.truncate(position),
            2 => message.clear(),
            _ => {}
        }
        message
    }
}
