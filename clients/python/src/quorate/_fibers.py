"""Runs the blocking code of this package as tasks of an event loop, each on a stack of its own: a fiber.

Where a thread would block, a fiber hands an awaitable to its task. So one implementation serves both clients.
"""

import asyncio
import inspect
import threading
from collections.abc import Awaitable, Callable, Iterator
from concurrent.futures import Future
from contextlib import contextmanager, suppress
from typing import Any, TypeVar, cast

from greenlet import getcurrent, greenlet

from ._deadline import left
from ._waits import Waits, call_back
from .errors import QuorateError

T = TypeVar("T")


class _Fiber(greenlet):
    ending: Callable[[], QuorateError] | None = None
    """Set when its task is cancelled. Each later wait fails, too, so that no handler can make the call go on."""


async def run(work: Callable[[], T], ending: Callable[[], QuorateError]) -> T:
    """If the task is cancelled, `work` gets the error of `ending` where it waits."""
    fiber = _Fiber(work)
    given: Any = fiber.switch()
    while not fiber.dead:
        try:
            result = await given
        except asyncio.CancelledError:
            fiber.ending = ending
            given = fiber.throw(ending())
        except Exception as error:
            given = fiber.throw(error)
        else:
            given = fiber.switch(result)
    return cast(T, given)


def block(begin: Callable[[], Awaitable[T]], seconds: float | None) -> T:
    """Lets the other fibers run until the result is there. Raises TimeoutError."""
    fiber = getcurrent()
    assert isinstance(fiber, _Fiber) and fiber.parent is not None
    if fiber.ending:
        raise fiber.ending()

    async def bounded() -> T:
        async with asyncio.timeout(seconds):
            return await begin()

    return cast(T, fiber.parent.switch(bounded()))


def _passes(begin: Callable[[], Awaitable[object]], seconds: float) -> bool:
    with suppress(TimeoutError):
        block(begin, seconds)
        return True
    return False


class _Event:
    def __init__(self) -> None:
        self._event = asyncio.Event()

    def set(self) -> None:
        self._event.set()

    def is_set(self) -> bool:
        return self._event.is_set()

    def wait(self, timeout: float) -> bool:
        return _passes(self._event.wait, timeout) or self.is_set()


class Slots:
    """A lock for several holders, which takes them in the order of their coming."""

    def __init__(self, count: int) -> None:
        self._free = asyncio.Semaphore(count)

    def acquire(self, *, timeout: float) -> bool:
        return _passes(self._free.acquire, timeout)

    def release(self) -> None:
        self._free.release()


class _Condition:
    """It needs no lock, because a fiber runs until it waits."""

    def __init__(self) -> None:
        self._changed = _Event()

    def __enter__(self) -> None:
        pass

    def __exit__(self, *_: object) -> None:
        pass

    def notify_all(self) -> None:
        self._changed.set()
        self._changed = _Event()

    def wait_for(self, predicate: Callable[[], bool], timeout: float) -> bool:
        clock = asyncio.get_running_loop().time
        end = clock() + timeout
        while not predicate() and clock() < end:
            self._changed.wait(end - clock())
        return predicate()


class _Lock:
    """It wakes all that wait, so that calls which have come together go on together, and can share a batch."""

    def __init__(self) -> None:
        self._is_held, self._released = False, _Condition()

    def acquire(self, *, timeout: float) -> bool:
        is_free = self._released.wait_for(lambda: not self._is_held, timeout)
        self._is_held = True
        return is_free

    def release(self) -> None:
        self._is_held = False
        self._released.notify_all()


def _blocking(work: Callable[[], T], seconds: float | None = None) -> T:
    """Gives the work a thread of its own. In a pool, a few silent streams would keep all others waiting."""
    outcome: Future[T] = Future()
    outcome.set_running_or_notify_cancel()

    def main() -> None:
        try:
            result = work()
        except BaseException as error:
            outcome.set_exception(error)
        else:
            outcome.set_result(result)

    threading.Thread(target=main, name="quorate-read", daemon=True).start()
    return block(lambda: asyncio.wrap_future(outcome), seconds)


def calling_back_to(loop: asyncio.AbstractEventLoop, work: Callable[[], T]) -> T:
    """Runs the work of a fiber. Its callbacks are awaited on the application's loop, which owns their connections."""

    def run_callback(callback: Callable[[], object]) -> object:
        seconds = left() or None
        # Only its result shows whether a function blocks or returns an awaitable.
        result = _blocking(callback, seconds)
        if not inspect.isawaitable(result):
            return result

        async def awaited() -> object:
            return await result

        return block(lambda: asyncio.wrap_future(asyncio.run_coroutine_threadsafe(awaited(), loop)), seconds and left())

    # Each fiber has its own context.
    call_back.set(run_callback)
    return work()


@contextmanager
def _shield() -> Iterator[None]:
    fiber = getcurrent()
    assert isinstance(fiber, _Fiber)
    ending, fiber.ending = fiber.ending, None
    try:
        yield
    finally:
        fiber.ending = fiber.ending or ending


FIBERS = Waits(_Event, _Lock, _Condition, _blocking, _shield)
