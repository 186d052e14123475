//! Connects the [rules for names](crate::blocks::names) with pool, ordering and journal.

use quorate_consensus::committee::Committee;
use quorate_consensus::core::{Core, Decision, Env, Time};
use quorate_consensus::trace::Trace;
use quorate_crypto::threshold::NodeIndex;
use quorate_ledger::ids::Epoch;
use quorate_ledger::mutants::{Mutant, mutated};

use super::ledger::Chain;
use super::{Out, Replica};
use crate::blocks::compact::CompactMessage;
use crate::blocks::names::{Instance, Tally, Wanted, names_trxs};
use crate::blocks::pool::ProposerSlot;
use crate::executor::CheckedTrx;
use crate::executor::proposal::Name;
use crate::limits::COMPACT_WAIT_MS;

impl<C: Core> Replica<C> {
    /// The instance in progress, if its producers name trxs.
    fn naming_instance(&self) -> Option<Instance> {
        self.view().filter(|view| names_trxs(view)).map(|view| (view.number, self.ordering.epoch()))
    }

    /// What this `poa` producer proposes: trxs, and names of trxs that it stores in this step.
    pub(super) fn choose_share(
        &mut self,
        env: &mut Env,
        lot: ProposerSlot,
        out: &mut Out,
    ) -> (Vec<CheckedTrx>, Vec<Name>) {
        let accounts = self.ledger.chain().and_then(Chain::accounts);
        let window = self.pool.window(self.ledger.block_time(), accounts);
        let Some(instance) = self.naming_instance() else {
            return (lot.choose(&mut env.rng, &window), Vec::new());
        };
        let late_ms = self.ordering.flow.holds_trxs(env.now).unwrap_or(0);
        let sorted = self.names.shelf.sort((env.now, late_ms), instance.1, lot.n.into(), window);
        if let Some(note) = self.names.shelf.store(env.now, instance, &sorted.named)
            && !mutated(Mutant::NamedUnstored)
        {
            out.record(note);
        }
        for (line, how, count) in
            [("NAM-1", "names", sorted.named.len()), ("NAM-6", "carries", sorted.overdue.len())]
        {
            if count > 0 {
                out.trace(Trace::said(line, format!("{how} {count} trxs")));
            }
        }
        let mut trxs = lot.choose(&mut env.rng, &sorted.shared);
        trxs.extend(sorted.overdue.into_iter().cloned());
        (trxs, sorted.named.iter().map(|trx| (trx.id, trx.leaf)).collect())
    }

    fn wanted(&self) -> Option<&Wanted> {
        self.names.wanted.as_ref().filter(|it| Some(it.instance) == self.naming_instance())
    }

    /// Whether the decision of the instance in progress waits for trxs.
    pub(super) fn lacks_named(&self) -> bool {
        self.wanted().is_some_and(|wanted| wanted.whole().is_none())
    }

    /// NAM-3: the trxs whose names count in the decision of the instance in progress; `None` while one is lacking.
    pub(super) fn named_in(&mut self, now: Time, decision: &Decision) -> Option<Vec<CheckedTrx>> {
        let (Some(instance), Some(view)) = (self.naming_instance(), self.view()) else {
            return Some(Vec::new());
        };
        if self.wanted().is_none() {
            let tally = Tally::of(decision);
            let about = (instance, !tally.is_empty());
            let counted = tally.counted(Committee::new(view.producers.len()));
            let find = |(id, leaf): &Name| {
                let pooled = self.pool.get(id).filter(|trx| trx.leaf == *leaf);
                pooled.cloned().or_else(|| self.names.shelf.get(leaf))
            };
            self.names.wanted = Some(Wanted::new(now, about, counted, find));
        }
        self.wanted()?.whole().map(Vec::from)
    }

    /// NAM-7: notes that the decision of the instance in progress makes no block.
    pub(super) fn note_barren_names(&mut self) {
        let Some(wanted) = self.wanted().filter(|it| it.has_names) else { return };
        let (view, epoch) = wanted.instance;
        if self.names.hurried != Some(wanted.instance) {
            self.names.hurried = Some((view, epoch.next()));
        }
    }

    /// NAM-7: whether a proposal need not wait for the interval.
    pub(super) fn hurries(&self) -> bool {
        self.names.hurried.is_some_and(|it| Some(it) == self.naming_instance())
    }

    /// NAM-4, NAM-5: takes a question or an answer of another producer.
    pub(super) fn receive_named(
        &mut self,
        from: NodeIndex,
        message: CompactMessage<C::Message>,
        out: &mut Out,
    ) {
        let group = self.group();
        match (message, &mut self.names.wanted) {
            (CompactMessage::Missing(leaves), _) => {
                let is_late = |since| self.ordering.flow.withholds(self.now, from, since);
                let trxs = self.names.shelf.answer(self.now, from, &leaves, is_late);
                if !trxs.is_empty() {
                    self.ordering.say_compact(from, CompactMessage::Trxs(trxs));
                }
            }
            (CompactMessage::Trxs(trxs), Some(wanted)) => {
                if let Err(evidence) = wanted.take_answer(group, from, &trxs) {
                    self.names.unanswered.insert(from);
                    out.accuse(evidence);
                }
            }
            (CompactMessage::Trxs(_) | CompactMessage::Proposal { .. }, _) => {}
        }
    }

    /// NAM-2, NAM-4: forgets what no instance needs any more, and asks for trxs that are overdue.
    pub(super) fn tend_names(&mut self, out: &mut Out) {
        let Some(view) = self.view().map(|view| view.number) else { return };
        for record in self.names.shelf.forget((view, self.core().map_or(Epoch(0), C::epoch))) {
            if !mutated(Mutant::NamedNotesStay) {
                out.record(record);
            }
        }
        let (instance, flow) = (self.naming_instance(), &self.ordering.flow);
        self.names.wanted.take_if(|wanted| Some(wanted.instance) != instance);
        let (Some(wanted), Some((_, me))) = (&mut self.names.wanted, self.ordering.seat()) else {
            return;
        };
        // Any producer can make its own link look late, so none counts as the leader here.
        let arrives = |waited_ms| flow.brings_older(me, waited_ms);
        let questions = wanted.questions((self.now, me), &mut self.names.unanswered, arrives);
        if wanted.awaits_gossip() {
            self.ordering.flow.note_partial_proposal(self.now);
        }
        for (namer, leaves) in questions {
            out.trace(Trace::said("NAM-4", format!("asks member {namer} for named trxs")));
            self.ordering.say_compact(namer, CompactMessage::Missing(leaves));
        }
    }

    /// When the next question is due. One that waits for the links is looked at again after another pause.
    pub(super) fn names_wake(&self) -> Option<Time> {
        let due = self.wanted().filter(|_| self.ordering.is_producer())?.due()?;
        Some(if due > self.now { due } else { self.now.after(COMPACT_WAIT_MS) })
    }
}
