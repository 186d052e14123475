"""Members, as proofs of the system maps show them."""

from collections.abc import Callable
from dataclasses import dataclass, field

from ._ledger import Step
from .results import Change, Member
from .verify.codec import require
from .verify.keys import address_of
from .verify.members import MEMBERS, SPELLINGS, read_member, skeleton
from .verify.state import COUNTS, count_in

_MAX_NAMELESS = 4096
"""Senders without a name that the client remembers. An open group has any number."""


@dataclass
class _Known:
    """What holds up to a block."""

    block: int = -1
    has_members: bool = False
    nameless: set[str] = field(default_factory=set)


class Members:
    """Its requests need an enclosing `Http.call`."""

    def __init__(self, read: Callable[[str, bytes], tuple[bytes | None, int]]) -> None:
        """`read` gives the proved value of a key in a system map, and the block after which the key has it."""
        self._read = read
        self._names: dict[str, str] = {}
        """By sender. A member keeps its name, also after its removal."""
        self._spellings: dict[str, str] = {}
        self._known = _Known()

    def count(self) -> tuple[int, int]:
        """How many there are, and after which block."""
        value, block = self._read(COUNTS, MEMBERS.encode())
        return count_in(value), block

    def get(self, sender: str) -> Member | None:
        value, _ = self._read(MEMBERS, address_of(sender))
        if value is None:
            return None
        found = read_member(value)
        if found.role != "application":
            return Member(found.key, self._spelled(found.name), found.role, None, found.removed)
        value, _ = self._read(MEMBERS, found.sponsor)
        require(value, f"the application {found.key} has no sponsor")
        sponsor = read_member(value or b"")
        name = f"{self._spelled(sponsor.name)}/{self._spelled(sponsor.name, found.name)}"
        return Member(found.key, name, found.role, sponsor.key, found.removed)

    def _spelled(self, *plain: str) -> str:
        """How a member spells the name in its row. That of an application follows its sponsor's."""
        key = "/".join(map(skeleton, plain))
        if key not in self._spellings:
            value, _ = self._read(SPELLINGS, key.encode())
            self._spellings[key] = value.decode(errors="replace") if value else plain[-1]
        return self._spellings[key]

    def name_of(self, sender: str, block: int) -> str | None:
        """The name of the sender of something in this block."""
        if sender in self._names:
            return self._names[sender]
        known = self._known
        if block > known.block:
            count, latest = self.count()
            self._known = known = _Known(latest, count > 0)
        if not known.has_members or sender in known.nameless:
            return None
        if found := self.get(sender):
            self._names[sender] = found.name
        elif len(known.nameless) < _MAX_NAMELESS:
            known.nameless.add(sender)
        return found.name if found else None

    def passed(self, step: Step) -> None:
        """Notes a verified block, so that a stream needs no request while the members stay."""
        known, block = self._known, step.position.block
        changes = any(isinstance(event.item, Change) and event.item.map == MEMBERS for event in step.events)
        if block == known.block + 1 and not step.lacks_writes and not changes:
            known.block = block
