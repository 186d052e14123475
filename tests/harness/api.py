"""Requests to a node, and waiting for a condition."""

import http.client
import json
import os
import socket
import time
from collections.abc import Callable, Iterator
from contextlib import closing
from typing import Any, TypeVar

T = TypeVar("T")

PATIENCE = float(os.environ.get("QUORATE_TEST_PATIENCE", 240))
"""Seconds for anything that must happen. It takes a few on an idle machine, so only a hang exceeds it."""


class Failure(Exception):
    """The nodes have broken a promise."""


class NotYet(Exception):
    """Why a condition does not hold so far."""


class Refused(NotYet):
    """An answer with an error status, in either of the API's two forms."""

    def __init__(self, status: int, body: bytes) -> None:
        super().__init__(f"{status} {body[:400].decode(errors='replace')}")
        try:
            error = json.loads(body)
            error = error.get("error", error)
        except (ValueError, AttributeError):
            error = {}
        self.status = status
        self.code: str = error.get("code", "")
        self.message: str = error.get("message", "")
        self.hint: str = error.get("hint", "")
        self.details: Any = error.get("details") or {}


NO_ANSWER = (OSError, http.client.HTTPException)


def need(holds: object, why_not: object) -> None:
    if not holds:
        raise NotYet(str(why_not))


def until(what: str, look: Callable[[], T], longest_pause: float = 0.25) -> T:
    """Calls `look` until it raises neither NotYet nor a network error, and returns its result."""
    waited = 0.0
    while True:
        began = time.monotonic()
        try:
            return look()
        except (NotYet, *NO_ANSWER) as why:
            if waited > PATIENCE:
                raise Failure(f"waited {PATIENCE:.0f} s in vain for {what}: {why}") from None
        time.sleep(min(0.02 + waited / 10, longest_pause))
        # A machine that was suspended has not used up the patience.
        waited += min(time.monotonic() - began, PATIENCE / 8)


def wait_for(what: str, look: Callable[[], T | None]) -> T:
    """Like `until`, and the result must also be true."""

    def true() -> T:
        if not (result := look()):
            raise NotYet(f"the last answer was {result!r}")
        return result

    return until(what, true)


def duration(text: str) -> float:
    """Seconds of `90s`, `30m` or `8h`."""
    unit = {"s": 1, "m": 60, "h": 3600}.get(text[-1:])
    return float(text[:-1]) * unit if unit else float(text)


def free_port() -> int:
    with socket.create_server(("127.0.0.1", 0)) as free:
        return int(free.getsockname()[1])


class Api:
    """The HTTP API on a port of the loopback interface. Each request has its own connection."""

    def __init__(self, port: int, new_socket: Callable[[], socket.socket] = socket.socket) -> None:
        self.port, self._new_socket = port, new_socket

    def connect(self, timeout: float) -> socket.socket:
        opened = self._new_socket()
        try:
            opened.settimeout(timeout)
            opened.connect(("127.0.0.1", self.port))
        except OSError:
            opened.close()
            raise
        return opened

    def open(
        self, method: str, path: str, body: object = None, headers: dict[str, str] | None = None, timeout: float = 40
    ) -> http.client.HTTPResponse:
        """Sends a request; a body that is not bytes goes as JSON. Raises Refused from status 300 on."""
        data = body if body is None or isinstance(body, bytes) else json.dumps(body).encode()
        with closing(http.client.HTTPConnection("127.0.0.1", self.port)) as connection:
            connection.sock = self.connect(timeout)
            connection.request(method, path, data, {"Connection": "close", **(headers or {})})
            answer = connection.getresponse()
        if answer.status >= 300:
            with answer:
                raise Refused(answer.status, answer.read())
        return answer

    def status(self, method: str, path: str, body: object = None, **options: Any) -> int:
        """The status of the answer, whichever it is."""
        try:
            with self.open(method, path, body, **options) as answer:
                answer.read()
                return answer.status
        except Refused as refusal:
            return refusal.status

    def raw(self, method: str, path: str, body: object = None, **options: Any) -> bytes:
        with self.open(method, path, body, **options) as answer:
            return answer.read()

    def get(self, path: str, **options: Any) -> Any:
        return json.loads(self.raw("GET", path, **options))

    def post(self, path: str, body: object, **options: Any) -> Any:
        return json.loads(self.raw("POST", path, body, **options))

    def events(self, path: str, timeout: float = 40) -> Iterator[dict[str, str]]:
        """The fields of each whole server-sent event."""
        with self.open("GET", path, timeout=timeout) as answer:
            event: dict[str, str] = {}
            for line in answer:
                if line == b"\n":
                    yield event
                    event = {}
                else:
                    name, _, value = line.decode(errors="replace").partition(":")
                    event[name] = value.strip()
