//! Answers the transfers that peers open.

use std::rc::Rc;

use quorate_crypto::hash::Digest;
use quorate_ledger::encoding::ids::Address;
use quorate_ledger::governance::detached::{Blob, BlobIndex as _, Series};
use quorate_replica::detached::wire::{Refusal, Reply, Request, Row};
use quorate_replica::detached::{Failure, Lease, Origin, access};

use super::Output;
use super::node::{Node, Outcome, TIMEOUT};
use super::transfer::Transfer;

impl Node {
    pub async fn serve(self: Rc<Self>, mut transfer: Transfer) {
        if self.answer(&mut transfer).await.is_err() {
            // The keeper treats all refusals alike.
            transfer.send(Reply::Refused(Refusal::NotNow).encode());
        }
    }

    async fn answer(self: &Rc<Self>, transfer: &mut Transfer) -> Outcome {
        let (_, request) =
            Request::decode(&transfer.receive().await?).map_err(|_| Failure::Peer)?;
        if !self.keeper(|keeper, _| keeper.may_serve()) {
            return Err(Failure::Local);
        }
        if self.identity.is_dishonest && self.draw(3) > 0 {
            self.answer_falsely(transfer, request).await;
            return Ok(());
        }
        let peer = transfer.peer;
        match request {
            Request::Keep(blobs) => {
                let mut lease = self.admit(peer, &blobs)?;
                let result = self.keep(transfer, &mut lease, blobs).await;
                self.release(lease);
                result?;
                transfer.send(Reply::Lacks(Vec::new()).encode());
            }
            Request::Follow { blob, readers, source } => {
                let mut lease = self.admit(peer, std::slice::from_ref(&blob))?;
                let result = self.follow(&mut lease, blob, readers, source).await;
                self.release(lease);
                result?;
                self.count("upload_relayed");
            }
            Request::Fetch(rows) => {
                transfer.send(Reply::Blobs(self.give(peer, rows).await).encode())
            }
            Request::Pieces(row, pieces) => {
                let permitted = || access::permitted(&self.state(), &peer, row);
                let id = permitted().ok_or(Failure::Peer)?;
                transfer.send_pieces(id, &pieces, || permitted().is_some()).await;
            }
            Request::Relay { series, name, readers, pieces } => {
                let blob = self.await_blob(series, name).await?;
                let may_get = || access::may_get_upload(&self.state(), &peer, &blob, &readers);
                transfer.send_pieces(blob.id(), &pieces, may_get).await;
            }
            Request::Ask(_) => unreachable!("no simulated caller asks for the copies of a value"),
        }
        Ok(())
    }

    fn admit(&self, peer: Address, blobs: &[Blob]) -> Outcome<Lease> {
        self.keeper(|keeper, env| keeper.admit(env, Origin::Peer(peer), blobs)).map_err(|_| {
            self.count("upload_refused_by_peer");
            Failure::Peer
        })
    }

    async fn keep(&self, transfer: &mut Transfer, lease: &mut Lease, blobs: Vec<Blob>) -> Outcome {
        let large = blobs.iter().find(|blob| blob.is_large()).map(Blob::id);
        self.put(lease, blobs).await?;
        if let Some(id) = large {
            let incoming = self.reading(id, |store| store.receive(&id)).await?;
            let pieces = incoming.lacking();
            if !pieces.is_empty() {
                transfer.send(Reply::Lacks(pieces.clone()).encode());
            }
            transfer.receive_pieces(&incoming, &pieces).await?;
        }
        self.report_held(lease.ids());
        let holds_all =
            self.keeper(|keeper, env| lease.ids().iter().all(|id| keeper.holds(env, id)));
        if holds_all { Ok(()) } else { Err(Failure::Local) }
    }

    /// Takes the pieces of an upload from another reader.
    async fn follow(
        self: &Rc<Self>,
        lease: &mut Lease,
        blob: Blob,
        readers: Vec<Address>,
        source: Address,
    ) -> Outcome {
        let id = blob.id();
        self.put(lease, vec![blob]).await?;
        let request = |pieces| Request::Relay {
            series: id.series,
            name: id.name,
            readers: readers.clone(),
            pieces,
        };
        match self.pull(source, id, request).await {
            // A node asks again for some seconds after a broken transfer, and a seed can afford that once.
            Err(Failure::Peer) => self.pull(source, id, request).await,
            pulled => pulled,
        }
    }

    /// Waits for an upload whose pieces are on their way.
    async fn await_blob(&self, series: Series, name: Digest) -> Outcome<Blob> {
        let look = || {
            let mut ids = self.store.of_series(series).into_iter().map(|(id, _)| id);
            ids.find(|id| id.name == name && self.store.has(id))
        };
        let id = self.runtime.within(TIMEOUT, look).await.ok_or(Failure::Local)?;
        self.reading(id, |store| store.read(&id)).await
    }

    /// The blobs of these entries that the node has, and that the peer may get.
    pub async fn give(&self, peer: Address, rows: Vec<Row>) -> Vec<Blob> {
        self.delay().await;
        let state = self.state();
        let mut blobs = Vec::new();
        for id in rows.into_iter().filter_map(|row| access::permitted(&state, &peer, row)) {
            if let Ok(blob) = self.store.read(&id) {
                self.emit(Output::Gave(peer, id));
                blobs.push(blob);
            } else if self.store.info(&id).is_some() {
                self.keeper(|keeper, env| keeper.damaged(env, id));
            }
        }
        blobs
    }
}
