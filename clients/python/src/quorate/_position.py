"""Places in a ledger."""

import re
from dataclasses import dataclass, replace

from .errors import InvalidInput

_TEXT = re.compile(r"([0-9]{1,15})\.([0-9]{1,15})(?::([0-9]{1,9}))?@([0-9a-f]{64})")


@dataclass(frozen=True)
class Position:
    """The place after a block, or after one of its events. Its text is VIEW.BLOCK[:EVENT]@HASH."""

    view: int
    block: int
    hash: bytes
    event: int | None = None

    @staticmethod
    def parse(text: str) -> "Position":
        found = _TEXT.fullmatch(text)
        if not found:
            raise InvalidInput(f"{text!r} is not a position", "pass the `position` of an earlier result, unchanged")
        view, block, event, digest = found.groups()
        return Position(int(view), int(block), bytes.fromhex(digest), int(event) if event else None)

    def at(self, event: int) -> "Position":
        return replace(self, event=event)

    def __str__(self) -> str:
        return f"{self.view}.{self.block}{'' if self.event is None else f':{self.event}'}@{self.hash.hex()}"
