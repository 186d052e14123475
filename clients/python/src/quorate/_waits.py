"""How calls wait for each other. Those of `Client` are threads, and those of `aio.Client` are fibers."""

import operator
import threading
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager, nullcontext
from contextvars import ContextVar
from typing import Any, NamedTuple, Protocol

from ._deadline import left


class Event(Protocol):
    def set(self) -> None: ...
    def is_set(self) -> bool: ...
    def wait(self, timeout: float) -> bool: ...


class Lock(Protocol):
    """Its holder may make requests. A lock that nobody holds across a wait can be one of `threading`."""

    def acquire(self, *, timeout: float) -> bool: ...
    def release(self) -> None: ...


class Condition(AbstractContextManager[Any, None], Protocol):
    def notify_all(self) -> None: ...
    def wait_for(self, predicate: Callable[[], bool], timeout: float) -> bool: ...


class Waits(NamedTuple):
    event: Callable[[], Event]
    lock: Callable[[], Lock]
    condition: Callable[[], Condition]
    blocking: Callable[[Callable[[], None]], None]
    """Runs code of the application that may block for long, and lets the other calls go on."""
    shield: Callable[[], AbstractContextManager[None]]
    """Encloses the request with which a call cleans up, also after its cancellation."""


THREADS = Waits(threading.Event, threading.Lock, threading.Condition, operator.call, nullcontext)

call_back: ContextVar[Callable[[Callable[[], object]], object]] = ContextVar("quorate.call_back", default=operator.call)
"""Runs a callback of the application. It is not in `Waits`, because a signer belongs to no client."""


@contextmanager
def holding(lock: Lock) -> Iterator[bool]:
    """Yields False, without the lock, if the call's deadline comes first."""
    is_held = lock.acquire(timeout=min(left(), threading.TIMEOUT_MAX))
    try:
        yield is_held
    finally:
        if is_held:
            lock.release()
