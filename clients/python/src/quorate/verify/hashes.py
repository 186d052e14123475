"""SHA-256 over fields in a named domain, and Merkle trees of RFC 6962."""

import hashlib
from collections.abc import Sequence


def sha256(data: bytes) -> bytes:
    return hashlib.sha256(data).digest()


def hash_fields(domain: str, *fields: bytes | int) -> bytes:
    """The domain and each field follow their lengths. A number is a field of 8 bytes."""
    hasher = hashlib.sha256()
    for field in (domain.encode(), *fields):
        data = field.to_bytes(8) if isinstance(field, int) else field
        hasher.update(len(data).to_bytes(8) + data)
    return hasher.digest()


def merkle_root(leaves: Sequence[bytes]) -> bytes:
    level = [sha256(b"\0" + leaf) for leaf in leaves] or [sha256(b"")]
    while len(level) > 1:
        above = [sha256(b"\1" + level[at] + level[at + 1]) for at in range(0, len(level) - 1, 2)]
        level = above + level[2 * len(above) :]
    return level[0]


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
