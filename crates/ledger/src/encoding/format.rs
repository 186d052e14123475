//! The table of block formats with their properties, and what participants of a change say about the formats they know.
//!
//! Every view names the format of its blocks; the genesis view has the first one of its protocol,
//! unless the owner names another. A change of the consensus
//! takes the newest format that all its participants know ([`VerifiedChange::format`]), so that none of them is
//! given blocks that it cannot read. Participants name a format above [`Format::NEWEST_UNASKED`] only if the request asks
//! for it or the group has it ([`Contract::claim`](crate::chain::consensus_change::Contract::claim)).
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
//! [`VerifiedChange::format`]: crate::chain::consensus_change::VerifiedChange::format

use std::fmt;

use serde::{Deserialize, Serialize};
use uuid::{Builder, Uuid, Version};

/// Format of the blocks of a view. May be newer than this release: then its blocks cannot be read here.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Format(pub u8);

/// Turns each row of a table into a constant, and each property into a method that holds from its row on.
macro_rules! properties {
    ($table:ident; $($(#[$about:meta])* $name:ident = $number:literal { $($(#[$doc:meta])* $property:ident,)* })*) => {
        impl $table {$(
            $(#[$about])*
            pub const $name: Self = Self($number);
            $(
                $(#[$doc])*
                #[must_use]
                pub const fn $property(self) -> bool {
                    self.0 >= Self::$name.0
                }
            )*
        )*}
    };
}
pub(super) use properties;

// A format has the properties of its row and of all rows above it. Code asks for a property, and compares no numbers.
properties! {
    Format;

    /// Format 1: a header has the root of the trxs and the digest of the write set.
    FIRST = 1 {}

    /// Format 2.
    WITH_RESULTS = 2 {
        /// Whether a block records what became of each trx.
        has_results,
    }

    /// Format 3, the first in which Mod-SMaRt orders.
    WITH_NEXT_VIEW = 3 {
        /// Whether a header names the view that its block makes, so that a verifier follows views without the seed.
        announces_views,
        /// Whether blocks take PARALLEL trxs.
        has_parallel_chains,
    }

    /// Format 4.
    WITH_REFUSALS = 4 {
        /// Whether a header has the root of the state after its block.
        has_state_root,
        /// Whether a block also holds the trxs that the state refuses, each with the reason.
        records_refusals,
        /// Whether blocks refuse expired ids, and producers tell a node that has joined with a state all other ids.
        expires_ids,
        /// Whether several single trxs of one sender can share one signature.
        shares_signatures,
        /// Whether blocks take WRITERS trxs, which say who may write to a map.
        has_writer_rules,
        /// Whether the writes of a trx to the group and to a parallel chain take effect in both or in neither.
        has_atomic_writes,
        /// Whether `bft` has compact proposals, STOPs that sign their epoch, elections that can be cancelled, and a
        /// committee that keeps its settings through a change of the consensus.
        has_bft_extensions,
    }

    /// Format 5.
    WITH_HISTORY = 5 {
        /// Whether a header has the root over all earlier blocks, so that a proof needs only an anchor. Views then
        /// have summaries, and the group has a charter.
        proves_history,
        /// Whether the state has entries in place of plain values: each with a salt, a version and a payer, and sealed
        /// by the nodes that execute the write.
        has_entries,
        /// Whether blocks take batches, and reserve the ids of version 8 for them.
        takes_batches,
        /// Whether owners decide by proposals, about members, generations of the key, rules and changes of the consensus.
        has_governance,
        /// Whether a certificate needs `n - f` votes and not `2f + 1`. Signed heads and takeovers rest on that.
        has_full_quorum,
        /// Whether accounts share the pool and the blocks, in an order that the proposers' entropy draws.
        orders_fairly,
        /// Whether `poa` producers name trxs by their ids, publish proposals, and cannot object to a leap of epochs.
        has_poa_extensions,
    }
}

impl Format {
    /// The newest one that this release reads and writes.
    pub const NEWEST: Self = Self::WITH_HISTORY;
    /// The format of a new group whose owner names none.
    pub const OF_NEW_GROUPS: Self = Self::NEWEST;
    /// The newest format to which a consensus change raises a group whose owner has not asked for one. A later
    /// format would lock out the group's older nodes and verifying clients. It must equal the value of release
    /// 0.4.0, whose nodes take part in the same changes.
    pub const NEWEST_UNASKED: Self = Self::WITH_REFUSALS;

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
    fn a_property_holds_from_its_row_on_and_in_formats_of_later_releases() {
        let formats = |has: fn(Format) -> bool| Vec::from_iter((1..=6).filter(|n| has(Format(*n))));
        assert_eq!(formats(Format::has_results), [2, 3, 4, 5, 6]);
        assert_eq!(formats(Format::announces_views), [3, 4, 5, 6]);
        assert_eq!(formats(Format::has_state_root), [4, 5, 6]);
        assert_eq!(formats(Format::proves_history), [5, 6]);
    }

    #[test]
    fn response_ids_have_fixed_bytes() {
        let random = Uuid::from_u128(0x1122_3344_5566_4788_99aa_bbcc_ddee_ff00);
        let id = Format::WITH_RESULTS.response_id(random);
        assert_eq!(id.to_string(), "02223344-5566-8788-99aa-bbccddeeff00");
        assert_eq!(Format::known_by(&Uuid::nil()), Format::FIRST);
    }
}
