//! Decides when a state and its tree go to their file, and when they leave the memory.
//!
//! Each row and each node of the tree has the version that has written it. A commit writes what is newer than the
//! file, and only what is not newer is ever dropped. None of this changes what a reader gets.
//!
//! A small state runs without a file. It writes its rows to one when its group stops, and the next start loads them.

use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, OnceLock};

use quorate_crypto::hash::Digest;

use super::file::{Committed, Put, Section, StateFile, StateFiles, URGENT};
use super::{State, StateTree};
use crate::encoding::codec::{Canonical as _, CodecError, Reader, Writer};
use crate::encoding::ids::BlockId;
use crate::encoding::limits::MAX_STATE_NOTE;
use crate::mutants::{Mutant, mutated};

/// A state gets a file at this many bytes of memory at the latest. A start decodes a smaller one in about a second.
const MOST_WITHOUT_FILE: u64 = 256 << 20;
/// A commit is due when the memory has grown by this many bytes, so that a group with a full cache never waits long.
const MOST_GROWTH: u64 = 64 << 20;
/// A commit is due after changes and blocks of so many times that growth, which a start executes again. It is rarer
/// because rows that are overwritten in memory need no room, and go to the file once for all their writes.
const BACKLOG_PER_GROWTH: u64 = 8;
/// A small state gets a file at a stop only after this many bytes of changes and blocks. A start executes fewer in about
/// the time that the syncs of a new file take.
const LEAST_AT_STOP: u64 = 1 << 20;
/// Nor does it get one for changes and blocks below this part of its size. The stop would write the whole state, which
/// takes about eight times as long as the start would need to execute them.
const PART_AT_STOP: u64 = 32;
/// The first byte of a summary. A file with another one is made again.
const LAYOUT: u8 = 2;

/// The bytes of memory up to which a state is small.
fn most_without_file(allowance: u64) -> u64 {
    (allowance / 2).min(MOST_WITHOUT_FILE)
}

/// The bytes by which the memory grows until a commit is due.
fn most_growth(allowance: u64) -> u64 {
    (allowance / 3).min(MOST_GROWTH)
}

/// The state exceeds its memory, and the disk takes no more of it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the state exceeds its cache, and cannot be written to disk: free some space")]
pub struct NotWritten;

/// One commit of a state.
#[derive(Clone, Debug)]
pub(super) struct Commit {
    pub(super) content: Arc<dyn Committed>,
    /// The version of the state.
    rows: u64,
    /// The version of the tree, if the commit has one.
    tree: Option<u64>,
}

#[derive(Clone, Debug)]
struct OwnFile {
    file: Arc<dyn StateFile>,
    /// A file has room for the pages of one tree.
    has_tree: Arc<AtomicBool>,
}

/// How a state stands to its file. Of all copies of a state, only one may go on to commit.
#[derive(Clone, Debug, Default)]
pub(super) struct Keeping {
    pub(super) files: Option<Arc<dyn StateFiles>>,
    own: Option<OwnFile>,
    pub(super) last: Option<Commit>,
    /// Takes the commit that is being written.
    running: Option<Arc<OnceLock<Commit>>>,
    /// Bytes of changes and blocks since the last commit has begun.
    pub(super) uncommitted: u64,
    /// How often a commit was [demanded](State::demand_commit) since the last one has begun.
    demands: u8,
    /// Whether the last commit to begin was demanded.
    was_demanded: bool,
    /// Whether the next commit is the last before a stop.
    is_stopping: bool,
    /// The memory when the last commit has begun, less what was dropped since.
    memory_then: u64,
    /// Whether the memory may have rows that the file has too.
    can_evict: bool,
    /// Whether the file may have rows that the memory lacks.
    has_evicted: bool,
}

impl Keeping {
    /// Whether the backlog of the next commit is full while one still runs. The group then waits, so that a start after a
    /// kill executes at most two backlogs again.
    fn is_behind(&self, allowance: u64) -> bool {
        self.running.is_some() && self.uncommitted > most_growth(allowance) * BACKLOG_PER_GROWTH
    }

    /// Whether the file is behind two snapshots while a commit runs. A start does not use such a file, because the blocks
    /// before the older snapshot may be pruned. Behind one snapshot it is as good as before.
    const fn is_outdated(&self) -> bool {
        self.demands > 1 || (self.demands == 1 && self.was_demanded)
    }
}

/// A state as its file has it.
#[derive(Clone, Debug)]
pub struct KeptState {
    /// The state.
    pub state: State,
    /// Its tree, if it was kept with one.
    pub tree: Option<StateTree>,
    /// Its last block, with the hash.
    pub block: (BlockId, Digest),
    /// What the caller of [`State::keep`] has noted.
    pub note: Vec<u8>,
}

impl KeptState {
    /// Opens the last commit of a file; `None` if that has no whole state.
    #[must_use]
    pub fn open(
        files: Arc<dyn StateFiles>,
        file: Arc<dyn StateFile>,
        content: Arc<dyn Committed>,
    ) -> Option<Self> {
        let summary = content.get(&[Section::Summary as u8])?;
        let mut kept = Self::read(&mut Reader::new(&summary), &content).ok()?;
        let own = Some(OwnFile { file, has_tree: Arc::new(kept.tree.is_some().into()) });
        let last = Some(Commit { content, rows: 0, tree: None });
        *kept.state.keeping =
            Keeping { files: Some(files), own, last, has_evicted: true, ..Keeping::default() };
        Some(kept)
    }

    /// Whether it can run without its file, as a state that has got the file only at a stop.
    #[must_use]
    pub fn is_small(&self) -> bool {
        let State { keeping, size, values, entries, tombstones, postings, order, .. } = &self.state;
        let overhead = values.overhead()
            + entries.overhead()
            + tombstones.overhead()
            + postings.overhead()
            + order.overhead();
        let allowance = keeping.files.as_ref().map_or(0, |files| files.allowance());
        self.tree.is_none() && size + size / 8 + overhead <= most_without_file(allowance)
    }

    /// Reads all rows of a [small](Self::is_small) state, which then neither reads nor writes this file again.
    pub fn load(&mut self) {
        let state = &mut self.state;
        let Some(Commit { content, .. }) = state.keeping.last.take() else { return };
        // The first commit to a new file takes the rows with a version above 0.
        state.version = u64::from(!mutated(Mutant::LoadedRowsLookStored));
        state.values.load(&content, state.version);
        state.entries.load(&content, state.version);
        state.tombstones.load(&content, state.version);
        state.postings.load(&content, state.version);
        state.order.load(&content, state.version);
        *state.keeping = Keeping { files: state.files(), ..Keeping::default() };
    }

    fn read(reader: &mut Reader<'_>, content: &Arc<dyn Committed>) -> Result<Self, CodecError> {
        if reader.u8()? != LAYOUT {
            return Err(CodecError::Invalid("layout of a state's file"));
        }
        let block = (BlockId::read(reader)?, Digest::read(reader)?);
        let note = reader.bytes("note", MAX_STATE_NOTE)?.to_vec();
        let mut state = State { size: reader.u64()?, ..State::new() };
        state.values.read_summary(reader, content)?;
        state.entries.read_summary(reader, content)?;
        state.tombstones.read_summary(reader, content)?;
        let tree = reader.option(|reader| StateTree::read_summary(reader, content))?;
        // A state without indexes ends here.
        if reader.remaining() > 0 {
            state.lacks_postings = reader.bool()?;
            state.postings.read_summary(reader, content)?;
        }
        // A state without ordered indexes ends here.
        if reader.remaining() > 0 {
            state.lacks_order = reader.bool()?;
            state.order.read_summary(reader, content)?;
        }
        Ok(Self { state, tree, block, note })
    }
}

/// A state with its tree, while they are being kept.
struct Keeper<'a> {
    state: &'a mut State,
    tree: Option<&'a mut StateTree>,
    files: Arc<dyn StateFiles>,
    allowance: u64,
}

impl Keeper<'_> {
    fn memory(&self) -> u64 {
        self.state.memory() + self.tree.as_ref().map_or(0, |tree| tree.memory())
    }

    /// How urgent a commit is, in bytes by which the memory has grown.
    fn uncommitted(&self) -> u64 {
        let keeping = &self.state.keeping;
        let grown = self.memory().saturating_sub(keeping.memory_then);
        grown.max(keeping.uncommitted.div_ceil(BACKLOG_PER_GROWTH))
    }

    /// How soon the group needs the end of the running commit. The backlog counts twice, so that the commit has its full
    /// speed long before the group would wait for it.
    fn urgency(&self) -> u32 {
        let most = most_growth(self.allowance).max(1);
        let backlog = self.state.keeping.uncommitted / BACKLOG_PER_GROWTH * 2;
        (self.uncommitted().max(backlog).min(most) * u64::from(URGENT) / most) as u32
    }

    /// Reads from the newest commit, and drops what that has if the memory is short.
    fn follow(&mut self) {
        let State { keeping, values, entries, tombstones, postings, order, .. } = &mut *self.state;
        if let Some(done) = keeping.running.as_ref().and_then(|it| it.get()).cloned() {
            values.settle(done.rows);
            entries.settle(done.rows);
            tombstones.settle(done.rows);
            postings.settle(done.rows);
            order.settle(done.rows);
            (keeping.last, keeping.running, keeping.can_evict) = (Some(done), None, true);
        }
        let Some(Commit { content, rows, tree: version }) = &keeping.last else { return };
        // The tree of a block that has waited for its certificate can stand on an earlier commit.
        if let Some((tree, version)) = self.tree.as_mut().zip(*version) {
            keeping.can_evict |= tree.follow(content, version);
        }
        let (rows, before) = (*rows, self.memory());
        if before <= self.allowance || !std::mem::take(&mut self.state.keeping.can_evict) {
            return;
        }
        self.state.keeping.has_evicted = true;
        self.state.values.evict(rows, self.allowance / 8);
        self.state.entries.evict(rows, self.allowance / 8);
        self.state.tombstones.evict(rows, 0);
        self.state.postings.evict(rows, 0);
        self.state.order.evict(rows, 0);
        if let Some(tree) = &mut self.tree {
            tree.evict();
        }
        let freed = before.saturating_sub(self.memory());
        self.state.keeping.memory_then = self.state.keeping.memory_then.saturating_sub(freed);
    }

    fn wait(&mut self) {
        if self.state.keeping.running.is_some() {
            self.files.wait();
            self.follow();
        }
    }

    /// With a note the commit is a whole state.
    fn begin(&mut self, note: Option<Vec<u8>>) -> Result<(), NotWritten> {
        let memory = self.memory();
        let keeping = &mut self.state.keeping;
        if keeping.own.is_none() {
            keeping.own =
                self.files.create().map(|file| OwnFile { file, has_tree: Arc::default() });
        }
        let own = keeping.own.clone().filter(|own| own.file.is_writable()).ok_or(NotWritten)?;
        own.has_tree.fetch_or(self.tree.is_some(), Relaxed);
        let (state, tree) = (self.state.clone(), self.tree.as_deref().cloned());
        let result = Arc::new(OnceLock::new());
        let keeping = &mut self.state.keeping;
        keeping.running = Some(Arc::clone(&result));
        keeping.was_demanded = std::mem::take(&mut keeping.demands) > 0;
        // A state that is not whole in its file still lacks a commit.
        (keeping.uncommitted, keeping.memory_then) = (note.is_none().into(), memory);
        self.files.begin(Box::new(move || {
            let mut fill = |put: Put<'_>| state.write_changes(tree.as_ref(), note.as_deref(), put);
            let content = Arc::clone(&own.file).commit(&mut fill);
            if note.is_some() {
                own.file.is_whole();
            }
            let tree = tree.as_ref().map(StateTree::version);
            result.get_or_init(|| Commit { content, rows: state.version, tree });
        }));
        Ok(())
    }

    /// Returns whether a commit is due.
    fn tend(&mut self) -> bool {
        if self.state.keeping.is_stopping {
            return self.is_due_at_stop();
        }
        self.follow();
        if self.memory() > self.allowance || self.state.keeping.is_behind(self.allowance) {
            self.wait();
        }
        let is_due = match self.state.keeping.own {
            // Only a commit frees changed pages, however few bytes have changed them.
            Some(_) if self.memory() > self.allowance => self.uncommitted() > 0,
            Some(_) => {
                let is_overdue = self.files.is_commit_overdue(self.state.keeping.uncommitted);
                self.uncommitted() > most_growth(self.allowance)
                    || self.uncommitted() > 0 && is_overdue
            }
            None => self.memory() > most_without_file(self.allowance),
        };
        if self.state.keeping.running.is_none() {
            return is_due || self.state.keeping.demands > 0;
        }
        // All members store a snapshot after the same block, so their commits must not all speed up for it.
        let is_urgent = is_due || self.state.keeping.is_outdated();
        let urgency = if is_urgent { URGENT } else { self.urgency() };
        self.files.set_urgency(self.state.keeping.uncommitted, urgency);
        false
    }

    fn is_due_at_stop(&mut self) -> bool {
        if !self.files.wait_at_stop() {
            return false;
        }
        self.follow();
        let Keeping { own, uncommitted, demands, .. } = &*self.state.keeping;
        let least = LEAST_AT_STOP.max(self.state.size / PART_AT_STOP);
        *demands > 0 || *uncommitted > if own.is_some() { 0 } else { least }
    }

    fn commit_at_stop(&mut self, note: Vec<u8>) -> Result<(), NotWritten> {
        if !self.state.has_file() {
            // A start builds the tree of a small state in memory.
            self.tree = None;
        }
        self.begin(Some(note))?;
        self.files.wait_at_stop();
        Ok(())
    }

    fn keep(&mut self, note: impl FnOnce() -> Option<Vec<u8>>) -> Result<(), NotWritten> {
        if !self.tend() {
            return Ok(());
        }
        if self.state.keeping.is_stopping {
            // A commit without a note would take the last whole state from the next start.
            return note().map_or(Ok(()), |note| self.commit_at_stop(note));
        }
        let begun = self.begin(note());
        if self.memory() <= self.allowance {
            return Ok(());
        }
        self.wait();
        begun
    }
}

impl State {
    /// The files to which this state may go.
    #[must_use]
    pub fn files(&self) -> Option<Arc<dyn StateFiles>> {
        self.keeping.files.clone()
    }

    /// Lets this state go to one of these files when it grows.
    pub fn set_files(&mut self, files: Option<Arc<dyn StateFiles>>) {
        self.keeping.files = files;
    }

    /// Whether it has grown into a file.
    #[must_use]
    pub const fn has_file(&self) -> bool {
        self.keeping.own.is_some()
    }

    /// Whether a read, or keeping it without a tree, may have to wait for the disk.
    #[must_use]
    pub fn may_wait(&self) -> bool {
        let Keeping { files, has_evicted, .. } = &*self.keeping;
        let allowance = files.as_ref().map(|files| files.allowance());
        *has_evicted || allowance.is_some_and(|it| self.memory() > it || self.keeping.is_behind(it))
    }

    /// Counts bytes that a start would have to execute again.
    pub const fn add_backlog(&mut self, bytes: u64) {
        self.keeping.uncommitted = self.keeping.uncommitted.saturating_add(bytes);
    }

    /// Makes a commit due, if this state has a file. A running commit keeps its pace, unless an earlier demand is still
    /// not met.
    pub const fn demand_commit(&mut self) {
        self.keeping.demands = self.keeping.demands.saturating_add(self.has_file() as u8);
    }

    /// Makes the next [`Self::keep`] the last. It commits what a start would have to execute again, and waits for that as
    /// long as [the stop allows](StateFiles::wait_at_stop).
    pub const fn announce_stop(&mut self) {
        self.keeping.is_stopping = true;
    }

    /// Begins a commit if one is due, and keeps state and tree within the group's memory, for which it may wait for the
    /// disk. The journal must have the state's last block, with this id and hash. [`KeptState::note`] returns the `note`.
    ///
    /// # Errors
    /// [`NotWritten`]; state and tree are still right.
    pub fn keep(
        &mut self,
        tree: Option<&mut StateTree>,
        (id, hash): (BlockId, Digest),
        note: &[u8],
    ) -> Result<(), NotWritten> {
        let summary = || {
            let mut writer = Writer::new();
            id.write(&mut writer);
            hash.write(&mut writer);
            writer.bytes(note);
            Some(writer.finish())
        };
        self.with_keeper(tree, |keeper| keeper.keep(summary)).unwrap_or(Ok(()))
    }

    /// As [`Self::keep`] without a tree, but begins no commit. Returns whether one is due, for a caller that has to
    /// prepare it.
    pub fn tend(&mut self) -> bool {
        self.with_keeper(None, |keeper| keeper.tend()).unwrap_or(false)
    }

    fn with_keeper<T>(
        &mut self,
        tree: Option<&mut StateTree>,
        work: impl FnOnce(&mut Keeper<'_>) -> T,
    ) -> Option<T> {
        let files = self.files()?;
        let mut keeper = Keeper { state: self, tree, allowance: files.allowance(), files };
        let result = work(&mut keeper);
        keeper.files.set_used(keeper.memory());
        Some(result)
    }

    /// As [`Self::keep`], for a state with which no start may begin, such as one that is still being filled.
    ///
    /// # Errors
    /// [`NotWritten`]; the state is still right.
    pub fn spill(&mut self) -> Result<(), NotWritten> {
        self.with_keeper(None, |keeper| keeper.keep(|| None)).unwrap_or(Ok(()))
    }

    /// The file for the first tree of this state, and the bytes of memory that building it may take.
    pub(super) fn file_for_tree(&self) -> Option<(Arc<dyn StateFile>, u64)> {
        let own = self.keeping.own.as_ref().filter(|own| !own.has_tree.swap(true, Relaxed))?;
        let room = (self.keeping.files.as_ref()?.allowance() / 2).min(MOST_GROWTH);
        Some((Arc::clone(&own.file), room))
    }

    fn write_changes(&self, tree: Option<&StateTree>, note: Option<&[u8]>, put: Put<'_>) {
        let stored = self.keeping.last.as_ref().map_or(0, |commit| commit.rows);
        self.values.write_changes(stored, put);
        self.entries.write_changes(stored, put);
        self.tombstones.write_changes(stored, put);
        self.postings.write_changes(stored, put);
        self.order.write_changes(stored, put);
        if let Some(tree) = tree {
            tree.write_changes(put);
        }
        let Some(note) = note else { return put(&[Section::Summary as u8], None) };
        let mut writer = Writer::new();
        writer.u8(LAYOUT);
        writer.raw(note);
        writer.u64(self.size);
        self.values.write_summary(&mut writer);
        self.entries.write_summary(&mut writer);
        self.tombstones.write_summary(&mut writer);
        writer.option(tree, |writer, tree| tree.write_summary(writer));
        let mentions_order = self.lacks_order || !self.order.is_empty();
        if mentions_order || !self.has_postings() || !self.postings.is_empty() {
            writer.u8((!self.has_postings()).into());
            self.postings.write_summary(&mut writer);
        }
        if mentions_order {
            writer.u8(self.lacks_order.into());
            self.order.write_summary(&mut writer);
        }
        put(&[Section::Summary as u8], Some(&writer.finish()));
    }
}
