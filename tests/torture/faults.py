"""How each fault of a plan begins and ends."""

import time
from collections import Counter
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager, nullcontext
from dataclasses import replace

from harness.api import need, until
from harness.distance import distant
from harness.lab import Machine
from harness.node import NEWEST_REVISION

from .clients import Clients
from .cluster import Cluster
from .ledger import Ledger
from .plan import NODES, Fault, Round

_DELAY = 0.02
"""Seconds that a packet takes in a rush."""
_EARLY_PROPOSALS = 20
"""So many early proposals precede the faults of a rush."""


class Faults:
    def __init__(self, cluster: Cluster, clients: Clients, new: str) -> None:
        self.done: Counter[str] = Counter()
        self._cluster, self._clients, self._new = cluster, clients, new
        self._lab, self._consortium, self._guests = cluster.lab, cluster.consortium, 0
        self._repairs: list[Callable[[], None]] = []

    def play(self, step: Round) -> None:
        """Begins the faults, heals them, and waits until every ledger makes progress on every node."""
        with self._rush() if step.is_rushed else nullcontext():
            for fault in step.faults:
                self._begin(fault, [self._cluster.machines[name] for name in fault.nodes])
        time.sleep(step.seconds)
        self._heal()
        while self._repairs:
            self._repairs.pop(0)()
        self._clients.progress()
        self._cluster.caught_up()
        self._consortium.await_health()
        self.done.update(fault.kind for fault in step.faults)

    @contextmanager
    def _rush(self) -> Iterator[None]:
        """Makes the machines distant and busy, and waits until the consortium's epochs overlap."""
        goal = self._cluster.early_proposals() + _EARLY_PROPOSALS

        def look() -> None:
            missing = goal - self._cluster.early_proposals()
            need(missing <= 0, f"{missing} of {_EARLY_PROPOSALS} are missing")

        with ExitStack() as stack:
            for machine in self._cluster.machines.values():
                stack.enter_context(distant(machine, _DELAY))
            stack.enter_context(self._clients.rushing())
            until("early proposals in the consortium", look)
            yield
        self.done["rush"] += 1

    def _begin(self, fault: Fault, machines: list[Machine]) -> None:
        match fault.kind:
            case "cut" | "cut_one_way":
                self._lab.cut(*fault.nodes, one_way=fault.kind == "cut_one_way")
            case "kill" | "kill_all":
                # A kill waits for the end of its process, and the next victim must not run on meanwhile.
                for machine in machines:
                    machine.check_alive()
                    machine.freeze()
                for machine in machines:
                    machine.kill()
            case "full_disk":
                self._fill(machines)
            case "producers":
                self._cluster.producers = [name for name in NODES if name not in fault.nodes]
                self._repairs.append(self._consortium.leave_out(*fault.nodes))
                self._change()
            case "protocol":
                for ledger in self._cluster.of_kind("blocks"):
                    ledger.protocol = "bft" if ledger.protocol == "poa" else "poa"
                self._change()
            case "upgrade":
                for machine in self._cluster.machines.values():
                    if machine.program.path != self._new:
                        machine.restart(self._new)
                for ledger in self._cluster.of_kind("blocks"):
                    ledger.revision = NEWEST_REVISION
                self._change()
                self._repairs += [self._consortium.upgrade, self._cluster.upgrade_service]
            case "join" | "replacement" | "removal":
                self._host_guest(fault.kind)
            case _:
                for machine in machines:
                    self._strike(fault, machine)

    def _strike(self, fault: Fault, machine: Machine) -> None:
        match fault.kind:
            case "freeze":
                machine.freeze()
            case "slow":
                machine.throttle(fault.amount)
            case "clock":
                machine.set_clock(fault.amount)
            case "restart":
                machine.restart()
            case "update":
                machine.restart(self._new)
            case "restore":
                self._restore(machine)
            case _:
                raise ValueError(fault)

    def _heal(self) -> None:
        self._lab.heal()
        for machine in self._cluster.machines.values():
            machine.start()
        for machine in self._cluster.machines.values():
            machine.ready()

    def _host_guest(self, struck: str) -> None:
        """A further firm joins, may replace its key, and is removed. A second fault strikes during the named step."""
        self._guests += 1
        guest = self._cluster.add_machine(f"guest{self._guests}", self._new).start().ready()
        joined = self._consortium.admit(guest, "partner" if self._guests % 3 else "writer")
        if struck == "join":
            self._repairs += [joined, lambda: self._consortium.remove(guest.name)()]
        elif struck == "replacement":
            joined()
            heir = self._cluster.add_machine(f"heir{self._guests}", self._new).start().ready()
            self._repairs += [self._consortium.replace(guest.name, heir), lambda: self._consortium.remove(guest.name)()]
            self._repairs += [heir.stop, lambda: self._lab.remove(heir.name)]
        else:
            joined()
            self._repairs.append(self._consortium.remove(guest.name))
        self._repairs += [guest.stop, lambda: self._lab.remove(guest.name)]

    def _fill(self, machines: list[Machine]) -> None:
        """A node allocates its files ahead, so only large posts make it notice a full disk soon."""

        def post(ledger: Ledger, machine: Machine) -> None:
            for _ in range(8):
                if self._clients.submit(ledger, "post", [machine], size=200_000).outcome != "accepted":
                    return

        for machine in machines:
            machine.fill_disk()
        ledgers = self._cluster.of_kind("consortium", "blocks")
        with ThreadPoolExecutor(len(ledgers) * len(machines)) as pool:
            for posted in [pool.submit(post, ledger, machine) for ledger in ledgers for machine in machines]:
                posted.result()

    def _restore(self, machine: Machine) -> None:
        machine.check_alive()
        machine.kill()
        self._clients.forgive(machine)
        # Only the new program is sure to read a backup of either.
        machine.program = replace(machine.program, path=self._new)
        self._cluster.restore(machine)
        machine.start().ready()
        self._repairs += [self._cluster.admit, self._cluster.change_consensus]
        self._repairs += [self._cluster.caught_up, self._consortium.renew]

    def _change(self) -> None:
        """Asks for a change now, so that a second fault strikes while it is under way. A long one makes it fail."""
        cluster = self._cluster
        requested = {
            ledger.group: until(f"a request to change {ledger.name}", lambda: cluster.request_change(ledger, 10))
            for ledger in cluster.of_kind("blocks")
        }
        self._repairs.append(lambda: cluster.change_consensus(requested))
