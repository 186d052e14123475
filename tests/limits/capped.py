"""A real node that may use 256 MB of memory, and requests to it."""

import http.client
import json
import os
import re
import resource
import socket
import struct
import subprocess
import tempfile
import time
import unittest
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any, TypeVar

import harness.node
from harness.api import PATIENCE, Api, Refused, need, until
from harness.node import Program

T = TypeVar("T")

CAP = 256_000_000
RESERVED = 128_000_000
"""A node's address space beyond the cap. Stacks and the allocator's pages reserve what they never use."""
SETTINGS = {
    # By default the allocator reserves a gigabyte, and the runtime a stack for each core.
    # This is the smallest arena. Without arenas the allocator does not reuse the freed parts of large pages.
    "MIMALLOC_ARENA_RESERVE": "32MiB",
    "TOKIO_WORKER_THREADS": "2",
}

# Some cases hold thousands of connections.
resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)


def capped(size: int) -> Program:
    return Program(variables=SETTINGS, wrapper=("prlimit", f"--data={size}:", "--core=0"))


class Node(harness.node.Node):
    """It runs once it is made."""

    def __init__(self, data: Path, **settings: str) -> None:
        super().__init__(data, program=capped(CAP + RESERVED).having(**settings))
        self.start().ready()

    @property
    def pid(self) -> int:
        self.check_alive()
        assert self.process
        return self.process.pid

    def peak(self) -> int:
        """The most bytes that it has had in memory, with the pages of the program itself."""
        found = re.search(r"VmHWM:\s*(\d+)", Path(f"/proc/{self.pid}/status").read_text())
        assert found, f"the node has ended: {self.log_tail()}"
        return int(found[1]) * 1024

    def processor_seconds(self) -> float:
        # The id that clock_getcpuclockid(3) gives on Linux.
        return time.clock_gettime(~self.pid << 3 | 2)

    def metric(self, name: str) -> float:
        """The sum over all labels."""
        text = self.api.raw("GET", "/metrics").decode()
        return sum(map(float, re.findall(rf"^{name}(?:{{.*}})? (\S+)$", text, re.M)))

    def group(self, kind: str = "bft") -> "Group":
        return Group(self, kind)


class Group:
    def __init__(self, node: Node, kind: str) -> None:
        request: dict[str, Any] = {"consensus_type": kind, "encryption_type": "public", "include_chain_url": False}
        request |= {"group_name": "limits", "app_key": "limits"}
        made = node.api.post("/api/v1/group", request)
        self.api, self.id, self.seed = node.api, made["group_id"], made["seed"]
        self.path = f"/api/v1/group/{self.id}"
        self.key = self.api.get(self.path)["user_pubkey"]
        until("the group", lambda: self.put("ready", b"1", "public:ready"))

    def post(self, data: bytes) -> str:
        return str(self.api.post(f"{self.path}/content", b'{"data":' + data + b"}")["trx_id"])

    def put(self, key: str, value: bytes, map: str = "public:m", **options: Any) -> Any:
        path = f"{self.path}/app/kv/{map}/{key}?wait=committed&timeout_ms=25000"
        return json.loads(self.api.raw("PUT", path, value, **options))

    def batch(self, ops: list[dict[str, str]]) -> Any:
        body = json.dumps({"ops": ops}, separators=(",", ":")).encode()
        return self.api.post(f"{self.path}/app/batch?wait=committed&timeout_ms=25000", body)

    def ordered(self, trx: str) -> Any:
        return until("a block", lambda: self.api.get(f"/api/v1/trx/{self.id}/{trx}"))

    def settle(self) -> None:
        until("an empty pool", lambda: need(not self.api.get(f"{self.path}/status")["pool"], "transactions wait"))


def post_of(size: int) -> bytes:
    return b'{"a":"' + b"x" * (size - 8) + b'"}'


def at_once(work: Callable[[int], T], count: int, threads: int = 8) -> list[T]:
    with ThreadPoolExecutor(threads) as pool:
        return list(pool.map(work, range(count)))


def answer_of(connection: socket.socket) -> bytes:
    answer = http.client.HTTPResponse(connection)
    answer.begin()
    with answer:
        body = answer.read()
    if answer.status >= 300:
        raise Refused(answer.status, body)
    return body


class Websocket:
    def __init__(self, api: Api, path: str) -> None:
        self.socket = api.connect(PATIENCE)
        upgrade = "Connection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\n"
        key = "Sec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\n"
        self.socket.sendall(f"GET {path} HTTP/1.1\r\nHost: 127.0.0.1\r\n{upgrade}{key}\r\n".encode())
        self._file = self.socket.makefile("rb")
        assert b" 101 " in (line := self._file.readline()), line
        while self._file.readline().strip():
            pass
        self.close_code: int | None = None

    def announce(self, length: int) -> None:
        """Sends the head of a text message. Its mask is zero, which leaves the text as it is."""
        size = (
            struct.pack(">B", 128 | length)
            if length < 126
            else struct.pack(">BH", 254, length)
            if length < 65_536
            else struct.pack(">BQ", 255, length)
        )
        self.socket.sendall(b"\x81" + size + bytes(4))

    def send(self, text: bytes) -> None:
        self.announce(len(text))
        self.socket.sendall(text)

    def lines(self) -> Iterator[bytes]:
        """The answers, until the node closes the websocket."""
        while head := self._file.read(2):
            length = head[1] if head[1] < 126 else int.from_bytes(self._file.read(2 if head[1] == 126 else 8))
            payload = self._file.read(length)
            if head[0] == 0x88:
                self.close_code = int.from_bytes(payload[:2])
                return
            if head[0] == 0x89:
                self.socket.sendall(bytes([0x8A, 128 | length, 0, 0, 0, 0]) + payload)
            else:
                yield from payload.splitlines()

    def close(self) -> None:
        self._file.close()
        self.socket.close()


class Case(unittest.TestCase):
    """Each test has a node of its own, which must still answer afterwards, and never have exceeded the cap."""

    def setUp(self) -> None:
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory(prefix="quorate-limits-")))
        self.node = self.start("node")
        self.api = self.node.api

    def start(self, name: str, **settings: str) -> Node:
        node = Node(self.folder / name, **settings)
        self.addCleanup(node.kill)
        return node

    def tearDown(self) -> None:
        self.assertLess(self.node.peak(), CAP)
        self.api.get("/api/v1/node")
        if os.environ.get("QUORATE_TEST_FORM") != "short":
            print(f"{self.node.peak() / 1e6:.0f} MB ", end="", flush=True)

    def websocket(self, path: str) -> Websocket:
        opened = Websocket(self.api, path)
        self.addCleanup(opened.close)
        return opened

    def refused(self, attempt: Callable[[], object], *codes: str) -> Refused:
        """The refusal must be typed, short, and say what is wrong."""
        with self.assertRaises(Refused) as caught:
            attempt()
        error = caught.exception
        self.assertIn(error.code, codes, error)
        self.assertTrue(error.status < 500 and error.hint and 0 < len(error.message) < 1000, error)
        return error

    def bounded(self, limit: int, attempt: Callable[[int], object], *codes: str) -> None:
        """The attempt succeeds at the limit, and is refused just past it and at ten times the limit."""
        attempt(limit)
        for amount in (limit + 1, 10 * limit):
            with self.subTest(amount=amount):
                self.refused(lambda: attempt(amount), *codes)

    def command(self, *words: object, feed: Iterable[bytes] = ()) -> tuple[int, Any, bool]:
        """Runs a capped command. Returns its exit code, its output, and whether it has read all of `feed`."""
        command = ("--output", "json", "--api", self.node.url, *words)
        with capped(CAP).popen(*command, bufsize=0, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
            assert process.stdin
            has_read_all = True
            try:
                process.stdin.writelines(feed)
            except BrokenPipeError:
                has_read_all = False
            output = process.communicate(timeout=PATIENCE)[0]
        self.assertGreaterEqual(process.returncode, 0, "a signal has ended the command")
        return process.returncode, json.loads(output), has_read_all
