//! Makes a claim about the past from the present state and from the blocks that it asks for. It follows the versions
//! of each key backwards, so it reads no block that has not written one of its keys.

use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};

use super::{Earlier, HistoryClaim, PastClaim, Source, Successor, WriteClaim};
use crate::chain::header::HEADER_BYTES;
use crate::chain::map_write::Version;
use crate::encoding::codec::Canonical as _;
use crate::encoding::ids::BlockId;
use crate::encoding::limits::{MAX_CLAIMED_KEYS, MAX_PAGE_BYTES, MAX_PAST_KEYS};
use crate::encoding::merkle::MerkleTree;
use crate::proofs::anchored::Claim;
use crate::state::entry::{Discloser, Entry, Kind, MAPS};
use crate::state::hashes::key_hash;
use crate::state::records::{SkimmedWrites, WriteRecord};
use crate::state::{State, StateTree};

/// What a claim shall say about a map.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Goal {
    /// What it had after a block.
    Values {
        /// The key; `None` for the whole map.
        key: Option<Vec<u8>>,
        /// The block. It has format 5, and is not after the present state.
        at: BlockId,
        /// Whether the claim also shows the time of the next block, if there is one.
        until: bool,
    },
    /// The writes to a key.
    History {
        /// The key.
        key: Vec<u8>,
        /// The version of the newest write; `None` for the present one.
        from: Option<Version>,
        /// Most writes, at least 1.
        limit: usize,
    },
}

/// Why there is no claim.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Ungathered {
    /// The claim needs what this block has written.
    NoWrites(BlockId),
    /// No write has given the key this version.
    NoWrite(Version),
    /// The claim needs an entry from before the upgrade, which has been replaced.
    Converted,
    /// The map has had more than [`MAX_PAST_KEYS`] keys.
    ManyKeys,
}

/// What the gatherer wants from a block. Each number is a position in [`Gatherer::keys`].
enum Task {
    Header,
    /// The block's first write to the key: that is the successor, or leads to an earlier block.
    Successor(usize),
    /// The write that the key's successor has replaced.
    Replaced(usize, Version),
    /// The next write of the history.
    Older(Version),
}

/// A claim that is being made.
pub struct Gatherer {
    head: BlockId,
    state: State,
    tree: StateTree,
    map: String,
    goal: Goal,
    /// Each with its map. A whole map has its count first.
    keys: Vec<(String, Vec<u8>, Source)>,
    writes: Vec<WriteClaim>,
    tasks: BTreeMap<BlockId, Vec<Task>>,
    blocks: BTreeMap<BlockId, Earlier>,
    bytes: usize,
}

impl Gatherer {
    /// Begins a claim for block `head`, with the state after it. It does no work before [`Self::plan`].
    #[must_use]
    pub fn new(head: BlockId, (state, tree): (State, StateTree), map: String, goal: Goal) -> Self {
        let (keys, writes) = (Vec::new(), Vec::new());
        let (tasks, blocks) = (BTreeMap::new(), BTreeMap::new());
        Self { head, state, tree, map, goal, keys, writes, tasks, blocks, bytes: 0 }
    }

    /// The block of the claim.
    #[must_use]
    pub const fn head(&self) -> BlockId {
        self.head
    }

    /// What the claim shall say.
    #[must_use]
    pub const fn goal(&self) -> &Goal {
        &self.goal
    }

    /// About how many bytes the claim has so far.
    #[must_use]
    pub const fn bytes(&self) -> usize {
        self.bytes
    }

    /// Finds out which blocks it needs first. `successor` may know the first block after [`Goal::Values::at`] that has
    /// written a key of a map. That saves the blocks of all later writes to the key.
    pub fn plan(
        &mut self,
        mut successor: impl FnMut(&str, &[u8]) -> Option<BlockId>,
    ) -> Result<(), Ungathered> {
        let (state, map) = (self.state.clone(), self.map.clone());
        let (key, at, until) = match self.goal.clone() {
            Goal::Values { key, at, until } => (key, at, until),
            Goal::History { key, from, .. } => {
                let newest = from.or_else(|| state.entry(&map, &key).map(|entry| entry.version));
                match newest.filter(|it| (BlockId(1)..=self.head).contains(&it.block)) {
                    Some(version) => self.want(version.block, Task::Older(version)),
                    None => from.map_or(Ok(()), |from| Err(Ungathered::NoWrite(from)))?,
                }
                return Ok(());
            }
        };
        self.want(at, Task::Header);
        if until && at < self.head {
            self.want(at.next(), Task::Header);
        }
        let names = match &key {
            Some(key) => vec![(map.as_str(), key.as_slice().into())],
            None => {
                let had = Vec::from_iter(state.entries_from(&map, &[]).take(MAX_PAST_KEYS + 1));
                if had.len() > MAX_PAST_KEYS {
                    return Err(Ungathered::ManyKeys);
                }
                let may_count = |it: &Entry| it.version.block > at || it.kind() != Kind::Tombstone;
                let keys = had.into_iter().filter(|(_, entry)| may_count(entry));
                let keys = keys.map(|(key, _)| (map.as_str(), key));
                [(MAPS, map.as_bytes().into())].into_iter().chain(keys).collect()
            }
        };
        for (map, key) in names {
            match state.entry(map, &key) {
                Some(entry) if entry.version.block > at => {
                    let last = entry.version.block;
                    let block = successor(map, &key).filter(|it| (at.next()..last).contains(it));
                    self.want(block.unwrap_or(last), Task::Successor(self.keys.len()));
                }
                entry => {
                    self.bytes += map.len() + 2 * key.len();
                    self.bytes +=
                        entry.as_ref().and_then(Entry::stored).map_or(0, |value| value.len());
                }
            }
            self.keys.push((map.to_owned(), key.to_vec(), Source::Present));
        }
        Ok(())
    }

    fn want(&mut self, block: BlockId, task: Task) {
        self.tasks.entry(block).or_default().push(task);
    }

    /// The blocks that it needs, newest first. Each that it takes can add earlier ones.
    pub fn wanted(&self) -> impl Iterator<Item = BlockId> {
        self.tasks.keys().rev().copied()
    }

    /// Whether it needs more of a wanted block than the header.
    #[must_use]
    pub fn wants_writes(&self, block: BlockId) -> bool {
        // A block that it has yet to take can lead to any earlier one.
        self.tasks
            .range(block..)
            .flat_map(|(_, tasks)| tasks)
            .any(|task| !matches!(task, Task::Header))
    }

    /// Ends a history before its next write. It does nothing to one without a write, or to values.
    pub fn cut(&mut self) {
        if !self.writes.is_empty() {
            self.tasks.clear();
        }
    }

    /// Takes a block that it has wanted, with its path in the history of [`Self::head`].
    pub fn take(
        &mut self,
        earlier: Earlier,
        writes: Option<&SkimmedWrites<'_>>,
        discloser: &Discloser,
    ) -> Result<(), Ungathered> {
        let id = earlier.header.id;
        let (empty, mut is_shown) = (SkimmedWrites::default(), false);
        let set = writes.unwrap_or(&empty);
        let tree = LazyCell::new(|| set.tree());
        let firsts = self.first_records(id, set);
        while let Some(task) = self.tasks.get_mut(&id).and_then(Vec::pop) {
            is_shown |= match task {
                Task::Header => true,
                _ if writes.is_none() => return Err(Ungathered::NoWrites(id)),
                Task::Successor(slot) => {
                    let (index, record) = firsts.get(&slot).ok_or(Ungathered::NoWrites(id))?;
                    self.succeed(slot, (id, *index, *record), &tree)?
                }
                Task::Replaced(slot, version) => {
                    let (map, key, source) = &mut self.keys[slot];
                    let write = claim((set, &tree), (map, key), version, discloser)?;
                    self.bytes += size(&write);
                    if let Source::Replaced(successor) = source {
                        successor.replaced = Some(write);
                    }
                    true
                }
                Task::Older(version) => {
                    let Goal::History { key, limit, .. } = &self.goal else { continue };
                    let write = claim((set, &tree), (&self.map, key), version, discloser)?;
                    let (next, limit) = (write.record.replaced, MAX_CLAIMED_KEYS.min(*limit));
                    self.bytes += size(&write);
                    self.writes.push(write);
                    if next.block > BlockId(0) && self.writes.len() < limit {
                        self.want(next.block, Task::Older(next));
                    }
                    true
                }
            };
            if self.bytes > MAX_PAGE_BYTES {
                self.cut();
            }
        }
        self.tasks.remove(&id);
        if is_shown && id < self.head && !self.blocks.contains_key(&id) {
            self.bytes += HEADER_BYTES + 32 * earlier.path.len();
            self.blocks.insert(id, earlier);
        }
        Ok(())
    }

    /// A block's first record of each key whose successor it may have, with its index.
    fn first_records(
        &self,
        block: BlockId,
        set: &SkimmedWrites<'_>,
    ) -> BTreeMap<usize, (usize, WriteRecord)> {
        let tasks = self.tasks.get(&block).into_iter().flatten();
        let slots = tasks.filter_map(|task| match task {
            Task::Successor(slot) => {
                Some((key_hash(&self.keys[*slot].0, &self.keys[*slot].1), *slot))
            }
            _ => None,
        });
        let mut open = BTreeMap::from_iter(slots);
        let records = set.records().enumerate();
        records.filter_map(|(index, it)| Some((open.remove(&it.key)?, (index, *it)))).collect()
    }

    /// Takes a block's first record of a key. Returns whether the claim may show it.
    fn succeed(
        &mut self,
        slot: usize,
        (block, index, record): (BlockId, usize, WriteRecord),
        tree: &LazyCell<MerkleTree, impl FnOnce() -> MerkleTree>,
    ) -> Result<bool, Ungathered> {
        let Goal::Values { key, at, .. } = &self.goal else { return Ok(false) };
        let is_listed = key.is_some() || slot == 0 || record.replaced != Version::NONE;
        match record.replaced {
            Version::NONE => {}
            Version::CONVERTED => return Err(Ungathered::Converted),
            // An intact ledger has no such record, and the walk would not end.
            version if version.block >= block => return Err(Ungathered::NoWrite(version)),
            version if version.block > *at => {
                self.want(version.block, Task::Successor(slot));
                return Ok(false);
            }
            version => self.want(version.block, Task::Replaced(slot, version)),
        }
        let path = if is_listed { tree.proof(index).unwrap_or_default() } else { Vec::new() };
        self.bytes += usize::from(is_listed) * (WriteRecord::MAX_BYTES + 32 * path.len());
        let successor = Successor { block, index: index as u32, record, path, replaced: None };
        self.keys[slot].2 = Source::Replaced(Box::new(successor));
        Ok(is_listed)
    }

    /// The claim. It holds if no block is [wanted](Self::wanted).
    #[must_use]
    pub fn finish(self, discloser: &Discloser) -> Claim {
        let Self { state, tree, map, goal, mut keys, writes, mut blocks, .. } = self;
        let (is_whole, at, until) = match goal {
            Goal::Values { key, at, until } => (key.is_none(), at, until),
            Goal::History { key, from, .. } => {
                let way = || tree.part(&state, [(map.as_str(), key.as_slice())], discloser);
                let (part, blocks) = (from.is_none().then(way), blocks.into_values().collect());
                return Claim::History(Box::new(HistoryClaim { blocks, map, key, part, writes }));
            }
        };
        keys.retain(|(its, _, source)| !is_whole || *its != map || source.has_value());
        let mut named = BTreeSet::from([at, if until { at.next() } else { at }]);
        let mut present = Vec::new();
        for (map, key, source) in &keys {
            match source {
                Source::Present => present.push((map.as_str(), key.as_slice())),
                Source::Replaced(it) => named.extend([it.block, it.record.replaced.block]),
            }
        }
        blocks.retain(|id, _| named.contains(id));
        let (part, blocks) =
            (tree.part(&state, present, discloser), blocks.into_values().collect());
        let mut keys = keys.into_iter().map(|(_, key, source)| (key, source));
        let count = if is_whole { keys.next().map(|(_, source)| source) } else { None };
        Claim::Past(Box::new(PastClaim { blocks, at, map, count, part, keys: keys.collect() }))
    }
}

impl Source {
    /// Of a whole map the plan has left out the present tombstones.
    fn has_value(&self) -> bool {
        let Self::Replaced(successor) = self else { return true };
        successor.replaced.as_ref().is_some_and(|write| write.shown.entry.stored().is_some())
    }
}

fn claim(
    (set, tree): (&SkimmedWrites<'_>, &MerkleTree),
    (map, key): (&str, &[u8]),
    version: Version,
    discloser: &Discloser,
) -> Result<WriteClaim, Ungathered> {
    WriteClaim::of((set, tree), (map, key), version.place, discloser)
        .ok_or(Ungathered::NoWrite(version))
}

fn size(WriteClaim { path, shown, .. }: &WriteClaim) -> usize {
    let value = shown.entry.stored().map_or(0, |value| value.len());
    WriteRecord::MAX_BYTES + 32 * path.len() + shown.map.len() + 2 * shown.key.len() + value
}

impl WriteClaim {
    /// The write of the item at `place` to a key, among the writes of a block with their [tree](SkimmedWrites::tree).
    #[must_use]
    pub fn of(
        (set, tree): (&SkimmedWrites<'_>, &MerkleTree),
        (map, key): (&str, &[u8]),
        place: u32,
        discloser: &Discloser,
    ) -> Option<Self> {
        let (index, written) = set.find(place, map, key)?;
        Some(Self {
            index: u32::try_from(index).ok()?,
            record: written.record,
            path: tree.proof(index)?,
            shown: discloser.show(map, key, &written.shown.entry),
        })
    }
}
