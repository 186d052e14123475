"""Writes to the maps of `poa` and `bft` groups, and their encrypted values."""

from typing import NamedTuple

from .hashes import hash_fields
from .proto import Payload
from .trx import MAP_WRITE, PARALLEL, Trx, decrypt

_FOR_GROUP, _FOR_READERS = b"\0qv\1", b"\0qv\2"
_DELETE, _COMPARE_AND_SET = 1, 2
_PARALLEL_WRITE = 0
_FORMAT_WITH_WAITING = 4


def is_encrypted(map: str) -> bool:
    return not map.startswith(("public:", "quorate."))


def open_value(cipher: bytes, map: str, key: bytes, stored: bytes) -> bytes | None:
    """The plaintext of a stored value; None if the group's cipher key does not open it."""
    if not is_encrypted(map) or not stored.startswith((_FOR_GROUP, _FOR_READERS)):
        return stored
    place = hash_fields("quorate.map-value.v1", map.encode(), key)
    return decrypt(cipher, stored[4:], place) if stored.startswith(_FOR_GROUP) else None


class MapWrite(NamedTuple):
    """One write of a transaction. None stands for no value."""

    map: str
    key: bytes
    value: bytes | None
    is_conditional: bool = False
    expected: bytes | None = None


def _entries(batch: Payload) -> list[MapWrite]:
    writes = []
    for entry in map(Payload, batch.repeated(1)):
        operation, expected = entry.choice(3), entry.data(5) if entry.repeated(5) else None
        value = None if operation == _DELETE else entry.data(4)
        writes.append(MapWrite(entry.text(1), entry.data(2), value, operation == _COMPARE_AND_SET, expected))
    return writes


def writes_of(trx: Trx, cipher: bytes) -> list[MapWrite]:
    """The writes that a MAP_WRITE transaction asks for, with values as stored. Other types have none."""
    return _entries(Payload((decrypt(cipher, trx.data) if trx.type == MAP_WRITE else None) or b""))


def immediate_writes(trx: Trx, cipher: bytes, block_format: int) -> list[MapWrite]:
    """What a transaction writes to the group's maps in its own block, if it takes effect."""
    if trx.type != PARALLEL:
        return writes_of(trx, cipher)
    item = Payload(decrypt(cipher, trx.data) or b"")
    parts = {part.data(1): _entries(part.message(2)) for part in map(Payload, item.repeated(4))}
    own = parts.pop(b"", [])
    # A condition in a parallel chain decides later whether the group's own part is written.
    waits = block_format >= _FORMAT_WITH_WAITING and any(one.is_conditional for all in parts.values() for one in all)
    return own if item.choice(2) == _PARALLEL_WRITE and not waits else []
