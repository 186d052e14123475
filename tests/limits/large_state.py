"""Stores a state of more than 4 GiB, starts from it, joins with it and verifies it: `python -m limits.large_state`."""

import os
import shutil
import sys
import tempfile
import time
from collections.abc import Callable
from contextlib import ExitStack, suppress
from pathlib import Path

from harness.api import Failure, need, until

from .capped import CAP, RESERVED, Group, Node, at_once, capped

SIZE = 4 << 30
NOISE = os.urandom(125_000).hex().encode()
KEYS = SIZE // len(NOISE) + 100
LONG_PATIENCE = 1800


def value(key: int) -> bytes:
    return b"%d " % key + NOISE


def patiently(what: str, look: Callable[[], object]) -> None:
    end = time.monotonic() + LONG_PATIENCE
    while time.monotonic() < end:
        with suppress(Failure):
            until(what, look)
            return
    until(what, look)


def check_keys(node: Node, group: Group) -> None:
    def read(key: int) -> bytes:
        return node.api.raw("GET", f"{group.path}/app/kv/public:m/{key:08}?consistency=committed")

    patiently("the last key", lambda: read(KEYS - 1))
    assert all(read(key) == value(key) for key in range(0, KEYS, 17))


def stored_bytes(node: Node) -> int:
    """The size of the largest whole stored state."""
    with suppress(FileNotFoundError):
        files = [file for file in node.data.rglob("snapshot_*") if file.suffix in ("", ".committed")]
        return max((file.stat().st_size for file in files), default=0)
    return 0


def fill(node: Node, group: Group) -> None:
    def put(key: int) -> None:
        until("a write", lambda: group.put(f"{key:08}", value(key)))

    at_once(put, KEYS)
    # A state is due when the ledger has grown by the size of the last one.
    for _ in range(KEYS // 100 + 1):
        if stored_bytes(node) <= SIZE:
            at_once(lambda key: put(key % 8), 100)

    def is_stored() -> None:
        put(0)
        need(stored_bytes(node) > SIZE, stored_bytes(node))

    patiently("a stored state", is_stored)


def join(first: Node, second: Node, group: Group, kind: str) -> None:
    second.api.post("/api/v1/network/peers", [first.address])
    second.api.post("/api/v2/group/join", {"seed": group.seed, "from_checkpoint": kind != "cft"})
    if kind == "cft":
        node = until("its id", lambda: second.api.get(f"{group.path}/node/state"))["node_id"]
        patiently("its admission", lambda: first.api.post(f"{group.path}/node/members", {"add": [node]}))
    check_keys(second, group)
    assert not list(second.data.rglob("ledger_1-*")), "it has fetched the whole ledger"


def run(kind: str, folder: Path, stack: ExitStack) -> None:
    began = time.monotonic()

    def start(name: str) -> Node:
        node = Node(folder / name, QUORATE_MEMORY_CACHE="16MB")
        stack.callback(node.kill)
        return node

    def report(what: str, node: Node) -> None:
        print(f"{kind}: {what} after {time.monotonic() - began:.0f} s, peak {node.peak() / 1e6:.0f} MB", flush=True)

    def command(*words: str | Path) -> None:
        assert capped(CAP + RESERVED).having(TMPDIR=str(folder)).popen(*words).wait() == 0

    first = start("first")
    group = first.group(kind)
    fill(first, group)
    report(f"stored {stored_bytes(first):,} bytes", first)
    second = start("second")
    join(first, second, group, kind)
    report("joined", second)
    if kind != "cft":
        command("group", "checkpoint", group.id, "--out", folder / "state", "--api", first.url)
    first.kill()
    shutil.rmtree(first.data)
    if kind != "cft":
        command("verify", "state", folder / "state", "--seed", group.seed)
    # This node has no earlier ledger to fall back on.
    second.kill()
    shutil.rmtree(second.data / "groups" / group.id / "state")
    second = start("second")
    check_keys(second, group)
    report("started from the stored state", second)
    second.kill()


if __name__ == "__main__":
    for protocol in sys.argv[1:] or ("bft", "cft"):
        with tempfile.TemporaryDirectory() as temporary, ExitStack() as nodes:
            run(protocol, Path(temporary), nodes)
