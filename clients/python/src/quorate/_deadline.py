"""The one deadline of a call. Each wait of the calling thread, down to the socket, ends by it."""

import time
from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from typing import NamedTuple


class _Call(NamedTuple):
    end: float
    outlasts_restarts: bool


_call: ContextVar[_Call | None] = ContextVar("quorate.call", default=None)


@contextmanager
def within(seconds: float, *, outlasts_restarts: bool = False) -> Iterator[None]:
    """Bounds the enclosed code, which an outer deadline still bounds. A generator must not yield inside."""
    end, outer = time.monotonic() + seconds, _call.get()
    token = _call.set(
        _Call(min(end, outer.end), outlasts_restarts or outer.outlasts_restarts)
        if outer
        else _Call(end, outlasts_restarts)
    )
    try:
        yield
    finally:
        _call.reset(token)


def left() -> float:
    """Seconds until the deadline; 0 outside of a call."""
    call = _call.get()
    return max(0, call.end - time.monotonic()) if call else 0


def outlasts_restarts() -> bool:
    """Whether the call goes on while the node refuses connections."""
    call = _call.get()
    return bool(call and call.outlasts_restarts)
