"""Plays the events under a steady load. Nothing acknowledged may be lost, and memory and open files must stay flat."""

import argparse
import shutil
import sys
import tempfile
import time
from collections import Counter
from pathlib import Path
from statistics import quantiles

from harness.api import Failure, duration, until
from harness.lab import Lab, isolate
from harness.node import executable
from torture.audit import check_logs

from . import evidence, usage
from .firms import Firms
from .orders import STATES, Order, Orders
from .watcher import Watcher

_LOST, _REMOVED = {"bob", "carol"}, "dave"
_PERIODS = 10
"""A run has so many periods of equal length. The events come between them."""
_WARM = 3600
"""In a run of fewer seconds the nodes' caches are still filling, so it does not judge their memory."""
_LEAST_LOAD = 0.75
"""The part of the offered steps that a period must have. A group that crawls would have a flat memory, too."""


def say(text: str) -> None:
    print(time.strftime("%T", time.gmtime()), text, flush=True)


class Soak:
    def __init__(self, firms: Firms, seconds: float, rate: float) -> None:
        self._firms, self._seconds, self._rate = firms, seconds, rate
        self._orders = Orders(firms.desks)
        self._backed_up = self._restored = 0.0
        self._notes: list[str] = []

    def play(self) -> None:
        firms, orders = self._firms, self._orders
        watchers = {desk.name: Watcher(desk) for desk in firms.desks}
        with orders.running(self._rate):
            self._period()
            say("updating the nodes")
            firms.update()
            self._period()
            self._backed_up = time.monotonic()
            firms.back_up(_LOST)
            self._period()
            say(f"{' and '.join(sorted(_LOST))} lose their disks")
            firms.lose_disks(_LOST)
            self._restored = time.monotonic()
            say("the desks have the new anchor")
            firms.give_up_papers(_LOST)
            calm = [self._period() for _ in range(_PERIODS - 4)]
            say(f"removing {_REMOVED}")
            orders.leave_out(_REMOVED)
            watchers[_REMOVED].check([order for order in orders.begun if _REMOVED in order.parties])
            self._notes = firms.remove(_REMOVED)
            self._check_export(_REMOVED, [order for order in orders.begun if _REMOVED in order.parties])
            self._period()
        for name in sorted(firms.machines.keys() - {_REMOVED}):
            self._check_export(name, orders.begun)
            watchers[name].check(orders.begun)
        say(f"repeated calls: {dict(sum((desk.repeated for desk in firms.desks), Counter()))}")
        if self._seconds < _WARM:
            say("the run is too short to judge memory and open files")
        for name, machine in firms.machines.items():
            machine.stop()
            early, late = calm[1][name], calm[-1][name]
            if self._seconds >= _WARM and late.exceeds(early):
                raise Failure(f"the node of {name} has grown from {early} to {late}")

    def _period(self) -> dict[str, usage.Usage]:
        """Lets the load run, and returns what each node has used meanwhile."""
        end, latencies = time.monotonic() + self._seconds / _PERIODS, self._orders.latencies
        first, samples = len(latencies), []
        while time.monotonic() < end:
            self._orders.check()
            samples.append({name: usage.measure(machine) for name, machine in self._firms.machines.items()})
            time.sleep(1)
        offered = len(STATES) * self._rate * self._seconds / _PERIODS
        if (done := len(latencies) - first) < max(2, _LEAST_LOAD * offered):
            raise Failure(f"the firms have taken {done} of {offered:.0f} steps; a slow machine needs a lower --rate")
        used = {name: usage.typical([sample[name] for sample in samples]) for name in self._firms.machines}
        centiles = quantiles(latencies[first:], n=100, method="inclusive")
        steps = f"{done} steps, p50 {centiles[49]:.2f} s, p99 {centiles[98]:.2f} s"
        say("; ".join([steps, *(f"{name} {amount}" for name, amount in used.items())]))
        return used

    def _has_no_copy(self, order: Order) -> bool:
        """Only buyer and seller hold a paper, so it is gone if both disks are, and no backup has it."""
        return order.parties == _LOST and order.ended > self._backed_up and order.began < self._restored

    def _check_export(self, name: str, orders: list[Order]) -> None:
        def look() -> Counter[str]:
            export = self._firms.export(name)
            evidence.check_notes(export, self._notes)
            return evidence.compare(export, name, orders, self._has_no_copy)

        papers = until(f"a whole export of {name}", look)
        say(f"the export of {name} has all {len(orders)} orders and {len(self._notes)} notes; papers: {dict(papers)}")


def main() -> None:
    parser = argparse.ArgumentParser(prog="soak", description=__doc__)
    parser.add_argument("--program", type=executable, required=True, help="the quorate under test")
    parser.add_argument("--old", type=executable, required=True, help="the quorate that nodes are updated from")
    parser.add_argument("--duration", type=duration, default="2h", help="the time of the load, without the events")
    parser.add_argument("--rate", type=float, default=2, help="orders a second; each has four transactions")
    options = parser.parse_args()
    if options.rate <= 0:
        parser.error("--rate must be greater than 0")
    isolate()
    folder = Path(tempfile.mkdtemp(prefix="quorate-soak-"))
    print(f"a failure leaves the logs and data in {folder}", file=sys.stderr)
    with Lab(folder) as lab:
        Soak(Firms(lab, options.old, options.program), options.duration, options.rate).play()
        check_logs(folder)
    shutil.rmtree(folder)
    print("1 passed, 0 failed")


if __name__ == "__main__":
    main()
