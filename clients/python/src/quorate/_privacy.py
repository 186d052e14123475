"""Keeps a signer from sending a clear value or condition for a detached map (docs/spec/detached.md).

Its node may belong to a member that must not read the value.
"""

import math
import time
from collections.abc import Callable, Sequence

from ._process import PerProcess
from ._waits import Waits, holding
from .verify.detached import ERASED, Reference
from .verify.maps import MapWrite
from .verify.rules import RULES, Coverage, makes_detached, read_expression, row_of

_LIFETIME = 10.0
"""Seconds for which the client relies on a proof that a map is not detached, so that few writes need one."""
_MAX_CLEAR_MAPS = 1024
"""Most such maps that the client remembers. One transaction can write so many."""


def _is_clear(value: bytes | None) -> bool:
    return value is not None and value != ERASED and not Reference.of(value)


def _discloses(write: MapWrite) -> bool:
    return write.amount is not None or _is_clear(write.value) or _is_clear(write.expected)


class DetachedMaps:
    """Finds out by proofs which maps take only detached values."""

    def __init__(self, system_value: Callable[[str, bytes], tuple[bytes | None, int]], waits: Waits) -> None:
        self._system_value = system_value
        self._asking = PerProcess(waits.lock)
        self._clear: dict[str, float] = {}
        """The maps that are not detached, each with the time of its proof."""

    def first_disclosing(self, writes: Sequence[MapWrite]) -> MapWrite | None:
        """The first write that has a clear value, an amount or a clear condition for a detached map."""
        return next((write for write in writes if _discloses(write) and self._is_detached(write.map)), None)

    def _is_known_clear(self, map: str) -> bool:
        return time.monotonic() - self._clear.get(map, -math.inf) < _LIFETIME

    def _is_detached(self, map: str) -> bool:
        # No rule names a longer map. The node refuses that write, and says why.
        if self._is_known_clear(map) or len(map.encode()) > 255:
            return False
        # Concurrent calls share one proof.
        with holding(self._asking()):
            if self._is_known_clear(map):
                return False
            stored, _ = self._system_value(RULES, row_of(Coverage(map)))
            if stored is not None and makes_detached(map, read_expression(stored)):
                return True
            if len(self._clear) >= _MAX_CLEAR_MAPS:
                self._clear.clear()
            self._clear[map] = time.monotonic()
        return False
