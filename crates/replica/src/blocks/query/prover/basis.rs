//! Finds the shortest way from a verifier's anchor to a block.

use quorate_crypto::hash::Digest;
use quorate_ledger::chain::anchor::{Anchor, AnchorKind};
use quorate_ledger::chain::certificate::BareCertificate;
use quorate_ledger::chain::header::BlockHeader;
use quorate_ledger::chain::history::Subtrees as _;
use quorate_ledger::chain::summary::Summary;
use quorate_ledger::encoding::codec::Canonical as _;
use quorate_ledger::encoding::ids::{BlockId, ViewNumber};
use quorate_ledger::proofs::anchored::{Basis, Earlier, Start, Tie};
use quorate_ledger::proofs::link::Link;

use super::{Draft, ProveError, Question, Source};
use crate::api::QueryError;
use crate::limits::{MAX_LINKS_AT_ONCE, MAX_PROVED_BYTES};

/// A basis, and the links that it still lacks.
pub(super) struct Route {
    pub(super) basis: Basis,
    /// Whether it is only a step.
    pub(super) more: bool,
    /// The view in force after its header. The last link makes it.
    pub(super) view: ViewNumber,
    /// The view to which its links lead so far.
    reached: ViewNumber,
    /// The size of these links.
    bytes: usize,
}

impl Route {
    pub(super) const fn missing_links(&self) -> u64 {
        self.view.0 - self.reached.0
    }
}

impl Source<'_> {
    /// Adds some of the links that a draft lacks.
    pub(super) fn add_links(&self, mut draft: Draft) -> Result<Draft, ProveError> {
        let route = &mut *draft.route;
        let count = route.missing_links().min(MAX_LINKS_AT_ONCE);
        if let Basis::Certified { links, .. } = &mut route.basis {
            for _ in 0..count {
                route.reached = route.reached.next();
                let link = self.records.link(route.reached)?;
                route.bytes += link.to_bytes().len();
                if route.bytes > MAX_PROVED_BYTES {
                    return Err(ProveError::ManyLinks);
                }
                links.push(link);
            }
        }
        Ok(draft)
    }

    /// The way to the block of `claimed`. The ledger passes through the anchor, and its head can be a proof's header.
    pub(super) fn route(
        &self,
        question: &Question,
        claimed: BlockHeader,
    ) -> Result<Route, ProveError> {
        let chain = self.chain;
        let anchor = question.anchor.as_ref();
        let first = anchor.map_or(ViewNumber(0), |anchor| anchor.view);
        if let Some(anchor) = anchor
            && anchor.kind == AnchorKind::History
            && claimed.id <= anchor.head
            && !question.with_view
        {
            let digest = self.digest_of(anchor)?;
            let basis = Basis::Fixed {
                head: anchor.head,
                digest,
                earlier: self.earlier(claimed, anchor.head)?,
            };
            return Ok(Route { basis, more: false, view: first, reached: first, bytes: 0 });
        }
        let step = question.links.map(|links| self.step(first, links.get())).transpose()?.flatten();
        let more = step.is_some();
        let (header, certificate) = match step {
            Some(step) => step,
            None => (self.header(chain.head.id)?, self.records.head_certificate()?),
        };
        let earlier = (!more && claimed.id < header.id).then(|| self.earlier(claimed, header.id));
        let tie = anchor.filter(|anchor| anchor.head < header.id).map(|at| self.tie(at, header.id));
        let view = chain.view_after(header.id).number;
        let basis = Basis::Certified {
            start: self.start(anchor)?,
            links: Vec::new(),
            header,
            certificate,
            tie: tie.transpose()?.flatten(),
            earlier: earlier.transpose()?,
        };
        Ok(Route { basis, more, view, reached: first, bytes: 0 })
    }

    /// If more than `links` views follow `first`: the block that makes the last of these. It must be able to be an
    /// anchor's head, so the step goes on past older formats and takeovers.
    fn step(
        &self,
        first: ViewNumber,
        links: usize,
    ) -> Result<Option<(BlockHeader, BareCertificate)>, QueryError> {
        let views = &self.chain.views;
        let with_history = views.partition_point(|view| !view.format.proves_history()) as u64;
        let least = first.0.saturating_add(links as u64).max(with_history + 1);
        for number in least..views.len() as u64 - 1 {
            if let Link::Summary { header, certificate, .. } =
                self.records.link(ViewNumber(number))?
                && certificate.takeover.is_none()
            {
                return Ok(Some((*header, certificate)));
            }
        }
        Ok(None)
    }

    fn start(&self, anchor: Option<&Anchor>) -> Result<Start, QueryError> {
        let chain = self.chain;
        let view = chain.numbered(anchor.map_or(ViewNumber(0), |anchor| anchor.view));
        let view = view.ok_or(QueryError::NotFound("view"))?;
        Ok(match (anchor, view.format.proves_history()) {
            (Some(_), true) => Start::Summary(Summary::of(view)),
            (Some(_), false) => Start::View(Box::new((**view).clone())),
            (None, true) => Start::Charter(Box::new(chain.charter()?), Summary::of(view)),
            (None, false) => Start::Genesis(Box::new(chain.documents.link())),
        })
    }

    /// The anchor's head in the history of block `header`. `None` if the upgrade has left it out.
    fn tie(&self, anchor: &Anchor, header: BlockId) -> Result<Option<Tie>, ProveError> {
        let Some(path) = self.path_of((anchor.head, anchor.head_hash), header)? else {
            return Ok(None);
        };
        Ok(Some(Tie { head: anchor.head, digest: self.digest_of(anchor)?, path }))
    }

    /// The digest of the anchor's head; zeros if that block has no history.
    fn digest_of(&self, anchor: &Anchor) -> Result<Digest, ProveError> {
        if anchor.kind != AnchorKind::History {
            return Ok(Digest::default());
        }
        let head = self.chain.header.as_ref().filter(|head| head.id == anchor.head);
        let digest = match head {
            Some(head) => head.digest(),
            None => self.history.as_ref().and_then(|history| history.header_digest(anchor.head)),
        };
        digest.ok_or(ProveError::NoHashes)
    }

    /// A block in the history of block `later`, or that block itself.
    fn earlier(&self, header: BlockHeader, later: BlockId) -> Result<Earlier, ProveError> {
        if header.id == later {
            return Ok(Earlier { header, path: Vec::new() });
        }
        let path = self.path_of((header.id, header.hash()), later)?;
        Ok(Earlier { path: path.ok_or(ProveError::Blanked(header.id))?, header })
    }

    /// The path of a block in the history of block `later`. `None` if that history has another leaf in its place.
    fn path_of(
        &self,
        (id, hash): (BlockId, Digest),
        later: BlockId,
    ) -> Result<Option<Vec<Digest>>, ProveError> {
        let history = self.history.as_ref().ok_or(ProveError::NoHashes)?;
        if history.leaf(id).ok_or(ProveError::NoHashes)? != hash {
            return Ok(None);
        }
        history.path(id.0, later.0).map(Some).ok_or(ProveError::NoHashes)
    }
}
