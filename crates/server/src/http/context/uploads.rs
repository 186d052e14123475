//! The resumable uploads of this node. They exist only in its memory, as do the keys of their files.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use axum::http::HeaderValue;
use parking_lot::Mutex;
use quorate_ledger::encoding::ids::GroupId;
use quorate_node::kv::detached::{DetachedError, Resumable};

use super::Context;
use crate::http::access::Authorization;
use crate::http::group::Store;

/// How often the node looks whether an upload must end.
const RECHECK: Duration = Duration::from_secs(1);
/// How long the result of an upload stays, for a caller whose answer was lost.
const RESULT_LASTS: Duration = Duration::from_secs(60);

/// A resumable upload with its owner.
pub struct Session {
    pub id: String,
    pub upload: Resumable,
    /// The caller's `Upload-Metadata`, which tus wants back.
    pub metadata: Option<HeaderValue>,
    group: GroupId,
    owner: Authorization,
}

impl Session {
    /// Registers an upload, and starts the task that ends it.
    pub fn begin(
        context: &Context,
        store: Store,
        upload: Resumable,
        metadata: Option<HeaderValue>,
    ) -> Arc<Self> {
        let id = uuid::Uuid::new_v4().simple().to_string();
        let session =
            Arc::new(Self { id, upload, metadata, group: store.group.id(), owner: store.caller });
        context.uploads.0.lock().insert(session.id.clone(), Arc::clone(&session));
        tokio::spawn(Arc::clone(&session).supervise(context.clone()));
        session
    }

    /// Ends the upload, and a request that is using it.
    pub async fn end(&self, context: &Context) {
        self.upload.turn().await.end();
        context.uploads.0.lock().remove(&self.id);
    }

    async fn supervise(self: Arc<Self>, context: Context) {
        while self.may_stay(&context) {
            if tokio::time::timeout(RECHECK, context.node.ended()).await.is_ok() {
                break;
            }
        }
        self.end(&context).await;
    }

    fn may_stay(&self, context: &Context) -> bool {
        let lifetime = context.connections.limits().upload;
        let has_expired = self
            .upload
            .inspect()
            .is_some_and(|idle| idle.time > if idle.has_ended { RESULT_LASTS } else { lifetime });
        let is_listed = context.uploads.0.lock().contains_key(&self.id);
        is_listed
            && !has_expired
            && self.owner.still_holds(context)
            && context.node.group(self.group).is_some()
    }
}

/// The sessions by their ids.
#[derive(Default)]
pub struct Sessions(Mutex<HashMap<String, Arc<Session>>>);

impl Sessions {
    /// An upload of this caller in this group. To all others it does not exist.
    pub fn find(&self, store: &Store, id: &str) -> Result<Arc<Session>, DetachedError> {
        let session = self.0.lock().get(id).cloned();
        session
            .filter(|it| it.group == store.group.id() && it.owner.token() == store.caller.token())
            .ok_or(DetachedError::NoSuchUpload)
    }
}
