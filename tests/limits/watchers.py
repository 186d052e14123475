"""Does a write cost more beside watchers of other keys?

This measures the node's processor time for the same writes beside more and more watchers, each of one key that no
write touches.
"""

import sys
import tempfile
import time
from contextlib import ExitStack
from pathlib import Path

from harness.api import PATIENCE

from .capped import Group, Node
from .maps_test import puts

COUNTS = (0, 500, 4000)
"""The node keeps 4,096 connections, and the writer needs one."""
ALLOWED = 2
"""The largest ratio that passes. Heartbeats take a little time for each watcher, whatever is written."""
BATCHES, WRITES = 20, 250


def settled(node: Node) -> float:
    """The node's processor time when it has stopped working."""
    while True:
        before = node.processor_seconds()
        time.sleep(0.3)
        if (now := node.processor_seconds()) - before < 0.02:
            return now


def cost(node: Node, group: Group) -> float:
    """The least of three measurements: background work only ever adds."""
    seconds = []
    for _ in range(3):
        before = settled(node)
        for _ in range(BATCHES):
            group.batch(puts(WRITES, value="x" * 1000))
        seconds.append(settled(node) - before)
    return min(seconds)


def costs(node: Node, group: Group) -> list[float]:
    found, watching = [], 0
    with ExitStack() as watchers:
        for count in COUNTS:
            for number in range(watching, count):
                watcher = watchers.enter_context(node.api.connect(PATIENCE))
                path = f"{group.path}/app/watch?map=m&key=user{number}"
                watcher.sendall(f"GET {path} HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\n".encode())
                assert b" 200 " in (answer := watcher.recv(1024)), answer
            watching = count
            found.append(cost(node, group))
    return found


def main() -> int:
    failed = 0
    print(f"| ms for {BATCHES * WRITES:,} writes | " + " | ".join(f"{count:,} watchers" for count in COUNTS) + " |")
    print("|---" * (1 + len(COUNTS)) + "|")
    for kind in ("bft", "cft"):
        with tempfile.TemporaryDirectory(prefix="quorate-limits-") as folder:
            node = Node(Path(folder) / "node")
            try:
                seconds = costs(node, node.group(kind))
            finally:
                node.kill()
        print(f"| `{kind}` | " + " | ".join(f"{each * 1000:.0f}" for each in seconds) + " |")
        failed += max(seconds) > ALLOWED * seconds[0]
    return int(failed > 0)


if __name__ == "__main__":
    sys.exit(main())
