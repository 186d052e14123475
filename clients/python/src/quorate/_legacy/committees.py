"""The view chain of a group, by which a holder of the seed verifies blocks of formats 1 to 4."""

import threading
from collections.abc import Sequence

from .._http import Http
from .._position import Position
from .._process import PerProcess
from ..errors import NodeError, StaleAnswer
from ..verify._legacy import views
from ..verify._legacy.block import Certificate
from ..verify.anchor import Anchor
from ..verify.basis import Basis, weaknesses
from ..verify.block import Header
from ..verify.codec import binary, member, require
from ..verify.seed import Seed
from ..verify.trx import Trx
from ..verify.view import View


class Committees:
    def __init__(self, http: Http, seed: Seed, anchors: list[Anchor]) -> None:
        self._http, self._seed, self._path = http, seed, f"/api/v1/group/{seed.group}"
        self.anchors = anchors
        """The caller's. The chain passes through each."""
        self._encoded = ""
        self._chain: views.Chain | None = None
        self._last_blocks: dict[int, int] = {}
        self._lock = PerProcess(threading.Lock)

    @property
    def views(self) -> Sequence[View]:
        """Up to the first one of format 5."""
        return self._chain.views if self._chain else []

    def _take(self, encoded: str) -> None:
        """Checks a chain that the node has sent, and keeps the longer one."""
        if encoded == self._encoded and self._chain:
            return
        chain = views.read_chain(binary({"views": encoded}, "views"), self._seed, self._chain)
        found = chain.views
        for anchor in self.anchors:
            if anchor.view < len(found) or found[-1].proves_history:
                views.require_anchor(found, anchor)
        with self._lock():
            require(found[: len(self.views)] == self.views[: len(found)], "the view chain contradicts an earlier one")
            if len(found) >= len(self.views):
                self._encoded, self._chain = encoded, chain

    def fetch(self) -> None:
        try:
            answer = self._http.get(f"{self._path}/views")
        except NodeError as error:
            if error.status == 403:
                error.hint = (
                    "before block format 5, verification requires a member's token: `quorate token create ... --member "
                    "KEY`; in format 5 pass an anchor"
                )
            raise
        self._take(member(answer, "encoded", str))

    def reach(self, anchors: Sequence[Anchor]) -> None:
        """Waits until the chain has the anchors' views. A node that has just joined still lacks them."""
        head = 0
        for _ in self._http.attempts():
            if not self.views or any(anchor.view >= len(self.views) for anchor in anchors):
                self.fetch()
            lacking = [anchor for anchor in anchors if anchor.view >= len(self.views)]
            if not lacking:
                return
            require(
                head <= lacking[0].head,
                f"the node's ledger belongs to another history: it is missing view {lacking[0].view}",
            )
            head = member(self._http.get(f"{self._path}/status"), "head", int)
        raise StaleAnswer(f"the node's ledger ends with block {head}, before the anchor's view")

    def upgrade(self) -> tuple[Anchor, Basis] | None:
        """The anchor of the first view of format 5, and what that rests on. None if the known chain has none."""
        self.reach(self.anchors)
        if not (known := self.views)[-1].proves_history:
            return None
        first = max((anchor.view for anchor in self.anchors), default=0)
        warnings = weaknesses(known[first:-1] or known, known[-1].parent_signers, by_owner=not self.anchors)
        return known[-1].anchor(), Basis("signed", warnings=warnings)

    def pass_through(self, anchor: Anchor) -> None:
        self.reach([anchor])
        views.require_anchor(self.views, anchor)

    def place(self, header: Header, certificate: Certificate, trxs: Sequence[Trx]) -> tuple[Position, Basis]:
        ends = views.ends_view(header, trxs, self._seed)
        if header.view + ends >= len(self.views):
            self.fetch()
        known = self.views
        signers = views.certify(known, header, certificate)
        require(
            header.id <= self._last_blocks.get(header.view, header.id),
            f"view {header.view} has ended before block {header.id}",
        )
        if ends:
            self._last_blocks[header.view] = header.id
        after = next(view for view in reversed(known[header.view : header.view + 2]) if view.parent[0] <= header.id)
        position = Position(header.view, header.id, header.hash, anchor=after.anchor(header))
        return position, views.basis_of(known, header, signers, self.anchors)
