//! The table of revisions with their properties.
//!
//! A [format](super::format) fixes the bytes of blocks and proofs. A *revision* fixes how nodes execute a block of format
//! 5. It adds only what verifiers of earlier releases never parse: acts, GOVERN payloads and rows of the system's maps.

use std::fmt;

use serde::{Deserialize, Serialize};

/// The revision of a group. It may be newer than this release, which then cannot execute the group's blocks.
#[derive(
    Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default, Serialize, Deserialize,
)]
#[serde(transparent)]
pub struct Revision(pub u8);

// A revision has the properties of its row and of all rows above it. Code asks for a property, and compares no numbers.
super::format::properties! {
    Revision;

    /// Revision 0: the execution of release 0.4.0, and of every group whose state names no revision.
    FIRST = 0 {}

    /// Revision 1.
    LASTING = 1 {
        /// Whether the voters of a `bft` consortium refuse a proposal whose time lags.
        bounds_time,

        /// Whether an approval can name the only key that may use an invitation.
        binds_approvals,

        /// Whether a member keeps its name and rights under a next key.
        replaces_keys,

        /// Whether the threshold that the owners have chosen outlasts a time with fewer owners.
        keeps_threshold,

        /// Whether the owners can end an invitation, and forbid those that any key can use.
        ends_invitations,

        /// Whether names have the letters and punctuation of real firms.
        spells_names,

        /// Whether deleted keys have an allowance of their own beside the quota.
        spares_deleted_keys,

        /// Whether only open proposals count towards a proposer's limit.
        spares_ended_proposals,
    }
}

impl Revision {
    /// The newest one that this release executes, and that of a new group whose founder names none.
    pub const NEWEST: Self = Self::LASTING;
}

impl fmt::Display for Revision {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.0)
    }
}
