//! The format of a view's blocks, and what participants of a change say about the formats they know.
//!
//! Every view names the format of its blocks; the genesis view has the first one of its protocol,
//! unless the owner names another. A change of the consensus
//! takes the newest format that all its participants know ([`VerifiedChange::format`]), so that none of them is
//! given blocks that it cannot read. Participants name a format above [`Format::NEWEST_UNASKED`] only if the request asks
//! for it or the group has it ([`Contract::claim`](crate::change::Contract::claim)).
//!
//! A participant says which formats it knows in the id of its signed response:
//!
//! | response id | newest format known |
//! |---|---|
//! | UUID of version 8 | its first byte |
//! | any other UUID | 1 |
//!
//! Releases that know the first format alone draw random UUIDs, and accept every UUID in the responses of others.
//! So they need not know of this rule to order a change, to check it and to store it.
//!
//! [`VerifiedChange::format`]: crate::change::VerifiedChange::format

use std::fmt;

use serde::{Deserialize, Serialize};
use uuid::{Builder, Uuid, Version};

/// Format of the blocks of a view. May be newer than this release: then its blocks cannot be read here.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Format(pub u8);

impl Format {
    /// Header with the root of the trxs and the digest of the write set.
    pub const FIRST: Self = Self(1);
    /// Adds the roots of the trxs' results and of the checkpoint ([`crate::block::Roots`]).
    pub const WITH_RESULTS: Self = Self(2);
    /// Adds the digest of the view that the block makes ([`crate::block::Roots::next_view`]). The first format in
    /// which Mod-SMaRt orders, so that who knows it knows that protocol, too.
    pub const WITH_NEXT_VIEW: Self = Self(3);
    /// Blocks also hold the trxs that the state refuses, each with the reason
    /// ([`TrxResult::Refused`](crate::result::TrxResult::Refused)). The header has the fields of format 3,
    /// and the root of the state in one of them.
    pub const WITH_REFUSALS: Self = Self(4);
    /// For proofs to strangers: a header has the root of the [history](crate::history), all that it covers is salted,
    /// and a certificate has `n - f` votes.
    pub const WITH_HISTORY: Self = Self(5);
    /// The newest one that this release reads and writes.
    pub const NEWEST: Self = Self::WITH_HISTORY;
    /// The format of a new group whose owner names none.
    pub const OF_NEW_GROUPS: Self = Self::NEWEST;
    /// The newest format to which a consensus change raises a group whose owner has not asked for one. A later
    /// format would lock out the group's older nodes and verifying clients. It must equal the value of release
    /// 0.4.0, whose nodes take part in the same changes.
    pub const NEWEST_UNASKED: Self = Self::WITH_REFUSALS;

    /// Whether headers have the root of the state after their block.
    #[must_use]
    pub const fn has_state_root(self) -> bool {
        self.0 >= Self::WITH_REFUSALS.0
    }

    /// Whether headers have the root of the [history](crate::history), with all else that format 5 brings.
    #[must_use]
    pub const fn has_history(self) -> bool {
        self.0 >= Self::WITH_HISTORY.0
    }

    /// The id of a response by a participant that knows this format and all before it. `random` makes it unique.
    #[must_use]
    pub fn response_id(self, random: Uuid) -> Uuid {
        if self == Self::FIRST {
            return random;
        }
        let mut bytes = random.into_bytes();
        bytes[0] = self.0;
        Builder::from_custom_bytes(bytes).into_uuid()
    }

    /// Whether blocks refuse [expired ids](crate::ids::TrxId::is_expired), and producers tell a node that has
    /// joined with a state all other ids.
    #[must_use]
    pub const fn expires_ids(self) -> bool {
        self.0 >= Self::WITH_REFUSALS.0
    }

    /// The newest format that the sender of a response with this id knows.
    #[must_use]
    pub fn known_by(response_id: &Uuid) -> Self {
        match response_id.get_version() {
            Some(Version::Custom) => Self(response_id.as_bytes()[0]).max(Self::FIRST),
            _ => Self::FIRST,
        }
    }
}

impl fmt::Display for Format {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.0)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn a_response_id_says_which_formats_its_sender_knows(format: u8, random: [u8; 16]) {
            let random = Builder::from_random_bytes(random).into_uuid();
            prop_assert_eq!(Format::known_by(&random), Format::FIRST);
            prop_assert_eq!(Format::FIRST.response_id(random), random);
            let format = Format(format.max(1));
            let id = format.response_id(random);
            prop_assert_eq!(Format::known_by(&id), format);
            prop_assert_eq!(&id.as_bytes()[9..], &random.as_bytes()[9..]);
        }
    }

    #[test]
    fn response_ids_have_fixed_bytes() {
        let random = Uuid::from_u128(0x1122_3344_5566_4788_99aa_bbcc_ddee_ff00);
        let id = Format::WITH_RESULTS.response_id(random);
        assert_eq!(id.to_string(), "02223344-5566-8788-99aa-bbccddeeff00");
        assert_eq!(Format::known_by(&Uuid::nil()), Format::FIRST);
    }
}
