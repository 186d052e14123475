//! Scenarios of signed Raft: scripts that drive a small group step by step and assert its state.
//! `docs/develop/raft-scenarios.md` describes the language.
//!
//! | module | what it holds |
//! |---|---|
//! | [`parse`] | the language: a line is a [`parse::Command`] |
//! | [`group`] | nodes, their logs and outboxes, the links between them |
//! | [`runner`] | executes the commands |
//! | [`check`] | safety checks after every command |
//! | [`invariants`] | further checks that only the tests run |
//! | [`dump`] | the state at the end, as JSON |
//! | [`random`] | scenarios drawn from a seed |

pub mod check;
pub mod dump;
pub mod group;
pub mod invariants;
pub mod parse;
pub mod random;
pub mod runner;

use self::group::Group;
use self::parse::Command;
use self::runner::Runner;

/// The leader's heartbeat interval in a scenario, in milliseconds.
pub const MESSAGE_TIMEOUT_MS: u64 = 10;

/// Election timeout of a scenario, in milliseconds.
pub const ELECTION_TIMEOUT_MS: u64 = 100;

/// How to run a scenario.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Options {
    /// 0: no jitter. Otherwise election timers get a random head start of up to half the election
    /// timeout. Also decides how outboxes are shuffled.
    pub seed: u64,
    /// Whether to skip the implicit `loop_until_sync` at the end, so that the state stays as the
    /// last command left it.
    pub open_end: bool,
}

/// The failure of a scenario.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error("{file}:{line}: {command}: {reason}")]
pub struct Failure {
    /// The file.
    pub file: String,
    /// The line, from 1.
    pub line: usize,
    /// The command there.
    pub command: String,
    /// The expected and the actual state.
    pub reason: String,
}

/// The result of a scenario that has passed.
#[derive(Debug)]
pub struct ScenarioResult {
    /// The group at the end.
    pub group: Group,
    /// Number of commands executed.
    pub commands: usize,
    /// What the scenario printed.
    pub printed: Vec<String>,
}

/// Runs the scenario `text`, which is called `file`, in a fresh group.
///
/// # Errors
/// The first command that is wrong, fails, or leaves a property violated.
pub fn run(file: &str, text: &str, options: Options) -> Result<ScenarioResult, Failure> {
    let mut runner = Runner::new(options.seed);
    let mut commands = 0;
    let mut last = 1;
    let failure = |line: usize, command: &str, reason: String| Failure {
        file: file.to_owned(),
        line,
        command: command.to_owned(),
        reason,
    };
    for (line, source) in parse::lines(text) {
        last = line;
        let result = source.parse::<Command>().and_then(|command| runner.execute(&command));
        result.map_err(|reason| failure(line, source, reason))?;
        commands += 1;
    }
    if !options.open_end {
        let closing = runner.execute(&Command::LoopUntilSync);
        closing.map_err(|reason| failure(last, "loop_until_sync (at the end)", reason))?;
    }
    let (group, printed) = runner.finish();
    Ok(ScenarioResult { group, commands, printed })
}

#[cfg(test)]
mod tests;
