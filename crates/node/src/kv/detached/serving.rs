//! Answers the transfers that peers open.
//!
//! The connection authenticates the peer, and its presence item the member. Each request is judged by this node's state.

use std::collections::BTreeMap;
use std::sync::Arc;

use libp2p::PeerId;
use quorate_ledger::encoding::ids::Address;
use quorate_ledger::governance::detached;
use quorate_p2p::limits::MAX_TRANSFER_MESSAGE;
use quorate_p2p::{Network, Transfer};
use tokio::sync::Semaphore;
use tokio::task::JoinSet;

use super::context::Context;
use super::peers::{Failure, Large, is_unerased};
use super::relay;
use crate::detached::shelf::{Record, Shelf};
use crate::detached::wire::{Id, Parcel, Refusal, Reply, Request, Row};
use crate::detached::{DetachedError, blocking};
use crate::groups::blocks::Group;
use crate::groups::{Hosted, Registry};
use crate::limits::MAX_TRANSFERS_OF_PEER;

/// Serves all groups until the network stops.
pub async fn serve(groups: Arc<Registry>, network: Network) {
    let (mut tasks, mut places) = (JoinSet::new(), BTreeMap::<PeerId, Arc<Semaphore>>::new());
    while let Some((peer, mut transfer)) = network.next_transfer().await {
        while tasks.try_join_next().is_some() {}
        places.retain(|_, of_peer| Arc::strong_count(of_peer) > 1);
        // A stranger must not make this node hold messages.
        if !groups.all().iter().any(|group| member_at(group, peer).is_some()) {
            continue;
        }
        let of_peer =
            places.entry(peer).or_insert_with(|| Semaphore::new(MAX_TRANSFERS_OF_PEER).into());
        let Ok(place) = Arc::clone(of_peer).try_acquire_owned() else { continue };
        let groups = Arc::clone(&groups);
        tasks.spawn(async move {
            let refusal = loop {
                match answer(&groups, peer, &mut transfer).await {
                    Ok(()) => {}
                    Err(Failure::Link(_) | Failure::Wrong) => return,
                    Err(Failure::Refused(refusal)) => break refusal,
                    Err(Failure::Own(DetachedError::TooManyUploads)) => {
                        break Refusal::TooManyUploads;
                    }
                    Err(Failure::Own(DetachedError::Disk(error))) => {
                        tracing::warn!(error, "this node cannot hold or give a detached value");
                        break Refusal::Disk;
                    }
                    Err(Failure::Own(_)) => break Refusal::NotNow,
                }
            };
            if transfer.send(&Reply::Refused(refusal).encode()).await.is_ok() {
                transfer.finish().await;
            }
            drop(place);
        });
    }
}

/// The address of the present member's key that a peer has proved in a group.
fn member_at(group: &Hosted, peer: PeerId) -> Option<Address> {
    let group = group.blocks()?;
    let credential = group.detached.network.credential(group.id(), &peer)?;
    let (key, known) = (credential.member.address(), group.permissions()?);
    detached::account_of_node(known.state(), &key).filter(|_| credential.has_key).map(|_| key)
}

/// One request of a member's node.
struct Asked {
    group: Arc<Group>,
    context: Context,
    shelf: Arc<Shelf>,
    /// The address of the member's key.
    key: Address,
}

async fn answer(groups: &Registry, peer: PeerId, transfer: &mut Transfer) -> Result<(), Failure> {
    let message = transfer.receive(MAX_TRANSFER_MESSAGE).await?;
    let (id, request) = Request::decode(&message).map_err(|_| Failure::Wrong)?;
    drop(message);
    let found = groups.get(id).and_then(|group| Some((member_at(&group, peer)?, group)));
    let Some((key, Hosted::Group(group))) = found else {
        return Err(Failure::Refused(Refusal::Stranger));
    };
    let shelf = group.detached.shelf().await?;
    let asked = Asked { context: Context::of(&group)?, group, shelf, key };
    let reply = match request {
        Request::Keep(parcels) => asked.keep(parcels, transfer).await?,
        Request::Fetch(rows) => blocking(move || asked.parcels(&rows).map(Reply::Parcels)).await?,
        Request::Pieces(row, pieces) => return asked.pieces(row, &pieces, transfer).await,
        Request::Follow { parcel, readers, source } => {
            asked.follow(parcel, readers, source).await?
        }
        Request::Relay { id, readers, pieces } => {
            let own = (&*asked.group, &asked.shelf);
            return relay::pass_on(own, (&key, transfer), (id, &readers), &pieces).await;
        }
        Request::Ask(rows) => blocking(move || Ok(asked.holds(&rows))).await?,
    };
    Ok(transfer.send(&reply.encode()).await?)
}

impl Asked {
    /// Stores the parcels of an upload, which only its writer may send.
    async fn store(&self, parcels: Vec<Parcel>) -> Result<(), Failure> {
        let account = detached::account_of_node(self.context.state(), &self.key);
        if parcels.iter().any(|parcel| Some(parcel.series.writer) != account) {
            return Err(Failure::Refused(Refusal::Stranger));
        }
        let (group, shelf) = (Arc::clone(&self.group), Arc::clone(&self.shelf));
        let stored = blocking(move || {
            let records = parcels.into_iter().map(|parcel| (parcel.id(), Record::new(parcel, 0)));
            shelf.add(records.collect(), false, |_, parcel| is_unerased(&group, parcel))
        });
        Ok(stored.await?)
    }

    async fn follow(
        self,
        parcel: Parcel,
        readers: Vec<Address>,
        source: Address,
    ) -> Result<Reply, Failure> {
        let place = Arc::clone(&self.group.detached.relays).try_acquire_owned().ok();
        let Some((place, source)) = place.zip(self.context.others().remove(&source)) else {
            return Err(Failure::Refused(Refusal::NotNow));
        };
        let id = parcel.id();
        self.store(vec![parcel]).await?;
        let Self { group, shelf, .. } = self;
        tokio::spawn(async move {
            if let Err(error) = relay::follow(&group, &shelf, (id, readers), source).await {
                tracing::debug!(group = %group.id(), %error, "the relay of an upload has failed");
            }
            drop(place);
        });
        Ok(Reply::Lacks(Vec::new()))
    }

    async fn keep(self, parcels: Vec<Parcel>, transfer: &mut Transfer) -> Result<Reply, Failure> {
        let large = parcels.first().filter(|parcel| parcel.is_large()).map(Parcel::id);
        self.store(parcels).await?;
        let Self { shelf, .. } = self;
        if let Some(id) = large {
            let _claim = shelf.claim(id).ok_or(Failure::Refused(Refusal::NotNow))?;
            let large = Large::open(&shelf, id).await?.ok_or(DetachedError::Outdated)?;
            let pieces = large.lacking().await?;
            if !pieces.is_empty() {
                transfer.send(&Reply::Lacks(pieces.clone()).encode()).await?;
            }
            large.receive(transfer, &pieces).await?;
        }
        Ok(Reply::Lacks(Vec::new()))
    }

    /// The value of an entry, if this node has some of it and the peer may get it.
    fn permitted(&self, context: &Context, (series, version): Row) -> Option<Id> {
        let entry =
            series.entry(context.state(), version).filter(|it| context.may_get(&self.key, it))?;
        Some(Id::of(&entry)).filter(|id| self.shelf.lists(id))
    }

    fn parcels(&self, rows: &[Row]) -> Result<Vec<Parcel>, DetachedError> {
        let (mut parcels, mut length) = (Vec::new(), 0);
        for id in rows.iter().filter_map(|row| self.permitted(&self.context, *row)) {
            let Some(Record { parcel, .. }) = self.shelf.record(&id)? else {
                self.group.detached.note_damage(id.series);
                continue;
            };
            length += parcel.length();
            parcels.push(parcel);
            if length > MAX_TRANSFER_MESSAGE / 2 {
                break;
            }
        }
        Ok(parcels)
    }

    async fn pieces(
        &self,
        row: Row,
        pieces: &[u32],
        transfer: &mut Transfer,
    ) -> Result<(), Failure> {
        let id = self.permitted(&self.context, row).ok_or(DetachedError::Missing)?;
        let Some(large) = Large::open(&self.shelf, id).await? else {
            self.group.detached.note_damage(id.series);
            return Err(DetachedError::Missing.into());
        };
        let may_go_on =
            || Context::of(&self.group).is_ok_and(|now| self.permitted(&now, row).is_some());
        large.send((&self.group, transfer), pieces, may_go_on).await
    }

    fn holds(&self, rows: &[Row]) -> Reply {
        let entries =
            rows.iter().map(|(series, version)| series.entry(self.context.state(), *version));
        Reply::Holds(
            entries.map(|it| it.is_some_and(|entry| self.shelf.has(&Id::of(&entry)))).collect(),
        )
    }
}
