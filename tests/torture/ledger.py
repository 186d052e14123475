"""A ledger of a run, and how to read it from a node."""

import json
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Literal

from harness.api import NotYet, need
from harness.lab import Machine
from harness.node import RELEASED_REVISION

from .history import Entry, History

CHAIN = "side"
MAP = "torture"


@dataclass
class Ledger:
    """A group, or the parallel chain over it."""

    name: str
    kind: Literal["consortium", "blocks", "cft", "chain"]
    """`blocks` is a `poa` or `bft` group with a single owner."""
    group: str
    seed: str
    history: History = field(default_factory=History)
    anchor: str = ""
    """Of a consortium: the anchor from its founding, which is all that its auditor and its application trust."""
    protocol: str = ""
    """Of `blocks`: the protocol that the owner wants."""
    revision: int = RELEASED_REVISION
    """Of groups with blocks: the revision that they should have."""

    @property
    def path(self) -> str:
        return f"/api/v1/group/{self.group}" + (f"/parallel/{CHAIN}" if self.kind == "chain" else "")

    @property
    def has_posts(self) -> bool:
        return self.kind in ("consortium", "blocks")

    @property
    def status_path(self) -> str:
        return self.path + {"cft": "/node/consensus", "chain": ""}.get(self.kind, "/status")

    def head(self, machine: Machine) -> int:
        """The last final block or transaction on a node."""
        if self.kind == "cft":
            return int(machine.api.get(f"{self.path}/node/commit")["transaction_id"].partition(".")[2])
        status = machine.api.get(self.status_path)
        if self.has_posts:
            need(status["ready"] and not status["stalled"] and not status["silent"], status)
            return int(status["head"])
        here = status["here"]
        need(here and here["state"] in ("up_to_date", "committing"), here)
        return min(int(here["final"] or 0), int(here["height"]))

    def events(self, machine: Machine, query: str, timeout: float) -> Iterator[tuple[str, Entry | None, str]]:
        """Name, entry and block hash of each event of a stream."""
        kinds = "post,write" if self.has_posts else "write"
        path = f"{self.path}/stream?type={kinds}&map={MAP}&overwritten=true&hashes=true&{query}"
        for event in machine.api.events(path, timeout):
            name, entry = event.get("event", ""), None
            if name == "post":
                entry = Entry(event["id"], json.loads(event["data"])["content"]["token"])
            elif name == "write":
                data = json.loads(event["data"])
                entry = Entry(event["id"], data["value"], data["key"])
            elif name == "error":
                raise NotYet(event["data"])
            yield name, entry, event.get("hash", "")
