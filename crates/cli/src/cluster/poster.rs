//! A background load of posts.

use std::time::Duration;

use quorate_client::Api;
use serde_json::{Value, json};
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::{MissedTickBehavior, interval};

use crate::error::{CliError, Result};

/// The outcomes of the posts so far.
#[derive(Clone, Debug, Default)]
pub struct PostResults {
    /// Ids of those that a node acknowledged: they must never be lost.
    pub trxs: Vec<String>,
    /// How many were not acknowledged.
    pub refused: usize,
    /// The error of the last failed post.
    pub trouble: String,
}

/// Posts to nodes, one after the other, until it is told to stop.
#[derive(Debug)]
pub struct Poster {
    state: watch::Receiver<PostResults>,
    stop: watch::Sender<bool>,
    task: JoinHandle<()>,
}

impl Poster {
    /// Starts posting, to each of the nodes in turn.
    ///
    /// # Panics
    /// If there is no node.
    #[must_use]
    pub fn start(apis: Vec<Api>, group: &str, every: Duration) -> Self {
        assert!(!apis.is_empty(), "posts go to nodes");
        let (sender, state) = watch::channel(PostResults::default());
        let (stop, mut stopped) = watch::channel(false);
        let group = group.to_owned();
        let task = tokio::spawn(async move {
            let mut tick = interval(every);
            tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
            for n in 0.. {
                tokio::select! {
                    _ = tick.tick() => {}
                    _ = stopped.changed() => return,
                }
                let api = &apis[n % apis.len()];
                let result = api.post_content(&group, &note(&format!("post {n}"))).await;
                sender.send_modify(|posted| match result {
                    Ok(trx) => posted.trxs.push(trx),
                    Err(error) => {
                        posted.refused += 1;
                        posted.trouble = error.to_string();
                    }
                });
            }
        });
        Self { state, stop, task }
    }

    /// How many were acknowledged so far.
    pub fn count(&self) -> usize {
        self.state.borrow().trxs.len()
    }

    /// The outcomes of the posts so far.
    pub fn posted(&self) -> PostResults {
        self.state.borrow().clone()
    }

    /// Stops posting and returns the outcomes.
    pub async fn finish(self) -> Result<PostResults> {
        // Wait for the post in flight, because the node may have acknowledged it.
        let _ = self.stop.send(true);
        self.task.await.map_err(|e| CliError::failed(format!("posting ended early: {e}")))?;
        Ok(self.state.borrow().clone())
    }
}

/// A typical post of an application.
#[must_use]
pub fn note(content: &str) -> Value {
    json!({ "type": "Create", "object": { "type": "Note", "content": content } })
}
