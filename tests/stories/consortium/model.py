"""What the consortium should be like."""

from dataclasses import dataclass, field
from pathlib import Path

from harness.lab import Machine


@dataclass(eq=False)
class Firm:
    node: Machine
    name: str = ""
    """Its name as a member. A firm that returns after a removal has a new one."""
    role: str | None = None
    """None while it is no member."""
    is_away: bool = False
    backups: list[Path] = field(default_factory=list)
    """Those with its present key, the oldest first."""
    snapshots: list[Path] = field(default_factory=list)
    """The same for the snapshots of its machine."""
    returns: int = 0
    """How often it has returned to a backup or a snapshot."""

    def discard_copies(self) -> None:
        """Its backups and snapshots are of no use under a new key or name."""
        self.backups.clear()
        self.snapshots.clear()


@dataclass
class Model:
    firms: list[Firm]
    """The first one is the selfish founder."""
    threshold: int = 0
    """What the owners have chosen; 0 for a majority."""
    orders: dict[str, str] = field(default_factory=dict)
    """The acknowledged writes."""
    seller: str | None = None
    """The only name that the rule of the map `sales` admits."""
    anchor: str = ""
    """What the auditor and the application have. They get another one only after a warning."""
    has_two_open_ports: bool = False
    """Whether the other firms accept no connections."""
    is_pruned: bool = False
    leaving: list[Machine] = field(default_factory=list)
    """The nodes of removed keys. They run until their status advises to leave."""

    @property
    def members(self) -> list[Firm]:
        return [firm for firm in self.firms if firm.role]

    @property
    def partners(self) -> list[Firm]:
        return [firm for firm in self.firms if firm.role == "partner"]

    @property
    def present(self) -> list[Firm]:
        return [firm for firm in self.members if not firm.is_away]

    @property
    def voters(self) -> list[Firm]:
        return [firm for firm in self.partners if not firm.is_away]

    @property
    def writers(self) -> list[Firm]:
        return [firm for firm in self.present if firm.role != "reader"]

    @property
    def needed(self) -> int:
        """How many partners must agree."""
        return min(self.threshold, len(self.partners)) or len(self.partners) // 2 + 1
