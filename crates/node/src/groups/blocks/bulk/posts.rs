//! Orders the posts of one request, all or none, and at most once for an idempotency key.

use std::collections::HashMap;
use std::sync::Arc;

use quorate_ledger::chain::trx::TrxType;
use quorate_ledger::encoding::ids::TrxId;
use quorate_replica::blocks::api::CommandError;
use tokio::time::Instant;

use super::{Earlier, Form, Payloads, Sealed, age_overhead, align, is_small};
use crate::groups::AskError;
use crate::groups::blocks::Group;
use crate::limits::MAX_SEALED_BYTES;

/// Posts that are durable on this node.
#[derive(Debug)]
pub struct Accepted {
    /// The id of each.
    pub ids: Vec<TrxId>,
    /// Whether an earlier request with the same idempotency key has sent all of them.
    pub replayed: bool,
}

/// Why a node has not accepted posts.
#[derive(Clone, Debug, thiserror::Error)]
pub enum PostError {
    /// The group has taken none.
    #[error(transparent)]
    Refused(#[from] AskError),
    /// They may still take effect. The id is that of the first.
    #[error("{1}")]
    Open(TrxId, AskError),
    /// The post with this index is too long when it is encrypted.
    #[error("{1}")]
    TooLong(usize, String),
    /// All posts together are too long when they are encrypted to so many readers.
    #[error("the posts have more than {mib} MiB when they are encrypted to {0} readers", mib = MAX_SEALED_BYTES >> 20)]
    TooLarge(usize),
    /// An earlier request has used the key for other posts.
    #[error("transaction {0} has this idempotency key and other content than this request")]
    KeyReused(TrxId),
    /// An earlier request has used the key for a post that this node cannot open.
    #[error("transaction {0} has this idempotency key and content that this node cannot read")]
    Unreadable(TrxId),
    /// An earlier request has used the key, and this node lacks its block.
    #[error("transaction {0} has this idempotency key, and this node lacks its block")]
    Pruned(TrxId),
}

impl PostError {
    /// The error of [`Group::submit`] for posts of which the first has this id.
    pub(super) fn of_submission(error: AskError, first: TrxId) -> Self {
        if error.leaves_open() { Self::Open(first, error) } else { Self::Refused(error) }
    }

    /// The error of sealing these posts. Sealing refuses only what is too long.
    fn of_sealing(error: AskError, posts: &[Vec<u8>]) -> Self {
        match (error, posts.iter().enumerate().max_by_key(|(_, post)| post.len())) {
            (AskError::Command(CommandError::Invalid(why)), Some((index, _))) => {
                Self::TooLong(index, why)
            }
            (error, _) => Self::Refused(error),
        }
    }
}

fn compare(post: &[u8], id: TrxId, earlier: &Earlier) -> Result<(), PostError> {
    match earlier {
        Earlier::Payload(payload) if payload == post => Ok(()),
        Earlier::Payload(_) | Earlier::Other => Err(PostError::KeyReused(id)),
        Earlier::Unreadable => Err(PostError::Unreadable(id)),
        Earlier::Pruned => Err(PostError::Pruned(id)),
    }
}

impl Group {
    /// Whether the operator lets this post share a batch with those of other requests.
    #[must_use]
    pub fn collects(&self, post: &[u8]) -> bool {
        self.batches_posts && self.can_collect(&[post])
    }

    /// The posts of a private group take so long to encrypt that each request needs a thread of its own.
    fn can_collect(&self, posts: &[impl AsRef<[u8]>]) -> bool {
        self.takes_batches() && !self.author.is_private(TrxType::Post) && is_small(posts)
    }

    /// Orders posts of this node's member, all or none, and returns when they are durable on this node. `permitted`
    /// tells whether the caller may post now. A repetition is answered also if it may not.
    pub async fn post_all(
        self: &Arc<Self>,
        posts: Vec<Vec<u8>>,
        key: Option<&[u8]>,
        permitted: Result<(), CommandError>,
    ) -> Result<Accepted, PostError> {
        if posts.is_empty() {
            return Ok(Accepted { ids: Vec::new(), replayed: false });
        }
        let (began, _room) = (Instant::now(), self.intake.admit(&posts, 0)?);
        let permitted = permitted.map_err(AskError::from);
        let Some(key) = key else {
            permitted?;
            let ids = match self.can_collect(&posts) {
                true => self.collect(TrxType::Post, posts, began).await?.0,
                false => {
                    let sealed = self.seal_posts(&Arc::new(posts), None).await?;
                    self.submit_posts(sealed, began).await?.0
                }
            };
            return Ok(Accepted { ids, replayed: false });
        };
        let posts = Arc::new(posts);
        let form = match self.earlier_form(TrxType::Post, key, posts.len()).await? {
            Some(form) => form,
            None => {
                permitted.clone()?;
                let sealed = self.seal_posts(&posts, Some(key)).await?;
                match self.submit_posts(sealed, began).await? {
                    (ids, true) => return Ok(Accepted { ids, replayed: false }),
                    (ids, false) if ids[0].is_reserved() => Form::Batches,
                    _ => Form::Singles,
                }
            }
        };
        match form {
            Form::Batches => self.repeat_batches(&posts, key, permitted, began).await,
            Form::Singles => self.repeat_singles(&posts, key, permitted, began).await,
        }
    }

    async fn seal_posts(&self, posts: &Payloads, key: Option<&[u8]>) -> Result<Sealed, PostError> {
        if self.author.is_private(TrxType::Post) {
            let readers = self.read(|ledger| ledger.readers()).await?.len();
            let sizes = posts.iter().map(|post| post.len() + age_overhead(readers));
            if sizes.sum::<usize>() > MAX_SEALED_BYTES {
                return Err(PostError::TooLarge(readers));
            }
        }
        let sealed = if self.takes_batches() {
            self.seal_batches(TrxType::Post, posts, key).await
        } else {
            let id = |line| key.map_or_else(|| self.fresh_id(), |key| self.line_id(key, line));
            self.seal_singly(TrxType::Post, posts, (0..posts.len()).map(id).collect()).await
        };
        sealed.map_err(|error| PostError::of_sealing(error, posts))
    }

    /// The ids, and whether all are new.
    async fn submit_posts(
        &self,
        sealed: Sealed,
        began: Instant,
    ) -> Result<(Vec<TrxId>, bool), PostError> {
        let ids = sealed.ids();
        match self.submit(sealed, began).await {
            Ok(are_new) => Ok((ids, are_new)),
            Err(error) => Err(PostError::of_submission(error, ids[0])),
        }
    }

    /// The node can drop some of a request's batches. So this sends those that are missing.
    async fn repeat_batches(
        &self,
        posts: &Payloads,
        key: &[u8],
        permitted: Result<(), AskError>,
        began: Instant,
    ) -> Result<Accepted, PostError> {
        let earlier = self.earlier_batches(TrxType::Post, key, posts.len()).await?;
        // The node has dropped the batch a moment ago, or a block with it waits for its certificate.
        let first = earlier.first().ok_or(AskError::Busy)?.0;
        if earlier.len() > posts.len() {
            return Err(PostError::KeyReused(first));
        }
        if earlier.len() == posts.len() {
            posts
                .iter()
                .zip(&earlier)
                .try_for_each(|(post, (id, item))| compare(post, *id, item))?;
            return Ok(Accepted {
                ids: earlier.into_iter().map(|(id, _)| id).collect(),
                replayed: true,
            });
        }
        permitted?;
        let sealed = self.seal_posts(posts, Some(key)).await?;
        let ids = sealed.ids();
        let items = align(&ids, &earlier).ok_or(PostError::KeyReused(first))?;
        let lacks_some = items.iter().any(Option::is_none);
        for ((post, id), item) in posts.iter().zip(&ids).zip(items) {
            match item {
                // A caller may take the error of a removed block for the word that all posts are final.
                Some(Earlier::Pruned) if lacks_some => return Err(PostError::Unreadable(*id)),
                Some(item) => compare(post, *id, item)?,
                None => {}
            }
        }
        Ok(Accepted { ids: self.submit_posts(sealed, began).await?.0, replayed: false })
    }

    /// Single trxs can be dropped one by one, and another node may know only some. So this sends those that are missing.
    async fn repeat_singles(
        &self,
        posts: &[Vec<u8>],
        key: &[u8],
        permitted: Result<(), AskError>,
        began: Instant,
    ) -> Result<Accepted, PostError> {
        let mut ids = Vec::from_iter((0..=posts.len()).map(|line| self.line_id(key, line)));
        let earlier = self.earlier_items(TrxType::Post, ids.clone()).await?;
        let earlier: HashMap<_, _> = earlier.into_iter().collect();
        if let Some(further) = ids.pop().filter(|id| earlier.contains_key(id)) {
            return Err(PostError::KeyReused(further));
        }
        let (mut missing, mut missing_ids) = (Vec::new(), Vec::new());
        for (post, id) in posts.iter().zip(&ids) {
            match earlier.get(id) {
                Some(item) => compare(post, *id, item)?,
                None => {
                    missing.push(post.clone());
                    missing_ids.push(*id);
                }
            }
        }
        let replayed = missing.is_empty();
        if !replayed {
            permitted?;
            let sealed = self.seal_singly(TrxType::Post, &Arc::new(missing), missing_ids).await?;
            self.submit_posts(sealed, began).await?;
        }
        Ok(Accepted { ids, replayed })
    }
}
