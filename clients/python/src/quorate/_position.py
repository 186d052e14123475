"""Places in a ledger."""

import re
from dataclasses import dataclass, replace

from .errors import InvalidInput

_TEXT = re.compile(r"([0-9]{1,15})\.([0-9]{1,15})(?::([0-9]{1,9})(?:-([0-9]{1,9}))?)?@([0-9a-f]{64})")


@dataclass(frozen=True)
class Position:
    """The place after a block, or after one of its events. Its text is VIEW.BLOCK[:EVENT[-BACK]]@HASH."""

    view: int
    block: int
    hash: bytes
    event: int | None = None
    back: int = 0
    """For an overwritten write: how many later writes of its block lead to the key's last one, which is `event`."""

    @staticmethod
    def parse(text: str) -> "Position":
        found = _TEXT.fullmatch(text) if isinstance(text, str) else None
        if not found:
            raise InvalidInput(f"{text!r} is not a position", "pass the `position` of an earlier result, unchanged")
        view, block, event, back, digest = found.groups()
        return Position(int(view), int(block), bytes.fromhex(digest), int(event) if event else None, int(back or 0))

    def at(self, event: int, back: int = 0) -> "Position":
        return replace(self, event=event, back=back)

    def follows(self, other: "Position") -> bool:
        """Whether this event comes after another one of the same block."""
        return (self.event or 0, -self.back) > (other.event or 0, -other.back)

    def __str__(self) -> str:
        event = "" if self.event is None else f":{self.event}-{self.back}" if self.back else f":{self.event}"
        return f"{self.view}.{self.block}{event}@{self.hash.hex()}"
