"""The thread on which the calls of one `aio.Client` run, so that their checks do not hold up the caller's loop."""

import asyncio
import threading
import weakref
from collections.abc import Callable
from concurrent.futures import Future
from contextlib import nullcontext
from functools import partial
from typing import Any, TypeVar

from . import _fibers
from ._process import PerProcess
from .errors import Cancelled, ClientClosed, QuorateError

T = TypeVar("T")

MAX_CALLS = 1024
"""Calls that run at once: a full batch. With more, all would end late, and in a long queue none before its deadline."""
_CLOSED, _CANCELLED = "the client is closed", "the call was cancelled"


def _pending() -> Future[Any]:
    """A future that a cancellation of its waiter does not cancel."""
    future: Future[Any] = Future()
    future.set_running_or_notify_cancel()
    return future


async def _outlasting(future: Future[Any], cancel: Callable[[], object]) -> asyncio.CancelledError | None:
    """Waits for a future even if the task is cancelled. It then calls `cancel`, and returns the cancellation."""
    loop, is_done, cancellation = asyncio.get_running_loop(), asyncio.Event(), None
    future.add_done_callback(lambda _: loop.is_closed() or loop.call_soon_threadsafe(is_done.set))
    while not is_done.is_set():
        try:
            await is_done.wait()
        except asyncio.CancelledError as error:
            if not cancellation:
                cancel()
            cancellation = error
    return cancellation


class _Thread:
    """Only the constructor, `send`, `flush` and `stop` are for other threads."""

    def __init__(self, release: Callable[[], None]) -> None:
        self._loop, self._release = asyncio.SelectorEventLoop(), release
        self._room = asyncio.Semaphore(MAX_CALLS)
        self._tasks: dict[Future[Any], asyncio.Task[Any]] = {}
        self._is_stopping = asyncio.Event()
        self._lock, self._is_closed = threading.RLock(), False
        self._inbox: list[Callable[[], None]] = []
        self.ended = _pending()
        threading.Thread(target=self._main, name="quorate", daemon=True).start()

    def send(self, action: Callable[[], None]) -> bool:
        """False if the thread takes no more. It gets all actions of one turn of the caller's loop at once.

        Woken for each, it would take the interpreter from the caller's loop for each.
        """
        with self._lock:
            if not self._is_closed:
                self._inbox.append(action)
                asyncio.get_running_loop().call_soon(self.flush)
            return not self._is_closed

    def flush(self) -> None:
        with self._lock:
            actions, self._inbox = self._inbox, []
            if actions:
                self._loop.call_soon_threadsafe(lambda: [action() for action in actions])

    def stop(self) -> None:
        with self._lock:
            self.flush()
            if not self._is_closed:
                self._is_closed = True
                self._loop.call_soon_threadsafe(self._is_stopping.set)

    def _main(self) -> None:
        try:
            self._loop.run_until_complete(self._serve())
        finally:
            self._loop.close()
            self.ended.set_result(None)

    async def _serve(self) -> None:
        await self._is_stopping.wait()
        for task in self._tasks.values():
            task.cancel()
        await asyncio.gather(*self._tasks.values(), return_exceptions=True)
        self._release()
        # A connection takes two turns of the loop to close.
        for _ in range(2):
            await asyncio.sleep(0)

    def _ending(self) -> QuorateError:
        return ClientClosed(_CLOSED) if self._is_closed else Cancelled(_CANCELLED)

    def begin(self, work: Callable[[], object], is_counted: bool, outcome: Future[Any]) -> None:
        async def run() -> object:
            async with self._room if is_counted else nullcontext():
                return await _fibers.run(work, self._ending)

        def report(task: asyncio.Task[object]) -> None:
            del self._tasks[outcome]
            if error := self._ending() if task.cancelled() else task.exception():
                outcome.set_exception(error)
            else:
                outcome.set_result(task.result())

        self._tasks[outcome] = task = self._loop.create_task(run())
        task.add_done_callback(report)

    def cancel(self, outcome: Future[Any]) -> None:
        if task := self._tasks.get(outcome):
            task.cancel()


class Worker:
    """Its thread begins with the first call of each process, and ends with `close` or with the last reference."""

    def __init__(self, release: Callable[[], None]) -> None:
        """`release` closes the connections."""
        self._release = release
        self._threads: PerProcess[list[_Thread]] = PerProcess(list)
        self._starting = PerProcess(threading.Lock)

    def _thread(self) -> _Thread:
        with self._starting():
            if not (started := self._threads()):
                started.append(thread := _Thread(self._release))
                weakref.finalize(self, thread.stop).atexit = False
        return started[0]

    async def run(self, work: Callable[[], T], *, is_counted: bool = True) -> T:
        """A cancellation returns when `work` has ended. Its cause then has the names of any write."""
        thread, outcome = self._thread(), _pending()
        in_fiber = partial(_fibers.calling_back_to, asyncio.get_running_loop(), work)
        if not thread.send(lambda: thread.begin(in_fiber, is_counted, outcome)):
            raise ClientClosed(_CLOSED)
        if not (cancellation := await _outlasting(outcome, lambda: thread.send(lambda: thread.cancel(outcome)))):
            result: T = outcome.result()
            return result
        # The call may have ended by itself meanwhile, with a receipt or with an error of its own.
        ended, cause = outcome.exception() or outcome.result(), Cancelled(_CANCELLED)
        named = ended[-1] if isinstance(ended, list) and ended else ended
        cause.trx_id, cause.idempotency_key = getattr(named, "trx_id", ""), getattr(named, "idempotency_key", None)
        raise cancellation from cause

    async def close(self) -> None:
        thread = self._thread()
        thread.stop()
        if cancellation := await _outlasting(thread.ended, lambda: None):
            raise cancellation
