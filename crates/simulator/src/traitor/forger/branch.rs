//! A false ledger that leaves the true one after some block. Each of its blocks has a false value.

use quorate_crypto::hash::{Digest, sha256, sha256_concat};
use quorate_crypto::threshold::NodeIndex;
use quorate_crypto::view::ViewKey;
use quorate_ledger::chain::anchor::{Anchor, AnchorKind};
use quorate_ledger::chain::certificate::{BareCertificate, Takeover, VOTE_DOMAIN, Votes};
use quorate_ledger::chain::header::BlockHeader;
use quorate_ledger::chain::history::{History, Subtrees as _};
use quorate_ledger::chain::map_write::Version;
use quorate_ledger::chain::summary::Summary;
use quorate_ledger::chain::view::Producer;
use quorate_ledger::encoding::ids::BlockId;
use quorate_ledger::proofs::anchored::{Basis, Claim, Earlier, Proof, Start, Tie};
use quorate_ledger::proofs::link::Link;
use quorate_ledger::state::entry::ShownEntry;
use quorate_ledger::state::part::StatePart;

use super::{false_entry, leaf};
use crate::properties::truth::{AUDITED, Truth};

/// A view, and the keys with which a traitor signs in it.
#[derive(Clone)]
pub(super) struct Committee {
    pub(super) view: Summary,
    pub(super) keys: Vec<(NodeIndex, ViewKey)>,
}

impl Committee {
    /// A view like this one, with the same members, whose view keys the traitor has made up.
    pub(super) fn made_up(mut view: Summary) -> Self {
        let mut keys = Vec::new();
        for (at, Producer { view_key, .. }) in (0..).zip(&mut view.producers) {
            let key = ViewKey::from_seed(&sha256(&view_key.0).0);
            *view_key = key.public();
            keys.push((NodeIndex(at), key));
        }
        Self { view, keys }
    }

    /// The same view with only the first keys.
    pub(super) fn first(&self, count: usize) -> Self {
        Self { view: self.view.clone(), keys: self.keys.iter().take(count).cloned().collect() }
    }

    pub(super) fn votes(&self, header: &BlockHeader) -> Votes {
        let hash = header.hash();
        self.keys.iter().map(|(at, key)| (*at, key.sign(VOTE_DOMAIN, &hash))).collect()
    }
}

fn lie() -> ShownEntry {
    false_entry(AUDITED[0], b"forged", Version::CONVERTED)
}

#[derive(Clone)]
pub(super) struct Branch<'a> {
    truth: &'a Truth,
    pub(super) start: Start,
    links: Vec<Link>,
    committee: Committee,
    leaves: Vec<Digest>,
    previous: Digest,
    /// A false block among the leaves, which the claim is about.
    earlier: Option<BlockHeader>,
}

impl<'a> Branch<'a> {
    /// Goes on after a true block. The true head must have format 5.
    pub(super) fn after(truth: &'a Truth, block: BlockId, committee: Committee) -> Self {
        let (start, leaves) =
            (Start::Summary(committee.view.clone()), truth.leaves(block).to_vec());
        let previous = truth.hash(block);
        Self { truth, start, links: Vec::new(), committee, leaves, previous, earlier: None }
    }

    fn history(&self) -> History {
        self.leaves.iter().copied().collect()
    }

    /// The next header, which makes the view `next`.
    pub(super) fn header(&self, next: Option<&Summary>) -> BlockHeader {
        let mut header = self.truth.header(self.truth.head()).expect("a block").clone();
        header.id = BlockId(self.leaves.len() as u64);
        (header.view, header.previous) = (self.committee.view.number, self.previous);
        let (roots, only) = (header.roots.as_mut().expect("format 5"), leaf(&lie()));
        roots.checkpoint_root = sha256_concat(&[b"JMT::LeafNode", &only.key.0, &only.value.0]);
        roots.next_view = Some(next.map(Summary::announcement).unwrap_or_default());
        roots.commitments.as_mut().expect("format 5").history = self.history().root();
        header
    }

    fn append(&mut self, header: &BlockHeader) {
        self.previous = header.hash();
        self.leaves.push(self.previous);
    }

    /// Makes blocks up to this one.
    pub(super) fn up_to(mut self, last: BlockId) -> Self {
        while self.leaves.len() as u64 <= last.0 {
            self.append(&self.header(None));
        }
        self
    }

    /// Replaces a block of its past, and claims the false value there.
    pub(super) fn rewritten(mut self, id: BlockId) -> Self {
        let header = BlockHeader { id, ..self.header(None) };
        self.leaves[id.0 as usize] = header.hash();
        Self { earlier: Some(header), ..self }
    }

    fn successors(&self) -> Committee {
        let view = &self.committee.view;
        Committee::made_up(Summary { number: view.number.next(), ..view.clone() })
    }

    /// Hands over to a view whose keys the traitor has made up. `takeover` gets the hash of the view's last block.
    pub(super) fn handed_over(self, takeover: impl FnOnce(&Digest) -> Option<Takeover>) -> Self {
        let header = self.header(Some(&self.successors().view));
        let (votes, takeover) = (self.committee.votes(&header), takeover(&header.hash()));
        self.linked(header, BareCertificate { votes, takeover: takeover.map(Box::new) })
    }

    /// Says that this next block makes a view whose keys the traitor has made up.
    pub(super) fn linked(mut self, header: BlockHeader, certificate: BareCertificate) -> Self {
        self.committee = self.successors();
        self.committee.view.parent = (header.id, header.hash());
        self.append(&header);
        let summary = self.committee.view.clone();
        self.links.push(Link::Summary { header: Box::new(header), certificate, summary });
        self
    }

    /// The proof of the false value, with one more block as its header. It is tied to the head of `anchor`.
    pub(super) fn proof(self, anchor: Option<&Anchor>) -> Proof {
        let (header, history) = (self.header(None), self.history());
        let path = |id: BlockId| history.path(id.0, header.id.0);
        let tie = anchor.and_then(|anchor| {
            let head =
                self.truth.header(anchor.head).filter(|_| anchor.kind == AnchorKind::History);
            let digest = head.and_then(BlockHeader::digest).unwrap_or_default();
            Some(Tie { head: anchor.head, digest, path: path(anchor.head)? })
        });
        let earlier =
            self.earlier.and_then(|header| Some(Earlier { path: path(header.id)?, header }));
        let certificate = BareCertificate { votes: self.committee.votes(&header), takeover: None };
        let (start, links, shown) = (self.start, self.links, lie());
        let keys = vec![(shown.map.clone(), shown.key.clone())];
        Proof {
            basis: Basis::Certified { start, links, header, certificate, tie, earlier },
            claim: Claim::Values { keys, part: StatePart::Shown(Box::new(shown)) },
        }
    }
}
