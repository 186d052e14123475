"""The one deadline of a call. Each wait of the calling thread, down to the socket, ends by it."""

import time
from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar

_end: ContextVar[float | None] = ContextVar("quorate.call", default=None)


@contextmanager
def within(seconds: float) -> Iterator[None]:
    """Bounds the enclosed code, which an outer deadline still bounds. A generator must not yield inside."""
    end, outer = time.monotonic() + seconds, _end.get()
    token = _end.set(end if outer is None else min(end, outer))
    try:
        yield
    finally:
        _end.reset(token)


def left() -> float:
    """Seconds until the deadline; 0 outside of a call."""
    end = _end.get()
    return 0 if end is None else max(0, end - time.monotonic())
