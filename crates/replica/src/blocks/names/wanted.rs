//! Collects the trxs whose names count in a decision (NAM-4).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use quorate_consensus::core::Time;
use quorate_consensus::evidence::{Evidence, Fault};
use quorate_consensus::image::Image;
use quorate_crypto::hash::Digest;
use quorate_crypto::threshold::NodeIndex;
use quorate_ledger::encoding::ids::GroupId;

use super::Instance;
use crate::executor::CheckedTrx;
use crate::executor::proposal::Name;
use crate::limits::{COMPACT_WAIT_MS, NAMED_AGAIN_MS, STATUS_MAX_MS};

/// The trxs that one decision needs.
#[derive(Clone, Image)]
pub(crate) struct Wanted {
    pub(crate) instance: Instance,
    /// Whether the decision has any name, also one that does not count.
    pub(crate) has_names: bool,
    found: Vec<CheckedTrx>,
    /// The leaf of each trx that is lacking, with the producers that have stored it.
    missing: BTreeMap<Digest, Vec<NodeIndex>>,
    /// When the decision arrived, or when this producer last asked.
    since: Time,
    /// How often it has asked.
    rounds: u32,
    /// The producers that owe an answer. No other producer can make this one check trxs.
    asked: BTreeSet<NodeIndex>,
}

impl Wanted {
    /// `find` returns a trx that this producer has.
    pub(crate) fn new(
        now: Time,
        (instance, has_names): (Instance, bool),
        counted: impl Iterator<Item = (Name, Vec<NodeIndex>)>,
        find: impl Fn(&Name) -> Option<CheckedTrx>,
    ) -> Self {
        let (mut found, mut missing) = (Vec::new(), BTreeMap::new());
        for (name, namers) in counted {
            match find(&name) {
                Some(trx) => found.push(trx),
                None => drop(missing.insert(name.1, namers)),
            }
        }
        Self { instance, has_names, found, missing, since: now, rounds: 0, asked: BTreeSet::new() }
    }

    /// The trxs, once all have arrived.
    pub(crate) fn whole(&self) -> Option<&[CheckedTrx]> {
        self.missing.is_empty().then_some(&self.found)
    }

    /// Whether trxs are lacking that only gossip is expected to bring so far.
    pub(crate) fn awaits_gossip(&self) -> bool {
        self.rounds == 0 && !self.missing.is_empty()
    }

    /// Takes a trx if it is lacking.
    pub(crate) fn offer(&mut self, trx: &CheckedTrx) {
        if self.missing.remove(&trx.leaf).is_some() {
            self.found.push(trx.clone());
        }
    }

    /// Takes an answer. The leaf of a batch does not cover its items, so each trx is checked by TRX-1.
    pub(crate) fn take_answer(
        &mut self,
        group: GroupId,
        from: NodeIndex,
        trxs: &BTreeMap<Digest, Arc<[u8]>>,
    ) -> Result<(), Evidence> {
        let lacking: Vec<_> =
            trxs.iter().filter(|(leaf, _)| self.missing.contains_key(leaf)).collect();
        // The answer to a question of an earlier instance must not use this one up.
        if lacking.is_empty() || !self.asked.remove(&from) {
            return Ok(());
        }
        for (_, bytes) in lacking {
            let trx = CheckedTrx::decode(bytes, group, |_| false);
            self.offer(&trx.map_err(|why| Evidence::new(from, Fault::BadTrx, why.to_string()))?);
        }
        Ok(())
    }

    /// When the next questions are due, if nothing is under way.
    pub(crate) fn due(&self) -> Option<Time> {
        let pause = match self.rounds {
            0 => COMPACT_WAIT_MS,
            rounds => (NAMED_AGAIN_MS << (rounds - 1).min(16)).min(STATUS_MAX_MS),
        };
        (!self.missing.is_empty()).then(|| self.since.after(pause))
    }

    /// The leaves to ask each producer for now. `arrives` tells whether packets that are older than so many milliseconds
    /// still arrive. `unanswered` has those that were asked alone and in vain: others go first.
    pub(crate) fn questions(
        &mut self,
        (now, me): (Time, NodeIndex),
        unanswered: &mut BTreeSet<NodeIndex>,
        arrives: impl FnOnce(u64) -> bool,
    ) -> BTreeMap<NodeIndex, BTreeSet<Digest>> {
        let mut questions: BTreeMap<NodeIndex, BTreeSet<Digest>> = BTreeMap::new();
        if self.due().is_none_or(|at| at > now) || arrives(now.0.saturating_sub(self.since.0)) {
            return questions;
        }
        if self.rounds == 1 {
            unanswered.extend(&self.asked);
        }
        for (leaf, namers) in &self.missing {
            let others = namers.iter().filter(|namer| **namer != me);
            // Each producer begins with its successor, which spreads the answers.
            let rank = |namer: &&NodeIndex| (unanswered.contains(namer), **namer < me, **namer);
            let first = others.clone().min_by_key(rank);
            for namer in others.filter(|namer| self.rounds > 0 || Some(*namer) == first) {
                questions.entry(*namer).or_default().insert(*leaf);
            }
        }
        (self.since, self.rounds) = (now, self.rounds.saturating_add(1));
        self.asked.extend(questions.keys());
        questions
    }
}
