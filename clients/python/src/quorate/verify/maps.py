"""Writes to the maps of `poa` and `bft` groups, and their encrypted values."""

from typing import NamedTuple

from .hashes import hash_fields
from .proto import Message
from .trx import MAP_WRITE, Trx, decrypt

_FOR_GROUP, _FOR_READERS = b"\0qv\1", b"\0qv\2"
_DELETE, _COMPARE_AND_SET = 1, 2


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


def writes_of(trx: Trx, cipher: bytes) -> list[MapWrite]:
    """The writes that a MAP_WRITE transaction asks for, with values as stored. Other types have none."""
    payload = decrypt(cipher, trx.data) if trx.type == MAP_WRITE else None
    writes = []
    for encoded in Message(payload or b"", "the writes").repeated(1):
        entry = Message(encoded, "a write")
        operation, expected = entry.number(3), entry.data(5) if entry.repeated(5) else None
        value = None if operation == _DELETE else entry.data(4)
        writes.append(MapWrite(entry.text(1), entry.data(2), value, operation == _COMPARE_AND_SET, expected))
    return writes
