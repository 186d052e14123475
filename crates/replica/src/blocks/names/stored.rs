//! The trxs that a producer has named, in memory and in its journal (NAM-1, NAM-2, NAM-5, NAM-6).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use quorate_consensus::core::{Record, Time, Topic};
use quorate_consensus::footprint::Footprint;
use quorate_consensus::image::Image;
use quorate_consensus::limits::PAST_EPOCHS;
use quorate_crypto::hash::Digest;
use quorate_crypto::threshold::NodeIndex;
use quorate_ledger::chain::trx::MAX_TRX;
use quorate_ledger::encoding::codec::{CodecError, Reader, Writer};
use quorate_ledger::encoding::ids::{Epoch, ViewNumber};
use quorate_ledger::mutants::{Mutant, mutated};

use super::Instance;
use crate::executor::CheckedTrx;
use crate::executor::proposal::NAME_BYTES;
use crate::limits::{
    COMPACT_BYTES, LONGEST_WINDOW, MAX_NAMED_INSTANCES, MAX_PROPOSAL_TRXS, NAMED_AGAIN_MS,
    RESEND_MS, WINDOW_BYTES,
};

/// First part of the key of a note of [`Topic::Group`]. View and instance follow, and the note is a list of trxs.
const NOTE: &[u8] = b"named/";

fn note((view, epoch): Instance, bytes: Vec<u8>) -> Record {
    let key = [NOTE, &view.0.to_be_bytes(), &epoch.0.to_be_bytes()].concat();
    Record::Note { topic: Topic::Group, key, bytes: bytes.into() }
}

#[derive(Clone, Image)]
struct Stored {
    bytes: Arc<[u8]>,
    /// In which instance and when this producer first named the trx.
    since: (Epoch, Time),
    /// The members that it has sent the trx to.
    sent: BTreeSet<NodeIndex>,
}

/// How a producer proposes the trxs among which it chooses.
#[derive(Default)]
pub(crate) struct Sorted<'a> {
    pub(crate) named: Vec<&'a CheckedTrx>,
    /// NAM-6: it proposes all of these.
    pub(crate) overdue: Vec<&'a CheckedTrx>,
    /// It proposes its share of these.
    pub(crate) shared: Vec<&'a CheckedTrx>,
}

/// The named trxs of the latest instances.
#[derive(Clone, Default, Image)]
pub(crate) struct StoredTrxs {
    /// The contents of each note, by their leaves. A note serves its instance and the next one, so a trx that misses
    /// one block is written once.
    notes: BTreeMap<Instance, BTreeMap<Digest, Stored>>,
    /// When each member last had an answer.
    answered: BTreeMap<NodeIndex, Time>,
}

impl StoredTrxs {
    /// Reads the notes of [`Topic::Group`] that have named trxs.
    pub(crate) fn restore(now: Time, notes: &[(Vec<u8>, Arc<[u8]>)]) -> Result<Self, CodecError> {
        let mut this = Self::default();
        for (key, bytes) in notes {
            let Some(mut key) = key.strip_prefix(NOTE).map(Reader::new) else { continue };
            let instance = (ViewNumber(key.u64()?), Epoch(key.u64()?));
            let trxs = Reader::new(bytes)
                .list("trxs", MAX_PROPOSAL_TRXS, |it| it.bytes("trx", MAX_TRX))?;
            let stored = |trx: &[u8]| {
                let (since, sent) = ((instance.1, now), BTreeSet::new());
                (CheckedTrx::leaf_of(trx), Stored { bytes: trx.into(), since, sent })
            };
            this.notes.insert(instance, trxs.into_iter().map(stored).collect());
        }
        Ok(this)
    }

    fn find(&self, leaf: &Digest) -> Option<&Stored> {
        self.notes.values().rev().find_map(|trxs| trxs.get(leaf))
    }

    pub(crate) fn get(&self, leaf: &Digest) -> Option<CheckedTrx> {
        CheckedTrx::stored(&self.find(leaf)?.bytes)
    }

    /// NAM-1, NAM-6. `late_ms` is how long late links can explain that others lack a trx.
    pub(crate) fn sort<'a>(
        &self,
        (now, late_ms): (Time, u64),
        epoch: Epoch,
        producers: usize,
        window: Vec<&'a CheckedTrx>,
    ) -> Sorted<'a> {
        if window.iter().map(|trx| trx.bytes.len()).sum::<usize>() < COMPACT_BYTES {
            return Sorted { shared: window, ..Sorted::default() };
        }
        let is_overdue = |Stored { since: (first, at), .. }: &Stored| {
            epoch > first.next() && now >= at.after(RESEND_MS.max(late_ms))
        };
        let (mut sorted, mut room) = (Sorted::default(), WINDOW_BYTES);
        for trx in window {
            let is_short = trx.bytes.len() < 2 * producers * NAME_BYTES;
            let wants_whole = is_short || self.find(&trx.leaf).is_some_and(is_overdue);
            // A window of batches of posts is longer than a proposal may be.
            match room.checked_sub(trx.bytes.len()).filter(|_| wants_whole) {
                Some(left) => {
                    room = left;
                    if is_short { &mut sorted.shared } else { &mut sorted.overdue }.push(trx);
                }
                None => sorted.named.push(trx),
            }
        }
        sorted
    }

    /// NAM-2: takes the trxs that this producer names in an instance. Returns their note, unless the last one has them all.
    ///
    /// The note may replace one from before a crash. The proposal for that has not left, or there would be no second one.
    pub(crate) fn store(
        &mut self,
        now: Time,
        instance: Instance,
        trxs: &[&CheckedTrx],
    ) -> Option<Record> {
        let (view, epoch) = instance;
        let last = epoch.0.checked_sub(1).and_then(|last| self.notes.get(&(view, Epoch(last))));
        let is_new = |trx: &&&CheckedTrx| last.is_none_or(|last| !last.contains_key(&trx.leaf));
        let new: Vec<&CheckedTrx> = trxs.iter().filter(is_new).copied().collect();
        if new.is_empty() {
            return None;
        }
        let stored = |trx: &&CheckedTrx| {
            let since = self.find(&trx.leaf).map_or((epoch, now), |stored| stored.since);
            (trx.leaf, Stored { bytes: Arc::clone(&trx.bytes), since, sent: BTreeSet::new() })
        };
        let stored = new.iter().map(stored).collect();
        self.notes.insert(instance, stored);
        let mut writer =
            Writer::with_capacity(4 + new.iter().map(|trx| 4 + trx.bytes.len()).sum::<usize>());
        writer.list(&new, |writer, trx| writer.bytes(&trx.bytes));
        Some(note(instance, writer.finish()))
    }

    /// NAM-2: removes the notes that no instance needs which a core in `current` keeps.
    pub(crate) fn forget(&mut self, (view, current): Instance) -> impl Iterator<Item = Record> {
        let oldest = (view, Epoch(current.0.saturating_sub(PAST_EPOCHS + 1)));
        std::iter::from_fn(move || {
            let old = self.notes.first_entry().filter(|first| *first.key() < oldest)?;
            Some(note(old.remove_entry().0, Vec::new()))
        })
    }

    /// NAM-5: the trxs that a member gets for its question, no more than one proposal can name.
    pub(crate) fn answer(
        &mut self,
        now: Time,
        to: NodeIndex,
        leaves: &BTreeSet<Digest>,
        is_late: impl FnOnce(Time) -> bool,
    ) -> BTreeMap<Digest, Arc<[u8]>> {
        let last = self.answered.get(&to).copied().unwrap_or_default();
        let repeats = last.after(NAMED_AGAIN_MS) <= now && !is_late(last);
        let (mut answer, mut bytes) = (BTreeMap::new(), 0);
        for leaf in leaves {
            let stored = self.notes.values_mut().rev().find_map(|trxs| trxs.get_mut(leaf));
            if let Some(stored) = stored.filter(|_| bytes <= LONGEST_WINDOW)
                && (stored.sent.insert(to) || repeats || mutated(Mutant::NamedAnswersUnpaced))
            {
                bytes += stored.bytes.len();
                answer.insert(*leaf, Arc::clone(&stored.bytes));
            }
        }
        if !answer.is_empty() {
            self.answered.insert(to, now);
        }
        answer
    }

    pub(crate) fn footprint(&self, into: &mut Footprint) {
        into.add("named_instances", self.notes.len(), MAX_NAMED_INSTANCES);
    }
}
