"""How each fault of a plan begins and ends."""

import signal
import time
from collections import Counter
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor

from . import lab
from .api import until
from .clients import Clients
from .cluster import Cluster, Ledger
from .lab import Machine
from .plan import NODES, Fault, Round


class Faults:
    def __init__(self, cluster: Cluster, clients: Clients, new: str) -> None:
        self.done: Counter[str] = Counter()
        self._cluster, self._clients, self._new = cluster, clients, new
        self._repairs: list[Callable[[], None]] = []

    def play(self, step: Round) -> None:
        """Begins the faults, heals them, and waits until every ledger makes progress on every node."""
        for fault in step.faults:
            self._begin(fault, [self._cluster.machines[name] for name in fault.nodes])
        time.sleep(step.seconds)
        self._heal()
        while self._repairs:
            self._repairs.pop(0)()
        self._clients.progress()
        self._cluster.caught_up()
        self.done.update(fault.kind for fault in step.faults)

    def _begin(self, fault: Fault, machines: list[Machine]) -> None:
        others = [name for name in NODES if name not in fault.nodes]
        match fault.kind:
            case "cut":
                lab.drop(fault.nodes, others)
                lab.drop(others, fault.nodes)
            case "cut_one_way":
                lab.drop(fault.nodes, others)
            case "full_disk":
                self._fill(machines)
            case "producers":
                self._cluster.producers = others
                self._change()
            case "protocol":
                for ledger in self._cluster.of_kind("blocks"):
                    ledger.protocol = "bft" if ledger.protocol == "poa" else "poa"
                self._change()
            case "upgrade":
                for machine in self._cluster.machines.values():
                    if machine.program != self._new:
                        self._restart(machine, self._new)
                self._cluster.block_format = None
                self._change()
            case _:
                for machine in machines:
                    self._strike(fault, machine)

    def _strike(self, fault: Fault, machine: Machine) -> None:
        match fault.kind:
            case "kill" | "kill_all":
                machine.kill()
            case "freeze":
                machine.send(signal.SIGSTOP)
            case "slow":
                machine.throttle(fault.amount)
            case "clock":
                machine.set_clock(fault.amount)
            case "restart":
                self._restart(machine, machine.program)
            case "update":
                self._restart(machine, self._new)
            case "restore":
                self._restore(machine)
            case _:
                raise ValueError(fault)

    def _heal(self) -> None:
        lab.drop_nothing()
        for machine in self._cluster.machines.values():
            machine.unthrottle()
            machine.free_disk()
            machine.set_clock(0)
            machine.send(signal.SIGCONT)
            machine.start()
        for machine in self._cluster.machines.values():
            machine.ready()

    def _restart(self, machine: Machine, program: str) -> None:
        machine.stop()
        machine.program = program
        machine.start()
        machine.ready()

    def _fill(self, machines: list[Machine]) -> None:
        """A node allocates its files ahead, so only large posts make it notice a full disk soon."""

        def post(ledger: Ledger, machine: Machine) -> None:
            for _ in range(8):
                if self._clients.submit(ledger, "post", [machine], size=200_000).outcome != "accepted":
                    return

        for machine in machines:
            machine.fill_disk()
        with ThreadPoolExecutor(2 * len(machines)) as pool:
            ledgers = self._cluster.of_kind("blocks")
            for posted in [pool.submit(post, ledger, machine) for ledger in ledgers for machine in machines]:
                posted.result()

    def _restore(self, machine: Machine) -> None:
        machine.kill()
        self._clients.forgive(machine)
        # Only the new program is sure to read a backup of either.
        machine.program = self._new
        self._cluster.restore(machine)
        machine.start()
        machine.ready()
        self._repairs += [self._cluster.admit, self._cluster.change_consensus]

    def _change(self) -> None:
        """Asks for a change now, so that a second fault strikes while it is under way."""
        cluster = self._cluster
        requested = {
            ledger.group: until(f"a request to change {ledger.name}", lambda: cluster.request_change(ledger))
            for ledger in cluster.of_kind("blocks")
        }
        self._repairs.append(lambda: cluster.change_consensus(requested))
