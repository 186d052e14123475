"""Requests to a node, with limits on the size of answers and the time for them."""

import json
import ssl
import time
from collections.abc import Generator, Iterator, Mapping
from contextlib import contextmanager
from typing import Any
from urllib.parse import urlencode

import httpx

from .errors import InvalidInput, NodeError, Unreachable, VerificationFailed
from .verify.codec import require

Query = Mapping[str, str | bytes | int]

MAX_ANSWER = 128 * 2**20
"""Bytes of an answer or event. The largest are view chains, which grow with each change of the producers."""
_SILENCE = 30.0
"""Seconds after which a stream counts as lost: three heartbeats."""
_TOKEN_HINT = "pass a valid token as Client(url, token=...); `quorate token create` makes one on the node's machine"


def pauses(seconds: float) -> Iterator[None]:
    """Yields at once, and then after growing pauses until the time is over."""
    deadline, pause = time.monotonic() + seconds, 0.01
    yield
    while (left := deadline - time.monotonic()) > 0:
        time.sleep(min(pause, left))
        pause = min(pause * 1.5, 0.25)
        yield


def parse(text: bytes | bytearray | str) -> Any:
    try:
        return json.loads(text)
    except (ValueError, RecursionError):
        raise VerificationFailed("the answer is not JSON", "check that the URL is that of a node's API") from None


def _refusal(response: httpx.Response, body: bytearray) -> NodeError:
    status = response.status_code
    if response.has_redirect_location:
        return NodeError(f"the node redirects to {response.headers['location']!r}", "connect to that node", status)
    try:
        error = parse(body)
        error = error.get("error", error)
        hint = _TOKEN_HINT if status == 401 else str(error["hint"])
        return NodeError(str(error["message"]), hint, status, str(error["code"]))
    except (VerificationFailed, AttributeError, KeyError, TypeError):
        return NodeError(
            f"the server answers with status {status}", "check the URL, and any proxy before the node", status
        )


class Http:
    def __init__(self, url: str, token: str | None, timeout: float, tls: ssl.SSLContext | None) -> None:
        self.timeout = timeout
        # A compressed answer could exceed the limit before it is counted.
        headers = {"Accept-Encoding": "identity"} | ({"Authorization": f"Bearer {token.strip()}"} if token else {})
        try:
            is_valid = httpx.URL(url).scheme in ("http", "https")
        except httpx.InvalidURL:
            is_valid = False
        if not is_valid:
            raise InvalidInput("the node's URL is not valid", "write it like http://127.0.0.1:8002")
        self._client = httpx.Client(base_url=url, headers=headers, timeout=timeout, verify=tls or True)

    def close(self) -> None:
        self._client.close()

    @contextmanager
    def _open(self, method: str, path: str, query: Query | None, **options: Any) -> Iterator[httpx.Response]:
        try:
            with self._client.stream(method, f"{path}?{urlencode(query)}" if query else path, **options) as response:
                if not response.is_success:
                    raise _refusal(response, self._body(response))
                yield response
        except httpx.TransportError as error:
            raise Unreachable(f"no answer from {self._client.base_url.netloc.decode()}: {error}") from error

    def _body(self, response: httpx.Response) -> bytearray:
        body, deadline = bytearray(), time.monotonic() + self.timeout
        for chunk in response.iter_raw():
            body += chunk
            require(len(body) <= MAX_ANSWER, "the answer is too long")
            if time.monotonic() > deadline:
                raise Unreachable(f"the answer has not ended within {self.timeout} s")
        return body

    def raw(self, path: str, query: Query | None = None, headers: Mapping[str, str] | None = None) -> bytes:
        """Sends a GET, and repeats it while the node is not ready (503)."""
        for _ in pauses(self.timeout):
            try:
                with self._open("GET", path, query, headers=headers) as response:
                    return bytes(self._body(response))
            except NodeError as error:
                if error.status != 503:
                    raise
                last = error
        raise last

    def get(self, path: str, query: Query | None = None, headers: Mapping[str, str] | None = None) -> Any:
        return parse(self.raw(path, query, headers))

    def post(
        self, path: str, body: object, query: Query | None = None, headers: Mapping[str, str] | None = None
    ) -> Any:
        """Sends JSON once. Bytes are JSON already."""
        content = body if isinstance(body, bytes) else json.dumps(body).encode()
        headers = {"Content-Type": "application/json", **(headers or {})}
        with self._open("POST", path, query, content=content, headers=headers) as response:
            return parse(self._body(response))

    def events(self, path: str, query: Query) -> Generator[tuple[str, bytes], None, None]:
        """Name and data of each server-sent event. A node writes the data in one line, after the name."""
        with self._open("GET", path, query, timeout=httpx.Timeout(self.timeout, read=_SILENCE)) as response:
            line, name = bytearray(), ""
            for chunk in response.iter_raw():
                *ends, rest = chunk.split(b"\n")
                for end in ends:
                    field, _, value = bytes(line + end).partition(b": ")
                    line.clear()
                    if field == b"event":
                        name = value.decode(errors="replace")
                    elif field == b"data":
                        yield name, value
                line += rest
                require(len(line) <= MAX_ANSWER, "an event is too long")
