//! What members of a `bft` group say about its committee.

use serde::{Deserialize, Serialize};

use super::enums::enumeration;
use super::json_fields::{self, is_zero_i32, is_zero_u32, is_zero_u64};

enumeration! {
    /// What a [`CommitteeItem`] does.
    CommitteeAction {
        /// A vote that a member can be chosen from now on, with a weight.
        Add = 0 => "ADD",
        /// A vote that a member can be chosen no longer; of that member itself: it leaves.
        Remove = 1 => "REMOVE",
        /// A vote for another committee of the same members.
        Rotate = 2 => "ROTATE",
        /// A vote for how committees are chosen.
        Settings = 3 => "SETTINGS",
        /// A member that has been chosen names its key of the next view.
        Key = 4 => "KEY",
        /// A vote to call off the election that is under way. From block format 4 on.
        Cancel = 5 => "CANCEL",
    }
}

enumeration! {
    /// Who besides the committee can let a member in.
    Admission {
        /// No one: only votes of the committee let a member in.
        Votes = 0 => "votes",
        /// The owner of the group.
        Owner = 1 => "owner",
        /// The member itself, if the group's allow list permits it COMMITTEE trxs.
        AllowList = 2 => "allow_list",
    }
}

/// Payload of a COMMITTEE trx (ours). Equal items of several members are votes for the same thing.
#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub struct CommitteeItem {
    /// The group.
    #[prost(string, tag = "1")]
    #[serde(skip_serializing_if = "String::is_empty")]
    pub group_id: String,
    /// Number of the view in force: in no other view the item means anything.
    #[prost(uint64, tag = "2")]
    #[serde(skip_serializing_if = "is_zero_u64")]
    pub view: u64,
    /// What it does.
    #[prost(enumeration = "CommitteeAction", tag = "3")]
    #[serde(skip_serializing_if = "is_zero_i32")]
    pub action: i32,
    /// Key text of the member that it adds or removes.
    #[prost(string, tag = "4")]
    #[serde(skip_serializing_if = "String::is_empty")]
    pub member: String,
    /// Weight of the member that it adds, from 1 to 16. With a key of the next view: the newest revision that the sender
    /// knows, if the group has one. Release 0.4.0 ignores the field there, and sends 0.
    #[prost(uint32, tag = "5")]
    #[serde(skip_serializing_if = "is_zero_u32")]
    pub weight: u32,
    /// The sender's Ed25519 key of the next view.
    #[prost(bytes = "vec", tag = "6")]
    #[serde(skip_serializing_if = "Vec::is_empty", with = "json_fields::base64_bytes")]
    pub view_key: Vec<u8>,
    /// Settings: how many faulty members a committee tolerates at most; 0: as many as there are members for.
    #[prost(uint32, tag = "7")]
    #[serde(skip_serializing_if = "is_zero_u32")]
    pub faulty: u32,
    /// Settings: blocks after which another committee is chosen; 0: only on request.
    #[prost(uint64, tag = "8")]
    #[serde(skip_serializing_if = "is_zero_u64")]
    pub rotate_after: u64,
    /// Settings: who besides the committee can let a member in.
    #[prost(enumeration = "Admission", tag = "9")]
    #[serde(skip_serializing_if = "is_zero_i32")]
    pub admission: i32,
}
