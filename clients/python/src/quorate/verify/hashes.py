"""SHA-256 over fields in a named domain, and Merkle trees of RFC 6962."""

import hashlib
import hmac
from collections.abc import Sequence
from dataclasses import dataclass
from functools import reduce


def sha256(data: bytes) -> bytes:
    return hashlib.sha256(data).digest()


def hash_fields(domain: str, *fields: bytes | int) -> bytes:
    """The domain and each field follow their lengths. A number is a field of 8 bytes."""
    hasher = hashlib.sha256()
    for field in (domain.encode(), *fields):
        data = field.to_bytes(8) if isinstance(field, int) else field
        hasher.update(len(data).to_bytes(8) + data)
    return hasher.digest()


def hash_in(domain: str, *fields: bytes | int) -> bytes:
    """The hash `H` of block format 5."""
    return hash_fields(f"quorate.{domain}.v5", *fields)


def mac(key: bytes, label: str, *parts: bytes) -> bytes:
    """The `MAC` of block format 5."""
    # `hmac.digest` gives up the interpreter's lock, which another thread then keeps for milliseconds.
    return hmac.new(key, label.encode() + b"\0" + b"".join(parts), "sha256").digest()


class Tree:
    """All nodes of a tree."""

    def __init__(self, leaves: Sequence[bytes]) -> None:
        self._levels = [[sha256(b"\0" + leaf) for leaf in leaves] or [sha256(b"")]]
        while len(level := self._levels[-1]) > 1:
            above = [sha256(b"\1" + level[at] + level[at + 1]) for at in range(0, len(level) - 1, 2)]
            self._levels.append(above + level[2 * len(above) :])
        self.root = level[0]

    def path(self, index: int) -> list[bytes]:
        siblings = ((level, index >> height ^ 1) for height, level in enumerate(self._levels))
        return [level[at] for level, at in siblings if at < len(level)]


def merkle_root(leaves: Sequence[bytes]) -> bytes:
    return Tree(leaves).root


def path_root(leaf: bytes, index: int, count: int, path: Sequence[bytes]) -> bytes | None:
    """The root to which a path leads from leaf `index` of `count`; None if the path does not fit that place."""
    if index >= count:
        return None
    siblings, last, node = iter(path), count - 1, sha256(b"\0" + leaf)
    while last:
        if index % 2 or index != last:
            sibling = next(siblings, None)
            if sibling is None:
                return None
            node = sha256(b"\1" + (sibling + node if index % 2 else node + sibling))
        index, last = index // 2, last // 2
    return node if next(siblings, None) is None else None


@dataclass(frozen=True)
class Frontier:
    """The right edge of a tree: enough to compute its root, and to add leaves."""

    size: int
    roots: tuple[bytes, ...]
    """Those of the full subtrees, the smallest first."""

    @staticmethod
    def before(index: int, count: int, path: Sequence[bytes]) -> "Frontier":
        """The leaves before `index`, from a path that `path_root` has accepted."""
        siblings, at, last, roots = iter(path), index, count - 1, []
        while last:
            if at % 2:
                roots.append(next(siblings))
            elif at != last:
                next(siblings)
            at, last = at // 2, last // 2
        return Frontier(index, tuple(roots))

    @property
    def root(self) -> bytes:
        return reduce(lambda right, left: sha256(b"\1" + left + right), self.roots) if self.roots else sha256(b"")

    def then(self, leaf: bytes) -> "Frontier":
        full = (self.size ^ self.size + 1).bit_length() - 1
        return Frontier(
            self.size + 1, (Frontier(0, (sha256(b"\0" + leaf), *self.roots[:full])).root, *self.roots[full:])
        )
