//! The files of groups that this node has left. No thread has them open, so a backup opens them itself. Until
//! the backup is done, the group can be neither joined again nor cleared.

use quorate_ledger::ids::GroupId;

use super::{Node, NodeError};

/// The files of a group that this node has left, reserved for one reader until this is dropped.
pub struct Reserved {
    node: Node,
    id: GroupId,
}

impl Drop for Reserved {
    fn drop(&mut self) {
        self.node.inner.reserved.lock().remove(&self.id);
    }
}

impl Node {
    /// Reserves the files of a group that this node has left; `None` if the node is in the group.
    ///
    /// # Errors
    /// [`NodeError::Reserved`] if another backup reads them.
    pub async fn reserve_left(&self, id: GroupId) -> Result<Option<Reserved>, NodeError> {
        // If a change of the groups is in progress, the group may still have its files open.
        let _one = self.inner.changes.lock().await;
        if self.group(id).is_some() || self.unopened(id).is_some() {
            return Ok(None);
        }
        if !self.inner.reserved.lock().insert(id) {
            return Err(NodeError::Reserved(id));
        }
        Ok(Some(Reserved { node: self.clone(), id }))
    }

    /// # Errors
    /// [`NodeError::Reserved`] if a backup reads the group's files.
    pub(super) fn not_reserved(&self, id: GroupId) -> Result<(), NodeError> {
        let reserved = self.inner.reserved.lock().contains(&id);
        if reserved { Err(NodeError::Reserved(id)) } else { Ok(()) }
    }
}
