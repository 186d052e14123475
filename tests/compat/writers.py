"""The writers that docs/operate/update.md describes. Each writes unique tokens, and records what it was told."""

import itertools
import threading
import time
import traceback
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from functools import partial

import quorate
from common import Node
from harness.api import NO_ANSWER, Refused
from torture.history import History, Submission

MAP = "public:update"
PATIENCE = 120
"""Seconds after which a write has failed."""
PAUSE = 0.5
"""Seconds between two requests of a writer. It bounds the load."""


@dataclass
class Group:
    kind: str
    """`poa`, `bft`, `cft` or `consortium`."""
    id: str
    seed: str
    signer: Callable[[], quorate.Signer] = quorate.Signer.generate
    history: History = field(default_factory=History)


class Writers:
    """For each group and node: a write and a post over HTTP that move on, and the same by a client that stays."""

    def __init__(self, nodes: list[Node], groups: list[Group]) -> None:
        self.failures: list[str] = []
        self.repetitions: Counter[str] = Counter()
        self._nodes, self._groups = nodes, groups
        self._numbers, self._stop = itertools.count(), threading.Event()
        self._gates: list[tuple[Node, threading.Lock]] = []
        self._kinds: set[tuple[str, str]] = set()
        self._threads: list[threading.Thread] = []
        self._clients = [quorate.Client(node.url, timeout=PATIENCE) for node in nodes]
        for group, (node, client) in itertools.product(groups, zip(nodes, self._clients, strict=True)):
            self._spawn(group, node, "http", partial(self._put, group, node))
            self._spawn(group, node, "client", partial(_put_by, client.group(group.seed)))
            if group.kind != "cft":
                self._spawn(group, node, "signer", partial(_post_by, client.group(group.seed, signer=group.signer())))
                self._spawn(group, node, "post", partial(self._post, group, node))

    def _spawn(self, group: Group, node: Node, kind: str, write: Callable[[str], object]) -> None:
        gate = threading.Lock()

        def run() -> None:
            while not self._stop.wait(PAUSE):
                with gate:
                    token = f"{kind}-{next(self._numbers)}"
                    sent = Submission(kind, token, time.monotonic(), token if kind in ("http", "client") else None)
                    group.history.submissions.append(sent)
                    try:
                        write(token)
                    except Exception:
                        self.failures.append(f"{group.kind} {token}: {traceback.format_exc(limit=-1)}")
                        return
                    sent.returned, sent.outcome = time.monotonic(), "accepted" if kind == "post" else "final"

        self._kinds.add((group.id, kind))
        self._gates.append((node, gate))
        self._threads.append(threading.Thread(target=run, daemon=True))
        self._threads[-1].start()

    def _put(self, group: Group, first: Node, token: str) -> None:
        path = f"/api/v1/group/{group.id}/app/kv/{MAP}/{token}?wait=committed"
        self._repeat(group, first, lambda node: node.call("PUT", path, token.encode(), _once(token))["status"])

    def _post(self, group: Group, first: Node, token: str) -> None:
        path, body = f"/api/v1/group/{group.id}/content", {"data": {"object": {"content": token}}}
        self._repeat(group, first, lambda node: node.call("POST", path, body, _once(token))["trx_id"] and "Accepted")

    def _repeat(self, group: Group, first: Node, send: Callable[[Node], str]) -> None:
        deadline = time.monotonic() + PATIENCE
        for node in itertools.islice(itertools.cycle(self._nodes), self._nodes.index(first), None):
            try:
                said = send(node)
            except Refused as error:
                if error.status < 500 and error.status != 429:
                    raise
                said = f"{error.status} {error.code}"
            except NO_ANSWER as error:
                said = type(error).__name__
            if said in ("Committed", "Accepted"):
                return
            assert time.monotonic() < deadline, said
            self.repetitions[f"{group.kind} {said}"] += 1
            time.sleep(PAUSE)

    @contextmanager
    def paused(self, node: Node) -> Iterator[None]:
        """Waits for the last answers to the writers of a node, and holds them."""
        gates = [gate for at, gate in self._gates if at is node]
        for gate in gates:
            gate.acquire()
        try:
            yield
        finally:
            for gate in gates:
                gate.release()

    def progress(self, writes: int) -> None:
        """Waits until each kind of writer of each group has got so many more answers."""

        def answered() -> Counter[tuple[str, str]]:
            return Counter((g.id, s.kind) for g in self._groups for s in g.history.submissions if s.outcome != "open")

        before = answered()
        while not self.failures and any(answered()[kind] < before[kind] + writes for kind in self._kinds):
            time.sleep(0.5)
        assert not self.failures, "\n".join(self.failures)

    def stop(self) -> None:
        """Lets each writer finish its write."""
        self._stop.set()
        for thread in self._threads:
            thread.join()

    def close(self) -> None:
        self._stop.set()
        for client in self._clients:
            client.close()


def _once(token: str) -> dict[str, str]:
    return {"Idempotency-Key": token}


def _put_by(group: quorate.Group, token: str) -> None:
    group.put(MAP, token, token)


def _post_by(group: quorate.Group, token: str) -> None:
    group.post({"object": {"content": token}})
