"""The firewalls of a story's firms."""

import shlex
from collections.abc import Iterable

from harness.lab import Machine

from .machines import Machines
from .model import Model

Link = tuple[Machine, Machine]


class Firewalls:
    def __init__(self, machines: Machines, model: Model) -> None:
        self.machines, self.model = machines, model
        self.closed: set[Machine] = set()
        """The machines that accept no connections while all is well."""

    def set_up(self, node: Machine, replaces: Machine | None = None) -> None:
        """In a story with two open ports, closes this node's port if two other partners have open ones."""
        others = {firm.node for firm in self.model.partners} - self.closed - {node, replaces}
        if self.model.has_two_open_ports and len(others) >= 2:
            self.closed.add(node)
            self.apply()

    def keep_two_open(self) -> None:
        """When a partner with an open port has left, another one opens its own."""
        nodes = sorted((firm.node for firm in self.model.partners), key=lambda node: node in self.closed)
        self.open(nodes[:2])

    def open(self, nodes: list[Machine]) -> None:
        if self.closed.intersection(nodes):
            self.closed.difference_update(nodes)
            self.apply()

    def apply(self, also_closed: Iterable[Machine] = (), blocked: Iterable[Link] = ()) -> None:
        """Puts the rules in force. The faults in the arguments last until the next call."""
        closed = sorted(node.name for node in self.closed.union(also_closed))
        commands = self.machines.lab.set_firewalls(closed, [(one.name, other.name) for one, other in blocked])
        self.machines.script.append(f"nft {shlex.quote(commands)}")
