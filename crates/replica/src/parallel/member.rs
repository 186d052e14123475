//! One member of a parallel chain.

mod ledger;
mod recording;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::fmt::{self, Display};
use std::sync::Arc;

use quorate_consensus::core::{Env, Journal, Record, Recovered, Step, Time, Topic};
use quorate_consensus::evidence::Evidence;
use quorate_consensus::footprint::Footprint;
use quorate_consensus::image::Image;
use quorate_crypto::hash::Digest;
use quorate_crypto::member::MemberPublicKey;
use quorate_ledger::encoding::codec::Canonical as _;
use quorate_ledger::encoding::ids::BlockId;
use quorate_ledger::mutants::{Mutant, mutated};
use quorate_ledger::parallel::derive::{Draft, Rules, Tip};
use quorate_ledger::parallel::{Outcome, Point, agreement};
use quorate_ledger::state::file::StateFiles;
use quorate_ledger::state::write_log::BlockWrites;

pub use self::ledger::{ChainLedger, Located};
use super::block::{Block, root, undoes};
use super::chain::Chain;
use super::commits::{CommitQueue, Settings};
use super::failed::FailedTrxs;
use crate::backlog::{Backlog, period};
use crate::driver::Driver;
use crate::executor::parallel::Commits;
use crate::incident::journal::Reads;
use crate::limits::SNAPSHOT_BACKLOG;
use crate::machine::Machine;
use crate::main_group::{MainGroup, MainHeights};

/// The member stores a snapshot of a small state after at most so many settled blocks, so that a restart need
/// not execute them again.
const SNAPSHOT_BLOCKS: u64 = 1_000;
/// How many recomputed write sets share one sync of the disk. They wait in memory until then.
const REFILL_BLOCKS: usize = 64;

/// What is needed to open a member.
#[derive(Clone, Debug, Image)]
pub struct Config {
    /// The rules by which the chain is derived from the main group.
    pub rules: Rules,
    /// The main block that founded the chain.
    pub start: u64,
    /// This node's key in the main group. `None` while it is locked.
    pub key: Option<MemberPublicKey>,
    /// When and how much the member commits.
    pub settings: Settings,
}

/// What the caller has to do.
#[derive(Clone, PartialEq, Debug)]
pub enum Output {
    /// Let the main group order a COMMIT with these outcomes.
    Commit(Vec<Outcome>),
}

/// What a member is doing, or what keeps it from committing.
#[derive(Clone, PartialEq, Eq, Debug, Image)]
pub enum Reason {
    /// Everything is final.
    UpToDate,
    /// A commit is in progress, or the next one is due soon.
    Committing,
    /// The member reads main blocks that it has missed. It commits nothing before it has them all.
    CatchingUp,
    /// The main group cannot be asked. The member tries again every second.
    LinkDown(String),
    /// The main group refuses the commits, for this reason.
    Refused(String),
    /// The key that signs commits is locked.
    KeyLocked,
    /// This node's key is not a member of the chain, so the node follows the chain and commits
    /// nothing.
    NoMember,
    /// The main group has no chain with this title.
    NotFounded,
    /// The members have never agreed, so the chain has stopped at this height.
    NeverAgreed(u64),
    /// More than two thirds of the members agree on this height, and this node has another result.
    Differs(u64),
    /// More members have to commit the same outcome for this height.
    NoAgreement {
        /// The height.
        height: u64,
        /// Members that have committed something for it.
        said: usize,
        /// Members of the chain.
        members: usize,
    },
    /// For this height the node now has another result than the one that it has committed before,
    /// so it does not commit it.
    Contradiction(u64),
    /// The main group's ledger is not the one from which the chain was derived.
    MainReplaced,
    /// The member cannot write to its disk, or read a block from it.
    DiskFails(String),
}

impl Reason {
    /// Its name in the API.
    #[must_use]
    pub const fn name(&self) -> &'static str {
        match self {
            Self::UpToDate => "up_to_date",
            Self::Committing => "committing",
            Self::CatchingUp => "catching_up",
            Self::LinkDown(_) => "link_down",
            Self::Refused(_) => "refused",
            Self::KeyLocked => "key_locked",
            Self::NoMember => "no_member",
            Self::NotFounded => "not_founded",
            Self::NeverAgreed(_) => "never_agreed",
            Self::Differs(_) => "differs",
            Self::NoAgreement { .. } => "no_agreement",
            Self::Contradiction(_) => "contradiction",
            Self::MainReplaced => "main_replaced",
            Self::DiskFails(_) => "disk_fails",
        }
    }

    /// Whether somebody has to act.
    #[must_use]
    pub const fn is_trouble(&self) -> bool {
        !matches!(
            self,
            Self::UpToDate
                | Self::Committing
                | Self::CatchingUp
                | Self::NoMember
                | Self::NoAgreement { .. }
        )
    }
}

/// Describes the situation, and what to do about it.
impl fmt::Display for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::UpToDate => f.write_str("all blocks are final"),
            Self::Committing => f.write_str("this node is committing its results"),
            Self::CatchingUp => {
                f.write_str("this node is reading main group blocks that it missed")
            }
            Self::LinkDown(why) => {
                write!(f, "the main group does not answer: {why}; this node will retry")
            }
            Self::Refused(why) => write!(
                f,
                "the main group refuses the results of this node: {why}; the node resumes automatically once you \
                 fix the cause"
            ),
            Self::KeyLocked => f.write_str("the key that signs commits is locked: unlock it"),
            Self::NoMember => f.write_str("this node follows the chain but is not a member of it"),
            Self::NotFounded => f.write_str("the main group has no parallel chain of this name"),
            Self::NeverAgreed(height) => write!(
                f,
                "the members have never agreed on a result, so the chain stopped at height {height}; check the list \
                 of members, and the result that each has committed for height 1"
            ),
            Self::Differs(height) => write!(
                f,
                "the members agree on height {height}, but this node computed a different result: its data \
                 or its binary differs from theirs; repair the fault, then run `quorate para recommit`"
            ),
            Self::NoAgreement { height, said, members } => write!(
                f,
                "height {height} waits for members: {said} of {members} have committed a result, and more than two \
                 thirds must agree"
            ),
            Self::Contradiction(height) => write!(
                f,
                "this node previously committed a different result for height {height}, and refuses to commit a \
                 conflicting one"
            ),
            Self::MainReplaced => f.write_str(
                "the main group has a different ledger than the one this chain was derived from: remove the chain's \
                 directory on this node and follow it again",
            ),
            Self::DiskFails(why) => write!(f, "the chain's data cannot be read or written: {why}"),
        }
    }
}

/// The status of a member.
#[derive(Clone, PartialEq, Eq, Debug, Image)]
pub struct Status {
    /// The last block of the chain on this node.
    pub produced: u64,
    /// The last height in the commit in progress, or in the last one.
    pub sent: u64,
    /// All heights up to this one are committed by this member, or final.
    pub committed: u64,
    /// The last final height. `None` while there is none.
    pub settled: Option<u64>,
    /// The last main block that this member has read.
    pub main: u64,
    /// The main group's last block.
    pub main_last: u64,
    /// What the member is doing, or what keeps it from committing.
    pub reason: Reason,
}

/// Why a member cannot be opened.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum OpenError {
    /// The journal cannot be read.
    #[error("{0}")]
    Journal(String),
    /// The recovered data are not a ledger of this chain.
    #[error("the ledger of the parallel chain is damaged: {0}")]
    Damaged(String),
}

/// The driver of a parallel chain.
pub type ChainDriver<J> = Driver<Member, J>;

/// A member of a parallel chain.
#[derive(Image)]
pub struct Member {
    config: Config,
    chain: Option<Chain>,
    /// They take the state when it outgrows its memory.
    #[unsaved]
    files: Option<Arc<dyn StateFiles>>,
    queue: CommitQueue,
    /// When the next turn is due.
    wake: Time,
    /// Whether the disk refuses the last turn.
    stalled: bool,
    /// The settled blocks of that turn, which callers cannot read from the journal.
    #[unsaved]
    unstored: Vec<Block>,
    /// The last height in the journal.
    stored: u64,
    /// The settled blocks since the last snapshot.
    backlog: Backlog,
    /// The outcomes that this member has committed: for each main block, the hash of the chain's
    /// block.
    promised: BTreeMap<Point, Digest>,
    failed: FailedTrxs,
    /// What the last answer of the main group means, apart from commits that are due.
    known: Reason,
    status: Status,
}

/// Key of the note with the outcome that this member has committed for a main block.
fn note_key(main: Point) -> Vec<u8> {
    [&main.block.to_be_bytes()[..], &main.hash.0].concat()
}

fn writes_record(block: &Block, writes: &BlockWrites) -> Record {
    Record::Writes { id: BlockId(block.height), bytes: writes.to_record(|| block.sent_values()) }
}

fn read_note((topic, key, bytes): &(Topic, Vec<u8>, Arc<[u8]>)) -> Option<(Point, Digest)> {
    let (block, hash) = key.split_first_chunk::<8>()?;
    let point = Point { block: u64::from_be_bytes(*block), hash: Digest::from_slice(hash)? };
    (*topic == Topic::Vote).then_some((point, Digest::from_slice(bytes)?))
}

fn stored_block(journal: &impl Journal<Error: Display>, height: u64) -> Result<Block, OpenError> {
    let bytes = journal.block(BlockId(height));
    let bytes = bytes.map_err(|error| OpenError::Journal(error.to_string()))?;
    let bytes = bytes.ok_or_else(|| OpenError::Damaged(format!("block {height} is missing")))?;
    Block::from_bytes(&bytes)
        .map_err(|error| OpenError::Damaged(format!("block {height}: {error}")))
}

impl<J: Journal<Error: Display>> ChainDriver<J> {
    /// Opens a member from what its journal has recovered.
    pub fn open(
        now: Time,
        config: Config,
        recovered: Recovered,
        mut journal: J,
    ) -> Result<Self, OpenError> {
        let stored = recovered.last_block.0;
        let reason = Reason::CatchingUp;
        let (main, main_last) = (config.start, config.start);
        let status = Status {
            produced: stored,
            sent: 0,
            committed: 0,
            settled: None,
            main,
            main_last,
            reason,
        };
        let queue = CommitQueue::new(config.settings, now);
        let promised = recovered.notes.iter().filter_map(read_note).collect();
        let failed = FailedTrxs::recover(&recovered.notes);
        let (chain, wake, stalled, known) = (None, now, false, Reason::CatchingUp);
        let (unstored, backlog) = (Vec::new(), Backlog::default());
        let mut member = Member {
            config,
            chain,
            files: recovered.files.clone(),
            queue,
            wake,
            stalled,
            unstored,
            stored,
            backlog,
            promised,
            failed,
            known,
            status,
        };
        if stored > 0 {
            member.chain = Some(member.replay(&mut journal, recovered)?);
        }
        Ok(Self::new(member, journal))
    }

    /// Commits the state, so that the next start need not execute its last blocks again. No turn may follow.
    pub fn stop(&mut self) {
        if !self.is_stalled()
            && let Some(chain) = &mut self.machine.chain
        {
            chain.stop(&self.machine.backlog.to_note());
        }
    }

    /// The member's status.
    #[must_use]
    pub const fn status(&self) -> &Status {
        &self.machine.status
    }
}

impl<J: Journal<Error: Display>> Machine<J> for Member {
    /// A member receives no messages. It reads its main group.
    type Inputs<'a> = &'a Main<'a>;
    type Output = Output;
    type Ledger<'a>
        = ChainLedger<'a, J>
    where
        J: 'a;

    /// Reads new blocks of the main group, executes them, and returns what is to be committed.
    fn turn(
        &mut self,
        env: &mut Env,
        journal: &J,
        main: Self::Inputs<'_>,
    ) -> Step<Infallible, Output> {
        if let Some(chain) = &mut self.chain {
            chain.keep_state(&self.backlog.to_note());
        }
        let (now, mut step, before) = (env.now, Step::new(), self.status.main);
        match self.advance(&Reads(journal), now, main, &mut step) {
            // The member will try the failed commit again. Until then the status shows the
            // cause, which tells more than [`Reason::Committing`].
            Ok(Reason::Committing)
                if matches!(self.status.reason, Reason::Refused(_) | Reason::DiskFails(_))
                    && self.queue.under_way.is_none() => {}
            Ok(reason) => self.status.reason = reason,
            Err(why) => self.status.reason = Reason::LinkDown(why),
        }
        self.wake = match self.status.reason {
            Reason::LinkDown(_) => {
                self.queue.wake(now).max(now.after(self.config.settings.retry_ms))
            }
            // If this turn has read nothing, the main group itself lacks the next blocks.
            Reason::CatchingUp if self.status.main != before => now,
            _ => self.queue.wake(now),
        };
        step
    }

    fn stored(&mut self, _: Vec<Evidence>) -> Vec<Output> {
        self.stalled = false;
        self.unstored.clear();
        Vec::new()
    }

    fn stalled(&mut self, records: &[Record], _: &[Output], reason: &str) {
        if !std::mem::replace(&mut self.stalled, true) {
            let blocks = records.iter().filter_map(|record| match record {
                Record::Block { bytes, .. } => Block::from_bytes(bytes).ok(),
                _ => None,
            });
            self.unstored = blocks.collect();
        }
        self.status.reason = Reason::DiskFails(reason.to_owned());
    }

    fn refuse(&self, _: Self::Inputs<'_>, _: &str) -> Vec<Output> {
        Vec::new()
    }

    fn ledger<'a>(&'a self, journal: &'a J) -> ChainLedger<'a, J> {
        ChainLedger { member: self, journal }
    }

    fn wake(&self) -> Option<Time> {
        Some(self.wake)
    }

    fn footprint(&self, into: &mut Footprint) {
        self.failed.footprint(into);
    }
}

/// A main group whose errors are texts for [`Reason::LinkDown`].
type Main<'a> = dyn MainGroup<Error = String> + 'a;

impl Member {
    /// Derives the chain from the state's file or the last snapshot, and the blocks after it. If the journal lacks
    /// write sets, it executes all blocks and stores what they write.
    fn replay(
        &mut self,
        journal: &mut impl Journal<Error: Display>,
        recovered: Recovered,
    ) -> Result<Chain, OpenError> {
        let damaged = |why: String| OpenError::Damaged(why);
        let refills = matches!(journal.writes(BlockId(self.stored)), Ok(None));
        let mut step: Step<Infallible, Output> = Step::new();
        let kept = recovered.kept.filter(|_| !refills);
        let noted = kept.as_ref().and_then(|kept| Backlog::from_note(&kept.note));
        let stored = kept.map(|kept| (kept.block.0, kept.state)).or(recovered.snapshot);
        let stored = stored.filter(|(id, _)| !refills && id.0 <= self.stored);
        let (BlockId(mut height), mut state) = stored.unwrap_or_default();
        state.set_files(recovered.files);
        self.backlog = noted.unwrap_or(Backlog::after(&state));
        let mut hash = root(&self.config.rules.title);
        let mut main = Point::default();
        if height > 0 {
            let block = stored_block(journal, height)?;
            (hash, main) = (block.hash(), block.main);
        }
        while height < self.stored {
            height += 1;
            let block = stored_block(journal, height)?;
            self.backlog.add(block.written_bytes());
            let draft = Draft {
                height,
                main: block.main,
                timestamp: block.timestamp,
                trxs: block.trxs.clone(),
            };
            let (again, writes) = Block::execute(&state, hash, draft, &[]);
            if again != block {
                return Err(damaged(format!("block {height} produces a different result")));
            }
            if refills {
                let changes = block.changes(writes.clone(), &undoes(&state, &writes));
                step.record(writes_record(&block, &changes));
                if step.records().len() == REFILL_BLOCKS || height == self.stored {
                    let stored = journal.persist(std::mem::replace(&mut step, Step::new()));
                    stored.map(drop).map_err(|(error, _)| OpenError::Journal(error.to_string()))?;
                }
            }
            state.apply(&writes);
            (hash, main) = (block.hash(), block.main);
            let kept = state.keep(None, (BlockId(height), hash), &self.backlog.to_note());
            kept.map_err(|error| OpenError::Journal(error.to_string()))?;
        }
        Ok(Chain::after(self.config.rules.clone(), state, Tip { height, main }, hash))
    }

    fn advance(
        &mut self,
        journal: &impl Journal<Error: Display>,
        now: Time,
        main: &Main<'_>,
        step: &mut Step<Infallible, Output>,
    ) -> Result<Reason, String> {
        let ends = main.ends()?;
        self.status.main_last = ends.last;
        if self.chain.is_none() {
            let start = self.config.start;
            let Some(hash) = main.hash(start)? else { return Ok(Reason::CatchingUp) };
            let point = Point { block: start, hash };
            let chain = self.chain.insert(Chain::new(self.config.rules.clone(), point));
            chain.set_files(self.files.clone());
        }
        if !self.go_back(main)? {
            // If the main group has lost the end of its ledger, it gets it back from its peers.
            let lost = self.chain.as_ref().is_some_and(|chain| chain.at().block > ends.last);
            return Ok(if lost { Reason::CatchingUp } else { Reason::MainReplaced });
        }
        let halted = self.read(main)?;
        self.settle(ends, step);
        let chain = self.chain.as_ref().expect("made above");
        self.status.main = chain.at().block;
        self.status.produced = chain.tip().height;
        if let Some(height) = halted {
            // The halt can still end when more members commit their outcomes.
            return self.commit(journal, now, main, ends, step).map(|reason| match reason {
                Reason::Committing | Reason::NoMember | Reason::KeyLocked => reason,
                _ => Reason::NeverAgreed(height),
            });
        }
        if chain.at().block < ends.last {
            return Ok(Reason::CatchingUp);
        }
        self.commit(journal, now, main, ends, step)
    }

    /// Undoes the main blocks that the main group has taken back. Returns `false` if it has
    /// replaced a settled block, which a main group never does.
    fn go_back(&mut self, main: &Main<'_>) -> Result<bool, String> {
        let chain = self.chain.as_mut().expect("the caller has made it");
        let mut removed = false;
        while main.hash(chain.at().block)? != Some(chain.at().hash) {
            if !chain.remove() {
                return Ok(false);
            }
            removed = true;
        }
        if removed {
            self.queue.rolled_back(chain.tip().height);
        }
        Ok(true)
    }

    /// Reads the next main blocks. If the chain has halted, returns the height at which it did.
    fn read(&mut self, main: &Main<'_>) -> Result<Option<u64>, String> {
        let chain = self.chain.as_mut().expect("the caller has made it");
        let limit = self.config.settings.halt_after;
        let halted = |chain: &Chain, agreed: u64| {
            let never = agreed == 0 || mutated(Mutant::ParHaltsLater);
            never && chain.tip().height >= agreed + limit
        };
        if halted(chain, self.queue.agreed) {
            // The members may have agreed on a height since this member last asked.
            let standing = main.standing(&self.config.rules.title, 1, 0)?;
            let last = standing.and_then(|standing| standing.founded.last);
            let agreed = last.map_or(0, |last| last.height);
            if halted(chain, agreed) {
                return Ok(Some(chain.tip().height));
            }
            self.queue.learn(agreed, self.queue.committed);
        }
        let (first, most) = (chain.at().block + 1, self.config.settings.fetch);
        for block in main.blocks(&self.config.rules.title, first, most)? {
            if block.previous != chain.at().hash {
                // The main group has taken blocks back since the last question.
                break;
            }
            chain.add(block);
            if halted(chain, self.queue.agreed) {
                break;
            }
        }
        Ok(None)
    }

    /// Records the blocks that the main group can no longer take back.
    fn settle(&mut self, ends: MainHeights, step: &mut Step<Infallible, Output>) {
        let chain = self.chain.as_mut().expect("the caller has made it");
        for record in chain.take_failed(ends.settled).into_iter().flat_map(|id| self.failed.add(id))
        {
            step.record(record);
        }
        let before = self.stored;
        for (block, writes) in chain.settle(ends.settled) {
            self.stored = block.height;
            self.backlog.add(block.written_bytes());
            step.record(Record::Block {
                id: BlockId(block.height),
                bytes: block.to_bytes().into(),
                trx_ids: block.trxs.iter().map(|trx| *trx.id.0.as_bytes()).collect(),
            });
            step.record(writes_record(&block, &writes));
        }
        let blocks = period(SNAPSHOT_BLOCKS, chain.state());
        if self.stored / blocks > before / blocks
            || self.backlog.is_due(chain.state(), SNAPSHOT_BACKLOG)
        {
            let state = chain.settled_state();
            self.backlog = Backlog::after(&state);
            // A start does not use a file that is behind all snapshots.
            chain.demand_commit();
            step.record(Record::Snapshot { id: BlockId(self.stored), state, can_wait: false });
        }
    }

    /// The outcome that this member has found for a height.
    fn own(
        &self,
        journal: &impl Journal<Error: Display>,
        height: u64,
        step: &Step<Infallible, Output>,
    ) -> Option<Outcome> {
        let chain = self.chain.as_ref()?;
        if let Some(block) = chain.open_block(height) {
            return Some(block.outcome());
        }
        let recorded = step.records().iter().find_map(|record| match record {
            Record::Block { id, bytes, .. } if id.0 == height => Block::from_bytes(bytes).ok(),
            _ => None,
        });
        recorded.or_else(|| stored_block(journal, height).ok()).map(|block| block.outcome())
    }

    /// Commits the outcomes that are due, if any.
    fn commit(
        &mut self,
        journal: &impl Journal<Error: Display>,
        now: Time,
        main: &Main<'_>,
        ends: MainHeights,
        step: &mut Step<Infallible, Output>,
    ) -> Result<Reason, String> {
        if self.queue.asks(now, self.status.produced, ends) {
            self.known = self.learn(journal, main, step)?;
        }
        if matches!(self.known, Reason::NotFounded | Reason::KeyLocked | Reason::NoMember) {
            return Ok(self.known.clone());
        }
        if self.queue.prunes(now) {
            self.forget_final(journal, step);
        }
        let produced = self.status.produced;
        if let Some((first, last)) = self.queue.next(now, produced, ends.last) {
            let outcomes: Vec<_> =
                (first..=last).map_while(|height| self.own(journal, height, step)).collect();
            // The queue would wait for the missing heights, and an idle group makes no blocks that end the wait.
            let unread = first + outcomes.len() as u64;
            if unread <= last {
                self.queue.refused(now);
                return Ok(Reason::DiskFails(format!("block {unread} cannot be read")));
            }
            if let Some(height) = self.promise(&outcomes, step) {
                self.queue.refused(now);
                return Ok(Reason::Contradiction(height));
            }
            self.status.sent = last;
            step.output(Output::Commit(outcomes));
        }
        // If others have not committed what this member has, the status shows that rather than that
        // the next commit is due.
        let busy = self.queue.committed < produced && self.queue.committed == self.queue.agreed;
        let busy = busy && !matches!(self.known, Reason::Differs(_));
        Ok(if busy { Reason::Committing } else { self.known.clone() })
    }

    /// Asks the main group for its record of the chain and of this member's commits.
    fn learn(
        &mut self,
        journal: &impl Journal<Error: Display>,
        main: &Main<'_>,
        step: &Step<Infallible, Output>,
    ) -> Result<Reason, String> {
        let (title, produced) = (&self.config.rules.title, self.status.produced);
        let batch = self.config.settings.batch.clamp(1, 20);
        let mut committed = self.queue.committed;
        let (founded, agreed) = loop {
            let first = committed + 1;
            let Some(standing) = main.standing(title, first, batch)? else {
                return Ok(Reason::NotFounded);
            };
            let founded = standing.founded;
            let agreed = founded.last.as_ref().map_or(0, |last| last.height);
            self.status.settled = founded.last.as_ref().map(|last| last.height);
            let Some(key) = self.config.key else { return Ok(Reason::KeyLocked) };
            if !founded.members.contains(&key) {
                self.queue.learn(agreed, agreed);
                return Ok(Reason::NoMember);
            }
            if committed < agreed {
                committed = agreed;
                continue;
            }
            let said = |(commits, height): &(&Commits, u64)| {
                let own = self.own(journal, *height, step);
                let others = mutated(Mutant::ParAnyCommitCounts);
                let others = others && commits.0.values().any(|said| Some(said) == own.as_ref());
                own.is_some() && (commits.0.get(&key) == own.as_ref() || others)
            };
            let same = standing.commits.iter().zip(first..).take_while(said).count();
            committed += same as u64;
            if same < batch || committed >= produced {
                break (founded, agreed);
            }
        };
        self.queue.learn(agreed, committed);
        self.status.committed = self.queue.committed;
        if let Some(last) = &founded.last
            && last.height <= produced
            && self.own(journal, last.height, step).is_some_and(|own| own != *last)
        {
            return Ok(Reason::Differs(last.height));
        }
        if agreed >= produced {
            return Ok(Reason::UpToDate);
        }
        let next = main.standing(title, agreed + 1, 1)?;
        let mut said = next.and_then(|next| next.commits.into_iter().next()).unwrap_or_default().0;
        said.retain(|member, _| founded.members.contains(member));
        let (height, members) = (agreed + 1, founded.members.len());
        if agreement(&said, members).is_some() {
            self.queue.settle();
        }
        Ok(Reason::NoAgreement { height, said: said.len(), members })
    }

    /// Records the outcomes before this member commits them. If it has committed another outcome of
    /// one of these main blocks before, returns the height, and nothing may be sent.
    fn promise(
        &mut self,
        outcomes: &[Outcome],
        step: &mut Step<Infallible, Output>,
    ) -> Option<u64> {
        let differs = |outcome: &&Outcome| {
            self.promised.get(&outcome.main).is_some_and(|hash| *hash != outcome.hash)
        };
        if let Some(outcome) = outcomes.iter().find(differs) {
            return Some(outcome.height);
        }
        for outcome in outcomes {
            if self.promised.insert(outcome.main, outcome.hash).is_none() {
                let (key, bytes) = (note_key(outcome.main), outcome.hash.0.as_slice().into());
                step.record(Record::Note { topic: Topic::Vote, key, bytes });
            }
        }
        None
    }

    /// Removes the notes about main blocks whose outcomes are final.
    fn forget_final(
        &mut self,
        journal: &impl Journal<Error: Display>,
        step: &mut Step<Infallible, Output>,
    ) {
        let Some(last) = self.own(journal, self.queue.agreed, step) else { return };
        let kept = self.promised.split_off(&last.main);
        for main in std::mem::replace(&mut self.promised, kept).into_keys() {
            let key = note_key(main);
            step.record(Record::Note { topic: Topic::Vote, key, bytes: Arc::from([]) });
        }
    }
}
