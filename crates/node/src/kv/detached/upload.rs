//! Takes the bytes of a detached value, and makes two nodes hold them before a write can name them.

use std::collections::BTreeMap;
use std::sync::Arc;

use quorate_client::answers::detached::Room;
use quorate_crypto::hash::{Digest, Hasher};
use quorate_ledger::chain::map_write::check_write;
use quorate_ledger::encoding::ids::{Address, TrxId};
use quorate_ledger::encoding::limits::MAX_SMALL_BLOB;
use quorate_ledger::encoding::proto::{MapWrite, TrxType};
use quorate_ledger::governance::detached::{
    self, Blob, BlobId, MAX_DETACHED_VALUE, Manifest, PIECE, Readers, Reference, Salt, Series,
    is_large, readers_digest,
};
use quorate_ledger::governance::quoted;
use quorate_replica::detached::Origin;
use quorate_replica::detached::access::is_outdated;
use quorate_storage::blobs::BlobStore;
use tokio::sync::OwnedSemaphorePermit;

use super::context::{Context, with_blocks};
use super::copying::Copier;
use super::spool::Spool;
use crate::detached::{DetachedError, Machine, blocking, clock};
use crate::groups::AskError;
use crate::groups::blocks::Group;
use crate::kv::{Caller, Code, Consistency, Error, Local, Store, blocks, deadline};

/// How long a reference lasts, in seconds. Its upload takes up the writer's allowance for as long if no write follows.
const LIFETIME: i64 = 3_600;

/// The key for which a caller uploads a value, and who reads it.
#[derive(Clone, Debug, Default)]
pub struct Destination {
    /// The map.
    pub map: String,
    /// The key.
    pub key: Vec<u8>,
    /// The names of the readers beside the writer; `None` for all members.
    pub readers: Option<Vec<String>>,
}

/// A value that two nodes hold, or its only reader's.
pub struct Uploaded {
    /// What a write puts as the key's value.
    pub reference: Reference,
    /// With it the caller can check the reference against its bytes.
    pub salt: Salt,
}

/// The readers of a value, as its entry and as its reference have them.
#[derive(Clone)]
struct Audience {
    accounts: Vec<Address>,
    digest: Digest,
    names: Readers,
}

impl Audience {
    fn of(context: &Context, named: Option<&[String]>) -> Result<Self, DetachedError> {
        let Some(named) = named else {
            return Ok(Self {
                accounts: Vec::new(),
                digest: readers_digest(&[]),
                names: Readers::All,
            });
        };
        let mut readers = BTreeMap::from([(context.name(&context.account), context.account)]);
        for given in named {
            let Some(account) = detached::account_named(context.state(), given) else {
                let mut members =
                    Vec::from_iter(context.others().keys().map(|it| quoted(&context.name(it))));
                members.sort_unstable();
                return Err(DetachedError::UnknownReader {
                    name: quoted(given),
                    members: members.join(", "),
                });
            };
            readers.insert(given.clone(), account);
        }
        let mut accounts = Vec::from_iter(readers.values().copied());
        accounts.sort_unstable();
        let digest = readers_digest(&accounts);
        Ok(Self { accounts, digest, names: Readers::Named(readers.into_keys().collect()) })
    }
}

/// An uploading node that has all blocks that were final when it asked. So it gives no bytes to a removed member, and
/// takes no earlier erasure for a later one.
struct Uploader {
    group: Arc<Group>,
    machine: Arc<Machine>,
    context: Context,
    writer: String,
}

impl Uploader {
    async fn of(group: &Arc<Group>) -> Result<Self, Error> {
        // A group that can never have detached values needs no round of heads.
        if group.format().is_some_and(|format| !format.has_governance()) {
            Context::of(group)?;
        }
        blocks::catch_up(group, &Local, Some(Consistency::Linearizable), None, deadline(None))
            .await?;
        let context = Context::of(group)?;
        let machine = Arc::clone(group.detached.machine().await?);
        let writer = context.name(&context.account);
        Ok(Self { group: Arc::clone(group), machine, context, writer })
    }

    /// Checks that a caller may write these keys.
    fn admit<'a>(
        &self,
        caller: &dyn Caller,
        all: impl Iterator<Item = &'a Destination>,
    ) -> Result<(), Error> {
        if !caller.may_write(self.group.id()) {
            return Err(Error::ReadOnly);
        }
        self.context.require_own(caller)?;
        let write = |Destination { map, key, .. }: &Destination| {
            check_write(map, key, &[])
                .map_err(|it| Error::new(Code::InvalidInput, it.to_string()))?;
            if map.is_empty() || blocks::is_system(map) {
                return Err(Error::SystemMap(map.clone()));
            }
            Ok(MapWrite { map: map.clone(), key: key.clone(), ..MapWrite::default() })
        };
        let writes: Vec<_> = all.map(write).collect::<Result<_, _>>()?;
        caller.may_send(&self.group, TrxType::MapWrite, &writes).map_err(AskError::from)?;
        let (founder, own) = (&self.group.descriptor().owner, self.group.keys().member.public());
        self.context.known.permit_writes(founder, own, "", &writes).map_err(AskError::from)?;
        Ok(())
    }

    /// Checks that the writer's allowance and the disk have room for a value now.
    async fn check_room(&self, size: u64) -> Result<(), DetachedError> {
        if size > MAX_DETACHED_VALUE {
            return Err(DetachedError::TooLarge);
        }
        let machine = Arc::clone(&self.machine);
        let check = move || {
            if !machine.ask_blocking(|keeper, _| keeper.has_allowance(size)) {
                return Err(DetachedError::TooManyUploads);
            }
            Ok(machine.store.has_room(size)?)
        };
        blocking(check).await
    }

    /// The expiry of a reference that is made now.
    fn until(&self) -> i64 {
        self.group.permissions().map_or(0, |known| known.time).max(clock()) + LIFETIME
    }

    fn blob(
        &self,
        to: &Destination,
        audience: &Audience,
        manifest: Manifest,
        bytes: Vec<u8>,
    ) -> Blob {
        Blob {
            series: Series::new(&to.map, &to.key, self.context.account),
            readers: audience.digest,
            after: self.context.known.head.0,
            until: self.until(),
            manifest,
            bytes,
        }
    }

    fn copier(&self, readers: Vec<Address>) -> Copier {
        Copier {
            group: Arc::clone(&self.group),
            machine: Arc::clone(&self.machine),
            readers,
            copied: Arc::default(),
        }
    }

    /// The earlier upload that this one repeats. Its write must get the same reference, and so the same salt.
    async fn earlier(&self, blob: &Blob, request: Request) -> Option<Blob> {
        for id in request.earlier(&self.machine.store, blob.series) {
            if let Ok(earlier) = self.machine.on_disk(move |store| store.read(&id)).await
                && earlier.readers == blob.readers
                && earlier.manifest.has_bytes_of(&blob.manifest)
                && !is_outdated(self.context.state(), &id, earlier.after)
                && self.machine.ask(|keeper, env| keeper.holds(env, &id)).await
            {
                return Some(earlier);
            }
        }
        None
    }

    fn uploaded(&self, blob: &Blob, audience: &Audience) -> Uploaded {
        let Blob { manifest, after, until, .. } = blob;
        let reference = Reference {
            commitment: manifest.commitment(),
            size: manifest.size(),
            writer: self.writer.clone(),
            readers: audience.names.clone(),
            after: *after,
            until: *until,
        };
        Uploaded { reference, salt: *manifest.salt() }
    }

    /// Uploads values that are not [large](is_large).
    async fn small(
        &self,
        values: Vec<(Destination, Vec<u8>)>,
        key: Option<&[u8]>,
    ) -> Result<Vec<Uploaded>, Error> {
        let mut audiences = BTreeMap::new();
        let mut by_readers = BTreeMap::<_, Vec<_>>::new();
        let mut uploaded = Vec::new();
        let mut size = 0;
        for (place, (to, bytes)) in values.into_iter().enumerate() {
            if !audiences.contains_key(&to.readers) {
                audiences.insert(
                    to.readers.clone(),
                    Audience::of(&self.context, to.readers.as_deref())?,
                );
            }
            let audience = &audiences[&to.readers];
            let request = Request::of(key, place);
            let blob = self.blob(&to, audience, Manifest::of(rand::random(), &bytes), bytes);
            let earlier = self.earlier(&blob, request).await;
            size += earlier.as_ref().map_or(blob.manifest.size(), |_| 0);
            let blob = earlier.unwrap_or(blob);
            uploaded.push(self.uploaded(&blob, audience));
            by_readers.entry(audience.accounts.clone()).or_default().push((blob, request.number));
        }
        self.context.check_quota(size)?;
        let answers =
            by_readers.into_iter().map(|(readers, blobs)| self.copier(readers).enqueue(blobs));
        for answered in Vec::from_iter(answers) {
            answered.await.map_err(|_| AskError::Stopped)??;
        }
        Ok(uploaded)
    }

    /// Completes an upload whose file has all pieces.
    async fn large(
        &self,
        to: &Destination,
        mut spool: Spool,
        request: Request,
    ) -> Result<Uploaded, Error> {
        let audience = Audience::of(&self.context, to.readers.as_deref())?;
        let manifest = spool.written().await?.manifest(rand::random());
        let mut blob = self.blob(to, &audience, manifest, Vec::new());
        let mut leases = Vec::new();
        if let Some(earlier) = self.earlier(&blob, request).await {
            blob = earlier;
            if !self.machine.ask(|keeper, _| keeper.is_upload(&blob.id())).await {
                // The earlier request's write has named it.
                return Ok(self.uploaded(&blob, &audience));
            }
        } else {
            self.context.check_quota(blob.manifest.size())?;
            let file = spool.take().await?;
            let adopt = move |store: &BlobStore, blobs: Vec<Blob>| {
                store.adopt(file, &blobs[0], request.number)
            };
            leases.push(self.machine.admit(Origin::Caller, vec![blob.clone()], adopt).await?);
        }
        drop(spool);
        let copier = self.copier(audience.accounts.clone());
        loop {
            copier.store_and_copy(vec![(blob.clone(), request.number)], &mut leases).await?;
            if blob.until > self.until() - LIFETIME / 2 {
                return Ok(self.uploaded(&blob, &audience));
            }
            // A slow link has used up the reference's time, so both holders get a later expiry.
            blob.until = self.until();
        }
    }
}

/// Names one value of a request by the request's idempotency key. Both numbers are 0 if it has none.
#[derive(Clone, Copy, Default)]
struct Request {
    /// The store keeps it with the blob. It follows from the key's open form, so it is the same for all clients.
    number: u64,
    /// Follows from the key as it was sent, as in the records of release 0.5.0.
    as_sent: u64,
}

impl Request {
    fn of(key: Option<&[u8]>, place: usize) -> Self {
        let number = |key: &[u8]| {
            let hash = Hasher::new("quorate.upload.v1").field(key).u64(place as u64).finish();
            hash.0.first_chunk().copied().map_or(0, u64::from_be_bytes)
        };
        key.map_or_else(Self::default, |key| Self {
            number: number(TrxId::open_key_for(key).as_bytes()),
            as_sent: number(key),
        })
    }

    /// The values that earlier requests with this key have uploaded.
    fn earlier(self, store: &BlobStore, series: Series) -> Vec<BlobId> {
        let numbers = [self.as_sent, self.number].into_iter().filter(|number| *number != 0);
        numbers.flat_map(|number| store.requested(series, number)).collect()
    }
}

/// A value whose bytes arrive in parts.
pub struct Upload {
    uploader: Uploader,
    to: Destination,
    key: Option<Vec<u8>>,
    /// The beginning of the next piece.
    piece: Vec<u8>,
    /// The size that the caller has announced, or 0.
    size: u64,
    /// `None` while the value may be a small one.
    spool: Option<Spool>,
    permit: Option<OwnedSemaphorePermit>,
}

impl Upload {
    /// The detached bytes of this node's member, and its quota.
    #[must_use]
    pub fn room(&self) -> Room {
        let (state, account) = (self.uploader.context.state(), &self.uploader.context.account);
        Room { usage: detached::usage(state, account), quota: detached::quota(state, account) }
    }

    /// Takes the next bytes.
    pub async fn write(&mut self, mut bytes: &[u8]) -> Result<(), Error> {
        let received = (self.piece.len() + bytes.len()) as u64;
        if self.spool.is_none() && is_large(received) {
            let permits = Arc::clone(&self.uploader.group.detached.traffic.uploads);
            self.permit = permits.acquire_owned().await.ok();
            self.spool = Some(Spool::new(&self.uploader.machine, self.size.max(received)).await?);
        }
        while !bytes.is_empty() {
            if self.piece.len() == PIECE
                && let Some(spool) = &mut self.spool
            {
                spool.append(std::mem::take(&mut self.piece)).await?;
                self.piece.reserve_exact(PIECE);
            }
            let (now, later) = bytes.split_at(bytes.len().min(PIECE - self.piece.len()));
            self.piece.extend_from_slice(now);
            bytes = later;
        }
        Ok(())
    }

    /// Returns when two nodes hold the value durably, or that of its only reader.
    pub async fn finish(mut self) -> Result<Uploaded, Error> {
        let Some(mut spool) = self.spool.take() else {
            // The caller may have held its bytes back.
            let uploader =
                Uploader { context: Context::of(&self.uploader.group)?, ..self.uploader };
            return Ok(uploader
                .small(vec![(self.to, self.piece)], self.key.as_deref())
                .await?
                .remove(0));
        };
        spool.append(self.piece).await?;
        let uploader = Uploader::of(&self.uploader.group).await?;
        uploader.large(&self.to, spool, Request::of(self.key.as_deref(), 0)).await
    }
}

impl<C: Caller> Store<C> {
    /// Begins the upload of a value that has at least so many bytes. With the same idempotency key and the same bytes
    /// it gives the same reference again.
    pub async fn upload(
        &self,
        to: Destination,
        size: u64,
        key: Option<&[u8]>,
    ) -> Result<Upload, Error> {
        let uploader = Uploader::of(with_blocks(&self.group)?).await?;
        uploader.admit(&self.caller, [&to].into_iter())?;
        uploader.check_room(size).await?;
        Audience::of(&uploader.context, to.readers.as_deref())?;
        let series = Series::new(&to.map, &to.key, uploader.context.account);
        // A repetition may be of the value that has filled the quota.
        if Request::of(key, 0).earlier(&uploader.machine.store, series).is_empty() {
            uploader.context.check_quota(size)?;
        }
        let key = key.map(<[u8]>::to_vec);
        Ok(Upload { uploader, to, key, piece: Vec::new(), size, spool: None, permit: None })
    }

    /// Uploads many small values together.
    pub async fn upload_all(
        &self,
        values: Vec<(Destination, Vec<u8>)>,
        key: Option<&[u8]>,
    ) -> Result<Vec<Uploaded>, Error> {
        if values.iter().any(|(_, bytes)| is_large(bytes.len() as u64)) {
            let most = MAX_SMALL_BLOB >> 10;
            let message = format!(
                "a value among others has at most {most} KiB: upload a larger one by itself"
            );
            return Err(Error::new(Code::RequestBodyTooLarge, message));
        }
        let uploader = Uploader::of(with_blocks(&self.group)?).await?;
        uploader.admit(&self.caller, values.iter().map(|(to, _)| to))?;
        uploader.small(values, key).await
    }
}
