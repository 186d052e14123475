//! A group in memory, for the examples of a rules file.

use quorate_cel::Rule;
use quorate_ledger::chain::map_write::WriteError;
use quorate_ledger::chain::trx::Sender;
use quorate_ledger::encoding::ids::BlockId;
use quorate_ledger::encoding::proto::{MapWrite, MapWriteBatch};
use quorate_ledger::encoding::revision::Revision;
use quorate_ledger::governance::detached::{QUOTAS, Reference};
use quorate_ledger::governance::maps::{GROUP, REVISION, RULES};
use quorate_ledger::governance::{self, Act, Coverage, rule_value};
use quorate_ledger::state::{State, StateView, WriteSet};

use super::{NextBlock, Outcome, Trial, check_guard, execute};
use crate::executor::govern::dry_run;
use crate::executor::values::{self, Asker, Case};

/// What the rules of a group depend on, beside its members.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum GroupKind {
    /// A `poa` or `bft` group.
    Blocks {
        /// Its revision.
        revision: Revision,
        /// Whether it is private.
        private: bool,
        /// Whether only members read and write.
        closed: bool,
    },
    /// A `cft` group with this revision.
    Cft(Revision),
}

impl GroupKind {
    /// A consortium with default settings.
    pub const NEW_CONSORTIUM: Self =
        Self::Blocks { revision: Revision::NEWEST, private: false, closed: true };

    /// Whether the group is private.
    #[must_use]
    pub const fn is_private(self) -> bool {
        matches!(self, Self::Blocks { private: true, .. })
    }

    /// Whether the group has detached values.
    #[must_use]
    pub fn has_detached_values(self) -> bool {
        matches!(self, Self::Blocks { revision, private: false, closed: true } if revision.has_detached_values())
    }
}

/// An act that a group would refuse.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct RefusedAct {
    /// Its index among the acts.
    pub index: usize,
    /// For people.
    pub why: String,
}

/// A group whose maps begin empty. Each write makes a block of its own.
#[derive(Debug)]
pub struct Sandbox {
    kind: GroupKind,
    /// Its values are not sealed. It is never marked as closed, so that a write can be tried for an unnamed sender.
    state: State,
    head: BlockId,
    trial: Trial,
}

impl Sandbox {
    /// A group without rules or quotas, whose system maps have these rows about its members.
    ///
    /// # Errors
    /// If `members` has no room for two more rows.
    pub fn new(kind: GroupKind, mut members: WriteSet) -> Result<Self, WriteError> {
        let (GroupKind::Blocks { revision, .. } | GroupKind::Cft(revision)) = kind;
        members.put(GROUP, REVISION, [revision.0])?;
        if let GroupKind::Blocks { .. } = kind {
            members.put(QUOTAS, [], u64::MAX.to_be_bytes())?;
        }
        let mut state = State::new();
        state.apply(&members);
        Ok(Self { kind, state, head: BlockId(0), trial: Trial::default() })
    }

    /// The kind of the group.
    #[must_use]
    pub const fn kind(&self) -> GroupKind {
        self.kind
    }

    /// The state after the last block.
    #[must_use]
    pub const fn state(&self) -> &State {
        &self.state
    }

    /// The id of the last block.
    #[must_use]
    pub const fn head(&self) -> BlockId {
        self.head
    }

    /// See [`Trial::parsing_units`].
    #[must_use]
    pub fn parsing_units(&self) -> u64 {
        self.trial.parsing_units()
    }

    /// Carries out acts on rules, lists of writers and indexes, as an approved proposal does.
    ///
    /// # Errors
    /// The first act that the executor refuses. Then nothing has changed.
    pub fn enact<'a>(&mut self, acts: impl IntoIterator<Item = &'a Act>) -> Result<(), RefusedAct> {
        let mut state = StateView::new(&self.state);
        for (index, act) in acts.into_iter().enumerate() {
            dry_run::enact(&mut state, self.kind.is_private(), act)
                .map_err(|why| RefusedAct { index, why })?;
        }
        let writes = state.into_writes();
        self.state.apply(&writes);
        Ok(())
    }

    /// Copies a rule that a group already stores. A group keeps the rules of earlier revisions, even those that
    /// [`Self::enact`] would refuse as new ones.
    ///
    /// # Errors
    /// If no revision of this release accepts the rule.
    pub fn store_rule(&mut self, keys: &Coverage, expression: &str) -> Result<(), String> {
        Rule::parse(expression)
            .map_err(|error| format!("the rule for {keys} has an error: {error}"))?;
        let mut writes = WriteSet::new();
        writes.put(RULES, keys.row(), rule_value(expression)).map_err(|error| error.to_string())?;
        self.state.apply(&writes);
        Ok(())
    }

    /// Checks what a node checks before it proposes an act.
    ///
    /// # Errors
    /// Why this kind of group has no use for the act.
    pub fn admit(&self, act: &Act) -> Result<(), String> {
        match (act, self.kind) {
            (Act::Rule { coverage, expression: Some(expression) }, kind) => {
                check_guard(coverage, expression, kind.has_detached_values())
            }
            (Act::Rule { .. }, _) | (_, GroupKind::Blocks { .. }) => Ok(()),
            (Act::Item(_), GroupKind::Cft(_)) => {
                Err("a cft group has no lists of writers: use a rule that checks `sender`".into())
            }
            (_, GroupKind::Cft(_)) => {
                Err("a cft group has no indexes: `--where` scans its maps without one".into())
            }
        }
    }

    /// Checks that one proposal can hold these acts, which [`Self::enact`] has accepted.
    ///
    /// # Errors
    /// The limit that they exceed.
    pub fn check_proposal(&self, acts: Vec<Act>) -> Result<(), String> {
        dry_run::check_size(&self.state, acts)
    }

    /// Stores a value without asking lists or rules. A reference counts as a detached value of the firm that it names.
    ///
    /// # Errors
    /// If the write exceeds a limit of the state.
    pub fn store(&mut self, map: &str, key: &[u8], value: &[u8]) -> Result<(), WriteError> {
        let block = self.next_block(0);
        let mut state = StateView::new(&self.state);
        if let Some(reference) = Reference::decode(value)
            && let Some(writer) = governance::member_by_name(&self.state, &reference.writer)
        {
            let fresh = Reference { after: self.head.0, until: i64::MAX, ..reference };
            let write = MapWrite {
                map: map.to_owned(),
                key: key.to_vec(),
                value: fresh.encode().into_bytes(),
                ..MapWrite::default()
            };
            let batch = MapWriteBatch { entries: vec![write] };
            execute(&mut state, &self.state, block, None, &Sender::Key(writer.key), &batch)?;
        }
        state.put(map, key, value)?;
        let writes = state.into_writes();
        self.commit(&writes);
        Ok(())
    }

    /// Tries a trx, and keeps its writes if the group accepts it. In a group with blocks, any sender but an
    /// [`Asker::Signer`] has no name and is on no list of writers.
    pub fn write(&mut self, sender: Asker<'_>, time_ns: i64, batch: &MapWriteBatch) -> Outcome {
        let outcome = self.try_write(sender, time_ns, batch);
        if let Ok(writes) = &outcome.verdict {
            self.commit(writes);
        }
        outcome
    }

    fn try_write(&self, sender: Asker<'_>, time_ns: i64, batch: &MapWriteBatch) -> Outcome {
        let state = &StateView::new(&self.state);
        match self.kind {
            GroupKind::Cft(revision) => {
                let edition = values::cft_edition_of(revision);
                let case = Case { edition, state, private: false, time_ns, sender };
                self.trial.in_cft_group(&case, batch)
            }
            GroupKind::Blocks { .. } => {
                let unnamed = Sender::Address(String::new());
                let signer = if let Asker::Signer(signer) = sender { signer } else { &unnamed };
                self.trial.in_block(state, self.next_block(time_ns), signer, batch)
            }
        }
    }

    fn next_block(&self, time_ns: i64) -> NextBlock {
        NextBlock {
            id: self.head.next(),
            time_ns,
            private: self.kind.is_private(),
            has_detached_values: self.kind.has_detached_values(),
        }
    }

    fn commit(&mut self, writes: &WriteSet) {
        self.state.apply(writes);
        self.head = self.head.next();
    }
}
