//! Orders many posts or writes of this node's member at once: as batches in block format 5, else as single trxs.

mod collector;
mod earlier;
mod posts;

use std::sync::Arc;
use std::time::Duration;

use quorate_ledger::chain::trx::TrxType;
use quorate_ledger::encoding::format::Format;
use quorate_ledger::encoding::ids::TrxId;
use quorate_replica::blocks::api::{Command, CommandError, Reply};
use quorate_replica::blocks::author::Author;
use quorate_replica::executor::CheckedTrx;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::task::spawn_blocking;
use tokio::time::{Instant, timeout_at};

use self::collector::Collector;
pub(crate) use self::earlier::{Earlier, Form, align};
pub use self::posts::{Accepted, PostError};
use super::Group;
use super::writes::now_ns;
use crate::groups::AskError;
use crate::limits::MAX_UNSUBMITTED_KIB;

/// How long a caller waits for the disk. It ends before a request of the API does, so that the error has an id.
const PATIENCE: Duration = Duration::from_secs(25);
/// The caller's thread seals so many bytes or payloads itself, because that takes no longer than waking another thread.
const AT_ONCE: (usize, usize) = (16 * 1024, 32);

/// What a group keeps for requests with many posts or writes.
pub(super) struct Intake {
    /// A permit for each KiB of the posts on their way to the group's thread, plain and sealed.
    room: Arc<Semaphore>,
    posts: Collector,
    writes: Collector,
}

impl Default for Intake {
    fn default() -> Self {
        Self {
            room: Arc::new(Semaphore::new(MAX_UNSUBMITTED_KIB)),
            posts: Collector::default(),
            writes: Collector::default(),
        }
    }
}

impl Intake {
    const fn collector(&self, kind: TrxType) -> &Collector {
        if matches!(kind, TrxType::Post) { &self.posts } else { &self.writes }
    }

    /// Takes room for payloads, each of which grows by so many bytes.
    fn admit(&self, payloads: &[Vec<u8>], growth: usize) -> Result<OwnedSemaphorePermit, AskError> {
        let kib: usize = payloads.iter().map(|payload| 1 + (payload.len() + growth) / 1024).sum();
        let kib = u32::try_from(kib).unwrap_or(u32::MAX);
        Arc::clone(&self.room).try_acquire_many_owned(kib).map_err(|_| AskError::Busy)
    }
}

/// About how many bytes an age file for so many readers adds to a post. Its sender can read it, too.
const fn age_overhead(readers: usize) -> usize {
    98 * (readers + 1) + 128
}

/// The plain payloads of a request. Threads share them.
pub(crate) type Payloads = Arc<Vec<Vec<u8>>>;

fn is_small(payloads: &[impl AsRef<[u8]>]) -> bool {
    let bytes = payloads.iter().map(|payload| payload.as_ref().len());
    payloads.len() <= AT_ONCE.1 && bytes.sum::<usize>() <= AT_ONCE.0
}

/// The idempotency key of one line of a request. A caller's key has no space, so it is not that of a single request.
pub(crate) fn line_key(key: &[u8], line: usize) -> Vec<u8> {
    [key, format!(" {line}").as_bytes()].concat()
}

/// Signed trxs that the group does not have yet.
pub(crate) struct Sealed {
    trxs: Vec<CheckedTrx>,
    _room: OwnedSemaphorePermit,
}

impl Sealed {
    /// The id of each payload.
    pub(crate) fn ids(&self) -> Vec<TrxId> {
        self.trxs.iter().flat_map(CheckedTrx::item_ids).collect()
    }
}

impl Group {
    pub(crate) fn format(&self) -> Option<Format> {
        self.port.context.load().views.last().map(|view| view.format)
    }

    /// Whether blocks take batches. Formats never go back, so that then holds from now on.
    pub(crate) fn takes_batches(&self) -> bool {
        self.format().is_some_and(|format| format.takes_batches())
    }

    /// Seals payloads as batches. With a key the same payloads get the same ids at any time.
    pub(crate) async fn seal_batches(
        &self,
        kind: TrxType,
        payloads: &Payloads,
        key: Option<&[u8]>,
    ) -> Result<Sealed, AskError> {
        let key = key.map(<[u8]>::to_vec);
        self.seal_with(kind, payloads, move |author, payloads, readers| {
            author.batches(&mut rand::rng(), now_ns(), kind, payloads, readers, key.as_deref())
        })
        .await
    }

    /// Seals payloads as single trxs with these ids. They share signatures if the format allows that.
    async fn seal_singly(
        &self,
        kind: TrxType,
        payloads: &Payloads,
        ids: Vec<TrxId>,
    ) -> Result<Sealed, AskError> {
        let shares = self.format().is_some_and(Format::shares_signatures);
        self.seal_with(kind, payloads, move |author, payloads, readers| {
            let draft = |(payload, id): (&Vec<u8>, TrxId)| {
                let draft = author.draft(&mut rand::rng(), now_ns(), kind, payload, readers);
                draft.map(|draft| draft.with_id(id))
            };
            let drafts = payloads.iter().zip(ids).map(draft).collect::<Result<Vec<_>, _>>()?;
            Ok(match shares {
                true => author.sign_together(drafts),
                false => drafts.into_iter().map(|draft| author.sign(draft)).collect(),
            })
        })
        .await
    }

    /// Runs `seal` with the readers, and on another thread unless it is quick. A thread of the API serves many callers.
    async fn seal_with(
        &self,
        kind: TrxType,
        payloads: &Payloads,
        seal: impl FnOnce(&Author, &[Vec<u8>], &[String]) -> Result<Vec<CheckedTrx>, CommandError>
        + Send
        + 'static,
    ) -> Result<Sealed, AskError> {
        self.port.check_room()?;
        let is_private = self.author.is_private(kind);
        let readers =
            if is_private { self.read(|ledger| ledger.readers()).await? } else { Vec::new() };
        let growth = if is_private { age_overhead(readers.len()) } else { 0 };
        // The work keeps the room, because it goes on if its caller gives up.
        let room = self.intake.admit(payloads, growth)?;
        let is_quick = !is_private && self.takes_batches() && is_small(payloads);
        let (author, payloads) = (Arc::clone(&self.author), Arc::clone(payloads));
        let work = move || Ok(Sealed { trxs: seal(&author, &payloads, &readers)?, _room: room });
        if is_quick { work() } else { spawn_blocking(work).await.map_err(|_| AskError::Stopped)? }
    }

    /// Gives the group all trxs or none, and returns when they are durable. `false`: it had some of their ids before,
    /// and has left these trxs out.
    pub(crate) async fn submit(&self, sealed: Sealed, began: Instant) -> Result<bool, AskError> {
        let trx_id = sealed.trxs.first().map(|trx| trx.id);
        let pick = |reply| match reply {
            Reply::AcceptedAll { repeated } => Some(repeated.is_empty()),
            _ => None,
        };
        let reply =
            timeout_at(began + PATIENCE, self.command(Command::SubmitAll(sealed.trxs), pick));
        let reason = "its disk has not answered in time".to_owned();
        let late = CommandError::Unstored { reason, trx_id };
        reply.await.unwrap_or(Err(late.into()))
    }
}
