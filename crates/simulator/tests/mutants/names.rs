//! Deliberate bugs of `poa` proposals that name trxs.

use quorate_ledger::mutants::Mutant;
use quorate_simulator::traitor::Attack;
use quorate_simulator::world::Plan;

use super::hunt;
use crate::names::{ambushed, attacked, run};

/// The properties that fail when a decision waits for ever.
const STUCK: &[&str] = &["no_acknowledged_loss", "progress_after_heal", "trx_ends"];

fn caught(mutant: Mutant, plan: &Plan, properties: &[&str]) {
    hunt(mutant, 20, properties, |seed| run(seed, plan.clone()));
}

#[test]
#[ignore = "slow"]
fn a_decided_name_without_data_stops_the_group() {
    caught(Mutant::NameCountsAlone, &attacked(4, Attack::NameWithholder), STUCK);
    caught(Mutant::NameCountsRepeated, &attacked(4, Attack::NameForger), STUCK);
    caught(Mutant::NamedUnstored, &ambushed(4, Attack::NameWithholder), STUCK);
}

#[test]
#[ignore = "slow"]
fn a_flood_costs_without_bounds() {
    let plan = attacked(4, Attack::NameFlooder);
    caught(Mutant::NamedAnswersUnpaced, &plan, &["bounded_answers"]);
    caught(Mutant::NamedNotesStay, &plan, &["bounded_notes"]);
}
