"""The deadlines of uploads and downloads. A transfer has none as a whole; each of its steps has one."""

import math
import time
from collections.abc import Callable
from typing import TypeVar

from ._http import Http
from .errors import NodeError, QuorateError

T = TypeVar("T")

_SLOWEST = 64 * 1024
"""Bytes a second of the slowest link for which a request gets enough time."""


def seconds_for(http: Http, size: int) -> float:
    """The time for a request during which the client or the node may have to move so many bytes."""
    return http.timeout + size / _SLOWEST


def step(http: Http, size: int, attempt: Callable[[], T]) -> T:
    """Repeats such a request for one timeout from the first failure on.

    A large value is no reason to wait longer for a node. A silent connection fails late, and is replaced all the same.
    """
    end = math.inf

    def may_repeat(error: QuorateError) -> bool:
        nonlocal end
        if isinstance(error, NodeError) and error.code == "StillFetching":
            return True
        pause = error.retry_after if isinstance(error, NodeError) else 0
        end = min(end, time.monotonic() + http.timeout)
        return time.monotonic() + pause < end

    seconds = seconds_for(http, size)
    with http.call(seconds + http.timeout):
        return http.repeated(attempt, seconds, may_repeat)
