"""The version of an entry in block format 5."""

import re
from typing import NamedTuple

from .codec import Reader


class Version(NamedTuple):
    """Where a write is in the ledger. Block 0 stands for no write, or for one from before format 5."""

    block: int
    place: int

    @staticmethod
    def read(reader: Reader) -> "Version":
        return Version(reader.number(8), reader.number(4))

    @staticmethod
    def parse(text: str) -> "Version | None":
        """None unless `str` of a version gives this text."""
        found = re.fullmatch(r"(0|[1-9][0-9]{0,18})\.(0|[1-9][0-9]{0,9})", text)
        return Version(int(found[1]), int(found[2])) if found and int(found[2]) < 2**32 else None

    def __bytes__(self) -> bytes:
        return self.block.to_bytes(8) + self.place.to_bytes(4)

    def __str__(self) -> str:
        return f"{self.block}.{self.place}"


NO_VERSION = Version(0, 0)
"""What the first write to a key replaces."""
