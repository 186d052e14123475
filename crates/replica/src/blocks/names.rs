//! Proposals of `poa` producers that name trxs in place of carrying them, because gossip brings the trxs to all.
//!
//! A decided name without data would stop the group for ever. The decision itself proves that the data exist: a producer
//! names only what it has stored, and a name counts only if many producers have proposed it.
//!
//! | line | rule |
//! |---|---|
//! | NAM-1 | From block format 5 on, a producer that chooses among at least [`COMPACT_BYTES`] names each trx of which the names of all producers take at most half. It proposes its share of the others whole. What it may propose whole has at most [`WINDOW_BYTES`]; it names the rest. |
//! | NAM-2 | It stores the named trxs in the step that sends the proposal, and keeps them as long as its core keeps the instance. By then `f + 1` correct producers have ended the instance, and others catch up from them. |
//! | NAM-3 | A name counts if `n - 2f` proposals of the decision have it. At least one of them is a correct producer's. And so many proposals of each decision are, so no scheduling keeps out what all correct producers name. |
//! | NAM-4 | A producer that lacks such a trx waits for gossip as in CMP-3 and CMP-4. Then it asks one of those that have named it, and after that all of them, with growing pauses. |
//! | NAM-5 | A producer sends each stored trx once to each member that asks. It repeats after [`NAMED_AGAIN_MS`] at the earliest, and not over a late link. |
//! | NAM-6 | A producer proposes a trx whole that it has named in vain in two instances and for [`RESEND_MS`], unless late links explain that (FLW-1). Too few others have it. |
//! | NAM-7 | If a decision with names makes no block, gossip may have been slower than the proposals. So the next instance does not wait for the interval; the one after it does. |
//! | NAM-8 | A proposal that has only names is not encrypted, since NAM-3 protects its trxs. The epoch's coin is its entropy. |

mod stored;
mod wanted;

use std::collections::{BTreeMap, BTreeSet};

use quorate_consensus::committee::Committee;
use quorate_consensus::core::Decision;
use quorate_consensus::image::Image;
use quorate_crypto::threshold::NodeIndex;
use quorate_ledger::chain::view::{Protocol, View};
use quorate_ledger::encoding::ids::{Epoch, ViewNumber};
use quorate_ledger::mutants::{Mutant, mutated};

pub(crate) use self::stored::StoredTrxs;
pub(crate) use self::wanted::Wanted;
use crate::executor::proposal::{self, Name};
#[cfg(doc)]
use crate::limits::{COMPACT_BYTES, NAMED_AGAIN_MS, RESEND_MS, WINDOW_BYTES};

/// An instance of agreement.
pub(crate) type Instance = (ViewNumber, Epoch);

/// Whether the producers of a view name trxs.
#[must_use]
pub fn names_trxs(view: &View) -> bool {
    match view.protocol {
        Protocol::Poa => view.format.has_poa_extensions(),
        Protocol::Bft | Protocol::Cft | Protocol::Para => false,
    }
}

/// A producer's part in these rules.
#[derive(Clone, Default, Image)]
pub(crate) struct Names {
    pub(crate) stored: StoredTrxs,
    /// The trxs that count in the decision of the instance in progress.
    pub(crate) wanted: Option<Wanted>,
    /// NAM-4: the producers that were asked first and have not sent the trxs.
    pub(crate) unanswered: BTreeSet<NodeIndex>,
    /// NAM-7: the last instance that has not waited for the interval.
    pub(crate) hurried: Option<Instance>,
}

/// Each name in a decision, with the producers that have proposed it.
pub(crate) struct Tally(BTreeMap<Name, Vec<NodeIndex>>);

impl Tally {
    pub(crate) fn of(decision: &Decision) -> Self {
        let mut namers: BTreeMap<Name, Vec<NodeIndex>> = BTreeMap::new();
        for (proposer, batch) in &decision.batches {
            for name in proposal::names(batch) {
                let known = namers.entry(name).or_default();
                if known.last() != Some(proposer) || mutated(Mutant::NameCountsRepeated) {
                    known.push(*proposer);
                }
            }
        }
        Self(namers)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// NAM-3.
    pub(crate) fn counted(
        self,
        committee: Committee,
    ) -> impl Iterator<Item = (Name, Vec<NodeIndex>)> {
        let needed = committee.correct() - committee.faulty();
        let needed = if mutated(Mutant::NameCountsAlone) { 1 } else { needed };
        self.0.into_iter().filter(move |(_, namers)| namers.len() >= needed)
    }
}
