//! Gives a node that has begun with a state the ids of the trxs before it, so that it judges duplicates (TRX-3)
//! as all other nodes do. It needs block format 4.
//!
//! | line | rule |
//! |---|---|
//! | IDS-1 | The node asks the producers of the view in force for the ids of the blocks that it lacks, page by page: one producer for the ids, the others for their digest. If no page counts in time, it asks the next producer for the ids. |
//! | IDS-2 | A producer leaves out the ids that have expired on the day of the node's last block, because TRX-8 refuses them in every later block. It answers for no earlier day than that of its own last block, because it may lack such ids itself. |
//! | IDS-3 | A page counts when `f + 1` producers have signed its digest, because one of them is correct. |
//! | IDS-4 | Until it has all pages, the node takes no seat in a committee and makes no block. |

use std::collections::BTreeMap;

use quorate_consensus::committee::Committee;
use quorate_consensus::core::{BlockTrxIds, Core, Journal, Time};
use quorate_consensus::image::Image;
use quorate_consensus::trace::Trace;
use quorate_crypto::hash::Digest;
use quorate_crypto::threshold::NodeIndex;
use quorate_ledger::format::Format;
use quorate_ledger::ids::{BlockId, Day, TrxId, ViewNumber};
use uuid::Uuid;

use super::{Out, Replica, send};
use crate::api::{Address, PeerRef};
use crate::blocks::wire::{self, IdPage, IdRange};
use crate::limits::{ID_PAGE_IDS, ID_PAGE_MS, ID_PAGE_STEP, MAX_ID_PAGE_BLOCKS};

/// The page that this node waits for.
#[derive(Default, Image)]
pub(super) struct IdFetch {
    asked: Option<(ViewNumber, IdRange)>,
    digests: BTreeMap<NodeIndex, Digest>,
    /// The ids of the producers that were asked for them; empty until they arrive.
    pages: BTreeMap<NodeIndex, BlockTrxIds>,
    /// The position of the producer that is asked for the ids.
    source: usize,
    wake: Option<Time>,
}

impl IdFetch {
    /// When the next question is due.
    pub(super) const fn wake(&self) -> Option<Time> {
        self.wake
    }

    /// IDS-3: notes an answer, and returns the ids once `needed` producers agree on them.
    fn receive(&mut self, page: IdPage, needed: usize) -> Option<BlockTrxIds> {
        // The first digest of a producer stays, so that it always belongs to the producer's ids.
        if self.asked != Some((page.view, page.range))
            || *self.digests.entry(page.sender).or_insert(page.digest) != page.digest
        {
            return None;
        }
        if let Some(ids) = self.pages.get_mut(&page.sender).filter(|ids| ids.is_empty()) {
            *ids = page.ids;
        }
        let mut agreed = self.digests.iter().filter(|(_, digest)| **digest == page.digest);
        if agreed.clone().count() < needed {
            return None;
        }
        agreed.find_map(|(sender, _)| {
            self.pages.get_mut(sender).map(std::mem::take).filter(|ids| !ids.is_empty())
        })
    }
}

/// IDS-2: the first page of a range; `None` if the journal cannot tell.
fn read_page<J: Journal>(journal: &J, format: Format, range: IdRange) -> Option<BlockTrxIds> {
    let (mut page, mut count) = (Vec::new(), 0);
    for first in (range.first.0..=range.last.0).step_by(ID_PAGE_STEP) {
        let last = range.last.0.min(first + ID_PAGE_STEP as u64 - 1);
        for mut ids in journal.trx_ids(BlockId(first), BlockId(last)).ok()?? {
            ids.retain(|id| !TrxId(Uuid::from_bytes(*id)).is_expired_in(format, range.today));
            ids.sort_unstable();
            count += ids.len();
            page.push(ids);
        }
        if count >= ID_PAGE_IDS || page.len() >= MAX_ID_PAGE_BLOCKS {
            break;
        }
    }
    Some(page)
}

impl<C: Core> Replica<C> {
    /// IDS-1: asks for the next page if that is due.
    pub(super) fn fetch_ids(&mut self, out: &mut Out) {
        let view =
            self.ledger.chain().map(super::Chain::view).filter(|view| view.format.expires_ids());
        let fetch = &mut self.id_fetch;
        let (Some(view), Some((first, last))) = (view, self.ledger.missing_ids()) else {
            *fetch = IdFetch::default();
            return;
        };
        if self.ledger.has_unstored_ids() {
            // The journal tells in the next turn what is missing then.
            *fetch = IdFetch {
                source: fetch.source,
                wake: Some(self.now.after(1)),
                ..IdFetch::default()
            };
            return;
        }
        let range = IdRange { first, last, today: Day::of(self.ledger.block_time()) };
        let asked = Some((view.number, range));
        let is_late = fetch.asked.is_some() && fetch.wake.is_some_and(|at| at <= self.now);
        if fetch.asked != asked {
            // A committee that changes often must not keep the node at a silent producer.
            let source = fetch.source + usize::from(fetch.asked.is_some());
            *fetch = IdFetch { asked, source, ..IdFetch::default() };
        } else if is_late {
            fetch.source += 1;
        } else {
            return;
        }
        fetch.source %= view.producers.len();
        fetch.wake = Some(self.now.after(ID_PAGE_MS));
        for (index, producer) in (0..).map(NodeIndex).zip(&view.producers) {
            let whole =
                index.get() == fetch.source && fetch.pages.entry(index).or_default().is_empty();
            let is_other = producer.member != self.config.member.public();
            if is_other && (whole || !fetch.digests.contains_key(&index)) {
                send(
                    Address::Member(producer.member),
                    wire::encode_fetch_ids(&view.group, range, whole),
                    out,
                );
            }
        }
    }

    /// IDS-2: answers a node that asks for ids.
    pub(super) fn serve_ids<J: Journal>(
        &self,
        journal: &J,
        peer: &PeerRef,
        range: IdRange,
        whole: bool,
        out: &mut Out,
    ) {
        if let Some(((view, sender), key)) = self.ordering.seat().zip(self.ordering.view_key())
            && self.ledger.is_durable(range.last)
            && range.today >= Day::of(self.ledger.block_time())
            && let Some(ids) = read_page(journal, view.format, range)
        {
            let digest = IdPage::digest_of(&ids);
            let ids = if whole { ids } else { Vec::new() };
            let page = IdPage { view: view.number, sender, range, digest, ids };
            send(Address::Peer(peer.clone()), wire::encode_ids(&view.group, &page, key), out);
        }
    }

    /// IDS-3: handles the answer of a producer.
    pub(super) fn id_page(&mut self, page: IdPage, out: &mut Out) {
        let Some(view) = self.view().filter(|view| view.number == page.view) else { return };
        let needed = Committee::new(view.producers.len()).one_correct();
        let IdRange { first, last, .. } = page.range;
        let ids = self.id_fetch.receive(page, needed);
        let Some(ids) = ids.filter(|ids| ids.len() as u64 <= last.0 - first.0 + 1) else { return };
        self.id_fetch.asked = None;
        out.trace(Trace::said(
            "IDS-3",
            format!("has the ids of {} blocks from {first} on", ids.len()),
        ));
        for id in ids.iter().flatten() {
            self.pool.remove_earlier(&TrxId(Uuid::from_bytes(*id)), out);
        }
        self.ledger.add_earlier_ids(first, ids, out);
    }
}
