//! Mutants that seeds do not expose, tested with the replica's own scenarios.

use quorate_ledger::mutants::{Mutant, activate};
use quorate_replica::testing::Net;

/// `what_was_said_before_the_loss_does_not_end_an_amnesia` holds without the bug.
#[test]
#[ignore = "slow"]
fn without_the_challenge_what_was_said_before_the_loss_ends_an_amnesia() {
    let _awake = activate(Mutant::StatusUnasked);
    let net = Net::after_old_statuses();
    assert!(net.nodes[1].driver().replica().core().is_some(), "old statuses ended it");
}
