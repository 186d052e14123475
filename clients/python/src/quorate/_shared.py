"""Lets the items of a batch that the client has sent share the requests for their proofs."""

from collections.abc import Callable, Sequence

from ._position import Position
from ._process import PerProcess
from ._waits import Waits, holding
from .verify.keyring import Keyring
from .verify.proof import Proof
from .verify.siblings import Siblings

Found = tuple[Proof, Position] | None
"""A proof and the position of its block; None if no block has the transaction yet."""


class SharedProofs:
    """One proof serves all items of its run of results. Threads may share it."""

    def __init__(self, payloads: Sequence[bytes], ring: Keyring, waits: Waits) -> None:
        self._payloads, self._ring = payloads, ring
        self._turn = PerProcess(waits.lock)
        self._known: list[tuple[Proof, Position]] = []
        self._siblings: Siblings | None = None
        self._requests = 0

    def proof(self, index: int, fetch: Callable[[], Found]) -> Found:
        """`fetch` asks the node for this item. It needs an enclosing `Http.call`."""
        if self._known and not self._siblings:
            # The batch has other bytes than the client expects, so only its own proof shows what an item has.
            return fetch()
        before = self._requests
        with holding(self._turn()) as is_held:
            return self._derived(index) or self._fetched(fetch, before) if is_held else None

    def _derived(self, index: int) -> Found:
        for known, at in reversed(self._known):
            if self._siblings and (proof := self._siblings.proof(known, index)):
                return proof, at
        return None

    def _fetched(self, fetch: Callable[[], Found], requests_before: int) -> Found:
        if not self._known and self._requests > requests_before:
            # Another thread has begun a request since this one has come, and has not found the batch.
            return None
        self._requests += 1
        if found := fetch():
            item = found[0].claim.item
            if not self._known and item and item.batch:
                self._siblings = Siblings.of(item.batch, self._payloads, self._ring)
            self._known.append(found)
        return found
