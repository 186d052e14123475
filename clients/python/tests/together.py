"""Makes concurrent calls share one request, in a known order."""

import time
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import AbstractContextManager
from typing import Any
from unittest import mock

import quorate
from quorate._collector import Collector


def patient() -> AbstractContextManager[object]:
    """Calls wait for the request before them however long that takes."""
    return mock.patch.multiple("quorate._collector", _LINGER=60, _QUIET=60)


def until(holds: Callable[[], object]) -> None:
    end = time.monotonic() + 60
    while not holds():
        assert time.monotonic() < end, "the condition never holds"
        time.sleep(0.001)


def gathered(collector: Collector) -> int:
    gathering = collector._lane().open
    return len(gathering.lines) if gathering else 0


def together(group: quorate.Group, kind: int, calls: Sequence[Callable[[], Any]]) -> list[Any]:
    """The result or the error of each call. All come while a request is under way."""
    collector, running = group._collectors[kind], []
    under_way, inside = collector._under_way(), getattr(group, "inside", lambda work: work())
    with patient(), ThreadPoolExecutor(len(calls)) as pool:
        inside(under_way.__enter__)
        try:
            for call in calls:
                running.append(pool.submit(call))
                until(lambda: gathered(collector) == len(running) or running[-1].done())
        finally:
            inside(lambda: under_way.__exit__(None, None, None))
        return [one.exception() or one.result() for one in running]
