//! Takes the bytes of a detached value, and makes two nodes hold them before a write can name them.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::future::{BoxFuture, OptionFuture};
use quorate_client::answers::detached::Room;
use quorate_crypto::hash::{Digest, Hasher};
use quorate_ledger::chain::map_write::check_write;
use quorate_ledger::encoding::ids::{Address, TrxId};
use quorate_ledger::encoding::proto::{MapWrite, TrxType};
use quorate_ledger::governance::detached::{
    self, MAX_DETACHED_VALUE, Manifest, PIECE, PieceHashes, Readers, Reference, Salt, Series,
};
use quorate_ledger::governance::quoted;
use tokio::sync::{OwnedSemaphorePermit, oneshot};
use tokio::time::{Instant, sleep};

use super::context::{Context, with_blocks};
use super::peers::{self, Failure, Peer, is_unerased};
use super::relay;
use crate::clock::now_ms;
use crate::detached::holdings::Job;
use crate::detached::shelf::{NewFile, Record, Shelf};
use crate::detached::wire::{Id, Parcel, is_large, readers_digest};
use crate::detached::{DetachedError, aside, blocking};
use crate::groups::AskError;
use crate::groups::blocks::Group;
use crate::kv::{Caller, Code, Consistency, Error, Local, Store, blocks, deadline};

/// How long a reference lasts, in seconds. Its upload takes up the writer's allowance for as long if no write follows.
const LIFETIME: i64 = 3_600;
/// An upload fails when no reader's node has worked on it for this long.
const PATIENCE: Duration = Duration::from_secs(10);
/// The pause between two rounds of asking the readers.
const PAUSE: Duration = Duration::from_millis(200);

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
    shelf: Arc<Shelf>,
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
        let (shelf, writer) = (group.detached.shelf().await?, context.name(&context.account));
        Ok(Self { group: Arc::clone(group), shelf, context, writer })
    }

    /// Checks that a caller may write these keys, with values of so many bytes together.
    fn admit<'a>(
        &self,
        caller: &dyn Caller,
        all: impl Iterator<Item = &'a Destination>,
        size: u64,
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
        if size > MAX_DETACHED_VALUE {
            return Err(DetachedError::TooLarge.into());
        }
        Ok(self.shelf.has_room(Some(&self.context.account), size)?)
    }

    /// The expiry of a reference that is made now.
    fn until(&self) -> i64 {
        let ledger = self.group.live().status.last_update.div_euclid(1_000_000_000);
        ledger.max((now_ms() / 1_000).cast_signed()) + LIFETIME
    }

    fn parcel(
        &self,
        to: &Destination,
        audience: &Audience,
        manifest: Manifest,
        bytes: Vec<u8>,
    ) -> Parcel {
        let series = Series::new(&to.map, &to.key, self.context.account);
        let (readers, after) = (audience.digest, self.context.known.head.0);
        Parcel { series, readers, after, until: self.until(), manifest, bytes }
    }

    /// The earlier upload that this one repeats. Its write must get the same reference, and so the same salt.
    async fn earlier(
        &self,
        parcel: &Parcel,
        request: Request,
    ) -> Result<Option<Parcel>, DetachedError> {
        for id in request.earlier(&self.shelf, parcel.series) {
            let shelf = Arc::clone(&self.shelf);
            if let Some(Record { parcel: earlier, .. }) =
                blocking(move || shelf.record(&id)).await?
                && earlier.readers == parcel.readers
                && earlier.manifest.has_bytes_of(&parcel.manifest)
                && is_unerased(&self.group, &earlier)
                && self.shelf.has(&id)
            {
                return Ok(Some(earlier));
            }
        }
        Ok(None)
    }

    fn uploaded(&self, parcel: &Parcel, audience: &Audience) -> Uploaded {
        let Parcel { manifest, after, until, .. } = parcel;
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

    /// Uploads values that fit into slots.
    async fn small(
        &self,
        values: Vec<(Destination, Vec<u8>)>,
        key: Option<&[u8]>,
    ) -> Result<Vec<Uploaded>, Error> {
        let (mut audiences, mut jobs) = (BTreeMap::new(), BTreeMap::<_, Vec<_>>::new());
        let (mut uploaded, mut size) = (Vec::new(), 0);
        for (place, (to, bytes)) in values.into_iter().enumerate() {
            if !audiences.contains_key(&to.readers) {
                audiences.insert(
                    to.readers.clone(),
                    Audience::of(&self.context, to.readers.as_deref())?,
                );
            }
            let (audience, request) = (&audiences[&to.readers], Request::of(key, place));
            let parcel = self.parcel(&to, audience, Manifest::of(rand::random(), &bytes), bytes);
            let earlier = self.earlier(&parcel, request).await?;
            size += earlier.as_ref().map_or(parcel.manifest.size(), |_| 0);
            let parcel = earlier.unwrap_or(parcel);
            uploaded.push(self.uploaded(&parcel, audience));
            jobs.entry(audience.accounts.clone()).or_default().push((parcel, request.number));
        }
        self.context.check_quota(size)?;
        let answers = jobs.into_iter().map(|(readers, parcels)| {
            let (answer, answered) = oneshot::channel();
            self.group.detached.jobs.lock().push(Job { readers, parcels, answer });
            tokio::spawn(do_jobs(Arc::clone(&self.group), Arc::clone(&self.shelf)));
            answered
        });
        for answered in Vec::from_iter(answers) {
            answered.await.map_err(|_| AskError::Stopped)??;
        }
        Ok(uploaded)
    }

    /// Completes an upload whose file has all pieces.
    async fn large(
        &self,
        to: &Destination,
        (file, hashes): Written,
        request: Request,
    ) -> Result<Uploaded, Error> {
        let audience = Audience::of(&self.context, to.readers.as_deref())?;
        let mut parcel = self.parcel(to, &audience, hashes.with_salt(rand::random()), Vec::new());
        let (group, shelf) = (Arc::clone(&self.group), Arc::clone(&self.shelf));
        if let Some(earlier) = self.earlier(&parcel, request).await? {
            parcel = earlier;
            drop(tokio::task::spawn_blocking(move || drop(file)));
        } else {
            self.context.check_quota(parcel.manifest.size())?;
            let new = (parcel.clone(), request.number);
            blocking(move || shelf.adopt(file, new, |_, parcel| is_unerased(&group, parcel)))
                .await?;
        }
        let id = parcel.id();
        let _claim = self.shelf.claim(id);
        while !self.shelf.is_named(&id) {
            let (group, shelf, readers) = (&self.group, &self.shelf, &audience.accounts);
            hold_twice(group, shelf, readers, vec![(parcel.clone(), request.number)]).await?;
            // A slow link may have used up the reference's time.
            if parcel.until > self.until() - LIFETIME / 2 {
                break;
            }
            parcel.until = self.until();
        }
        Ok(self.uploaded(&parcel, &audience))
    }
}

/// Names one value of a request by the request's idempotency key. Both numbers are 0 if it has none.
#[derive(Clone, Copy, Default)]
struct Request {
    /// See [`Record::request`]. It follows from the key's open form, so it is the same for all clients.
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
    fn earlier(self, shelf: &Shelf, series: Series) -> Vec<Id> {
        let numbers = [self.as_sent, self.number].into_iter().filter(|number| *number != 0);
        numbers.flat_map(|number| shelf.requested(series, number)).collect()
    }
}

/// Does the oldest job, together with all that wait for the same readers.
async fn do_jobs(group: Arc<Group>, shelf: Arc<Shelf>) {
    let _permit = group.detached.small_copies.acquire().await;
    let (readers, mut jobs) = {
        let mut waiting = group.detached.jobs.lock();
        let Some(readers) = waiting.first().map(|job| job.readers.clone()) else { return };
        let jobs = Vec::from_iter(waiting.extract_if(.., |job| job.readers == readers));
        (readers, jobs)
    };
    let parcels = jobs.iter_mut().flat_map(|job| job.parcels.drain(..)).collect();
    let done = hold_twice(&group, &shelf, &readers, parcels).await;
    jobs.into_iter().for_each(|job| drop(job.answer.send(done.clone())));
}

/// Stores values here, and on the node of another reader if there is one.
async fn hold_twice(
    group: &Arc<Group>,
    shelf: &Arc<Shelf>,
    readers: &[Address],
    parcels: Vec<(Parcel, u64)>,
) -> Result<(), DetachedError> {
    let (own, store) = (Arc::clone(group), Arc::clone(shelf));
    let parcels = blocking(move || {
        let records =
            parcels.iter().map(|(it, request)| (it.id(), Record::new(it.clone(), *request)));
        store.add(records.collect(), false, |_, parcel| is_unerased(&own, parcel))?;
        Ok(Vec::from_iter(parcels.into_iter().map(|(parcel, _)| parcel)))
    });
    let (parcels, mut until) = (parcels.await?, Instant::now() + PATIENCE);
    let mut resumptions =
        parcels.first().map_or(0, |parcel| parcel.manifest.pieces().saturating_sub(1));
    // A value of one piece is at the other readers as soon without a relay.
    let mut to_relay = parcels.first().filter(|parcel| parcel.manifest.pieces() > 1);
    loop {
        let (context, mut reasons) = (Context::of(group)?, Vec::new());
        let others =
            peers::candidates(group, &context, |it| readers.is_empty() || readers.contains(it));
        for (place, &(account, key)) in others.iter().enumerate() {
            let mut began = None;
            let push = async {
                let mut peer = Peer::open(group, key).await?;
                began = Some(Instant::now());
                if let Some(parcel) = to_relay.take() {
                    let (upload, rest) =
                        ((parcel.clone(), readers.to_vec()), others[place + 1..].to_vec());
                    tokio::spawn(relay::line_up(Arc::clone(group), upload, account, rest));
                }
                peer.push(shelf, &parcels).await
            };
            let ended = push.await;
            peers::note(group, account, &ended);
            match ended {
                Ok(()) => return Ok(()),
                Err(Failure::Own(error)) => return Err(error),
                Err(failure) => reasons.push(format!("{}: {failure}", context.name(&account))),
            }
            // A transfer that has run for a while goes on where it has ended.
            if resumptions > 0 && began.is_some_and(|began| began.elapsed() > 5 * PAUSE) {
                (resumptions, until) = (resumptions - 1, Instant::now() + PATIENCE);
            }
        }
        if others.is_empty() {
            return Ok(());
        }
        if Instant::now() >= until {
            return Err(DetachedError::NotCopied(reasons.join("; ")));
        }
        sleep(PAUSE).await;
    }
}

/// The file of an upload, and the hashes of the pieces in it.
type Written = (NewFile, PieceHashes);

/// A value whose bytes arrive in parts.
pub struct Upload {
    uploader: Uploader,
    to: Destination,
    key: Option<Vec<u8>>,
    /// The beginning of the next piece.
    piece: Vec<u8>,
    /// Ends when the last complete piece is written; `None` before the first. The next one arrives meanwhile.
    written: Option<BoxFuture<'static, Result<Written, DetachedError>>>,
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
        while !bytes.is_empty() {
            if self.permit.is_none() && is_large((self.piece.len() + bytes.len()) as u64) {
                self.permit =
                    Arc::clone(&self.uploader.group.detached.uploads).acquire_owned().await.ok();
            }
            if self.piece.len() == PIECE {
                self.store_piece().await?;
                self.piece.reserve_exact(PIECE);
            }
            let (now, later) = bytes.split_at(bytes.len().min(PIECE - self.piece.len()));
            self.piece.extend_from_slice(now);
            bytes = later;
        }
        Ok(())
    }

    async fn store_piece(&mut self) -> Result<(), DetachedError> {
        let written = OptionFuture::from(self.written.take()).await.transpose()?;
        let (piece, shelf) = (std::mem::take(&mut self.piece), Arc::clone(&self.uploader.shelf));
        let written = aside(move || {
            let (file, mut hashes) = match written {
                Some(written) => written,
                None => (shelf.new_file()?, PieceHashes::default()),
            };
            if hashes.size() >= MAX_DETACHED_VALUE {
                return Err(DetachedError::TooLarge);
            }
            shelf.has_room(None, PIECE as u64)?;
            let number = (hashes.size() / PIECE as u64) as u32;
            hashes.add(&piece);
            file.pieces.write(number, piece)?;
            Ok((file, hashes))
        });
        self.written = Some(written);
        Ok(())
    }

    /// Returns when two nodes hold the value durably, or that of its only reader.
    pub async fn finish(mut self) -> Result<Uploaded, Error> {
        if self.written.is_none() && !is_large(self.piece.len() as u64) {
            // The caller may have held its bytes back.
            let uploader =
                Uploader { context: Context::of(&self.uploader.group)?, ..self.uploader };
            return Ok(uploader
                .small(vec![(self.to, self.piece)], self.key.as_deref())
                .await?
                .remove(0));
        }
        self.store_piece().await?;
        let written = self.written.take().expect("a piece was stored").await?;
        let uploader = Uploader::of(&self.uploader.group).await?;
        uploader.large(&self.to, written, Request::of(self.key.as_deref(), 0)).await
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
        uploader.admit(&self.caller, [&to].into_iter(), size)?;
        Audience::of(&uploader.context, to.readers.as_deref())?;
        let series = Series::new(&to.map, &to.key, uploader.context.account);
        // A repetition may be of the value that has filled the quota.
        if Request::of(key, 0).earlier(&uploader.shelf, series).is_empty() {
            uploader.context.check_quota(size)?;
        }
        let key = key.map(<[u8]>::to_vec);
        Ok(Upload { uploader, to, key, piece: Vec::new(), written: None, permit: None })
    }

    /// Uploads many small values together.
    pub async fn upload_all(
        &self,
        values: Vec<(Destination, Vec<u8>)>,
        key: Option<&[u8]>,
    ) -> Result<Vec<Uploaded>, Error> {
        if values.iter().any(|(_, bytes)| is_large(bytes.len() as u64)) {
            let most = crate::limits::MAX_SLOT_VALUE >> 10;
            let message = format!(
                "a value among others has at most {most} KiB: upload a larger one by itself"
            );
            return Err(Error::new(Code::RequestBodyTooLarge, message));
        }
        let uploader = Uploader::of(with_blocks(&self.group)?).await?;
        uploader.admit(&self.caller, values.iter().map(|(to, _)| to), 0)?;
        uploader.small(values, key).await
    }
}
