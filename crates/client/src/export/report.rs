//! What a node knows about the data that an export leaves out. Nothing proves it, and the directory does not store it.

use quorate_ledger::encoding::ids::BlockId;
use serde::{Deserialize, Serialize};

/// The node's report on one export. Later releases may add fields.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct NodeReport {
    /// Whether the producers have confirmed that the export contains every block that was final when it was requested.
    pub current: bool,
    /// The block that removed the node's member. If it follows the export's block, only peers have reported it.
    pub removed_in: Option<BlockId>,
    /// How many later blocks the node's peers report.
    pub behind: u64,
    /// Whether the node knows of a history that conflicts with its ledger.
    pub other_history: bool,
    /// The titles of the parallel chains that the node follows. Empty unless all maps were requested.
    pub parallel_chains: Vec<String>,
    /// The other members that this node has been in the group.
    pub other_holders: Vec<OtherHolder>,
}

/// Another account of the exporting node, with the files in the exported maps that it can read and the holder cannot.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct OtherHolder {
    /// The member's name, which selects its export.
    pub name: String,
    /// How many of these files the node holds.
    pub files: u64,
    /// How many of them it does not hold.
    pub missing: u64,
}
