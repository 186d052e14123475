//! Why the state refuses a trx.
//!
//! A block holds the number of a reason and no text: nodes must agree on every byte of a block, and a text with
//! names or amounts would show a part of the encrypted payload.

use serde::{Deserialize, Serialize};

macro_rules! reasons {
    ($($number:literal $name:ident $text:literal,)*) => {
        /// Why the state refuses a trx that it may have allowed when the trx was made. JSON has the name in snake case.
        #[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize, thiserror::Error)]
        #[serde(rename_all = "snake_case")]
        #[repr(u8)]
        pub enum Reason {
            $(#[doc = $text] #[error($text)] $name = $number,)*
        }

        impl Reason {
            /// The reason with this number in a block; `None` if there is none.
            #[must_use]
            pub const fn from_number(number: u8) -> Option<Self> {
                match number {
                    $($number => Some(Self::$name),)*
                    _ => None,
                }
            }
        }
    };
}

reasons! {
    0 NoElections "the committee of this group is the owner's to change",
    1 OtherView "it is about another view",
    2 NotAnnounced "the member has not announced itself as producer",
    3 MemberExists "the member is there already",
    4 TooManyMembers "there are as many members as there may be",
    5 NoSuchMember "there is no such member",
    6 LastMember "the last member cannot leave",
    7 ElectionUnderWay "another committee is being formed already",
    8 NotAProducer "only producers vote about the committee",
    9 KeyInUse "the key is in use",
    10 KeyNotMissing "no key of this member is missing",
    11 NoElection "no election is under way",
    12 ElectionNeeded "the election replaces a producer that is no member any more",
    13 OldFormat "the group's block format does not allow it: a change of the consensus raises the format",
    14 NoSuchChain "there is no such parallel chain",
    15 ChainExists "there is such a parallel chain already",
    16 TooManyChains "the group has as many parallel chains as it may",
    17 NotAChainMember "the sender is no member of the parallel chain",
    18 TooManyProposals "too many proposals wait for votes",
    19 NoSuchProposal "no such proposal waits",
    20 NotTheProposer "only who made a proposal takes it back",
    21 InsufficientBalance "the sender's balance is too low",
    22 UnknownMainBlock "the commit names a main block that the group does not have",
    23 TooManyPendingWrites "too many writes wait for the results of parallel chains: send it again later",
    24 ConditionAcrossChains "a write to several chains can have conditions only in the main group",
    25 NotAWriter "the sender may not write one of the keys: the owner, or the committee of a bft group, can allow it",
    26 TooManyRules "the group has as many rules about writers as it may",
    27 Quota "the sender's account would use more of the state than its quota, where deleted keys can count: ask the owners for more",
    28 NotAMember "the sender is no member of the group, or was removed",
    29 NotANumber "a value to add to is no whole number of 64 bits, or the sum would be none",
    30 NotEncrypted "in a private group the values of encrypted maps must be encrypted to its readers",
    31 NotAnOwner "the key is no owner of the group",
    32 InUse "the key, or a name that looks the same, belongs to a present or former member",
    33 NoSuchInvitation "there is no open invitation for this key",
    34 InvalidAct "the act is not possible in this group",
    35 GroupChanged "the owners, or what the proposal would change, have changed since it was made: propose it again",
    36 AlreadyVoted "the key has voted on this proposal already",
    37 ProposalEnded "the proposal has ended",
    38 Expired "the proposal or invitation has expired",
    39 ExpiryTooLate "a proposal or invitation lasts at most 30 days",
    40 WrongRole "the member's role does not allow it",
    41 NeedsProposal "several owners must approve it: make a proposal",
    42 NeedsNewKey "a removal or the closing of a group needs a new group key behind it, from a proposer that remains",
    43 WrongKey "the new group key is not the next one, or not for exactly the members: propose it again",
    44 NotAPartner "a producer must be a partner in a closed group, and cannot be a removed member",
    45 ProducerStays "a producer that may not order any more must be replaced by the same proposal",
    46 LastOwner "the last owner cannot be removed",
    47 ChangeRefused "the consensus change is not possible any more",
}
