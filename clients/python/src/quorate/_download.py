"""Reads a long answer, and resumes it after a failure or a pause of the application."""

from collections.abc import Generator
from functools import partial
from http import HTTPStatus

from ._http import Http, Query
from ._transfer import step
from .errors import QuorateError, Unreachable

_STEP = 64 * 1024
"""Bytes that must arrive within one timeout, so that a node cannot hold a call with single bytes."""


class Download:
    """The body of an answer that never changes, in parts of the reader's choice. The reader verifies and closes it."""

    def __init__(self, http: Http, path: str, query: Query, size: int) -> None:
        self._http, self._path, self._query = http, path, query
        self._overhead = size
        """Further bytes for which a step may wait. At first the node may have to fetch the whole value."""
        self._received = 0
        self._rest = bytearray()
        self._chunks = self._request()

    def close(self) -> None:
        self._chunks.close()

    def take(self, length: int) -> bytes:
        while len(self._rest) < length:
            step(self._http, self._overhead + _STEP, partial(self._fill, min(length, len(self._rest) + _STEP)))
        taken = bytes(self._rest[:length])
        del self._rest[:length]
        return taken

    def _fill(self, length: int) -> None:
        while len(self._rest) < length:
            try:
                chunk = next(self._chunks)
            except QuorateError:
                self._chunks = self._request()
                raise
            self._received += len(chunk)
            self._rest += chunk

    def _request(self) -> Generator[bytes, None, None]:
        """Asks for the bytes that have not arrived. A proxy that ignores `Range` sends the others again."""
        with self._http.stream(self._path, self._query, {"Range": f"bytes={self._received}-"}) as (status, chunks):
            is_range = status == HTTPStatus.PARTIAL_CONTENT
            known = 0 if is_range else self._received
            for chunk in chunks:
                self._overhead = 0 if is_range else self._received
                yield chunk[known:]
                known = max(0, known - len(chunk))
        raise Unreachable("the node's answer is truncated")
