"""The groups of a run, and what their operator does with them."""

import shutil
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from .api import need, until
from .history import History
from .lab import Machine
from .plan import NODES, OWNER

CHAIN = "side"
OLD_FORMAT = 3
"""The block format with which the groups begin, so that the fault `upgrade` has one to raise."""


@dataclass
class Ledger:
    """A group, or the parallel chain over it."""

    name: str
    kind: str
    """`blocks`, `cft` or `chain`."""
    group: str
    seed: str
    history: History = field(default_factory=History)
    protocol: str = ""
    """Of `blocks`: the protocol that the operator wants."""

    @property
    def path(self) -> str:
        return f"/api/v1/group/{self.group}" + (f"/parallel/{CHAIN}" if self.kind == "chain" else "")

    def head(self, machine: Machine) -> int:
        """The last final block or transaction on a node."""
        if self.kind == "cft":
            return int(machine.api.get(f"{self.path}/node/commit")["transaction_id"].partition(".")[2])
        if self.kind == "blocks":
            status = machine.api.get(f"{self.path}/status")
            need(status["ready"] and not status["stalled"] and not status["silent"], status)
            return int(status["head"])
        here = machine.api.get(self.path)["here"]
        need(here and here["state"] in ("up_to_date", "committing"), here)
        return min(int(here["final"] or 0), int(here["height"]))


class Cluster:
    """Five nodes in a `poa` and a `bft` group with four producers each, a `cft` group, and two parallel chains."""

    def __init__(self, machines: dict[str, Machine], folder: Path) -> None:
        self.machines, self.owner, self._folder = machines, machines[OWNER], folder
        self.ledgers: list[Ledger] = []
        self.producers = list(NODES[:4])
        self.block_format: int | None = OLD_FORMAT
        self._keys: dict[tuple[str, str], str] = {}

    def of_kind(self, kind: str) -> list[Ledger]:
        return [ledger for ledger in self.ledgers if ledger.kind == kind]

    def form(self) -> None:
        for machine in self.machines.values():
            machine.start()
            if machine is self.owner:
                first = machine.ready()
                for other in NODES[1:]:
                    self.machines[other].peers = [first]
        for machine in self.machines.values():
            machine.ready()
        self.ledgers = [self._create(protocol) for protocol in ("poa", "bft", "cft")]
        for ledger in self.of_kind("blocks"):
            for name in NODES[1:]:
                announcement = {"group_id": ledger.group, "action": "add", "type": "producer"}
                until("an announcement", lambda: self.machines[name].api.post("/api/v1/group/announce", announcement))
        self.change_consensus()
        self.admit()
        self.ledgers += [self._found_chain(main) for main in self.ledgers[1:]]

    def _create(self, protocol: str) -> Ledger:
        request = {"group_name": protocol, "consensus_type": protocol, "encryption_type": "public", "app_key": "test"}
        blocks = {} if protocol == "cft" else {"block_format": OLD_FORMAT}
        made = self.owner.api.post("/api/v1/group", {**request, **blocks, "include_chain_url": False})
        ledger = Ledger(protocol, "cft" if protocol == "cft" else "blocks", made["group_id"], made["seed"])
        ledger.protocol = protocol
        for name, machine in self.machines.items():
            if machine is not self.owner:
                machine.api.post("/api/v2/group/join", {"seed": ledger.seed})
            self._keys[ledger.group, name] = until("a key", lambda: machine.api.get(ledger.path)["user_pubkey"])
        return ledger

    def _found_chain(self, main: Ledger) -> Ledger:
        chain = Ledger(f"chain-{main.name}", "chain", main.group, main.seed)
        request = {"action": "create", "title": CHAIN, "members": [self._keys[main.group, name] for name in NODES]}

        def found() -> None:
            if not self.owner.api.get(f"{main.path}/parallel")["chains"]:
                self.owner.api.post(f"{main.path}/parallel", request)

        until(f"the founding of {chain.name}", found)
        for machine in self.machines.values():
            until(f"{chain.name} on {machine.name}", lambda: need(machine.api.get(chain.path)["here"], "no follower"))
        return chain

    def request_change(self, ledger: Ledger) -> str:
        """Asks for the wanted producers, protocol and format. The transaction exists if the change succeeds."""
        request: dict[str, Any] = {
            "group_id": ledger.group,
            "producer_pubkey": [self._keys[ledger.group, name] for name in self.producers],
            "protocol": ledger.protocol,
            "block_format": self.block_format,
            "start_from_epoch": 1,
            "trx_epoch_tick": 1000,
            "agreement_tick_length": 3000,
            "agreement_tick_count": 10,
        }
        return str(self.owner.api.post("/api/v1/group/updconsensus", request)["trx_id"])

    def change_consensus(self, requested: dict[str, str] | None = None) -> None:
        """Ends when both groups have made the change. It asks again for one that a fault has made fail."""
        trxs = dict(requested or {})
        for ledger in self.of_kind("blocks"):
            if ledger.group not in trxs:
                trxs[ledger.group] = until(f"a request to change {ledger.name}", lambda: self.request_change(ledger))
        for ledger in self.of_kind("blocks"):

            def look() -> None:
                history = self.owner.api.get(f"{ledger.path}/consensus/proof/history")["proofs"]
                if any(proof.get("trx_id") == trxs[ledger.group] for proof in history):
                    trxs[ledger.group] = self.request_change(ledger)
                self.owner.api.get(f"/api/v1/trx/{ledger.group}/{trxs[ledger.group]}")
                status = self.owner.api.get(f"{ledger.path}/status")
                need(status["protocol"] == ledger.protocol, status)

            until(f"the consensus change of {ledger.name}", look)

    def admit(self) -> None:
        """Makes the present nodes the members of the `cft` group, in place of those that have lost their disks."""
        (service,) = self.of_kind("cft")

        def look() -> None:
            wanted = {m.api.get(f"{service.path}/node/state")["node_id"] for m in self.machines.values()}
            nodes = self.owner.api.get(f"{service.path}/node/members")["nodes"]
            trusted = {node["node_id"] for node in nodes if node["status"] == "Trusted"}
            if trusted != wanted:
                change = {"add": sorted(wanted - trusted), "remove": sorted(trusted - wanted)}
                self.owner.api.post(f"{service.path}/node/members", change)
            need(trusted == wanted, nodes)

        until("the members of the cft group", look)

    def _backup(self, machine: Machine) -> Path:
        return self._folder / f"{machine.name}.backup"

    def back_up(self, machine: Machine) -> None:
        self._backup(machine).unlink(missing_ok=True)
        until(f"a backup of {machine.name}", lambda: machine.run("backup", self._backup(machine)))

    def restore(self, machine: Machine) -> None:
        """Replaces the data of a stopped node by its last backup."""
        shutil.rmtree(machine.data)
        machine.run("restore", self._backup(machine), "--data-dir", machine.data)

    def caught_up(self) -> None:
        """Waits until every node has what the owner has now."""
        for ledger in self.ledgers:
            goal = until(f"the head of {ledger.name} on {OWNER}", lambda: ledger.head(self.owner))
            for machine in self.machines.values():

                def look() -> None:
                    machine.check_alive()
                    head = ledger.head(machine)
                    need(head >= goal, f"it has {head}")

                until(f"{ledger.name} to reach {goal} on {machine.name}", look)
