//! The [`Machine`] of `poa` and `bft` groups.

mod recording;

use std::convert::Infallible;
use std::fmt::Display;

use quorate_consensus::core::{Core, Env, Journal, Record, Recovered, Step, Time};
use quorate_consensus::evidence::Evidence;
use quorate_consensus::footprint::Footprint;
use quorate_crypto::keygen::KeyGeneration;
use quorate_ledger::stored;

use crate::api::{CommandError, GroupConfig, GroupStatus, Input, Notice, Output};
use crate::driver::{Driver, TurnOutput};
use crate::incident::journal::Reads;
use crate::machine::Machine;
use crate::query::BlockLedger;
use crate::replica::{Assumed, OpenError, Replica};

/// The driver of a `poa` or `bft` group.
pub type BlockDriver<C, J> = Driver<Blocks<C>, J>;

/// A replica, and how much of it is durable.
pub struct Blocks<C: Core> {
    pub(crate) replica: Replica<C>,
    /// The group's status after the last durable turn.
    pub(crate) durable: GroupStatus,
    /// The records of dropped trxs with lower numbers are durable.
    durable_drops: u64,
    /// The disk's error, while the state in memory differs from the durable one.
    unstored: Option<String>,
}

impl<C: Core> Blocks<C> {
    pub(crate) fn new(replica: Replica<C>) -> Self {
        let durable = replica.status();
        Self { replica, durable, durable_drops: 0, unstored: None }
    }
}

/// Whether all blocks among the records have only posts.
fn has_posts_only(records: &[Record]) -> bool {
    records.iter().all(|record| match record {
        Record::Block { bytes, trx_ids, .. } => {
            stored::posts(bytes).is_ok_and(|posts| posts.len() == trx_ids.len())
        }
        _ => true,
    })
}

impl<C: Core, J: Journal<Error: Display>> Machine<J> for Blocks<C> {
    type Inputs<'a> = Vec<Input<C::Message>>;
    type Output = Output;
    type Ledger<'a>
        = BlockLedger<'a, C, J>
    where
        Self: 'a,
        J: 'a;

    fn turn(
        &mut self,
        env: &mut Env,
        journal: &J,
        inputs: Self::Inputs<'_>,
    ) -> Step<Infallible, Output> {
        self.replica.turn(env, &Reads(journal), inputs)
    }

    fn stored(&mut self, evidence: Vec<Evidence>) -> Vec<Output> {
        self.durable = self.replica.status();
        self.durable_drops = self.replica.pool.dropped().next_number();
        self.unstored = None;
        evidence.into_iter().map(|fault| Output::Notice(Notice::Evidence(fault))).collect()
    }

    fn stalled(&mut self, records: &[Record], reason: &str) {
        // Posts change no state, so callers can go on reading it.
        let differs = self.replica.status().head != self.durable.head && !has_posts_only(records);
        self.unstored = differs.then(|| reason.to_owned());
    }

    /// Only commands get an answer. Peers send their packets again.
    fn refuse(inputs: Self::Inputs<'_>, reason: &str) -> Vec<Output> {
        let refusal = |input| match input {
            Input::Command(ticket, _) => {
                Some(Output::Reply(ticket, Err(CommandError::Stalled(reason.to_owned()))))
            }
            _ => None,
        };
        inputs.into_iter().filter_map(refusal).collect()
    }

    fn ledger<'a>(&'a self, journal: &'a J) -> BlockLedger<'a, C, J> {
        let (drops, unstored) = (self.durable_drops, self.unstored.as_deref());
        BlockLedger { replica: &self.replica, journal, status: &self.durable, drops, unstored }
    }

    fn wake(&self) -> Option<Time> {
        self.replica.wake()
    }

    fn footprint(&self, into: &mut Footprint) {
        self.replica.footprint(into);
    }
}

impl<C: Core, J: Journal<Error: Display>> BlockDriver<C, J> {
    /// Opens a group from what its journal recovered, and takes the first turn.
    ///
    /// # Errors
    /// [`OpenError`] if what was recovered is not a ledger of this group.
    pub fn open(
        env: &mut Env,
        config: GroupConfig,
        recovered: Recovered,
        journal: J,
    ) -> Result<(Self, TurnOutput), OpenError> {
        Self::begin(env, config, recovered, journal, None)
    }

    /// Opens a group in a view that no committee has decided. Only predictions use this; see [`Assumed`].
    ///
    /// # Errors
    /// As [`Self::open`].
    pub fn open_in(
        env: &mut Env,
        config: GroupConfig,
        recovered: Recovered,
        journal: J,
        assumed: Assumed<<C::Generation as KeyGeneration>::Keys>,
    ) -> Result<(Self, TurnOutput), OpenError> {
        Self::begin(env, config, recovered, journal, Some(assumed))
    }

    fn begin(
        env: &mut Env,
        config: GroupConfig,
        recovered: Recovered,
        journal: J,
        assumed: Option<Assumed<<C::Generation as KeyGeneration>::Keys>>,
    ) -> Result<(Self, TurnOutput), OpenError> {
        let (replica, step) = Replica::open(env, config, recovered, &Reads(&journal), assumed)?;
        let mut driver = Self::new(Blocks::new(replica), journal);
        let turn = driver.finish(env, step);
        Ok((driver, turn))
    }

    /// The group's status on this node, as far as it is durable.
    #[must_use]
    pub fn status(&self) -> GroupStatus {
        self.machine.durable.clone()
    }

    /// The replica, which may be ahead of the disk.
    #[must_use]
    pub const fn replica(&self) -> &Replica<C> {
        &self.machine.replica
    }
}
