//! The anchor of a group of any kind.

use quorate_client::answers::ledger::GroupAnchor;
use quorate_ledger::chain::anchor::Anchor;
use quorate_replica::cft::api::NodeStatus;

use super::{COMMIT_WAIT_MS, Caller, Code, Store, await_commit, blocks, deadline};
use crate::groups::blocks::Group;
use crate::groups::cft::CftGroup;
use crate::groups::{AskError, Hosted};

impl<C: Caller> Store<C> {
    /// The anchor of the final ledger on this node.
    pub async fn anchor(&self) -> Result<GroupAnchor, AskError> {
        match &self.group {
            Hosted::Group(group) => of_blocks(group).await,
            Hosted::Cft(cft) => of_service(cft).await,
        }
    }
}

async fn of_blocks(group: &Group) -> Result<GroupAnchor, AskError> {
    let read = || group.read(|ledger| Ok((ledger.anchor()?, ledger.view()?.number)));
    let ((mut anchor, mut view), present) = read().await?;
    // Only a block after a takeover lets an anchor name the new view.
    if anchor.view < present {
        blocks::reach_a_provable_head(group, deadline(None)).await?;
        (anchor, view) = read().await?.0;
    }
    Ok(GroupAnchor::new(anchor, view.producers.len(), Some(view.format.0)))
}

async fn of_service(cft: &CftGroup) -> Result<GroupAnchor, AskError> {
    let status = cft.live().status.clone();
    if status.committed.seqno == 0 && status.last.seqno > 0 && !status.joining {
        // The service is being created. The read below reports if that has not ended.
        let _ = await_commit(cft, status.last, COMMIT_WAIT_MS).await;
    }
    let (signed, network, nodes) = cft
        .read(|ledger| Ok((ledger.committed_root(u64::MAX)?.0, ledger.network()?, ledger.nodes()?)))
        .await?;
    let service = &network.service_certificate;
    let anchor = Anchor::of_service(cft.id(), service, signed.transaction_id, signed.root)
        .map_err(|error| quorate_replica::kv::Error::new(Code::InternalError, error.to_string()))?;
    let trusted = nodes.iter().filter(|node| node.status == NodeStatus::Trusted).count();
    Ok(GroupAnchor::new(anchor, trusted, None))
}
