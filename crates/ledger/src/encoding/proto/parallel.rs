//! What members of a group say about the parallel chains that follow it.

use serde::{Deserialize, Serialize};

use super::MapWriteBatch;
use super::enums::enumeration;
use super::json_fields::{self, is_zero_i32, is_zero_u32, is_zero_u64};

enumeration! {
    /// What a [`ParallelItem`] does.
    ParallelAction {
        /// Writes to maps of parallel chains, and of the group itself.
        Write = 0 => "write",
        /// A member tells the results of blocks of a parallel chain.
        Commit = 1 => "commit",
        /// The owner of the group founds a parallel chain.
        Create = 2 => "create",
        /// The owner adds a member to a parallel chain.
        Add = 3 => "add",
        /// The owner ends a membership.
        Remove = 4 => "remove",
        /// The sender proposes a member.
        Join = 5 => "join",
        /// Proposes that a membership ends.
        Quit = 6 => "quit",
        /// A member's vote on a proposal.
        Vote = 7 => "vote",
        /// Who made a proposal takes it back.
        Cancel = 8 => "cancel",
        /// The owner of the group makes some of an asset, for a member.
        Issue = 9 => "issue",
        /// A member pays another one, in the group or in a parallel chain.
        Pay = 10 => "pay",
        /// A member moves some of an asset from the group to a parallel chain.
        Deposit = 11 => "deposit",
        /// A member moves some of an asset from a parallel chain to the group.
        Withdraw = 12 => "withdraw",
    }
}

/// Payload of a PARALLEL trx (ours). [`crate::parallel::read_item`] reads and checks it.
#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub struct ParallelItem {
    /// The main group.
    #[prost(string, tag = "1")]
    #[serde(skip_serializing_if = "String::is_empty")]
    pub group_id: String,
    /// What it does.
    #[prost(enumeration = "ParallelAction", tag = "2")]
    #[serde(skip_serializing_if = "is_zero_i32")]
    pub action: i32,
    /// The parallel chain; empty in WRITE, whose parts name theirs, and in what happens in the group alone.
    #[prost(string, tag = "3")]
    #[serde(skip_serializing_if = "String::is_empty")]
    pub title: String,
    /// WRITE: what is written where. DEPOSIT: what is written to the chain with it, if anything. Takes effect as a whole
    /// or not at all.
    #[prost(message, repeated, tag = "4")]
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub parts: Vec<ParallelPart>,
    /// COMMIT: results of consecutive blocks.
    #[prost(message, repeated, tag = "5")]
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub outcomes: Vec<ParallelOutcome>,
    /// CREATE: key texts of the first members. ADD, REMOVE, JOIN, QUIT: key text of the member. ISSUE, PAY,
    /// DEPOSIT, WITHDRAW: key text of the receiver.
    #[prost(string, repeated, tag = "6")]
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub members: Vec<String>,
    /// CREATE: after so many blocks of the group that do not concern it, the chain makes an empty block.
    #[prost(uint32, tag = "7")]
    #[serde(skip_serializing_if = "is_zero_u32")]
    pub empty_block_interval: u32,
    /// VOTE, CANCEL: id of the trx that made the proposal.
    #[prost(string, tag = "8")]
    #[serde(skip_serializing_if = "String::is_empty")]
    pub proposal: String,
    /// VOTE: whether the member agrees.
    #[prost(bool, tag = "9")]
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub approve: bool,
    /// ISSUE, PAY, DEPOSIT, WITHDRAW: name of the asset, spelled as a title.
    #[prost(string, tag = "10")]
    #[serde(skip_serializing_if = "String::is_empty")]
    pub asset: String,
    /// ISSUE, PAY, DEPOSIT, WITHDRAW: how much of it.
    #[prost(uint64, tag = "11")]
    #[serde(skip_serializing_if = "is_zero_u64")]
    pub amount: u64,
}

/// Writes of a [`ParallelItem`] to one ledger.
#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub struct ParallelPart {
    /// The parallel chain; empty: the main group itself.
    #[prost(string, tag = "1")]
    #[serde(skip_serializing_if = "String::is_empty")]
    pub title: String,
    /// What is written.
    #[prost(message, optional, tag = "2")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub writes: Option<MapWriteBatch>,
}

/// Result of one block of a parallel chain, as a member computed it. [`crate::parallel::Outcome`] is its checked form.
#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub struct ParallelOutcome {
    /// Height of the block.
    #[prost(uint64, tag = "1")]
    #[serde(skip_serializing_if = "is_zero_u64")]
    pub height: u64,
    /// Id of the main group's block that it was derived from.
    #[prost(uint64, tag = "2")]
    #[serde(skip_serializing_if = "is_zero_u64")]
    pub main_block: u64,
    /// Hash of that block.
    #[prost(bytes = "vec", tag = "3")]
    #[serde(skip_serializing_if = "Vec::is_empty", with = "json_fields::base64_bytes")]
    pub main_hash: Vec<u8>,
    /// Hash of the parallel chain's block.
    #[prost(bytes = "vec", tag = "4")]
    #[serde(skip_serializing_if = "Vec::is_empty", with = "json_fields::base64_bytes")]
    pub hash: Vec<u8>,
    /// Number of trxs in the block.
    #[prost(uint32, tag = "5")]
    #[serde(skip_serializing_if = "is_zero_u32")]
    pub trxs: u32,
    /// A bit for each trx, which is set if the trx has taken effect.
    #[prost(bytes = "vec", tag = "6")]
    #[serde(skip_serializing_if = "Vec::is_empty", with = "json_fields::base64_bytes")]
    pub done: Vec<u8>,
}
