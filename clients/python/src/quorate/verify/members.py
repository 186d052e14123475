"""The values of the system maps that have a group's owners, members and proposals."""

from typing import Literal, NamedTuple, get_args

from .codec import Reader, to_base64url

MEMBERS, PROPOSALS = "quorate.members", "quorate.proposals"
Role = Literal["partner", "writer", "reader", "application"]
StoredStatus = Literal["open", "done", "rejected", "withdrawn", "failed"]
_ROLES: tuple[Role, ...] = get_args(Role)
_STATUSES: tuple[StoredStatus, ...] = (*get_args(StoredStatus), "failed", "failed")
"""By the first byte of a stored proposal. It has three ways to fail."""


class StoredMember(NamedTuple):
    key: str
    role: Role
    sponsor: bytes
    """An address; zeros unless it is an application."""
    name: str
    """That of an application lacks its sponsor's."""
    removed: int | None


def read_member(value: bytes) -> StoredMember:
    reader = Reader(value, "a member")
    key, _encrypt_key = to_base64url(reader.raw(33)), reader.raw(32)
    role = _ROLES[reader.tag("a role", *range(len(_ROLES)))]
    return StoredMember(key, role, reader.raw(20), reader.text(), reader.number(8) or None)


def read_owners(value: bytes) -> tuple[list[str], int]:
    """The keys, and how many of them must approve."""
    reader = Reader(value, "the owners")
    threshold, keys = reader.number(2), reader.many(lambda: to_base64url(reader.raw(33)))
    return keys, threshold or len(keys) // 2 + 1


def read_status(value: bytes) -> StoredStatus:
    return _STATUSES[Reader(value, "a proposal").tag("a status", *range(len(_STATUSES)))]
