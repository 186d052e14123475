//! The tree in a file, as pages.
//!
//! A *leaf page* is a largest subtree with at most [`PAGE_LEAVES`] leaves. Above them, an *inner page* begins at each
//! multiple of [`PAGE_LEVELS`]. A page is wholly in memory or not at all.
//!
//! A page has the hashes of all its nodes but the top, because computing them would cost ten times as much as a write's
//! own path. Loading it computes the top and compares that with the page above, which finds a page of another commit.
//! The file itself finds changed bytes.

use std::sync::Arc;

use quorate_crypto::hash::Digest;

use super::{BUCKET, Change, Content, StateTree, Subtree, hash_of};
use crate::encoding::codec::{Canonical as _, CodecError, Reader, Writer};
use crate::state::Workers;
use crate::state::file::{Committed, Put, Section, StateFile};
use crate::state::hashes::{Leaf, node_hash};

/// Most leaves of a leaf page, which then has about 2.7 KiB.
pub(super) const PAGE_LEAVES: u8 = 32;
/// Levels of an inner page, which has at most 62 hashes. With one more it would exceed the 4 KiB that a disk reads at once.
const PAGE_LEVELS: usize = 5;
/// About the bytes of memory for each byte of a page.
const MEMORY_PER_BYTE: u64 = 2;
/// About the bytes of memory of a leaf with its share of the nodes.
const LEAF_MEMORY: u64 = 192;
/// Bytes of memory of an inner node.
const NODE_MEMORY: u64 = size_of::<[Subtree; 2]>() as u64 + 16;

/// A key that has the first `depth` bits of `key`, and then leads to this side.
pub(super) fn toward(key: &Digest, depth: usize, side: usize) -> Digest {
    let (mut key, bit) = (*key, 0x80 >> (depth % 8));
    key.0[depth / 8] = key.0[depth / 8] & !bit | if side == 0 { 0 } else { bit };
    key
}

/// The key of a leaf page has no depth, so that the left half of a page that splits takes its place.
fn page_key(key: &Digest, depth: usize, leaves: u8) -> Vec<u8> {
    let mut path = key.0[..depth.div_ceil(8)].to_vec();
    if let Some(last) = path.last_mut() {
        *last &= 0xff << ((8 - depth % 8) % 8);
    }
    if leaves > PAGE_LEAVES {
        return [&[Section::InnerPages as u8, depth as u8], &path[..]].concat();
    }
    while path.pop_if(|last| *last == 0).is_some() {}
    [&[Section::LeafPages as u8], &path[..]].concat()
}

fn read_leaves(bytes: &[u8]) -> impl Iterator<Item = Leaf> {
    let (hashes, _) = bytes.as_chunks::<32>();
    let (pairs, _) = hashes.as_chunks();
    pairs.iter().map(|&[key, value]| Leaf { key: Digest(key), value: Digest(value) })
}

impl Subtree {
    /// Whether it is the top of a page, given that the subtree above it is in an inner page.
    fn begins_page(&self, depth: usize) -> bool {
        self.leaves() <= PAGE_LEAVES || depth.is_multiple_of(PAGE_LEVELS)
    }

    fn write_top(&self, writer: &mut Writer) {
        writer.u8(self.leaves());
        self.hash.write(writer);
    }

    fn read_top(reader: &mut Reader<'_>) -> Result<Self, CodecError> {
        let (leaves, hash) = (reader.u8()?, Digest::read(reader)?);
        Ok(Self::stored(leaves, hash))
    }

    fn stored(leaves: u8, hash: Digest) -> Self {
        let content =
            if leaves == 0 { Content::Leaves(Arc::default()) } else { Content::Stored(leaves) };
        Self { hash, version: 0, content }
    }

    fn write_nodes(&self, depth: usize, writer: &mut Writer) {
        match &self.content {
            Content::Leaves(leaves) => leaves.iter().for_each(|leaf| {
                leaf.key.write(writer);
                leaf.value.write(writer);
            }),
            Content::Halves(leaves, halves) => halves.iter().for_each(|half| {
                half.write_top(writer);
                if *leaves <= PAGE_LEAVES || !half.begins_page(depth + 1) {
                    half.write_nodes(depth + 1, writer);
                }
            }),
            Content::Stored(_) => unreachable!("a page is wholly in memory"),
        }
    }

    /// Reads what [`Self::write_nodes`] wrote below this top.
    fn read_nodes(&self, depth: usize, reader: &mut Reader<'_>) -> Result<Self, CodecError> {
        let leaves = self.leaves();
        let content = if usize::from(leaves) <= BUCKET {
            Content::Leaves(read_leaves(reader.raw(usize::from(leaves) * 64)?).collect())
        } else {
            let mut half = || match Self::read_top(reader)? {
                top if leaves > PAGE_LEAVES && top.begins_page(depth + 1) => Ok(top),
                top => top.read_nodes(depth + 1, reader),
            };
            Content::Halves(leaves, Arc::new([half()?, half()?]))
        };
        Ok(Self { content, ..*self })
    }

    /// Whether its hash is that of the nodes right below it.
    fn has_its_hash(&self, depth: usize) -> bool {
        match &self.content {
            Content::Leaves(leaves) => {
                leaves.is_sorted_by(|a, b| a.key < b.key) && self.hash == hash_of(leaves, depth)
            }
            Content::Halves(_, halves) => self.hash == node_hash(&halves[0].hash, &halves[1].hash),
            Content::Stored(_) => false,
        }
    }

    /// Gives `put` the pages that have changed after version `stored`.
    fn write_changes(&self, (key, depth): (&Digest, usize), stored: u64, put: Put<'_>) {
        if self.version <= stored {
            return;
        }
        if self.begins_page(depth) {
            let mut writer = Writer::with_capacity(3072);
            self.write_nodes(depth, &mut writer);
            let page = writer.finish();
            put(&page_key(key, depth, self.leaves()), Some(&page[..]).filter(|it| !it.is_empty()));
        }
        if let Content::Halves(leaves, halves) = &self.content
            && *leaves > PAGE_LEAVES
        {
            for (side, half) in halves.iter().enumerate() {
                half.write_changes((&toward(key, depth, side), depth + 1), stored, put);
            }
        }
    }

    /// This subtree without the pages that the file has. Adds the memory of the rest to `memory`.
    fn evicted(&self, depth: usize, stored: u64, memory: &mut u64) -> Self {
        match &self.content {
            _ if self.version <= stored && self.begins_page(depth) => {
                Self::stored(self.leaves(), self.hash)
            }
            Content::Halves(leaves, halves) if *leaves > PAGE_LEAVES => {
                *memory += NODE_MEMORY;
                let halves = halves.each_ref().map(|half| half.evicted(depth + 1, stored, memory));
                Self { content: Content::Halves(*leaves, Arc::new(halves)), ..*self }
            }
            _ => {
                *memory += u64::from(self.leaves()) * LEAF_MEMORY;
                self.clone()
            }
        }
    }
}

impl StateTree {
    /// Reads the page that `top` stands for, on the path of `key`. Also returns the memory that it takes.
    pub(super) fn load(&self, top: &Subtree, key: &Digest, depth: usize) -> (Subtree, u64) {
        let file = self.file.as_ref().expect("only a tree with a file drops pages");
        let bytes = file.get_once(&page_key(key, depth, top.leaves())).unwrap_or_default();
        let page = top.read_nodes(depth, &mut Reader::new(&bytes)).ok();
        let page = page.filter(|page| page.has_its_hash(depth));
        let page =
            page.unwrap_or_else(|| file.refute("a page of the tree does not match its hash"));
        (page, bytes.len() as u64 * MEMORY_PER_BYTE)
    }

    /// An estimate of the bytes of memory that pages from the file take. New leaves count with their rows.
    #[must_use]
    pub const fn memory(&self) -> u64 {
        self.memory
    }

    pub(in crate::state) const fn version(&self) -> u64 {
        self.version
    }

    pub(in crate::state) fn write_changes(&self, put: Put<'_>) {
        self.top.write_changes((&Digest::default(), 0), self.stored, put);
    }

    /// Reads from a commit that has this tree up to `version`. Returns whether that is news.
    pub(in crate::state) fn follow(&mut self, file: &Arc<dyn Committed>, version: u64) -> bool {
        let is_later = version > self.stored;
        if version >= self.stored {
            (self.file, self.stored) = (Some(Arc::clone(file)), version);
        }
        is_later
    }

    /// Drops the pages that the file has.
    pub(in crate::state) fn evict(&mut self) {
        self.memory = 0;
        self.top = self.top.evicted(0, self.stored, &mut self.memory);
    }

    pub(in crate::state) fn write_summary(&self, writer: &mut Writer) {
        self.top.write_top(writer);
    }

    pub(in crate::state) fn read_summary(
        reader: &mut Reader<'_>,
        file: &Arc<dyn Committed>,
    ) -> Result<Self, CodecError> {
        let (top, file) = (Subtree::read_top(reader)?, Some(Arc::clone(file)));
        let tree = Self { top, version: 0, file, stored: 0, memory: 0 };
        if tree.top.leaves() > 0 {
            tree.load(&tree.top, &Digest::default(), 0);
        }
        Ok(tree)
    }
}

/// Builds a tree from leaves in any order. With a file, it writes each page about once and keeps to a bound of memory.
pub(super) struct Builder {
    /// One part for each first byte of a key's hash. A part fits the processor's cache.
    parts: Vec<Vec<Change>>,
    /// The file, and the bytes of memory that the builder may take.
    file: Option<(Arc<dyn StateFile>, u64)>,
    /// The leaves in memory.
    held: u64,
    /// How often the parts have gone to the file, and the last of these commits.
    runs: Option<(u32, Arc<dyn Committed>)>,
}

fn run_key(part: usize, run: u32) -> Vec<u8> {
    [&[Section::Runs as u8, part as u8], &run.to_be_bytes()[..]].concat()
}

impl Builder {
    pub(super) fn new(file: Option<(Arc<dyn StateFile>, u64)>) -> Self {
        Self { parts: vec![Vec::new(); 256], file, held: 0, runs: None }
    }

    /// The file, if it should take the leaves in memory. Each of them has `memory` bytes.
    fn overflow(&mut self, memory: u64) -> Option<Arc<dyn StateFile>> {
        let (file, _) = self.file.as_ref().filter(|(_, room)| self.held * memory > *room)?;
        self.held = 0;
        file.is_writable().then(|| Arc::clone(file))
    }

    pub(super) fn add(&mut self, leaf: Leaf) {
        self.parts[usize::from(leaf.key.0[0])].push((leaf.key, Some(leaf.value)));
        self.held += 1;
        let Some(file) = self.overflow(2 * size_of::<Change>() as u64) else { return };
        let run = self.runs.as_ref().map_or(0, |(runs, _)| *runs);
        let content = file.commit(&mut |put| {
            for (index, part) in self.parts.iter_mut().enumerate() {
                let hashes =
                    part.drain(..).map(|(key, value)| [key.0, value.unwrap_or_default().0]);
                let hashes = Vec::from_iter(hashes);
                let bytes = hashes.as_flattened().as_flattened();
                // An interrupted build may have left a run with this key.
                put(&run_key(index, run), Some(bytes).filter(|it| !it.is_empty()));
            }
        });
        self.runs = Some((run + 1, content));
    }

    pub(super) fn finish(mut self) -> StateTree {
        let (mut tree, runs) = (StateTree::empty(), self.runs.take());
        let mut read = Vec::new();
        for (index, mut part) in std::mem::take(&mut self.parts).into_iter().enumerate() {
            if let Some((runs, content)) = &runs {
                for (key, bytes) in content.range(&run_key(index, 0), &run_key(index, *runs)) {
                    part.extend(read_leaves(&bytes).map(|leaf| (leaf.key, Some(leaf.value))));
                    read.push(key);
                }
            }
            self.held += part.len() as u64;
            tree = tree.changed(Workers::default(), part);
            if index == 255 && runs.is_some() {
                self.held = u64::from(u32::MAX);
            }
            if let Some(file) = self.overflow(LEAF_MEMORY) {
                let content = file.commit(&mut |put| {
                    tree.write_changes(put);
                    read.drain(..).for_each(|key| put(&key, None));
                });
                tree.follow(&content, tree.version);
                tree.evict();
            }
        }
        tree
    }
}
