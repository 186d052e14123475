//! The thread of one parallel chain.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, TrySendError, sync_channel};
use std::thread::JoinHandle;

use arc_swap::ArcSwap;
use parking_lot::Mutex;
use quorate_consensus::core::Journal as _;
use quorate_crypto::cipher::SymmetricKey;
use quorate_ledger::ids::TrxId;
use quorate_ledger::parallel::derive::Rules;
use quorate_ledger::parallel::{Outcome, Title};
use quorate_ledger::proto::{ParallelAction, ParallelItem};
use quorate_ledger::state::{State, Value, WriteSet};
use quorate_replica::api::QueryError;
use quorate_replica::executor::parallel::Founded;
use quorate_replica::parallel::block::{Block, trx_ids};
use quorate_replica::parallel::member::{OpenError, Reason, Status};
use quorate_replica::parallel::{Config, Member, Output};
use quorate_storage::disk::RealDisk;
use quorate_storage::store::{GroupStore, Options};
use tokio::sync::{oneshot, watch};

use super::main::Main;
use crate::group::AskError;
use crate::host::{self, Clock, Died, rng};

/// Largest number of questions that wait for the thread. Further ones are refused.
const MAX_ASKS: usize = 256;

/// A parallel chain does not answer.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error("the parallel chain does not answer now")]
pub struct Unanswered;

/// The place of a trx in a parallel chain.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Located {
    /// Height of its block. `None` if it has failed in the main group, so that no block takes it.
    pub height: Option<u64>,
    /// Whether it has taken effect there.
    pub done: bool,
}

/// How this node's durable blocks compare with the final results in the main group.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Finality {
    /// The node has not caught up with the main group since it has opened the chain.
    Unknown,
    /// The blocks up to this height are final, with the results that this node has.
    UpTo(u64),
    /// This node has other blocks than the final ones.
    Differs,
}

impl Finality {
    /// The last height at which this node's block is known to be final; 0 if there is none.
    #[must_use]
    pub const fn height(self) -> u64 {
        match self {
            Self::UpTo(height) => height,
            Self::Unknown | Self::Differs => 0,
        }
    }
}

enum Ask {
    /// The main group has another block.
    Poke,
    Get(String, Vec<u8>, oneshot::Sender<Option<Value>>),
    State(oneshot::Sender<(State, u64)>),
    Block(u64, oneshot::Sender<Option<Block>>),
    Written(u64, oneshot::Sender<Result<(Block, WriteSet), OpenError>>),
    Trx(TrxId, oneshot::Sender<Option<Located>>),
    Stop,
}

/// A parallel chain that this node follows.
pub struct Follower {
    asks: SyncSender<Ask>,
    status: Arc<ArcSwap<Status>>,
    finality: watch::Receiver<Finality>,
    thread: Mutex<Option<JoinHandle<()>>>,
}

impl Follower {
    /// Opens the chain's directory, or makes it, and starts the chain's thread. Blocks.
    ///
    /// # Errors
    /// The reason why the chain's data cannot be opened.
    pub(super) fn open(
        main: Main,
        title: Title,
        founded: &Founded,
        dir: PathBuf,
        sealing_key: SymmetricKey,
        died: Died,
    ) -> Result<Self, String> {
        let disk = RealDisk::open(&dir).map_err(|error| error.to_string())?;
        let options = Options::new(sealing_key, rng(), trx_ids);
        let (store, recovered) =
            GroupStore::open(disk, options).map_err(|error| error.to_string())?;
        let first = main.first_block();
        if recovered.last_block.0 == 0 && founded.start.0 < first {
            return Err(format!(
                "the chain was founded in block {}, and the ledger of this node begins with block {first}: follow \
                 it on a node that has the whole ledger",
                founded.start
            ));
        }
        let settings = main.config.settings;
        let config = Config {
            rules: Rules { title: title.clone(), interval: founded.interval },
            start: founded.start.0,
            key: Some(main.group.keys().member.public()),
            settings,
        };
        let clock = Clock::start();
        let member = Member::open(clock.now(), config, recovered, store);
        let member = member.map_err(|error| error.to_string())?;
        let status = Arc::new(ArcSwap::from_pointee(member.status().clone()));
        let (asks, questions) = sync_channel(MAX_ASKS);
        let group = main.group.id();
        let status_ = Arc::clone(&status);
        let retry_ms = settings.retry_ms;
        let (compared, finality) = watch::channel(Finality::Unknown);
        let mut member_host =
            Host { title, member, main, clock, status: status_, finality: compared, retry_ms };
        let thread = host::start(group, died, || (), move || member_host.run(&questions))
            .map_err(|error| format!("no thread: {error}"))?;
        Ok(Self { asks, status, finality, thread: Mutex::new(Some(thread)) })
    }

    /// The member's status.
    #[must_use]
    pub fn status(&self) -> Arc<Status> {
        self.status.load_full()
    }

    /// How far this node's blocks are final.
    #[must_use]
    pub fn finality(&self) -> Finality {
        *self.finality.borrow()
    }

    /// Reports changes of [`Self::finality`], and closes when the chain's thread ends.
    #[must_use]
    pub fn finality_changes(&self) -> watch::Receiver<Finality> {
        self.finality.clone()
    }

    /// Tells the thread that the main group has another block.
    pub(super) fn poke(&self) {
        // If many questions wait, the thread will look at the main group anyway.
        let _ = self.asks.try_send(Ask::Poke);
    }

    async fn ask<T>(&self, make: impl FnOnce(oneshot::Sender<T>) -> Ask) -> Result<T, Unanswered> {
        let (answer, wait) = oneshot::channel();
        self.asks.try_send(make(answer)).map_err(|_: TrySendError<Ask>| Unanswered)?;
        wait.await.map_err(|_| Unanswered)
    }

    /// The value of a key after the last block on this node.
    ///
    /// # Errors
    /// [`Unanswered`].
    pub async fn value(&self, map: String, key: Vec<u8>) -> Result<Option<Value>, Unanswered> {
        self.ask(|answer| Ask::Get(map, key, answer)).await
    }

    /// The state after the last block on this node, and the height of that block.
    ///
    /// # Errors
    /// [`Unanswered`].
    pub async fn state(&self) -> Result<(State, u64), Unanswered> {
        self.ask(Ask::State).await
    }

    /// The block at this height.
    ///
    /// # Errors
    /// [`Unanswered`].
    pub async fn block(&self, height: u64) -> Result<Option<Block>, Unanswered> {
        self.ask(|answer| Ask::Block(height, answer)).await
    }

    /// A durable block and what it has written.
    ///
    /// # Errors
    /// [`AskError`], if the thread does not answer or cannot read them.
    pub async fn written(&self, height: u64) -> Result<(Block, WriteSet), AskError> {
        let read = self.ask(|answer| Ask::Written(height, answer)).await;
        let read = read.map_err(|Unanswered| AskError::Busy)?;
        read.map_err(|error| QueryError::Storage(error.to_string()).into())
    }

    /// The place of a main group's trx in the chain.
    ///
    /// # Errors
    /// [`Unanswered`].
    pub async fn find(&self, trx: TrxId) -> Result<Option<Located>, Unanswered> {
        self.ask(|answer| Ask::Trx(trx, answer)).await
    }

    /// Ends the thread. Blocks until it has ended.
    pub(super) fn stop(&self) {
        // The thread takes questions all the time, so there will soon be room.
        let _ = self.asks.send(Ask::Stop);
        if let Some(thread) = self.thread.lock().take() {
            // The thread has already reported any panic.
            let _ = thread.join();
        }
    }
}

struct Host {
    title: Title,
    member: Member<GroupStore<RealDisk>>,
    main: Main,
    clock: Clock,
    status: Arc<ArcSwap<Status>>,
    finality: watch::Sender<Finality>,
    /// How long to wait after the group has refused a commit, in milliseconds.
    retry_ms: u64,
}

impl Host {
    fn run(&mut self, asks: &Receiver<Ask>) {
        loop {
            let turn = self.member.turn(self.clock.now(), &self.main);
            let mut wake = turn.wake;
            for Output::Commit(outcomes) in turn.outputs {
                if let Err(error) = self.commit(&outcomes) {
                    let now = self.clock.now();
                    self.member.refused(now, error);
                    wake = now.after(self.retry_ms);
                }
            }
            if let Some(now) = self.compare() {
                self.finality.send_if_modified(|before| std::mem::replace(before, now) != now);
            }
            self.tell();
            loop {
                match asks.recv_timeout(self.clock.until(wake)) {
                    Ok(Ask::Stop) | Err(RecvTimeoutError::Disconnected) => return,
                    Ok(Ask::Poke) | Err(RecvTimeoutError::Timeout) => break,
                    Ok(question) => self.answer(question),
                }
            }
        }
    }

    /// Compares this node's block at the last final height with the agreed one. Its hash covers all
    /// blocks before it. Returns `None` if there is nothing new to learn.
    fn compare(&self) -> Option<Finality> {
        let (status, known) = (self.member.status(), *self.finality.borrow());
        let height = status.settled.unwrap_or(0).min(self.member.durable()?);
        match status.reason {
            Reason::MainReplaced => Some(Finality::Differs),
            Reason::CatchingUp | Reason::LinkDown(_) => None,
            _ if height > known.height() => {
                let agreed = self.main.final_hash(&self.title, height)?;
                let own = self.member.block(height).ok()??.hash();
                Some(if own == agreed { Finality::UpTo(height) } else { Finality::Differs })
            }
            _ => (known == Finality::Unknown).then_some(Finality::UpTo(0)),
        }
    }

    /// Lets the main group order a commit.
    fn commit(&self, outcomes: &[Outcome]) -> Result<(), String> {
        let item = ParallelItem {
            action: ParallelAction::Commit as i32,
            title: self.title.to_string(),
            outcomes: outcomes.iter().map(Outcome::say).collect(),
            ..ParallelItem::default()
        };
        self.main.submit(item).map(drop).map_err(|error| error.to_string())
    }

    fn answer(&self, question: Ask) {
        // The caller may not wait any more.
        match question {
            Ask::Get(map, key, answer) => {
                let value = self.member.state().and_then(|state| state.get(&map, &key));
                let _ = answer.send(value.cloned());
            }
            Ask::State(answer) => {
                let state = self.member.state().cloned().unwrap_or_default();
                let _ = answer.send((state, self.member.status().produced));
            }
            Ask::Block(height, answer) => {
                if let Ok(block) = self.member.block(height) {
                    let _ = answer.send(block);
                }
            }
            Ask::Written(height, answer) => {
                let _ = answer.send(self.member.written(height));
            }
            Ask::Trx(id, answer) => {
                let found = self.member.journal().find_trx(id.0.as_bytes());
                if let Ok(found) = found {
                    let located = found.and_then(|(height, place)| {
                        let block = self.member.block(height.0).ok()??;
                        let done = *block.results.0.get(place as usize)?;
                        Some(Located { height: Some(height.0), done })
                    });
                    let failed = Located { height: None, done: false };
                    let failed = || self.member.has_failed_in_main(id).then_some(failed);
                    let _ = answer.send(located.or_else(failed));
                }
            }
            Ask::Poke | Ask::Stop => {}
        }
    }

    fn tell(&self) {
        let (before, now) = (self.status.load(), self.member.status());
        if **before == *now {
            return;
        }
        if before.reason.name() != now.reason.name() {
            let (group, title) = (self.main.group.id(), &self.title);
            let text = now.reason.to_string();
            if now.reason.is_trouble() {
                tracing::warn!(%group, %title, height = now.produced, "parallel chain: {text}");
            } else {
                tracing::debug!(%group, %title, height = now.produced, "parallel chain: {text}");
            }
        }
        let labels =
            [("group", self.main.group.id().to_string()), ("chain", self.title.to_string())];
        metrics::gauge!("quorate_parallel_height", &labels).set(now.produced as f64);
        metrics::gauge!("quorate_parallel_final", &labels).set(now.settled.unwrap_or(0) as f64);
        self.status.store(Arc::new(now.clone()));
    }
}
