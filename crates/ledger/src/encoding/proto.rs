//! The wire and JSON messages of quorum, field by field.
//!
//! Plain structs that derive [`prost::Message`]: numbers and types are those of quorum's
//! `quorum.pb` package, and are never changed. Ours are [`KeyMaterial`],
//! [`MapWriteBatch`], [`CommitteeItem`], [`ParallelItem`] and the trx types from 16 on.
//!
//! JSON follows quorum: PascalCase names, nothing written that has its default value, bytes
//! in standard base64, enumerations as numbers, `TimeStamp` as a decimal string, other integers as
//! numbers. Reading through [`crate::encoding::json`] matches keys without regard to case.

mod bundle;
mod committee;
mod consensus;
mod enums;
mod items;
mod json_fields;
mod parallel;
#[cfg(test)]
mod tests;
mod writers;

use serde::{Deserialize, Serialize};

pub use bundle::BundleError;
pub use committee::{Admission, CommitteeAction, CommitteeItem};
pub use consensus::{
    ChangeConsensusReq, ChangeConsensusResp, ChangeConsensusResultBundle, ConsensusContract,
    KeyMaterial,
};
pub use enums::{
    ActionType, AnnounceType, AppConfigType, AuthListType, ChainConfigType, ChangeConsensusResult,
    MapWriteOp, TrxAuthMode, TrxStorageType, TrxType,
};
pub use items::{
    AnnounceContent, AnnounceItem, AppConfigItem, ChainConfigItem, ChainSendTrxRuleListItem,
    ProducerItem, SetTrxAuthModeItem, UpdGroupUserItem, UserItem,
};
use json_fields::{is_zero_i32, is_zero_i64, is_zero_u64};
pub use parallel::{ParallelAction, ParallelItem, ParallelOutcome, ParallelPart};
pub use writers::WritersItem;

/// A transaction. [`crate::chain::trx`] makes and checks it.
#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub struct Trx {
    /// Its id: a UUID in lower-case hyphenated form.
    #[prost(string, tag = "1")]
    #[serde(skip_serializing_if = "String::is_empty")]
    pub trx_id: String,
    /// Its kind.
    #[prost(enumeration = "TrxType", tag = "2")]
    #[serde(rename = "Type", skip_serializing_if = "is_zero_i32")]
    pub r#type: i32,
    /// The group.
    #[prost(string, tag = "3")]
    #[serde(skip_serializing_if = "String::is_empty")]
    pub group_id: String,
    /// Encrypted payload.
    #[prost(bytes = "vec", tag = "4")]
    #[serde(skip_serializing_if = "Vec::is_empty", with = "json_fields::base64_bytes")]
    pub data: Vec<u8>,
    /// When it was made, nanoseconds since the Unix epoch.
    #[prost(int64, tag = "5")]
    #[serde(skip_serializing_if = "is_zero_i64", with = "crate::encoding::json::decimal_i64")]
    pub time_stamp: i64,
    /// `2.0.0`.
    #[prost(string, tag = "6")]
    #[serde(skip_serializing_if = "String::is_empty")]
    pub version: String,
    /// When it expires, nanoseconds since the Unix epoch; 0: never.
    #[prost(int64, tag = "7")]
    #[serde(skip_serializing_if = "is_zero_i64")]
    pub expired: i64,
    /// Not signed; 0 on a ledger.
    #[prost(int64, tag = "8")]
    #[serde(skip_serializing_if = "is_zero_i64")]
    pub resend_count: i64,
    /// 0.
    #[prost(int64, tag = "9")]
    #[serde(skip_serializing_if = "is_zero_i64")]
    pub nonce: i64,
    /// Member key text or Ethereum address of the sender.
    #[prost(string, tag = "10")]
    #[serde(skip_serializing_if = "String::is_empty")]
    pub sender_pubkey: String,
    /// Signature over the digest, 65 bytes, or a [shared one](crate::chain::trx::shared_signature) with a path.
    #[prost(bytes = "vec", tag = "11")]
    #[serde(skip_serializing_if = "Vec::is_empty", with = "json_fields::base64_bytes")]
    pub sender_sign: Vec<u8>,
    /// Not signed; 0 on a ledger.
    #[prost(enumeration = "TrxStorageType", tag = "12")]
    #[serde(skip_serializing_if = "is_zero_i32")]
    pub storage_type: i32,
}

/// `Block` of quorum: wire and JSON form of a block for quorum's clients. The ledger's own
/// form is [`crate::chain::block::Block`].
#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub struct ProtoBlock {
    /// The group.
    #[prost(string, tag = "1")]
    #[serde(skip_serializing_if = "String::is_empty")]
    pub group_id: String,
    /// Position in the ledger; 0 is the genesis block.
    #[prost(uint64, tag = "2")]
    #[serde(skip_serializing_if = "is_zero_u64")]
    pub block_id: u64,
    /// Epoch that made it.
    #[prost(uint64, tag = "3")]
    #[serde(skip_serializing_if = "is_zero_u64")]
    pub epoch: u64,
    /// Hash of the block before it.
    #[prost(bytes = "vec", tag = "4")]
    #[serde(skip_serializing_if = "Vec::is_empty", with = "json_fields::base64_bytes")]
    pub prev_hash: Vec<u8>,
    /// Key text of the producer that signed.
    #[prost(string, tag = "5")]
    #[serde(skip_serializing_if = "String::is_empty")]
    pub producer_pubkey: String,
    /// The trxs.
    #[prost(message, repeated, tag = "6")]
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub trxs: Vec<Trx>,
    /// Nanoseconds since the Unix epoch.
    #[prost(int64, tag = "8")]
    #[serde(skip_serializing_if = "is_zero_i64", with = "crate::encoding::json::decimal_i64")]
    pub time_stamp: i64,
    /// Its hash.
    #[prost(bytes = "vec", tag = "9")]
    #[serde(skip_serializing_if = "Vec::is_empty", with = "json_fields::base64_bytes")]
    pub block_hash: Vec<u8>,
    /// Signature of the producer over the hash.
    #[prost(bytes = "vec", tag = "10")]
    #[serde(skip_serializing_if = "Vec::is_empty", with = "json_fields::base64_bytes")]
    pub producer_sign: Vec<u8>,
}

/// Payload of a MAP_WRITE trx (ours): writes that take effect together or not at all.
#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub struct MapWriteBatch {
    /// In order.
    #[prost(message, repeated, tag = "1")]
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub entries: Vec<MapWrite>,
}

/// One write to a named map.
#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub struct MapWrite {
    /// The map.
    #[prost(string, tag = "1")]
    #[serde(skip_serializing_if = "String::is_empty")]
    pub map: String,
    /// The key.
    #[prost(bytes = "vec", tag = "2")]
    #[serde(skip_serializing_if = "Vec::is_empty", with = "json_fields::base64_bytes")]
    pub key: Vec<u8>,
    /// What to do.
    #[prost(enumeration = "MapWriteOp", tag = "3")]
    #[serde(skip_serializing_if = "is_zero_i32")]
    pub op: i32,
    /// The new value, or the number to add.
    #[prost(bytes = "vec", tag = "4")]
    #[serde(skip_serializing_if = "Vec::is_empty", with = "json_fields::base64_bytes")]
    pub value: Vec<u8>,
    /// Compare-and-set: the value that must be there; absent: there must be none. Set-if-version: the version.
    #[prost(bytes = "vec", optional, tag = "5")]
    #[serde(skip_serializing_if = "Option::is_none", with = "json_fields::optional_base64")]
    pub expected: Option<Vec<u8>>,
}
