//! Tells whether a node needs all blocks of a group, so that it must not take a state in place of removed ones.

use std::path::PathBuf;

use super::Group;
use crate::groups::parallel::follows_chains;

/// The parts of a node that can need all blocks of a group.
#[derive(Clone)]
pub(super) struct BlockUsers {
    /// The group's directory.
    pub(super) dir: PathBuf,
    pub(super) has_archive: bool,
    /// Whether the operator has asked for a state, and so given the blocks up.
    pub(super) from_checkpoint: bool,
}

impl BlockUsers {
    /// Why the node needs all blocks, if it does.
    pub(super) fn need(&self) -> Option<&'static str> {
        if self.from_checkpoint {
            None
        } else if self.has_archive {
            Some("its archive would have a gap")
        } else {
            follows_chains(&self.dir).then_some("its parallel chains would stop")
        }
    }
}

impl Group {
    /// Why this node takes no state in place of blocks that its peers have removed. It reads the disk, so it answers
    /// only while the node is behind.
    pub(crate) fn keeps_blocks(&self) -> Option<&'static str> {
        let status = &self.live().status;
        (status.syncing || status.needs_state).then(|| self.block_users.need()).flatten()
    }
}
