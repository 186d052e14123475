//! Answers of quorum's paths: groups, trxs, blocks, announcements, consensus, settings and light nodes.

use serde::Deserialize;

/// A group as `GET /api/v1/groups` returns it.
#[derive(Clone, Debug, Deserialize)]
pub struct GroupInfo {
    /// Id.
    pub group_id: String,
    /// Name.
    pub group_name: String,
    /// Owner's key.
    pub owner_pubkey: String,
    /// Key of this node's member.
    pub user_pubkey: String,
    /// Number of the last block.
    pub currt_top_block: u64,
}

/// A group's committee and progress, as `consensus/` returns them.
#[derive(Clone, Debug, Deserialize)]
pub struct ConsensusInfo {
    /// The committee.
    pub producers: Vec<ProducerInfo>,
    /// Epoch interval in milliseconds.
    pub trx_epoch_interval: u64,
    /// Request that made this configuration.
    pub proof_req_id: String,
    /// Epoch in progress.
    pub curr_epoch: u64,
    /// Last block.
    pub curr_block_id: u64,
}

impl ConsensusInfo {
    /// Keys of the committee in its order.
    #[must_use]
    pub fn keys(&self) -> Vec<String> {
        self.producers.iter().map(|p| p.key.clone()).collect()
    }
}

/// One producer of [`ConsensusInfo`].
#[derive(Clone, Debug, Deserialize)]
pub struct ProducerInfo {
    /// Its key.
    #[serde(rename = "ProducerPubkey")]
    pub key: String,
    /// The CONSENSUS trx that made it a producer; empty for the first one.
    #[serde(rename = "ProofTrxId", default)]
    pub proof_trx_id: String,
}
