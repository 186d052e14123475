//! The body of an error answer.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The field `cause` of an error. It tells apart errors that share a `code`, so that clients need
/// not read the message.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum Cause {
    /// The key has not announced itself as a producer.
    ProducerNotAnnounced,
    /// The key has not announced itself as a user.
    UserNotAnnounced,
    /// The owner has not approved the user.
    UserNotApproved,
    /// A `cft` group cannot be private.
    PrivateService,
    /// The group's block format is too old for this.
    OldBlockFormat,
    /// A rule of the group keeps this member from writing the key.
    NotAWriter,
    /// No valid token has this name or id.
    UnknownToken,
    /// A restore has suspended the token.
    SuspendedToken,
    /// The body is over 1 MiB, or that of a batch for a `cft` group over 3 MiB.
    BodyTooLarge,
    /// Only the service itself writes this map.
    ReservedMap,
    /// The path names no group, and the node has no main service.
    NoMainService,
    /// The text is no transaction id of this kind of group.
    InvalidTransactionId,
    /// The change of the members names no node.
    EmptyChange,
    /// No change of the members is in progress.
    NoChange,
    /// The block is one of those that this node has removed, or has skipped by joining with a state.
    Pruned,
    /// The values and the conditions of a write do not fit into one transaction together.
    ConditionTooLarge,
}
