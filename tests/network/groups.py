"""A `poa` group on machines of the lab, and posts to it."""

import http.client
import itertools
import json
import threading
import time
from collections.abc import Sequence
from contextlib import closing
from typing import Any

from harness.api import NO_ANSWER, Failure, need, until
from harness.lab import Machine


def create(protocol: str, owner: Machine, others: Sequence[Machine]) -> str:
    """Creates a group, lets the others join, and returns its id."""
    request = {"group_name": "network test", "consensus_type": protocol, "encryption_type": "public", "app_key": "test"}
    made = owner.api.post("/api/v1/group", request)
    for machine in others:
        machine.api.post("/api/v2/group/join", {"seed": made["seed"]})
    return str(made["group_id"])


def _post(text: str) -> dict[str, Any]:
    return {"data": {"type": "Create", "object": {"type": "Note", "content": text}}}


class Group:
    def __init__(self, members: Sequence[Machine], producers: Sequence[Machine]) -> None:
        """Forms the group. The first producer owns it."""
        self.members, self.owner = members, producers[0]
        self.id = create("poa", self.owner, [member for member in members if member is not self.owner])
        self.path = f"/api/v1/group/{self.id}"
        for member in members:
            until(f"{member.name} to know who orders", lambda: need(self.status(member)["ready"], "it is not ready"))
        if len(producers) > 1:
            self._let_order(producers)

    def _let_order(self, producers: Sequence[Machine]) -> None:
        keys = [producer.api.get(self.path)["user_pubkey"] for producer in producers]
        for producer in producers[1:]:
            producer.api.post("/api/v1/group/announce", {"group_id": self.id, "action": "add", "type": "producer"})
        request = {
            "group_id": self.id,
            "producer_pubkey": keys,
            "start_from_epoch": 1,
            "trx_epoch_tick": 500,
            "agreement_tick_length": 2000,
            "agreement_tick_count": 10,
        }
        change = until("the announcements", lambda: self.owner.api.post("/api/v1/group/updconsensus", request))
        self._await_everywhere(change["trx_id"])

    def status(self, member: Machine) -> Any:
        return member.api.get(f"{self.path}/status")

    def post(self, member: Machine, text: str) -> str:
        return str(member.api.post(f"{self.path}/content", _post(text))["trx_id"])

    def _await_everywhere(self, trx: str) -> None:
        for member in self.members:
            until(f"{trx} in a block of {member.name}", lambda: member.api.get(f"/api/v1/trx/{self.id}/{trx}"))

    def order_post_of(self, member: Machine) -> None:
        self._await_everywhere(until(f"{member.name} to take a post", lambda: self.post(member, "I am back")))

    def _level(self) -> int:
        """Waits until each node has the highest block that any has now, and returns its number."""
        head = max(int(self.status(member)["head"]) for member in self.members)
        for member in self.members:
            until(f"block {head} on {member.name}", lambda: need(self.status(member)["head"] >= head, "it is behind"))
        return head

    def _block(self, member: Machine, number: int) -> Any:
        return member.api.get(f"/api/v1/block/{self.id}/{number}")

    def check_has(self, posted: Sequence[str]) -> None:
        """Waits until each of these transactions is in exactly one block, and all nodes have the same blocks."""
        seen: set[str] = set()
        head = 0

        def look() -> None:
            nonlocal head
            for number in range(head + 1, self._level() + 1):
                for trx in self._block(self.owner, number)["Trxs"]:
                    if trx["TrxId"] in seen:
                        raise Failure(f"{trx['TrxId']} is in two blocks")
                    seen.add(trx["TrxId"])
                head = number
            need(seen.issuperset(posted), f"{len(set(posted) - seen)} are missing")

        until("all acknowledged posts", look)
        # The hash of a block covers all blocks before it.
        if len({self._block(member, head)["BlockHash"] for member in self.members}) != 1:
            raise Failure(f"the nodes have different blocks {head}")


class Poster:
    """Posts through each of some nodes until `finish`. Each node gets `rate` posts a second, if it keeps up."""

    def __init__(self, group: Group, through: Sequence[Machine], rate: float, lanes: int = 1) -> None:
        """With several `lanes`, so many posts to one node can be under way at a time."""
        self.acknowledged: list[str] = []
        self.refusals: list[str] = []
        self._path, self._pause, self._stop = f"{group.path}/content", lanes / rate, threading.Event()
        self._threads = [threading.Thread(target=self._run, args=[each], daemon=True) for each in [*through] * lanes]
        for thread in self._threads:
            thread.start()

    def _run(self, machine: Machine) -> None:
        due = time.monotonic()
        # A connection for each post would take more processor time than the nodes need for it.
        with machine.entered(), closing(http.client.HTTPConnection("127.0.0.1", machine.api.port, 40)) as connection:
            for number in itertools.count():
                if self._stop.wait(due - time.monotonic()):
                    return
                due = time.monotonic() + self._pause
                try:
                    connection.request("POST", self._path, json.dumps(_post(f"post {number}")).encode())
                    answer = connection.getresponse()
                    text = answer.read().decode()
                except NO_ANSWER as error:
                    self.refusals.append(repr(error))
                    connection.close()
                else:
                    if answer.status == 200:
                        self.acknowledged.append(json.loads(text)["trx_id"])
                    else:
                        self.refusals.append(text)

    def finish(self) -> list[str]:
        """Waits for the posts that are under way, and returns the ids of all acknowledged ones."""
        self._stop.set()
        for thread in self._threads:
            thread.join()
        return self.acknowledged
