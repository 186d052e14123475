//! Runs searches for posts on threads of their own, so that the group's thread can order trxs
//! meanwhile.

use std::sync::Arc;

use quorate_ledger::ids::BlockId;
use quorate_ledger::stored::posts;
use quorate_replica::api::QueryError;
use quorate_replica::query::search::{FoundPost, Search};
use quorate_storage::disk::RealDisk;
use quorate_storage::posts::{PostFinder, Tail};
use tokio::sync::Semaphore;

use super::ApiError;
use super::content::query;
use super::input::Params;
use crate::api::limits::MAX_SEARCHES;
use crate::groups::blocks::Group;

/// The searches of a node.
pub struct Searches(Arc<Semaphore>);

impl Searches {
    /// The searches of a node that has just started.
    pub fn new() -> Self {
        Self(Arc::new(Semaphore::new(MAX_SEARCHES)))
    }

    /// The posts that a content query asks for, with their plain content if this node can read it.
    pub async fn posts(&self, group: &Group, params: &Params) -> Result<Vec<FoundPost>, ApiError> {
        Ok(self.with_blocks(group, params).await?.into_iter().map(|(_, post)| post).collect())
    }

    /// As [`Self::posts`], with the block of each post.
    pub async fn with_blocks(
        &self,
        group: &Group,
        params: &Params,
    ) -> Result<Vec<(BlockId, FoundPost)>, ApiError> {
        let wanted = query(params)?;
        let search = group.read(|ledger| ledger.search(wanted)).await?;
        let turn = Arc::clone(&self.0).acquire_owned().await;
        let (disk, tail) = (RealDisk::existing(group.dir()), Arc::clone(&group.posts));
        let found = tokio::task::spawn_blocking(move || {
            // Held until the search ends, even if the client has gone.
            let _turn = turn;
            run(&search, disk, &tail)
        });
        let ended = |error| ApiError::internal(format!("the search ended: {error}"));
        Ok(found.await.map_err(ended)??)
    }
}

fn run(
    search: &Search,
    disk: RealDisk,
    tail: &Tail,
) -> Result<Vec<(BlockId, FoundPost)>, QueryError> {
    let mut finder = PostFinder::new(disk, tail, senders_of, search.head(), search.senders());
    search.posts(|id| finder.next(id, search.reverse()))
}

/// The senders of the posts in a block of the store.
fn senders_of(block: &[u8]) -> Vec<String> {
    let posts = posts(block).unwrap_or_default();
    posts.into_iter().map(|post| post.sender).collect()
}
