//! A trial of KEEP-8 and KEEP-9: three nodes keep detached values while their group drops blocks.
//!
//! The nodes run the real keeper and blob store on faulty disks. The ledger is a model, because the simulated consortium
//! has only one history. Each node follows it with its own delay, and a node that restarts may begin again at any earlier
//! block, as after a restore. In half of the seeds, one firm is removed and admitted again. Confirmations from dropped
//! blocks arrive again when the new history has reused their numbers (DET-10).

mod chain;
#[cfg(test)]
mod confirmations;
#[cfg(test)]
mod copies;

use std::time::Duration;

use quorate_crypto::hash::Hasher;
use quorate_ledger::encoding::ids::{Address, BlockId, GroupId};
use quorate_ledger::encoding::limits::MAX_SMALL_BLOB;
use quorate_ledger::governance::detached::{self, Confirmation, Erasure, Manifest, Series};
use quorate_ledger::state::WriteSet;
use rand::seq::IndexedRandom as _;
use rand::{Rng as _, RngExt as _, SeedableRng as _};
use rand_chacha::ChaCha8Rng;

use self::chain::{Acknowledged, Chain, MAP};
use super::{DIRECTORY, Driver, Identity, LIFETIME, Moment, Output, Upload};
use crate::disk::{DiskFaults, FaultyDisk};
use crate::faults::Counts;
use crate::properties::Violation;
use crate::properties::detached::Survey;
use crate::properties::detached::histories::HistoryChecker;
use crate::world::SeedResult;

const NODES: usize = 3;
/// The node whose firm is admitted again.
const READMITTED: usize = 2;
/// The number of keys. With so few, erasures often meet dropped values.
const KEYS: u8 = 2;
/// The interval at which the drivers run.
const TICK: Duration = Duration::from_millis(20);
/// The callers and the faults act once in this many ticks.
const TICKS_PER_ROUND: u32 = 10;
/// The rounds before the first takeover, and after each one.
const ROUNDS: u32 = 40;
/// The time from a disaster to its takeover. Block times have a resolution of one second for the keeper.
const RECOVERY: Duration = Duration::from_secs(2);
/// How far the clocks move so that a keeper makes the idle group order a block.
const IDLE: Duration = Duration::from_secs(700);
/// The time of the first block, in seconds since the Unix epoch.
const EPOCH: i64 = 1_700_000_000;

type Checked<T = ()> = Result<T, Violation>;

struct Host {
    identity: Identity,
    disk: FaultyDisk,
    /// `None` while the node is down.
    driver: Option<Driver>,
    /// The last block of the node's ledger.
    head: BlockId,
    /// The node receives no blocks before this time.
    lags_until: Duration,
    /// The highest number that its accounts had confirmed in the blocks that the takeovers kept.
    confirmed: u64,
}

impl Host {
    /// Its current account first.
    fn accounts(&self) -> Vec<Address> {
        std::iter::once(self.identity.account).chain(self.identity.former_account).collect()
    }
}

/// A confirmation that a node has sent.
struct Sent {
    account: Address,
    confirmation: Confirmation,
    /// The erasures that the node had carried out.
    erasures: Vec<Erasure>,
}

struct Trial {
    rng: ChaCha8Rng,
    now: Duration,
    chain: Chain,
    /// No takeover drops this block or an earlier one.
    floor: BlockId,
    hosts: Vec<Host>,
    /// All references, which their callers may write again.
    references: Vec<Acknowledged>,
    /// Any pool may still have a copy of these.
    confirmations: Vec<Sent>,
    checker: HistoryChecker,
    counts: Counts,
}

/// Runs one seed.
#[must_use]
pub fn run(seed: u64) -> SeedResult {
    let mut trial = Trial::new(seed);
    let violation = trial.play().err();
    let state = &trial.chain.last().state;
    SeedResult {
        violation,
        decisions: trial.chain.head().0,
        virtual_ms: trial.now.as_millis() as u64,
        recovery_ms: None,
        digest: Hasher::new("quorate.simulator.histories").field(&state.digest().0).finish(),
        faults: trial.counts,
    }
}

impl Trial {
    fn new(seed: u64) -> Self {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let accounts: [Address; NODES] = std::array::from_fn(|node| [node as u8 + 1; 20]);
        let chain = Chain::new(&accounts, EPOCH);
        let host = |account| Host {
            identity: Identity {
                group: GroupId(uuid::Uuid::from_u128(1)),
                account,
                former_account: None,
                is_dishonest: false,
            },
            disk: FaultyDisk::new(rng.next_u64()),
            driver: None,
            head: chain.head(),
            lags_until: Duration::ZERO,
            confirmed: 0,
        };
        let hosts = Vec::from(accounts.map(host));
        Self {
            rng,
            now: Duration::ZERO,
            floor: chain.head(),
            chain,
            hosts,
            references: Vec::new(),
            confirmations: Vec::new(),
            checker: HistoryChecker::default(),
            counts: Counts::default(),
        }
    }

    fn clock(&self) -> i64 {
        EPOCH + self.now.as_secs().cast_signed()
    }

    fn play(&mut self) -> Checked {
        for host in &self.hosts {
            let write_error = if self.rng.random_bool(0.3) { 0.02 } else { 0.0 };
            host.disk.set_faults(DiskFaults { write_error, ..DiskFaults::default() });
        }
        self.work()?;
        self.take_over()?;
        self.work()?;
        if self.rng.random_bool(0.5) {
            self.readmit()?;
            self.work()?;
        }
        if self.rng.random_bool(0.5) {
            self.take_over()?;
            self.work()?;
        }
        self.settle()
    }

    /// Runs the callers under faults.
    fn work(&mut self) -> Checked {
        for _ in 0..ROUNDS {
            self.call();
            self.replay_confirmations()?;
            self.cause_a_mishap()?;
            (0..TICKS_PER_ROUND).try_for_each(|_| self.tick())?;
        }
        Ok(())
    }

    /// Offers the group each earlier confirmation whose number now stands for other erasures.
    fn replay_confirmations(&mut self) -> Checked {
        for Sent { account, confirmation, erasures } in &self.confirmations {
            let number = confirmation.number;
            if !self.chain.is_unconfirmed(account, number)
                || self.chain.erasures(number) == *erasures
            {
                continue;
            }
            if confirmation.fits(&self.chain.last().state) {
                let text = format!("a confirmation of the dropped erasure {number} counts again");
                return Err(Violation::new("confirmation_is_of_one_history", text));
            }
            self.counts.add("stale_confirmation_refused");
        }
        Ok(())
    }

    fn call(&mut self) {
        let time = self.clock();
        // Mostly one writer, so that a series has several values.
        let node = if self.rng.random_bool(0.8) { 0 } else { self.rng.random_range(1..NODES) };
        let key = vec![b'a' + self.rng.random_range(0..KEYS)];
        let series = Series::new(MAP, &key, self.hosts[node].identity.account);
        match self.rng.random_range(0..20) {
            0..8 => self.upload(node, key, series),
            8..11 => {
                let is_erased = self.chain.erase(time, series);
                if is_erased {
                    self.counts.add("series_erased");
                }
            }
            11..14 => {
                let recent = &self.references[self.references.len().saturating_sub(6)..];
                let Some(reference) = recent.choose(&mut self.rng) else { return };
                let id = reference.blob.id();
                let state = &self.chain.last().state;
                let is_new = id.series.entries(state).all(|it| detached::BlobId::of(&it) != id);
                let is_reported = |driver: &Driver| driver.dropped().iter().any(|it| it.id == id);
                let was_dropped = self.hosts.iter().flat_map(|host| &host.driver).any(is_reported);
                if is_new && self.chain.write(time, reference) && was_dropped {
                    self.counts.add("dropped_value_written_again");
                }
            }
            _ => {}
        }
    }

    fn upload(&mut self, node: usize, key: Vec<u8>, series: Series) {
        let size = if self.rng.random_bool(0.1) { MAX_SMALL_BLOB as usize + 1 } else { 40 };
        let mut bytes = vec![0; size];
        self.rng.fill_bytes(&mut bytes);
        let mut readers = Vec::from_iter(self.hosts.iter().map(|host| host.identity.account));
        readers.retain(|account| *account == series.writer || self.rng.random_bool(0.8));
        readers.sort_unstable();
        let upload = Upload {
            key,
            series,
            readers,
            manifest: Manifest::of(self.rng.random(), &bytes),
            bytes: bytes.into(),
            request: self.rng.next_u64(),
            is_abandoned: false,
        };
        if let Some(driver) = &self.hosts[node].driver {
            driver.upload(upload);
        }
    }

    fn cause_a_mishap(&mut self) -> Checked {
        let node = self.rng.random_range(0..NODES);
        match self.rng.random_range(0..40) {
            0..3 => {
                self.counts.add("reader_lags");
                let delay = Duration::from_millis(self.rng.random_range(200..2_000));
                self.hosts[node].lags_until = self.now + delay;
            }
            3 => self.directory(node).light_fuse_here(self.rng.random_range(1..6)),
            4 => self.crash(node)?,
            5 | 6 => {
                self.counts.add("ledger_restored");
                self.crash(node)?;
                self.set_back(node);
            }
            7 => {
                let discarded = self.hosts[node].driver.as_ref().map(Driver::discard);
                for blob in discarded.into_iter().flatten() {
                    self.counts.add("dropped_value_discarded");
                    self.checker.discarded(node, &blob.id, self.chain.last())?;
                }
            }
            _ => {}
        }
        Ok(())
    }

    fn directory(&self, node: usize) -> FaultyDisk {
        self.hosts[node].disk.dir(DIRECTORY)
    }

    fn crash(&mut self, node: usize) -> Checked {
        self.counts.add("crash");
        self.hosts[node].driver = None;
        self.hosts[node].disk.crash();
        self.hosts[node].disk.defuse();
        self.survey(node).map(drop)
    }

    /// Gives a stopped node an earlier ledger, from which it catches up after a while.
    fn set_back(&mut self, node: usize) {
        let host = &mut self.hosts[node];
        host.head = BlockId(self.rng.random_range(1..=host.head.min(self.chain.head()).0));
        host.lags_until = self.now + Duration::from_millis(self.rng.random_range(0..1_000));
    }

    /// The group drops its last blocks. All nodes keep their blobs, and move to the new history.
    fn take_over(&mut self) -> Checked {
        self.counts.add("takeover");
        (0..NODES).try_for_each(|node| self.crash(node))?;
        let earliest = self.floor.0.max(self.chain.head().0.saturating_sub(25));
        self.chain.cut(BlockId(self.rng.random_range(earliest..=self.chain.head().0)));
        self.now += RECOVERY;
        for node in 0..NODES {
            let kept = self.chain.last();
            self.checker.cut(kept, &Survey::of(&self.directory(node)));
            let accounts = self.hosts[node].accounts();
            let confirmed = accounts.iter().map(|it| detached::confirmed(&kept.state, it)).max();
            // The checker judges the blobs of both takeovers by the first, which keeps fewer confirmations.
            if self.floor == BlockId(1) {
                self.hosts[node].confirmed = confirmed.unwrap_or(0);
            }
            self.set_back(node);
        }
        self.chain.append(self.clock(), WriteSet::new());
        self.floor = self.chain.head();
        Ok(())
    }

    fn readmit(&mut self) -> Checked {
        self.counts.add("readmitted");
        self.crash(READMITTED)?;
        let time = self.clock();
        let identity = &mut self.hosts[READMITTED].identity;
        let former = std::mem::replace(&mut identity.account, [u8::MAX; 20]);
        identity.former_account = Some(former);
        self.chain.readmit(time, &former, &identity.account);
        self.floor = self.chain.head();
        Ok(())
    }

    fn tick(&mut self) -> Checked {
        self.now += TICK;
        for node in 0..NODES {
            self.follow(node);
            let moment = Moment {
                now: self.now,
                clock: self.clock(),
                last_block: self.chain.head(),
                is_overloaded: false,
            };
            let Some(driver) = &mut self.hosts[node].driver else { continue };
            let (outputs, _) = driver.step(moment);
            self.checker.reported(node, &driver.dropped())?;
            if self.hosts[node].disk.is_dead() {
                self.counts.add("power_cut_in_the_blob_store");
                self.crash(node)?;
                continue;
            }
            outputs.into_iter().try_for_each(|output| self.take(node, output))?;
        }
        Ok(())
    }

    /// Starts a node that is down, or gives it the new blocks.
    fn follow(&mut self, node: usize) {
        let directory = self.directory(node);
        let host = &mut self.hosts[node];
        let Some(driver) = &host.driver else {
            let ledger = self.chain.at(host.head).clone();
            host.driver = Driver::open(host.identity, directory, ledger, self.rng.next_u64()).ok();
            if host.disk.is_dead() {
                host.driver = None;
                host.disk.crash();
            }
            return;
        };
        if host.lags_until <= self.now && host.head < self.chain.head() {
            let next = BlockId(self.rng.random_range(host.head.0 + 1..=self.chain.head().0));
            driver.publish(self.chain.at(next).clone(), self.chain.writes(host.head, next));
            host.head = next;
        }
    }

    fn take(&mut self, node: usize, output: Output) -> Checked {
        let time = self.clock();
        let account = self.hosts[node].identity.account;
        match output {
            Output::Send(to, frame) => {
                let host = self.hosts.iter().find(|host| host.identity.account == to);
                if let Some(driver) = host.and_then(|host| host.driver.as_ref()) {
                    driver.receive(account, frame);
                }
            }
            Output::Confirm(confirmation) => {
                let number = confirmation.number;
                let survey = self.survey(node)?;
                let state = &self.chain.last().state;
                let accounts = self.hosts[node].accounts();
                self.checker.confirmed(node, &accounts, number, &survey, state)?;
                self.counts.add("erasure_confirmed");
                self.chain.confirm(time, &account, &confirmation);
                let erasures = self.chain.erasures(number);
                self.confirmations.push(Sent { account, confirmation, erasures });
            }
            Output::MakeBlock => self.chain.append(time, WriteSet::new()),
            Output::Acknowledged(upload, blob) => {
                self.checker.acknowledged(blob.id(), blob.until);
                let reference = Acknowledged { upload: *upload, blob: *blob };
                if self.rng.random_bool(0.8) && self.chain.write(time, &reference) {
                    self.counts.add("value_written");
                }
                self.references.push(reference);
            }
            Output::Holds(blobs) => {
                let survey = self.survey(node)?;
                blobs.iter().for_each(|(id, _)| self.checker.holds(node, *id, &survey));
            }
            Output::Destroyed => drop(self.survey(node)?),
            Output::Event(name) => self.counts.add(name),
            Output::Forged(..) | Output::Pretends(_) | Output::Gave(..) | Output::Trace(_) => {}
        }
        Ok(())
    }

    /// Reads a node's disk, and checks that it has all that the node must keep.
    fn survey(&mut self, node: usize) -> Checked<Survey> {
        let survey = Survey::of(&self.directory(node));
        let confirmed = self.hosts[node].confirmed;
        let accounts = self.hosts[node].accounts();
        let ends = self.checker.surveyed(node, &accounts, confirmed, &survey, self.chain.last())?;
        ends.into_iter().for_each(|event| self.counts.add(event));
        Ok(survey)
    }

    /// Ends the faults. No caller writes any more, so the keepers must make the blocks by which references expire.
    fn settle(&mut self) -> Checked {
        for host in &self.hosts {
            host.disk.defuse();
            host.disk.set_faults(DiskFaults::default());
        }
        let ticks = (LIFETIME.cast_unsigned() * 1_000).div_ceil(TICK.as_millis() as u64);
        for _ in 0..3 {
            (0..ticks).try_for_each(|_| self.tick())?;
            self.now += IDLE;
        }
        (0..ticks).try_for_each(|_| self.tick())?;
        for node in 0..NODES {
            let survey = self.survey(node)?;
            let host = &self.hosts[node];
            let state = &self.chain.last().state;
            let spared = self.checker.settled(node, &host.accounts(), &survey, state)?;
            let reported = host.driver.as_ref().map_or(0, |driver| driver.dropped().len());
            if reported != spared {
                let text = format!("n{node} has {spared} dropped blobs, and reports {reported}");
                return Err(Violation::new("only_dropped_values_go", text));
            }
            self.counts.add_many("dropped_value_spared", spared as u64);
        }
        Ok(())
    }
}
