//! Makes two nodes hold the bytes of a detached value, before a write can name them.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use quorate_crypto::hash::Digest;
use quorate_ledger::chain::map_write::check_write;
use quorate_ledger::encoding::ids::Address;
use quorate_ledger::encoding::proto::{MapWrite, TrxType};
use quorate_ledger::governance::detached::{
    self, Blob, Entry, MAX_DETACHED_VALUE, Manifest, Readers, Reference, Salt, Series,
    readers_digest,
};
use quorate_ledger::governance::quoted;
use quorate_replica::detached::Origin;
use quorate_storage::blobs::BlobStore;

use super::context::Context;
use super::copying::Copier;
use super::repetition::Request;
use super::spool::Spool;
use crate::detached::{DetachedError, Leased, Machine, blocking, clock};
use crate::groups::AskError;
use crate::groups::blocks::Group;
use crate::kv::submit::authorize::may_send;
use crate::kv::{Caller, Code, Consistency, Error, Local, blocks, deadline};

/// How long a reference lasts, in seconds. Its upload takes up the writer's allowance for as long if no write follows.
///
/// Readers derive the time of an upload from its expiry (KEEP-8), so all releases must use the same value.
pub const LIFETIME: i64 = 3_600;

/// The key for which a caller uploads a value, and who reads it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Destination {
    /// The map.
    pub map: String,
    /// The key.
    pub key: Vec<u8>,
    /// The names of the readers beside the writer; `None` for all members.
    pub readers: Option<Vec<String>>,
}

/// A value that two nodes hold, or its only reader's.
#[derive(Clone)]
pub struct Uploaded {
    /// What a write puts as the key's value.
    pub reference: Reference,
    /// With it the caller can check the reference against its bytes.
    pub salt: Salt,
}

/// The readers of a value, as its entry and as its reference have them.
#[derive(Clone)]
pub struct Audience {
    accounts: Vec<Address>,
    pub digest: Digest,
    names: Readers,
}

impl Audience {
    pub fn of(context: &Context, named: Option<&[String]>) -> Result<Self, DetachedError> {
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

/// A large or shared value that this node's store keeps while it is copied.
pub struct Adopted {
    pub blob: Blob,
    pub audience: Audience,
    /// The value of which it is a shared copy.
    pub source: Option<Entry>,
    pub request: Request,
    pub leases: Vec<Leased>,
}

/// An uploading node that has all blocks that were final when it asked. So it gives no bytes to a removed member, and
/// takes no earlier erasure for a later one.
pub struct Uploader {
    pub group: Arc<Group>,
    pub machine: Arc<Machine>,
    pub context: Context,
    writer: String,
}

impl Uploader {
    pub async fn of(group: &Arc<Group>) -> Result<Self, Error> {
        group.require_current_format().await?;
        blocks::catch_up(group, &Local, Some(Consistency::Linearizable), None, deadline(None))
            .await?;
        let context = Context::of(group)?;
        let machine = Arc::clone(group.detached.machine().await?);
        let writer = context.name(&context.account);
        Ok(Self { group: Arc::clone(group), machine, context, writer })
    }

    /// Checks that a caller may write these keys.
    pub fn admit<'a>(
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
        may_send(&self.group, caller, TrxType::MapWrite, "", &writes)?;
        let (founder, own) = (&self.group.descriptor().owner, self.group.keys().member.public());
        self.context.known.permit_writes(founder, own, "", &writes).map_err(AskError::from)?;
        Ok(())
    }

    /// Checks that the writer's allowance and the disk have room for a value now.
    pub async fn check_room(&self, size: u64) -> Result<(), DetachedError> {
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
    pub fn until(&self) -> i64 {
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

    /// Uploads values that are not [large](detached::is_large).
    pub async fn small(
        &self,
        values: Vec<(Destination, Vec<u8>, Request)>,
    ) -> Result<Vec<Uploaded>, Error> {
        let mut audiences = BTreeMap::new();
        let mut by_readers = BTreeMap::<_, Vec<_>>::new();
        let mut uploaded = Vec::new();
        let mut requests = Vec::new();
        let mut size = 0;
        for (to, bytes, request) in values {
            if !audiences.contains_key(&to.readers) {
                audiences.insert(
                    to.readers.clone(),
                    Audience::of(&self.context, to.readers.as_deref())?,
                );
            }
            let audience = &audiences[&to.readers];
            let blob = self.blob(&to, audience, Manifest::of(rand::random(), &bytes), bytes);
            requests.push(request);
            let earlier =
                request.earlier(&self.group.detached, self.context.state(), &blob).await?;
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
        for request in requests {
            request.succeeded(&self.group.detached);
        }
        Ok(uploaded)
    }

    /// Makes a blob of a file that has all pieces, or finds the one that an earlier request has made of these bytes.
    pub async fn adopt(
        &self,
        to: &Destination,
        mut spool: Spool,
        request: Request,
    ) -> Result<Adopted, DetachedError> {
        let audience = Audience::of(&self.context, to.readers.as_deref())?;
        let manifest = spool.written().await?.manifest(rand::random());
        let blob = self.blob(to, &audience, manifest, Vec::new());
        if let Some(blob) =
            request.earlier(&self.group.detached, self.context.state(), &blob).await?
        {
            return Ok(Adopted { blob, audience, source: None, request, leases: Vec::new() });
        }
        self.context.check_quota(blob.manifest.size())?;
        let file = spool.take().await?;
        let adopt =
            move |store: &BlobStore, blobs: Vec<Blob>| store.adopt(file, &blobs[0], request.number);
        let lease = self.machine.admit(Origin::Caller, vec![blob.clone()], adopt).await?;
        Ok(Adopted { blob, audience, source: None, request, leases: vec![lease] })
    }

    /// Makes a second node hold an adopted value, and counts its bytes in `copied`. The caller may try again.
    pub async fn large(
        &self,
        adopted: &mut Adopted,
        copied: Arc<AtomicU64>,
    ) -> Result<Uploaded, Error> {
        let Adopted { blob, audience, source, request, leases } = adopted;
        let id = blob.id();
        let copier = Copier { copied, ..self.copier(audience.accounts.clone()) };
        // The write of an earlier request may have named the value.
        while !self
            .machine
            .ask(|keeper, env| keeper.holds(env, &id) && !keeper.is_upload(&id))
            .await
        {
            // Each attempt adds a lease, and one keeps the blob.
            leases.truncate(1);
            copier.store_and_copy(vec![(blob.clone(), request.number)], leases).await?;
            if blob.until > self.until() - LIFETIME / 2 {
                break;
            }
            // KEEP-10. The source may have been erased during the transfer, so this needs the latest state.
            if let Some(source) = source.as_ref() {
                let latest = Box::pin(Self::of(&self.group)).await?;
                if source.is_erased(latest.context.state()) {
                    break;
                }
            }
            // A slow link has used up the reference's time, so both holders get a later expiry.
            blob.until = self.until();
        }
        request.succeeded(&self.group.detached);
        Ok(self.uploaded(blob, audience))
    }
}
