"""A `cft` group on machines of the lab, and a writer to it."""

import itertools
import json
import time
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from typing import Self

from harness.api import NO_ANSWER, Failure, NotYet, Refused, need, until, wait_for
from harness.lab import Machine

from .groups import create

_MAP = "public:test"


class Service:
    """Within `with`, a thread writes one key after the other, through each node in turn."""

    def __init__(self, members: Sequence[Machine]) -> None:
        self._members = members
        self._path = f"/api/v1/group/{create('cft', members[0], members[1:])}"
        self._written: dict[str, str] = {}
        """The transaction of each committed key."""
        self._is_over = False
        state = f"{self._path}/node/state"
        self._ids = {until("an id", lambda: member.api.get(state)["node_id"]): member for member in members}
        change = {"add": list(self._ids)[1:], "remove": []}
        until("the requests to join", lambda: members[0].api.post(f"{self._path}/node/members", change))

        def trusts_all() -> None:
            nodes = members[0].api.get(f"{self._path}/node/members")["nodes"]
            need({node["node_id"] for node in nodes if node["status"] == "Trusted"} == set(self._ids), nodes)

        until("all nodes to be members", trusts_all)

    def __enter__(self) -> Self:
        self._pool = ThreadPoolExecutor(1)
        self._writer = self._pool.submit(self._write_on)
        return self

    def __exit__(self, *_: object) -> None:
        self._is_over = True
        self._pool.shutdown()
        self._writer.result()

    def _write_on(self) -> None:
        members = itertools.cycle(self._members)
        while not self._is_over:
            key = f"key-{len(self._written):06}"
            self._written[key] = until(f"the write of {key}", lambda: self._write(next(members), key))
            time.sleep(0.01)

    def _write(self, member: Machine, key: str) -> str:
        """The key must be absent, so a write that the group did twice would be refused the second time."""
        path = f"{self._path}/app/kv/{_MAP}/{key}?absent=true&wait=committed&timeout_ms=2000"
        try:
            with member.api.open("PUT", path, f"value of {key}".encode(), {"Idempotency-Key": key}) as answer:
                said = json.load(answer)
        except Refused as refusal:
            if refusal.status == 412:
                raise Failure(f"{key} was written twice") from None
            raise
        need(said["status"] == "Committed", said)
        return str(said["transaction_id"])

    def await_writes(self, count: int) -> None:
        wanted = len(self._written) + count
        wait_for(f"{count} more writes", lambda: self._writer.done() or len(self._written) >= wanted)
        if self._writer.done():
            self._writer.result()

    def leader(self) -> Machine:
        def look() -> Machine | None:
            for node_id, member in self._ids.items():
                with suppress(NotYet, *NO_ANSWER):
                    if member.api.get(f"{self._path}/node/network")["primary_id"] == node_id:
                        return member
            return None

        return wait_for("a leader", look)

    def level(self) -> None:
        """Waits until each node has committed all that any has committed now."""

        def commit(member: Machine) -> int:
            return int(member.api.get(f"{self._path}/node/commit")["transaction_id"].partition(".")[2])

        head = until("the commits", lambda: max(map(commit, self._members)))
        for member in self._members:
            until(f"commit {head} on {member.name}", lambda: need(commit(member) >= head, "it is behind"))

    def check_has_all(self) -> None:
        """Each node has exactly the committed writes."""
        transactions = list(self._written.values())
        if len(set(transactions)) != len(transactions):
            raise Failure("two writes have one transaction")
        expected = [(key, f"value of {key}") for key in self._written]
        for member in self._members:
            found: list[tuple[str, str]] = []
            start: str | None = "key"
            while start:
                page = member.api.get(f"{self._path}/app/kv/{_MAP}?encoding=utf8&consistency=linearizable&from={start}")
                found += [(entry["key"], entry["value"]) for entry in page["entries"]]
                start = page["next"]
            if found != expected:
                raise Failure(f"{member.name} differs from the writes in {sorted(set(found) ^ set(expected))[:5]}")
            for transaction in (transactions[0], transactions[-1]):
                if member.api.get(f"{self._path}/app/tx?transaction_id={transaction}")["status"] != "Committed":
                    raise Failure(f"{transaction} is not committed on {member.name}")
