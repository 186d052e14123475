//! The loop that node and simulator share: step, persist, release.
//!
//! The driver releases nothing of a step before its records are durable. If the journal cannot
//! write them (a full disk), the driver keeps the step and is *stalled*. It then refuses commands
//! with the reason, drops packets, because their senders send them again, and tries to write every
//! [`STALL_RETRY_MS`]. When a write succeeds, the driver releases the kept step and continues.

use std::convert::Infallible;
use std::fmt::Display;

use quorate_consensus::core::{Core, Env, Journal, Record, Recovered, Released, Step, Time};
use quorate_consensus::footprint::Footprint;
use quorate_consensus::trace::Trace;
use quorate_crypto::keygen::KeyGeneration;
use quorate_ledger::stored;

use crate::api::{CommandError, GroupConfig, GroupStatus, Input, Notice, Output};
use crate::limits::STALL_RETRY_MS;
use crate::query::BlockLedger;
use crate::replica::{Assumed, OpenError, Replica};

/// The result of one turn.
#[derive(Debug, Default)]
pub struct Turn {
    /// What the caller has to dispatch, in this order. The records that these outputs depend on are
    /// durable.
    pub outputs: Vec<Output>,
    /// The latest time for the next turn (with [`Input::Wake`]). Replaces the time of earlier
    /// turns.
    pub wake: Option<Time>,
    /// If the driver is stalled: why nothing can be made durable now.
    pub stalled: Option<String>,
    /// Trace of the turn, for people to read.
    pub trace: Vec<Trace>,
}

/// Counters since the driver was opened.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Stats {
    /// Turns taken.
    pub turns: u64,
    /// Inputs processed.
    pub inputs: u64,
    /// Turns that wrote to the disk.
    pub writes: u64,
    /// Records written.
    pub records: u64,
    /// Attempts to write that failed.
    pub failures: u64,
    /// Inputs dropped or refused while stalled.
    pub refused: u64,
}

struct Kept {
    step: Step<Infallible, Output>,
    reason: String,
    retry_at: Time,
    /// Whether the blocks in the step have only posts, which change no state.
    posts_only: bool,
}

/// Whether all blocks that a step records have only posts.
fn has_posts_only(step: &Step<Infallible, Output>) -> bool {
    step.records().iter().all(|record| match record {
        Record::Block { bytes, trx_ids, .. } => {
            stored::posts(bytes).is_ok_and(|posts| posts.len() == trx_ids.len())
        }
        _ => true,
    })
}

/// A replica and its journal.
pub struct Driver<C: Core, J: Journal> {
    replica: Replica<C>,
    journal: J,
    kept: Option<Kept>,
    /// The group's status after the last durable turn.
    durable: GroupStatus,
    /// The records of dropped trxs with lower numbers are durable.
    durable_drops: u64,
    stats: Stats,
}

impl<C: Core, J: Journal> Driver<C, J>
where
    J::Error: Display,
{
    /// Opens a group from what its journal recovered, and takes the first turn.
    ///
    /// # Errors
    /// [`OpenError`] if what was recovered is not a ledger of this group.
    pub fn open(
        env: &mut Env,
        config: GroupConfig,
        recovered: Recovered,
        journal: J,
    ) -> Result<(Self, Turn), OpenError> {
        Self::begin(env, config, recovered, journal, None)
    }

    /// Opens a group in a view that nobody has decided. Only predictions use this; see [`Assumed`].
    ///
    /// # Errors
    /// As [`Driver::open`].
    pub fn open_in(
        env: &mut Env,
        config: GroupConfig,
        recovered: Recovered,
        journal: J,
        assumed: Assumed<<C::Generation as KeyGeneration>::Keys>,
    ) -> Result<(Self, Turn), OpenError> {
        Self::begin(env, config, recovered, journal, Some(assumed))
    }

    fn begin(
        env: &mut Env,
        config: GroupConfig,
        recovered: Recovered,
        journal: J,
        assumed: Option<Assumed<<C::Generation as KeyGeneration>::Keys>>,
    ) -> Result<(Self, Turn), OpenError> {
        let (replica, step) = Replica::open(env, config, recovered, &journal, assumed)?;
        let durable = replica.status();
        let mut driver = Self {
            replica,
            journal,
            kept: None,
            durable,
            durable_drops: 0,
            stats: Stats::default(),
        };
        let turn = driver.finish(env, step);
        Ok((driver, turn))
    }

    /// Takes all inputs as one turn: merges their steps, writes once, then releases everything.
    pub fn turn(&mut self, env: &mut Env, inputs: Vec<Input<C::Message>>) -> Turn {
        self.stats.turns += 1;
        let mut before = Turn::default();
        if let Some(kept) = self.kept.take() {
            if env.now < kept.retry_at {
                self.kept = Some(kept);
                return self.refuse(inputs);
            }
            before = self.finish(env, kept.step);
            if before.stalled.is_some() {
                return self.refuse(inputs);
            }
        }
        if let Err(error) = self.journal.settle() {
            tracing::debug!(%error, "a snapshot cannot be noted yet");
        }
        self.stats.inputs += inputs.len() as u64;
        let step = self.replica.turn(env, &self.journal, inputs);
        let turn = self.finish(env, step);
        before.outputs.extend(turn.outputs);
        before.trace.extend(turn.trace);
        Turn { outputs: before.outputs, trace: before.trace, ..turn }
    }

    /// What callers can read.
    #[must_use]
    pub fn ledger(&self) -> BlockLedger<'_, C, J> {
        let changed =
            |kept: &&Kept| !kept.posts_only && self.durable.head != self.replica.status().head;
        BlockLedger {
            replica: &self.replica,
            journal: &self.journal,
            status: &self.durable,
            drops: self.durable_drops,
            unstored: self.kept.as_ref().filter(changed).map(|kept| kept.reason.as_str()),
        }
    }

    /// The group's status on this node, as far as it is durable.
    #[must_use]
    pub fn status(&self) -> GroupStatus {
        if self.kept.is_some() { self.durable.clone() } else { self.replica.status() }
    }

    /// Counters.
    #[must_use]
    pub const fn stats(&self) -> Stats {
        self.stats
    }

    /// Reports how full the buffers are, each against its limit. Cheap enough for every turn.
    pub fn footprint(&self, into: &mut Footprint) {
        self.replica.footprint(into);
    }

    /// The replica, for tests and the simulator's checks.
    #[must_use]
    pub const fn replica(&self) -> &Replica<C> {
        &self.replica
    }

    /// The journal, for metrics and the simulator's checks.
    #[must_use]
    pub const fn journal(&self) -> &J {
        &self.journal
    }

    /// Closes the group and returns the journal.
    #[must_use]
    pub fn into_journal(self) -> J {
        self.journal
    }

    fn finish(&mut self, env: &Env, step: Step<Infallible, Output>) -> Turn {
        let records = step.records().len() as u64;
        match self.journal.persist(step) {
            Ok(released) => {
                self.stats.writes += u64::from(records > 0);
                self.stats.records += records;
                self.durable = self.replica.status();
                self.durable_drops = self.replica.pool.dropped().next_number();
                self.release(released)
            }
            Err((error, step)) => {
                self.stats.failures += 1;
                let reason = error.to_string();
                let retry_at = env.now.after(STALL_RETRY_MS);
                let posts_only = has_posts_only(&step);
                self.kept = Some(Kept { step, reason: reason.clone(), retry_at, posts_only });
                Turn { wake: Some(retry_at), stalled: Some(reason), ..Turn::default() }
            }
        }
    }

    fn release(&self, mut released: Released<Infallible, Output>) -> Turn {
        let evidence = std::mem::take(&mut released.evidence);
        let trace = std::mem::take(&mut released.trace);
        let (_, mut outputs, _) = released.into_parts();
        outputs.extend(evidence.into_iter().map(|e| Output::Notice(Notice::Evidence(e))));
        Turn { outputs, wake: self.replica.wake(), stalled: None, trace }
    }

    /// Refuses commands and drops all other inputs, because the driver is stalled.
    fn refuse(&mut self, inputs: Vec<Input<C::Message>>) -> Turn {
        let kept = self.kept.as_ref().expect("only a stalled driver refuses");
        let (reason, wake) = (kept.reason.clone(), kept.retry_at);
        self.stats.refused += inputs.len() as u64;
        let outputs = inputs
            .into_iter()
            .filter_map(|input| match input {
                Input::Command(ticket, _) => {
                    Some(Output::Reply(ticket, Err(CommandError::Stalled(reason.clone()))))
                }
                _ => None,
            })
            .collect();
        Turn { outputs, wake: Some(wake), stalled: Some(reason), trace: Vec::new() }
    }
}

#[cfg(test)]
mod tests;
