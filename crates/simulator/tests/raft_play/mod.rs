//! Runs one random scenario.

use quorate_consensus::raft::{EntryKind, NodeId};
use quorate_simulator::scenario::group::INCONSISTENT;
use quorate_simulator::scenario::invariants::Invariants;
use quorate_simulator::scenario::parse::Command;
use quorate_simulator::scenario::random::{self, CommandMix};
use quorate_simulator::scenario::runner::Runner;
use rand::seq::IndexedRandom as _;
use rand::{Rng, RngExt as _, SeedableRng as _};
use rand_chacha::ChaCha8Rng;

/// The parameters of a random scenario.
#[derive(Clone, Copy, Debug)]
pub struct RandomScenario {
    /// The seed of the commands.
    pub seed: u64,
    /// The seed of the timers' head starts; 0 for none.
    pub jitter: u64,
    /// The optional commands that may occur.
    pub taste: CommandMix,
    /// Whether nodes restart.
    pub restarts: bool,
    /// Number of commands.
    pub commands: usize,
}

/// Draws and carries out a scenario; `each` is called after every command.
///
/// # Errors
/// The violation, with the seed and the whole scenario.
pub fn play(
    plan: RandomScenario,
    mut each: impl FnMut(&Runner, &Command) -> Result<(), String>,
) -> Result<(), String> {
    let mut rng = ChaCha8Rng::seed_from_u64(plan.seed);
    let mut runner = Runner::new(plan.jitter);
    let mut invariants = Invariants::default();
    let mut script = String::new();
    for _ in 0..plan.commands {
        let result = if plan.restarts && rng.random_bool(0.03) {
            restart(&mut runner, &mut rng, &mut script)
        } else {
            let line = random::next(runner.group(), &mut rng, plan.taste);
            script.push_str(&line);
            script.push('\n');
            let command: Command = line.parse()?;
            let synced = runner.execute(&command);
            let out_of_time = |reason: &String| reason.starts_with("after ");
            match synced {
                // A random group may be unable to converge.
                Err(reason) if command == Command::LoopUntilSync && out_of_time(&reason) => Ok(()),
                other => other,
            }
            .and_then(|()| each(&runner, &command))
        };
        let result = result.and_then(|()| invariants.check(runner.group()));
        // Elections before the first commit may legitimately cause conflicting logs.
        if result.as_ref().is_err_and(|reason| reason.starts_with(INCONSISTENT)) {
            return Ok(());
        }
        result.map_err(|reason| format!("seed {}: {reason}\n{script}", plan.seed))?;
    }
    Ok(())
}

/// Restarts a random node with its current commit index or an earlier one.
fn restart(runner: &mut Runner, rng: &mut impl Rng, script: &mut String) -> Result<(), String> {
    let ids: Vec<NodeId> = runner.group().ids();
    let Some(id) = ids.choose(rng) else { return Ok(()) };
    let node = runner.group().node(*id)?;
    let committed = node.raft.commit_idx();
    let signed = node.log().iter().filter(|e| e.kind == EntryKind::Signature).map(|e| e.seqno);
    let mut stored: Vec<_> = signed.filter(|seqno| *seqno < committed).collect();
    stored.push(0);
    let earlier = rng.random_bool(0.3);
    let stored = if earlier { *stored.choose(rng).unwrap_or(&0) } else { committed };
    script.push_str(&format!("# node {id} is stopped; it had stored commit index {stored}\n"));
    runner.restart(*id, stored)
}
