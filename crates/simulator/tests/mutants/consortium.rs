//! Deliberate bugs of consortia.

use quorate_ledger::mutants::Mutant;
use quorate_simulator::{KEYS_FROM, Options, Protocol, run_seed};

use super::hunt;

/// Tries the seeds from `first` on, in a `bft` consortium of so many partners.
fn caught(mutant: Mutant, (partners, first): (usize, u64), properties: &[&str]) {
    let options = Options { consortium: true, ..Options::new(Protocol::Bft, partners, first) };
    hunt(mutant, 40, properties, |seed| run_seed(&options, first + seed - 1));
}

macro_rules! caught {
    ($($(#[$meta:meta])* $test:ident: $mutant:ident, $seeds:expr, $($property:literal)|+;)*) => {$(
        #[test]
        $(#[$meta])*
        fn $test() {
            caught(Mutant::$mutant, $seeds, &[$($property),+]);
        }
    )*};
}

caught! {
    an_approval_too_few: GovernOneVoteShort, (2, 1), "owners_decide";
    #[ignore = "slow"]
    forged_votes: GovernUnsigned, (2, 3), "owners_decide";
    a_direct_act_of_one_owner: GovernOneOwnerActs, (2, 1), "owners_decide";
    former_owners: GovernOldOwnersDecide, (2, 1), "owners_decide";
    a_proposal_that_passes_twice: GovernEndedForgotten, (2, 1), "owners_decide" | "proposals_end";
    #[ignore = "slow"]
    a_change_by_the_founder: ChangeByFounder, (2, 5), "owners_decide";
    a_takeover_by_one_owner: TakeoverByOneOwner, (2, 1), "owners_decide";
    an_approved_proposal_that_stays_open: GovernApprovedStaysOpen, (2, 1), "proposals_end";
    owners_whose_keys_are_lost: GovernNoAcceptance, (2, 7), "owners_remain" | "owners_decide";
    an_old_key_after_a_removal: GovernOldKeyStays, (2, 1), "removed_reads_nothing";
    a_new_key_for_a_removed_member: KeysForRemoved, (2, 7), "removed_reads_nothing";
    a_leader_whose_clock_is_slow: GovernTimeLags, (3, 14), "time_bounded";
    a_write_beyond_the_quota: GovernQuotaIgnored, (2, 1), "quota_holds";
    a_value_that_is_paid_for_ever: GovernNoRefund, (2, 1), "usage_counted";
    a_replaced_key_that_writes: GovernReplacedKeyActs, (2, KEYS_FROM + 2), "replaced_key_is_void";
    a_join_with_an_ended_invitation: GovernEndedInvitationAdmits, (2, KEYS_FROM + 2), "invitations_hold";
    a_join_with_a_key_that_nobody_has_named: GovernAnyKeyJoins, (2, KEYS_FROM + 1), "invitations_hold";
    approvals_that_bind_nothing: GovernApprovalsBindNothing, (2, KEYS_FROM + 2), "owners_decide";
    an_unbound_invitation_against_the_setting: GovernUnboundAllowed, (2, KEYS_FROM + 1), "invitations_hold";
    a_long_rule_in_revision_2: GovernLongRulesEarly, (2, KEYS_FROM + 38), "long_rules_hold";
}
