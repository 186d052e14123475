//! Mutation tests of `cft` groups. The simulator must catch each deliberate bug of a member, and
//! those of its core that a whole member exposes. The catching seed must pass without the bug.
//!
//! `cargo nextest run --workspace --test simulation mutants::cft --no-capture`

use quorate_ledger::mutants::Mutant;
use quorate_simulator::cft::keys::KeyScheme;
use quorate_simulator::faults::{self, Faults};
use quorate_simulator::world::{CftWorld, Plan};
use quorate_simulator::{Options, Protocol, guarded, plan};
use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;

/// Maximum number of seeds in which a mutant must be caught.
const SEEDS: u64 = 300;

fn seed_plan(faults: Option<&Faults>, nodes: usize, seed: u64) -> Plan {
    let options = Options::new(Protocol::Cft, nodes, seed);
    let mut plan = plan(&options, seed);
    if let Some(faults) = faults {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        plan.faults = faults.clone();
        plan.schedule = faults::schedule(&mut rng, faults, plan.nodes(), plan.faulty_ms);
    }
    plan
}

fn hunt(mutant: Mutant, faults: Option<&Faults>, caught_by: &[&str]) {
    super::hunt(mutant, SEEDS, caught_by, |seed| {
        let plan = seed_plan(faults, 3, seed);
        guarded(|| CftWorld::new(seed, plan, KeyScheme::Hashed).run())
    });
}

fn crashes() -> Faults {
    Faults { crash: 0.6, crash_all: 0.3, ..Faults::none() }
}

fn partitions() -> Faults {
    Faults { partition: 0.6, one_way: 0.4, pause: 0.3, ..Faults::none() }
}

macro_rules! hunts {
    ($($(#[$meta:meta])* $name:ident: $mutant:ident under $faults:expr, by $by:expr;)*) => {
        $(
            #[test]
            $(#[$meta])*
            fn $name() {
                let faults: Option<Faults> = $faults;
                hunt(Mutant::$mutant, faults.as_ref(), &$by);
            }
        )*

        #[test]
        fn every_mutant_is_hunted() {
            let hunted = [$(Mutant::$mutant),*];
            for mutant in Mutant::CFT {
                assert!(hunted.contains(&mutant), "{mutant:?} is not hunted");
            }
        }
    };
}

hunts! {
    ack_ahead: CftAckAhead under None, by ["durable_before_said"];
    append_unsynced: CftAppendUnsynced under Some(crashes()), by ["durability", "starts_again"];
    append_failed: CftAppendFailed
        under Some(Faults { write_error: 0.1, full_disk: 0.5, ..Faults::none() }),
        by ["durable_before_said", "no_panic", "durability"];
    #[ignore = "slow"]
    vote_forgotten: CftVoteForgotten under Some(crashes()), by ["durable_before_said", "one_vote"];
    #[ignore = "slow"]
    read_unconfirmed: CftReadUnconfirmed under Some(partitions()), by ["linearizable"];
    read_uncommitted: CftReadUncommitted under None, by ["truthful_answers", "linearizable"];
    keys_of_own_view: CftKeysOfOwnView under Some(partitions()), by ["exactly_once"];
    #[ignore = "slow"]
    forward_unkeyed: CftForwardUnkeyed under Some(partitions()),
        by ["exactly_once", "truthful_answers"];
    session_unchecked: CftSessionUnchecked under Some(partitions()), by ["session_order"];
    committed_at_once: CftCommittedAtOnce under None, by ["status"];
    #[ignore = "slow"]
    rollback_keeps_state: CftRollbackKeepsState under Some(partitions()),
        by ["truthful_answers", "prefix_reads", "configurations"];
    recovers_too_little: CftRecoversTooLittle under None,
        by ["no_acknowledged_loss", "recovery", "no_panic"];
    raft_vote_unwritten: RaftVoteUnwritten under None, by ["durable_before_said"];
    raft_view_unwritten: RaftViewUnwritten under None, by ["durable_before_said"];
    raft_ack_unwritten: RaftAckUnwritten under None, by ["durable_before_said", "no_panic"];
    raft_end_unwritten: RaftEndUnwritten under None, by ["durable_before_said"];
    raft_keeps_unsigned: RaftKeepsUnsigned under Some(partitions()),
        by ["monotonic_log", "election_safety", "log_matching", "no_panic"];
    raft_no_signature_gate: RaftNoSignatureGate under None, by ["signature_gate", "no_panic"];
}
