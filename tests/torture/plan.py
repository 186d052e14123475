"""The faults of a run, which follow from its seed alone."""

import random
from dataclasses import dataclass

NODES = ("n1", "n2", "n3", "n4", "n5")
OWNER = NODES[0]
"""It founds all groups and never loses its disk, so one node can tell each ledger from the beginning."""

DISTURBANCES = ("kill", "kill_all", "freeze", "full_disk", "cut", "cut_one_way", "slow", "clock")
PROCEDURES = ("restore", "update", "producers", "protocol", "join", "replacement", "removal")
KINDS = DISTURBANCES + PROCEDURES
"""What each pass has. A plan also has one `upgrade`, after which `restart` stands for `update`."""
RUSHED = ("kill_all", "freeze", "restart", "restore")
"""After the upgrade these faults strike in a rush."""


@dataclass(frozen=True)
class Fault:
    kind: str
    nodes: tuple[str, ...] = ()
    """Those that it strikes. For `producers`, the one that the new committees leave out."""
    amount: int = 0
    """`clock`: seconds ahead. `slow`: kbit/s."""

    def __str__(self) -> str:
        return " ".join([self.kind, *self.nodes, *([str(self.amount)] if self.amount else [])])


@dataclass(frozen=True)
class Round:
    """Faults that begin in this order, last together for some seconds, and are healed."""

    faults: tuple[Fault, ...]
    seconds: float
    is_rushed: bool
    """Whether the machines are distant, and so busy that the consortium's leader proposes before each certificate."""

    def __str__(self) -> str:
        return f"{' + '.join(map(str, self.faults))}{' in a rush' if self.is_rushed else ''}, {self.seconds} s"


def _fault(kind: str, rng: random.Random) -> Fault:
    if kind in ("protocol", "upgrade", "join", "replacement", "removal"):
        return Fault(kind)
    if kind == "kill_all":
        return Fault(kind, NODES)
    if kind in ("update", "restart"):
        return Fault(kind, (rng.choice(NODES),))
    if kind in PROCEDURES:
        return Fault(kind, (rng.choice([name for name in NODES if name != OWNER]),))
    # Two nodes are more than a `poa` or `bft` group tolerates, and three more than a `cft` group does.
    count = 1 if kind == "clock" else rng.choice((1, 1, 2, 3))
    amounts = {"clock": (-43_200, -900, -45, 45, 900, 43_200), "slow": (64, 256, 1024)}.get(kind, (0,))
    return Fault(kind, tuple(sorted(rng.sample(NODES, count))), rng.choice(amounts))


def plan(seed: int, passes: int) -> list[Round]:
    """Each pass has every kind of fault once. From the second on, rounds are longer and have a second fault.

    In the middle, `upgrade` updates all nodes and raises the groups' revisions.
    A further `kill_all` ends the plan, so that each has one in a rush.
    """
    rng = random.Random(seed)
    kinds = [(n, kind) for n in range(passes) for kind in rng.sample(KINDS, len(KINDS))]
    middle = len(kinds) // 2
    # One node is updated before the others, also in a run of one pass.
    kinds[:0] = [(0, "update")]
    kinds.insert(middle, (0, "upgrade"))
    kinds.append((0, "kill_all"))
    rounds: list[Round] = []
    for place, (number, kind) in enumerate(kinds):
        if kind == "update" and place > middle:
            kind = "restart"
        faults = [_fault(kind, rng)]
        if number > 0:
            # A procedure needs its node and the owner to begin, so the second fault comes after it.
            faults.append(_fault(rng.choice(DISTURBANCES), rng))
        seconds = round(rng.uniform(2, 5) if number == 0 else rng.uniform(2, 15), 1)
        rounds.append(Round(tuple(faults), seconds, is_rushed=place > middle and kind in RUSHED))
    return rounds
