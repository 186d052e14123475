"""Uploads a large value in short requests by tus 1.0, and resumes after each failure (docs/reference/transfers.md)."""

import re
import time
from contextlib import suppress
from functools import partial
from hashlib import sha256

from ._http import Http, Query, parse
from ._source import Reader
from ._transfer import step
from .errors import NodeError, QuorateError, Unreachable
from .verify.codec import member, require
from .verify.detached import PIECE

_TUS = {"Tus-Resumable": "1.0.0"}
_MIN_REQUEST, _FIRST_REQUEST, _MAX_REQUEST = PIECE // 16, PIECE, 4 * PIECE
"""Bytes of a request's body. The first passes nginx's default limit, and the largest bounds the client's memory."""
_QUICK = 2.0
"""Seconds within which a request must end for the next to be longer."""
_POLL = 5.0
"""Most seconds for which the node holds back its answer to a completion."""
_ABANDON = 1.0
"""Most seconds by which the request that ends a failed upload delays the error."""
_MAX_STARTS = 4
"""How often an upload begins with its first byte. Behind a proxy that alternates between nodes it would never end."""
_SAME_NODE = "configure any proxy to send all requests of an upload to the same node"


class _Upload:
    """One upload that the node has created."""

    def __init__(self, http: Http, path: str) -> None:
        self._http, self._path = http, path
        self._offset = 0
        """Bytes that the node has confirmed."""
        self._is_in_doubt = False
        """Whether the node may have further bytes from a request that has failed."""
        self._length, self._longest = _FIRST_REQUEST, _MAX_REQUEST
        self._copied = 0
        """Bytes that the node has passed on to another reader."""

    def send(self, reader: Reader) -> None:
        while part := reader.take(self._length):
            end = self._offset + len(part)
            while self._offset < end:
                step(self._http, end - self._offset, partial(self._advance, part, end))

    def _advance(self, part: bytes, end: int) -> None:
        """Returns when the node has more of a part that ends at this offset, or when requests must be shorter."""
        if self._is_in_doubt:
            before = self._offset
            self._offset = member(parse(self._http.send("GET", self._path, None, _TUS)), "offset", int)
            require(before <= self._offset <= end, "the node reported an impossible offset for the upload")
            self._is_in_doubt = False
            if self._offset > before:
                return
        start = len(part) - (end - self._offset)
        body = part[start : start + self._length]
        try:
            self._patch(body)
        except NodeError as error:
            if error.code == "WrongOffset":
                # The node was still reading the request before, so this is a late effect of a broken connection.
                raise Unreachable(error.message) from error
            is_limit_of_proxy = error.status == 413 and not error.code
            if not is_limit_of_proxy or len(body) <= _MIN_REQUEST:
                raise
            self._longest = self._length

    def _patch(self, body: bytes) -> None:
        headers = {**_TUS, "Content-Type": "application/offset+octet-stream", "Upload-Offset": str(self._offset)}
        began = time.monotonic()
        try:
            # httpx keeps a request in a cycle until the garbage collector runs. A used iterator holds no bytes.
            self._http.send("PATCH", self._path, None, headers | {"Content-Length": str(len(body))}, iter([body]))
        except QuorateError:
            self._is_in_doubt = True
            # Some proxies cut a body that is too long or too slow, and give no status.
            self._length = max(_MIN_REQUEST, len(body) // 2)
            raise
        self._offset += len(body)
        if time.monotonic() - began < _QUICK:
            self._length = min(2 * self._length, self._longest)

    def complete(self, size: int, digest: dict[str, str]) -> object:
        """States what the client has read, and waits as long as the node gets on with passing the value on."""
        while (upload := step(self._http, max(size, PIECE), partial(self._poll, size, digest))) is None:
            pass
        return upload

    def _poll(self, size: int, digest: dict[str, str]) -> object:
        """Returns the result, or None as soon as the node has passed further bytes on."""
        http = self._http
        body = {"size": size, **digest}
        for _ in http.attempts():
            with http.call(http.timeout + _POLL):
                answer = http.post(f"{self._path}/completion", body, None, _TUS)
            copied = min(member(answer, "copied", int), size)
            if copied > self._copied or answer.get("upload") is not None:
                self._copied = copied
                return answer.get("upload")
        message = f"the node has passed only {self._copied} of {size} bytes on to another reader"
        raise Unreachable(
            message, "check `quorate group status`; if other files saturate the network link, raise the timeout"
        )

    def abandon(self) -> None:
        """Frees the upload's space now. Otherwise the node does that when the upload expires."""
        with suppress(QuorateError), self._http.waits.shield(), self._http.call(_ABANDON):
            self._http.send("DELETE", self._path, None, _TUS)


def _create(http: Http, root: str, query: Query, headers: dict[str, str], size: int | None) -> _Upload:
    path = f"{root}/app/resumable"
    length = {"Upload-Defer-Length": "1"} if size is None else {"Upload-Length": str(size)}
    with http.call():
        answer = parse(http.repeated(lambda: http.send("POST", path, query, headers | _TUS | length)))
    name = member(answer, "id", str)
    require(re.fullmatch("[0-9a-f]{32}", name), 'the answer has no valid "id"')
    return _Upload(http, f"{path}/{name}")


def upload_large(http: Http, root: str, query: Query, headers: dict[str, str], reader: Reader) -> object:
    """Returns the node's answer with the reference and the salt. `root` is the path of the group."""
    starts = 0
    while True:
        upload = _create(http, root, query, headers, reader.size)
        starts += 1
        try:
            upload.send(reader)
            return upload.complete(reader.hashes.size, {"pieces_sha256": sha256(reader.hashes.pieces).hexdigest()})
        except BaseException as error:
            if not isinstance(error, NodeError) or error.status != 404:
                upload.abandon()
                raise
            if starts == _MAX_STARTS:
                error.hint = _SAME_NODE
                raise
            if not reader.rewind():
                error.hint = "open the stream again and retry the call, or pass a Path, which can be read again"
                raise


def upload_copy(http: Http, root: str, query: Query, headers: dict[str, str], size: int) -> object:
    """As `upload_large`, but the node reads the bytes from the value that `query` identifies."""
    starts = 0
    while True:
        upload = _create(http, root, query, headers, size)
        starts += 1
        try:
            return upload.complete(size, {})
        except BaseException as error:
            if not isinstance(error, NodeError) or error.code != "NoSuchUpload":
                upload.abandon()
                raise
            if starts == _MAX_STARTS:
                error.hint = _SAME_NODE
                raise
