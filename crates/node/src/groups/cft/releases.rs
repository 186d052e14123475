//! Finds the nodes that would stop when the group first uses what their release does not know.
//!
//! The ledger keeps such nodes out whatever this finds. This only keeps the group from losing them by surprise.

use std::time::Duration;

use quorate_ledger::service::ccf::maps::{NODES_INFO, RELEASE};
use quorate_replica::cft::api::{NodeId, NodeStatus};
use quorate_replica::kv::{Code, Error};
use tokio::time::{Instant, sleep};

use super::CftGroup;
use crate::groups::peer_ref;

/// How all releases up to 0.3.0 introduce themselves to their peers.
const EARLIER: &str = "quorate/0.1.";
/// How long this node waits for peers that are connecting, and how often it looks.
const PATIENCE: Duration = Duration::from_secs(5);
const PAUSE: Duration = Duration::from_millis(50);

impl CftGroup {
    /// The members that run an earlier release, and those that have not told this node theirs.
    fn releases(&self) -> (Vec<NodeId>, Vec<NodeId>) {
        let (live, peers) = (self.live(), self.network.peers());
        let (mut earlier, mut unknown) = (Vec::new(), Vec::new());
        let members =
            live.nodes.iter().filter(|node| node.status == NodeStatus::Trusted || node.learner);
        for node in members.filter(|node| node.node_id != live.status.node_id) {
            let peer = peers.iter().find(|(peer, _)| peer_ref(**peer) == node.peer);
            match peer.map_or("", |(_, info)| &info.agent) {
                "" => unknown.push(node.node_id),
                agent if agent.starts_with(EARLIER) => earlier.push(node.node_id),
                _ => {}
            }
        }
        (earlier, unknown)
    }

    /// Checks that no node would be shut out, unless earlier releases already are. `what_needs` begins the error.
    pub(crate) async fn check_releases(&self, what_needs: &str) -> Result<(), Error> {
        if self.read(|ledger| ledger.committed_value(NODES_INFO, RELEASE)).await?.is_some() {
            return Ok(());
        }
        let deadline = Instant::now() + PATIENCE;
        let why = loop {
            let (earlier, unknown) = self.releases();
            match (earlier.first(), unknown.first()) {
                (None, None) => return Ok(()),
                (Some(node), _) => {
                    break format!("node {node} runs release 0.3 or earlier: update it");
                }
                (None, Some(node)) if Instant::now() >= deadline => {
                    break format!(
                        "this node cannot reach node {node} to learn its release: start or remove it"
                    );
                }
                (None, Some(_)) => sleep(PAUSE).await,
            }
        };
        let message = format!("{what_needs} release 0.4 on all nodes of a cft group, and {why}");
        Err(Error::new(Code::PreconditionFailed, message))
    }
}
