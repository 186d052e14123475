"""Events in which the network fails for a while. The status must not allow a stop that the group does not outlast."""

from collections.abc import Sequence
from itertools import combinations

from harness.lab import Machine

from .firewalls import Link
from .scene import Scene

NOTICE = 25
"""Seconds after a change of the network until the status must be true: the manual's 18, and some for a busy machine."""


class Links(Scene):
    def block_links(self) -> None:
        """Firewalls drop all packets between one or two pairs of partners."""
        if pairs := list(combinations(self._shuffled_partners(), 2)):
            self._disturb(blocked=self.random.sample(pairs, min(len(pairs), self.random.randint(1, 2))))

    def close_ports(self) -> None:
        """At most one or two partners keep an open port."""
        self._disturb(closed=self._shuffled_partners()[self.random.randint(1, 2) :])

    def stop_relaying(self) -> None:
        """Two partners keep an open port, and one or both turn relaying off."""
        nodes = sorted(self._shuffled_partners(), key=lambda node: node in self.firewalls.closed)
        self._disturb(closed=nodes[2:], not_relaying=nodes[: self.random.randint(1, 2)])

    def _shuffled_partners(self) -> list[Machine]:
        nodes = [firm.node for firm in self.model.partners]
        return self.random.sample(nodes, len(nodes))

    def _disturb(
        self, blocked: Sequence[Link] = (), closed: Sequence[Machine] = (), not_relaying: Sequence[Machine] = ()
    ) -> None:
        # The status of a smaller group never allows a stop.
        if len(self.model.partners) < 4:
            return
        self.come_back()
        self.firewalls.apply(closed, blocked)
        # A firewall lets existing connections go on, so a closed port shows only after a restart.
        for node in [*closed, *not_relaying]:
            self._restart(node, relays=node not in not_relaying)
        # The group is most likely to need a node that all others still reach.
        hindered = self.firewalls.closed.union(closed, not_relaying, *blocked)
        for firm in sorted(self.model.partners, key=lambda firm: firm.node in hindered)[:2]:
            self.machines.idle(NOTICE)
            if not self.promises.stop_if_allowed(firm):
                break
        self.firewalls.apply()
        for node in not_relaying:
            self._restart(node, relays=True)
        self.promises.await_health("a group needs no command after its network is repaired")

    def _restart(self, node: Machine, relays: bool) -> None:
        self.machines.stop(node)
        self.machines.set_relaying(node, relays)
        self.machines.start(node)
