//! Gives the bytes of a detached value to a caller of a reader's node.

use std::sync::Arc;
use std::time::Duration;

use quorate_client::at::format_time;
use quorate_crypto::hash::Digest;
use quorate_ledger::governance;
use quorate_ledger::governance::detached::{Entry, Erasure, Manifest, Series};
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::{Instant, sleep};

use super::context::{Context, with_blocks};
use super::peers::Large;
use super::repair;
use crate::detached::shelf::Shelf;
use crate::detached::wire::{Id, Parcel};
use crate::detached::{DetachedError, Result, blocking};
use crate::groups::blocks::Group;
use crate::kv::{Caller, Error, Store};

/// A read fails when no reader's node has sent anything of a missing value for this long.
const PATIENCE: Duration = Duration::from_secs(5);
/// The pause between two looks at a value that is missing or on its way.
const PAUSE: Duration = Duration::from_millis(100);
/// How often a read lets a value be repaired before it gives up on the disk.
const REPAIRS: usize = 3;

/// The error for a value that this erasure has ended.
fn erased(context: &Context, erasure: &Erasure) -> DetachedError {
    DetachedError::Erased { by: context.name(&erasure.eraser), time: format_time(erasure.time) }
}

/// A value that a caller is reading.
pub struct Download {
    group: Arc<Group>,
    shelf: Arc<Shelf>,
    entry: Entry,
    parcel: Parcel,
    large: Option<Arc<Large>>,
    next: u32,
    _permit: Option<OwnedSemaphorePermit>,
}

/// Returns when the shelf has the value of an entry.
async fn obtain(group: &Arc<Group>, shelf: &Arc<Shelf>, entry: &Entry) -> Result<()> {
    let (id, mut until) = (Id::of(entry), Instant::now() + PATIENCE);
    loop {
        let context = Context::of(group)?;
        if let Some(erasure) = entry.erasure(context.state()) {
            return Err(erased(&context, &erasure));
        }
        if shelf.has(&id) {
            return Ok(());
        }
        if shelf.claim(id).is_none() {
            until = Instant::now() + PATIENCE;
        } else if Instant::now() >= until {
            return Err(DetachedError::Missing);
        } else if repair::fetch(group, shelf, std::slice::from_ref(entry)).await? > 0 {
            continue;
        }
        sleep(PAUSE).await;
    }
}

impl Download {
    async fn open(group: &Arc<Group>, entry: Entry) -> Result<Self> {
        let (shelf, id) = (group.detached.shelf().await?, Id::of(&entry));
        for _ in 0..REPAIRS {
            obtain(group, &shelf, &entry).await?;
            let store = Arc::clone(&shelf);
            let Some(parcel) = blocking(move || Ok(store.record(&id)?.map(|it| it.parcel))).await?
            else {
                group.detached.note_damage(id.series);
                continue;
            };
            let mut permit = None;
            if parcel.is_large() {
                permit = Arc::clone(&group.detached.downloads).acquire_owned().await.ok();
            }
            let group = Arc::clone(group);
            return Ok(Self { group, shelf, entry, parcel, large: None, next: 0, _permit: permit });
        }
        Err(DetachedError::Missing)
    }

    /// The value's salt and hashes.
    #[must_use]
    pub const fn manifest(&self) -> &Manifest {
        &self.parcel.manifest
    }

    /// The next piece; `None` after the last. A damaged piece is fetched again first.
    pub async fn next(&mut self) -> Result<Option<Vec<u8>>> {
        let piece = self.next;
        if piece == self.parcel.manifest.pieces() {
            return Ok(None);
        }
        self.next += 1;
        if !self.parcel.is_large() {
            return Ok(Some(std::mem::take(&mut self.parcel.bytes)));
        }
        for _ in 0..REPAIRS {
            if self.large.is_none() {
                obtain(&self.group, &self.shelf, &self.entry).await?;
                self.large = Large::open(&self.shelf, Id::of(&self.entry)).await?;
            }
            match &self.large {
                Some(large) => match large.read(&self.group, piece).await? {
                    Some(bytes) => return Ok(Some(bytes)),
                    None => self.large = None,
                },
                None => self.group.detached.note_damage(self.entry.series),
            }
        }
        Err(DetachedError::Missing)
    }
}

impl<C: Caller> Store<C> {
    /// Begins to read the value that a reference of this key names by its writer and its commitment. If this node is a
    /// reader and lacks the bytes, it fetches them first.
    pub async fn download(
        &self,
        (map, key): (&str, &[u8]),
        (writer, commitment): (&str, Digest),
    ) -> std::result::Result<Download, Error> {
        let group = with_blocks(&self.group)?;
        let context = Context::of(group)?;
        let writer = governance::member_by_name(context.state(), writer)
            .ok_or(DetachedError::NotDetached)?;
        let series =
            Series::new(map, key, governance::account(context.state(), &writer.key.address()));
        let readers = [context.account, context.account_of(&self.caller)];
        let entry = blocking(move || {
            let named = || series.entries(context.state()).filter(|it| it.commitment == commitment);
            if let Some(entry) = named().find(|entry| readers.iter().all(|it| entry.is_for(it))) {
                return Ok(entry);
            }
            let entry = named().next().ok_or(DetachedError::NotDetached)?;
            let mut names = Vec::from_iter(entry.readers.iter().map(|reader| context.name(reader)));
            names.sort_unstable();
            let refusal = || DetachedError::NotAReader(names.join(", "));
            Err(entry.erasure(context.state()).map_or_else(refusal, |it| erased(&context, &it)))
        });
        Ok(Download::open(group, entry.await?).await?)
    }

    /// Why a key whose value is no reference has nothing to download.
    pub fn why_no_download(&self, map: &str, key: &[u8], is_marked: bool) -> Error {
        let why = with_blocks(&self.group).and_then(|group| Context::of(group)).map(|context| {
            let last = Series::all(context.state(), map, key)
                .filter_map(|it| it.erasures(context.state()).next());
            let last = last.max_by_key(|erasure| erasure.number).filter(|_| is_marked);
            last.map_or(DetachedError::NotDetached, |erasure| erased(&context, &erasure))
        });
        why.unwrap_or_else(|error| error).into()
    }
}
