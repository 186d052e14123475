//! The transfers that this node opens, and the exchange of pieces on either side.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures::stream::FuturesOrdered;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use quorate_crypto::member::MemberPublicKey;
use quorate_ledger::encoding::ids::Address;
use quorate_ledger::governance::detached::{self, Entry, Manifest, PIECE};
use quorate_p2p::Transfer;
use quorate_p2p::limits::MAX_TRANSFER_MESSAGE;
use rand::seq::SliceRandom as _;
use tokio::time::Instant;

use super::context::Context;
use crate::detached::shelf::{Pieces, Record, Shelf};
use crate::detached::wire::{Id, Parcel, Refusal, Reply, Request, Row};
use crate::detached::{DetachedError, aside, blocking};
use crate::groups::blocks::Group;
use crate::limits::MAX_PARCELS;

/// So many pieces are read or stored at once, so that the link does not wait for the disk.
const AT_ONCE: usize = 3;

/// Why a transfer has ended early.
#[derive(Debug, thiserror::Error)]
pub enum Failure {
    #[error("{0}")]
    Link(#[from] std::io::Error),
    #[error(transparent)]
    Refused(Refusal),
    #[error("its node sends what this one has not asked for")]
    Wrong,
    /// The fault is on this node.
    #[error(transparent)]
    Own(#[from] DetachedError),
}

/// The other present members that `reads` accepts, those with a recent failure last.
pub fn candidates(
    group: &Group,
    context: &Context,
    reads: impl Fn(&Address) -> bool,
) -> Vec<(Address, MemberPublicKey)> {
    let mut all =
        Vec::from_iter(context.others().into_iter().filter(|(account, _)| reads(account)));
    all.shuffle(&mut rand::rng());
    let failed = group.detached.failed.lock();
    all.sort_by_key(|(account, _)| failed.get(account).copied());
    all
}

/// Remembers how a transfer with an account has ended.
pub fn note<T>(group: &Group, account: Address, ended: &Result<T, Failure>) {
    let mut failed = group.detached.failed.lock();
    match ended {
        Ok(_) => drop(failed.remove(&account)),
        Err(error) => {
            tracing::debug!(group = %group.id(), %error, "a transfer of detached values has failed");
            failed.insert(account, Instant::now());
        }
    }
}

/// The file of a large value.
pub struct Large {
    pub id: Id,
    pub manifest: Manifest,
    shelf: Arc<Shelf>,
    file: Pieces,
}

impl Large {
    /// Opens it; `None` if the shelf lacks the value.
    pub async fn open(shelf: &Arc<Shelf>, id: Id) -> Result<Option<Arc<Self>>, DetachedError> {
        let shelf = Arc::clone(shelf);
        blocking(move || {
            let Some(record) = shelf.record(&id)? else { return Ok(None) };
            let (manifest, file) = (record.parcel.manifest, shelf.pieces(&id)?);
            Ok(file.map(|file| Arc::new(Self { id, manifest, shelf, file })))
        })
        .await
    }

    /// `None` if the value has ended, or the file lacks the piece. The keeper hears of it if the file counted as whole.
    pub async fn read(
        self: &Arc<Self>,
        group: &Group,
        piece: u32,
    ) -> Result<Option<Vec<u8>>, DetachedError> {
        if piece >= self.manifest.pieces() || !self.shelf.lists(&self.id) {
            return Ok(None);
        }
        // A piece that arrives during the read is no damage.
        let (large, was_whole) = (Arc::clone(self), self.shelf.has(&self.id));
        let bytes =
            aside(move || Ok(large.file.read(piece, large.manifest.length_of(piece)))).await?;
        if bytes.is_none() && was_whole && self.shelf.has(&self.id) {
            tracing::warn!(group = %group.id(), piece, "a piece of a detached value is damaged");
            let large = Arc::clone(self);
            blocking(move || large.shelf.set_whole(&large.id, false)).await?;
            group.detached.note_damage(self.id.series);
        }
        Ok(bytes)
    }

    /// The pieces that the file lacks.
    pub async fn lacking(self: &Arc<Self>) -> Result<Vec<u32>, DetachedError> {
        let large = Arc::clone(self);
        aside(move || {
            let Self { id, manifest, shelf, file } = &*large;
            let pieces = 0..if shelf.has(id) { 0 } else { manifest.pieces() };
            Ok(pieces.filter(|at| file.read(*at, manifest.length_of(*at)).is_none()).collect())
        })
        .await
    }

    /// [`send_pieces`] for pieces that the file has now.
    pub async fn send(
        self: &Arc<Self>,
        (group, transfer): (&Group, &mut Transfer),
        pieces: &[u32],
        may_go_on: impl Fn() -> bool,
    ) -> Result<(), Failure> {
        let reads = Vec::from_iter(pieces.iter().map(|piece| self.read(group, *piece)));
        send_pieces(transfer, reads, may_go_on).await
    }

    /// Receives and checks the pieces that the file lacks. It keeps those that come, also if the peer lacks others.
    pub async fn receive(
        self: &Arc<Self>,
        transfer: &mut Transfer,
        pieces: &[u32],
    ) -> Result<(), Failure> {
        let (mut has_all, mut storing) = (true, FuturesOrdered::new());
        for &piece in pieces {
            let (bytes, large) = (transfer.receive(PIECE).await?, Arc::clone(self));
            if bytes.is_empty() {
                has_all = false;
                continue;
            }
            storing.push_back(aside(move || {
                let is_right = large.manifest.has(piece, &bytes);
                Ok(is_right.then(|| large.file.write(piece, bytes)).transpose()?.is_some())
            }));
            if storing.len() == AT_ONCE && storing.try_next().await? == Some(false) {
                return Err(Failure::Wrong);
            }
        }
        if !storing.try_all(std::future::ready).await? {
            return Err(Failure::Wrong);
        }
        Ok(has_all.then(|| self.complete()).ok_or(DetachedError::Missing)?.await?)
    }

    /// Makes the value whole. The file must have all pieces.
    pub async fn complete(self: &Arc<Self>) -> Result<(), DetachedError> {
        let large = Arc::clone(self);
        let completed = blocking(move || {
            large.file.sync()?;
            large.shelf.set_whole(&large.id, true)
        });
        completed.await
    }
}

/// Sends pieces while `may_go_on` holds. An empty message stands for one that this node cannot give.
pub async fn send_pieces(
    transfer: &mut Transfer,
    reads: Vec<impl Future<Output = Result<Option<Vec<u8>>, DetachedError>>>,
    may_go_on: impl Fn() -> bool,
) -> Result<(), Failure> {
    let mut reads = stream::iter(reads).buffered(AT_ONCE);
    while let Some(bytes) = reads.try_next().await? {
        let bytes = bytes.filter(|_| may_go_on()).unwrap_or_default();
        transfer.send(&bytes).await?;
        metrics::counter!("quorate_detached_sent_bytes_total").increment(bytes.len() as u64);
    }
    Ok(())
}

/// How many of these parcels go into one message; at least one.
pub fn fitting(parcels: &[Parcel]) -> usize {
    let mut length = 0;
    let fits = |parcel: &&Parcel| {
        length += parcel.length();
        length <= MAX_TRANSFER_MESSAGE / 2
    };
    parcels.iter().take(MAX_PARCELS).take_while(fits).count().max(1)
}

/// A transfer to the node of another member.
pub struct Peer<'a> {
    group: &'a Arc<Group>,
    key: MemberPublicKey,
    transfer: Transfer,
}

impl<'a> Peer<'a> {
    pub async fn open(group: &'a Arc<Group>, key: MemberPublicKey) -> Result<Self, Failure> {
        Ok(Self {
            group,
            key,
            transfer: group.detached.network.open_transfer(group.id(), &key).await?,
        })
    }

    async fn reply(&mut self) -> Result<Reply, Failure> {
        match Reply::decode(&self.transfer.receive(MAX_TRANSFER_MESSAGE).await?) {
            Ok(Reply::Refused(refusal)) => Err(Failure::Refused(refusal)),
            reply => reply.map_err(|_| Failure::Wrong),
        }
    }

    pub async fn ask(&mut self, request: &Request) -> Result<Reply, Failure> {
        self.transfer.send(&request.encode(self.group.id())).await?;
        self.reply().await
    }

    /// Sends a request for pieces, and stores them.
    pub async fn pull(
        &mut self,
        large: &Arc<Large>,
        request: &Request,
        pieces: &[u32],
    ) -> Result<(), Failure> {
        self.transfer.send(&request.encode(self.group.id())).await?;
        large.receive(&mut self.transfer, pieces).await
    }

    /// Which of these values the node has.
    pub async fn holds(&mut self, rows: Vec<Row>) -> Result<Vec<bool>, Failure> {
        let count = rows.len();
        match self.ask(&Request::Ask(rows)).await? {
            Reply::Holds(held) if held.len() == count => Ok(held),
            _ => Err(Failure::Wrong),
        }
    }

    /// Returns when the node holds these values durably: small ones, or one large one.
    pub async fn push(
        &mut self,
        shelf: &Arc<Shelf>,
        mut parcels: &[Parcel],
    ) -> Result<(), Failure> {
        while !parcels.is_empty() {
            let (now, later) = parcels.split_at(fitting(parcels));
            let mut reply = self.ask(&Request::Keep(now.to_vec())).await?;
            if let (Reply::Lacks(pieces), [parcel]) = (&reply, now)
                && !pieces.is_empty()
            {
                let large =
                    Large::open(shelf, parcel.id()).await?.ok_or(DetachedError::Outdated)?;
                if pieces.iter().any(|piece| *piece >= large.manifest.pieces()) {
                    return Err(Failure::Wrong);
                }
                let (group, key) = (self.group, self.key.address());
                let is_member = || {
                    Context::of(group)
                        .is_ok_and(|it| detached::account_of_node(it.state(), &key).is_some())
                };
                large.send((group, &mut self.transfer), pieces, is_member).await?;
                reply = self.reply().await?;
            }
            if reply != Reply::Lacks(Vec::new()) {
                return Err(Failure::Wrong);
            }
            parcels = later;
        }
        Ok(())
    }

    /// Stores those of these values that the node gives.
    pub async fn fetch(
        &mut self,
        shelf: &Arc<Shelf>,
        mut wanted: BTreeMap<Id, &Entry>,
    ) -> Result<(), Failure> {
        while !wanted.is_empty() {
            let rows = wanted.values().take(MAX_PARCELS).map(|entry| (entry.series, entry.version));
            let Reply::Parcels(parcels) = self.ask(&Request::Fetch(rows.collect())).await? else {
                return Err(Failure::Wrong);
            };
            if parcels.is_empty() {
                break;
            }
            let (mut records, mut large) = (Vec::new(), Vec::new());
            for parcel in parcels {
                // The id covers the commitment, and that the manifest.
                let (id, size) = (parcel.id(), parcel.manifest.size());
                let entry =
                    wanted.remove(&id).filter(|it| it.size == size).ok_or(Failure::Wrong)?;
                large.extend(parcel.is_large().then_some((id, (entry.series, entry.version))));
                // The peer's numbers prove nothing. With this one, each erasure of the entry is a later block.
                let parcel = Parcel { after: entry.version.block.0 - 1, until: 0, ..parcel };
                records.push((id, Record::new(parcel, 0)));
            }
            let (group, store) = (Arc::clone(self.group), Arc::clone(shelf));
            blocking(move || store.add(records, true, |_, parcel| is_unerased(&group, parcel)))
                .await?;
            for (id, row) in large {
                let Some(_claim) = shelf.claim(id) else { continue };
                let large = Large::open(shelf, id).await?.ok_or(DetachedError::Outdated)?;
                let pieces = large.lacking().await?;
                self.pull(&large, &Request::Pieces(row, pieces.clone()), &pieces).await?;
            }
        }
        Ok(())
    }
}

/// Whether the latest state has no erasure that ends this value.
pub fn is_unerased(group: &Group, parcel: &Parcel) -> bool {
    group
        .permissions()
        .is_some_and(|known| parcel.series.erased_in(known.state()).0 <= parcel.after)
}
