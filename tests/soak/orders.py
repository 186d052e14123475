"""The load of examples/purchasing, and the record of what the firms were told."""

import itertools
import json
import math
import random
import threading
import time
from collections.abc import Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass, field
from typing import Any

from harness.api import Failure, need, until
from quorate import Group, Write

from .desk import Desk

_CLERKS = 8
"""So many orders can be under way."""
STATES = ("ordered", "shipped", "invoiced", "paid")
_PAPERS = {"ordered": ("price", "contact"), "invoiced": ("invoice",)}
"""The detached values that come with a state."""


@dataclass
class Order:
    number: int
    buyer: str
    seller: str
    began: float = field(default_factory=time.monotonic)
    ended: float = math.inf
    """When its last write was acknowledged."""

    @property
    def parties(self) -> set[str]:
        return {self.buyer, self.seller}

    @property
    def is_contact_erased(self) -> bool:
        return self.number % 10 == 0

    def value(self, state: str) -> dict[str, Any]:
        terms = {"buyer": self.buyer, "seller": self.seller, "item": "nuts", "quantity": 5, "notes": "x" * 900}
        return terms | {"placed": self.number, "state": state, "open": state != "paid"}

    def paper(self, name: str) -> bytes:
        """Some invoices are large enough for a file of their own."""
        size = 40 if name != "invoice" else 2_000 if self.number % 50 else 300_000
        return random.Random(f"{self.number}/{name}").randbytes(size)


class Orders:
    def __init__(self, desks: list[Desk]) -> None:
        self.begun: list[Order] = []
        self.latencies: list[float] = []
        """The seconds that each step took, with its repetitions."""
        self._desks = {desk.name: desk for desk in desks}
        self._traders = list(self._desks)
        self._numbers, self._lock = itertools.count(1), threading.Lock()
        self._clerks: list[Future[None]] = []

    @contextmanager
    def running(self, rate: float) -> Iterator[None]:
        """Begins up to `rate` orders a second. At the end each of them is paid."""
        is_over = threading.Event()

        def clerk(seed: int) -> None:
            rng, due = random.Random(seed), time.monotonic() + seed / rate
            while not is_over.wait(due - time.monotonic()):
                due = time.monotonic() + _CLERKS / rate
                self._trade(rng)

        with ThreadPoolExecutor(_CLERKS) as pool:
            self._clerks = [pool.submit(clerk, seed) for seed in range(_CLERKS)]
            try:
                yield
            finally:
                is_over.set()
        self.check()

    def check(self) -> None:
        for clerk in self._clerks:
            if clerk.done():
                clerk.result()

    def leave_out(self, name: str) -> None:
        """Begins no further order with this firm, and waits for those under way."""
        with self._lock:
            self._traders.remove(name)
        own = [order for order in self.begun if name in order.parties]
        until(f"the last orders of {name}", lambda: need(all(it.ended < math.inf for it in own), "some are open"))

    def _trade(self, rng: random.Random) -> None:
        with self._lock:
            first, second = rng.sample(self._traders, 2)
            self.begun.append(order := Order(next(self._numbers), first, second))
        buyer, seller = self._desks[order.buyer], self._desks[order.seller]
        self._write(buyer, order, "ordered", None)
        for old, new in itertools.pairwise(STATES):
            self._write(seller, order, new, _read(seller, order, old))
        if order.is_contact_erased:
            key = f"{order.number}/contact"
            buyer.call(f"the erasure of {key}", lambda group: group.erase("papers", key, idempotency_key=key))
        for earlier in rng.choices(self.begun, k=5):
            if earlier.ended < math.inf:
                _read(buyer, earlier, "paid")
        if order.number % 2:
            buyer.call("a page", lambda group: group.page("orders", where={"buyer": order.buyer}, limit=20))
        order.ended = time.monotonic()

    def _write(self, desk: Desk, order: Order, state: str, version: str | None) -> None:
        readers, step = list(order.parties - {desk.name}), f"{order.number}/{state}"
        writes = [Write("orders", str(order.number), order.value(state), expected_version=version)]
        for name in _PAPERS.get(state, ()):
            writes.append(Write("papers", f"{order.number}/{name}", detached=order.paper(name), readers=readers))
        began = time.monotonic()
        desk.call(f"the step {step}", lambda group: group.write(writes, idempotency_key=step))
        self.latencies.append(time.monotonic() - began)


def _read(desk: Desk, order: Order, state: str) -> str | None:
    """Waits until the desk's node proves the acknowledged state, and returns its version."""

    def look(group: Group) -> str | None:
        found = group.get("orders", str(order.number))
        value = json.loads(found.value or "{}")
        need(value.get("state") == state, f"it is {value.get('state')}")
        if value != order.value(state):
            raise Failure(f"{desk.name} reads {value} for {order}")
        return found.version

    return desk.call(f"the state {state} of {order}", look)
