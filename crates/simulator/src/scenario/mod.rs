//! Scenarios of signed Raft: scripts that drive a small group step by step and assert its state.
//! The language is that of CCF's `raft_scenarios`.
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
//!
//! # Files
//! There is one command on a line. Its fields are separated by commas, and spaces in them count. `#`
//! begins a comment, and a line that begins with `====` ends the file. Names of nodes have 1 to 32
//! bytes, and nodes are ordered by name. A heartbeat is due after 10 ms, an election after 100 ms.
//! Entries are durable at once, signatures are appended by command only, and all timers run from the
//! start.
//!
//! These properties must hold after every command:
//!
//! * What a node has committed is on a quorum of each of its committed active configurations.
//! * Commit indices are 0 or at signatures, and never go back.
//! * Committed logs are prefixes of one another. Logs that have an entry of the same view at the same
//!   place are equal up to there.
//! * The views of a log never decrease. A view has one leader, and a node one vote in it.
//!
//! `loop_until_sync` runs at the end of every file.
//!
//! # Commands
//! `T` is the view of a leader, which must exist. `latest` means the leader of the highest view;
//! without one the command does nothing.
//!
//! | command | what it does |
//! |---|---|
//! | `pre_vote_enabled,true` or `false` | for nodes that are created later; true at first |
//! | `start_node,N` | the first node: leads view 2 and appends the configuration of itself |
//! | `trust_node,T,N`, `trust_nodes,T,N,...` | creates nodes, links them with all, and appends the configuration of *all* nodes, retired ones included |
//! | `swap_node,T,OUT,IN`, `swap_nodes,T,in,...,out,...` | the same without the nodes after `out`, which must include those that left earlier |
//! | `cleanup_nodes,T,N,...` | appends the statement that these nodes' retirement is committed |
//! | `replicate,T,data`, `emit_signature,T` | appends an entry |
//! | `nominate_successor,N` | if N leads, it asks its successor to run for election |
//! | `connect,a,b`, `reconnect,a,b`, `disconnect,a,b` | the link between two nodes |
//! | `disconnect_node,N`, `reconnect_node,N` | all links of a node |
//! | `periodic_one,N,ms`, `periodic_all,ms` | time passes |
//! | `dispatch_one,N` | delivers all messages of a node, in order |
//! | `dispatch_all_once` | delivers the messages that each node has now |
//! | `dispatch_all` | the same up to five times |
//! | `dispatch_single,a,b` | the first message from a to b |
//! | `drop_pending,N`, `drop_pending_to,a,b` | loses messages |
//! | `shuffle_one,N`, `shuffle_all` | reorders messages, by the seed |
//! | `state_one,N`, `state_all`, `summarise_log,N`, `summarise_logs_all`, `summarise_messages,a,b` | prints |
//! | `assert_detail,N,key,value`, `assert_!detail,N,key,value` | `leadership_state`, `membership_state`, `retirement_phase`, `current_view`, `ticking` |
//! | `assert_commit_idx,N,i`, `assert_last_txid,N,v.s` | commit index, last entry |
//! | `assert_config,N,i,members`, `assert_absent_config,N,i` | the active configuration that began at i |
//! | `assert_state_sync`, `assert_commit_safety,N` | all nodes have the same state; the first property above holds |
//! | `loop_until_sync` | the latest leader signs, all active nodes are linked, and within 20 rounds they have one state |
//! | `assert_loop_sync,ms,N,...` | the same for some nodes, without signing or linking |
//!
//! A message over a missing link is lost when it is delivered. The entries of a message are read from
//! the sender's log at that moment. If the log has become shorter than the message, the message is
//! lost.
//!
//! # The dump
//! `{"nodes": {NAME: {view, last_idx, commit_idx, leadership_state, membership_state, retirement_phase, configs, log}}}`.
//! `leadership_state` and `retirement_phase` may be null. `configs` are the active ones,
//! `{idx, nodes}`. An entry of `log` is `{view, kind, data}`; `data` is the text of `raw`, null for
//! `signature`, and the names in ascending order for `config` and `retired`.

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
