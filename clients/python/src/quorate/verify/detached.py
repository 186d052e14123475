"""References to detached values, and their commitments (docs/spec/detached.md)."""

import json
import re
from dataclasses import dataclass
from hashlib import sha256

from .hashes import hash_in

PIECE = 2**20
_PART = PIECE // 16
LARGEST = 2**30
ERASED = b'{"quorate.erased":true}'
_REFERENCE = re.compile(
    r'\{"quorate\.detached":"([0-9a-f]{64})","size":([0-9]{1,10}),"writer":(TEXT),'
    r'"readers":("all"|\[TEXT(?:,TEXT)*+\]),"after":[0-9]+,"until":-?[0-9]+\}'.replace("TEXT", r'"(?:[^"\\]|\\.)*+"')
)


@dataclass(frozen=True)
class Reference:
    """What the ledger has of a detached value."""

    commitment: str
    size: int
    writer: str
    readers: tuple[str, ...] | None
    """With the writer. None: all members, also later ones."""

    @staticmethod
    def of(value: bytes | None) -> "Reference | None":
        """None unless the value of a key is a reference."""
        try:
            if not (found := _REFERENCE.fullmatch((value or b"").decode())) or int(found[2]) > LARGEST:
                return None
            readers = None if found[4] == '"all"' else tuple(json.loads(found[4]))
            return Reference(found[1], int(found[2]), json.loads(found[3]), readers)
        except ValueError:
            return None


def hash_of(piece: bytes) -> bytes:
    parts = (memoryview(piece)[at : at + _PART] for at in range(0, len(piece), _PART))
    return sha256(b"".join(sha256(part).digest() for part in parts)).digest()


class Hashes:
    """The hash of each piece of a value, one after another."""

    def __init__(self, size: int = 0, pieces: bytes = b"") -> None:
        self.size, self.pieces = size, pieces

    def add(self, piece: bytes) -> None:
        self.size += len(piece)
        self.pieces += hash_of(piece)

    def commitment(self, salt: bytes) -> str:
        return hash_in("detached", salt, self.size, self.pieces).hex()

    def are_of(self, reference: Reference, salt: bytes) -> bool:
        return len(salt) == 32 and (self.size, self.commitment(salt)) == (reference.size, reference.commitment)
