"""The groups of a run, and what their operator does with them."""

import shutil
from pathlib import Path
from typing import Any

from harness import firewalls
from harness.api import need, until
from harness.lab import PEER_PORT, Lab, Machine
from harness.node import RELEASED_REVISION, Program

from .consortium import Consortium
from .ledger import CHAIN, Ledger
from .plan import NODES, OWNER

CACHE = 32 << 10
"""Bytes of `memory.cache`: less than the states have, so that they lie in files."""
_DISK = 768 << 20
"""Bytes of a disk, of which detached values leave 256 MiB free."""
_PROPOSING = "quorate_replica::blocks::parts::ordering::proposing"
"""The module that logs early proposals."""
_SETTINGS = {
    "QUORATE_KEYSTORE_PASSWORD": "torture",
    # Small enough that a run of minutes closes ledger files and writes snapshots.
    "QUORATE_SERVICE_LEDGER_CHUNK_SIZE": "200KB",
    "QUORATE_SERVICE_SNAPSHOTS_TX_COUNT": "200",
    "QUORATE_PARALLEL_SEND_INTERVAL": "500ms",
    "QUORATE_MEMORY_CACHE": f"{CACHE}B",
}


class Cluster:
    """Five nodes in a consortium, a `poa`, a `bft` and a `cft` group, and two parallel chains."""

    consortium: Consortium

    def __init__(self, lab: Lab, program: str, has_firewalls: bool) -> None:
        self.lab = lab
        self.machines = {name: self._add(name, program) for name in NODES}
        self._has_firewalls = has_firewalls
        if has_firewalls:
            self._build_firewalls()
        self.owner = self.machines[OWNER]
        self.ledgers: list[Ledger] = []
        self.producers = list(NODES[:4])
        self._keys: dict[tuple[str, str], str] = {}
        self._failed_before: dict[str, int] = {}
        """How many changes of each group had failed before its latest request."""

    def _add(self, name: str, program: str) -> Machine:
        machine = self.lab.add(name, Program(program, _SETTINGS), disk=_DISK)
        level = machine.program.variables["QUORATE_LOG_LEVEL"]
        machine.program = machine.program.having(QUORATE_LOG_LEVEL=f"{level},{_PROPOSING}=debug")
        return machine

    def early_proposals(self) -> int:
        """How often the consortium's leaders have proposed before the certificate of the last block."""
        logs = [machine.log.read_text(errors="replace") for machine in self.machines.values()]
        lines = [line for log in logs for line in log.splitlines() if "proposes before the certificate" in line]
        return sum(self.consortium.ledger.group in line for line in lines)

    def _build_firewalls(self) -> None:
        """Only two of the first four partners have an open port, and one of the others is behind a proxy."""
        first, second, closed, proxied, fifth = self.machines.values()
        firewalls.build(self.lab, reachable=[first, second], closed=[closed, fifth], proxied=proxied, ports=[PEER_PORT])
        for machine in (first, second):
            machine.program = machine.program.having(QUORATE_NETWORK_EXTERNAL=firewalls.address_of(machine))
        proxied.program = proxied.program.having(QUORATE_NETWORK_PROXY=firewalls.PROXY_URL)

    def add_machine(self, name: str, program: str) -> Machine:
        """The machine of a guest, which opens no port if the network has firewalls."""
        machine = self._add(name, program)
        if self._has_firewalls:
            firewalls.close_ports(machine)
        return machine

    def of_kind(self, *kinds: str) -> list[Ledger]:
        return [ledger for ledger in self.ledgers if ledger.kind in kinds]

    def form(self) -> None:
        self.owner.start().ready()
        others = [machine for machine in self.machines.values() if machine is not self.owner]
        by_name = f"{firewalls.address_of(self.owner)}/p2p/{self.owner.peer_id}"
        peer = by_name if self._has_firewalls else self.owner.address
        for machine in others:
            machine.flags = ["--peer", peer]
            machine.start()
        self.consortium = Consortium(self.owner)
        self.ledgers = [self.consortium.ledger]
        for machine in others:
            self.consortium.admit(machine.ready(), "partner" if machine.name in self.producers else "writer")()
        self.consortium.set_rule()
        self.consortium.prepare_purchases()
        # So the state is larger than the cache from the first fault on.
        stock = [{"op": "put", "map": "stock", "key": str(key), "value": "x" * 1024} for key in range(CACHE >> 10)]
        until(
            "the first values", lambda: self.owner.api.post(f"{self.consortium.ledger.path}/app/batch", {"ops": stock})
        )
        poa, bft, cft = self._create("poa"), self._create("bft"), self._create("cft")
        self.ledgers += [poa, bft, cft]
        for ledger in (poa, bft):
            for machine in others:
                announcement = {"group_id": ledger.group, "action": "add", "type": "producer"}
                until("an announcement", lambda: machine.api.post("/api/v1/group/announce", announcement))
        self.change_consensus()
        self.admit()
        self.ledgers += [self._found_chain(bft), self._found_chain(cft)]

    def _create(self, protocol: str) -> Ledger:
        request = {"group_name": protocol, "consensus_type": protocol, "encryption_type": "public", "app_key": "test"}
        blocks = {} if protocol == "cft" else {"revision": RELEASED_REVISION}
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

    def request_change(self, ledger: Ledger, seconds: int = 30) -> str:
        """Asks for the wanted producers, protocol and revision. The transaction exists if the change succeeds."""
        request: dict[str, Any] = {
            "group_id": ledger.group,
            "producer_pubkey": [self._keys[ledger.group, name] for name in self.producers],
            "protocol": ledger.protocol,
            "revision": ledger.revision,
            "start_from_epoch": 1,
            "trx_epoch_tick": 1000,
            "agreement_tick_length": 100 * seconds,
            "agreement_tick_count": 10,
        }
        failed = self._failed_changes(ledger)
        trx = str(self.owner.api.post("/api/v1/group/updconsensus", request)["trx_id"])
        self._failed_before[ledger.group] = failed
        return trx

    def _failed_changes(self, ledger: Ledger) -> int:
        proofs = self.owner.api.get(f"{ledger.path}/consensus/proof/history")["proofs"]
        return sum(proof["result"] != "SUCCESS" for proof in proofs)

    def change_consensus(self, requested: dict[str, str] | None = None) -> None:
        """Ends when both groups have made the change. It asks again for one that a fault has made fail."""
        trxs = dict(requested or {})
        for ledger in self.of_kind("blocks"):
            if ledger.group not in trxs:
                trxs[ledger.group] = until(f"a request to change {ledger.name}", lambda: self.request_change(ledger))
        for ledger in self.of_kind("blocks"):

            def look() -> None:
                # The transaction of a failed change has another id than the one that its request was given.
                if self._failed_changes(ledger) > self._failed_before[ledger.group]:
                    trxs[ledger.group] = self.request_change(ledger)
                self.owner.api.get(f"/api/v1/trx/{ledger.group}/{trxs[ledger.group]}")
                status = self.owner.api.get(f"{ledger.path}/status")
                need((status["protocol"], status["revision"]) == (ledger.protocol, ledger.revision), status)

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

    def upgrade_service(self) -> None:
        (service,) = self.of_kind("cft")
        until("the upgrade of the cft group", lambda: self.owner.run("group", "upgrade", service.group, "--wait"))

    def _backup(self, machine: Machine) -> Path:
        return self.lab.folder / f"{machine.name}.backup"

    def back_up(self, machine: Machine) -> None:
        self._backup(machine).unlink(missing_ok=True)
        until(f"a backup of {machine.name}", lambda: machine.run("backup", self._backup(machine)))

    def restore(self, machine: Machine) -> None:
        """Replaces the data of a stopped node by its last backup."""
        shutil.rmtree(machine.data)
        machine.program.run("restore", self._backup(machine), "--data-dir", machine.data)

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
