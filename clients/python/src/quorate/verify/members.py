"""The values of the system maps that have a group's owners, members and proposals."""

from dataclasses import dataclass
from typing import Literal, NamedTuple, get_args

from .codec import Reader, to_base64url

MEMBERS, PROPOSALS = "quorate.members", "quorate.proposals"
SPELLINGS = "quorate.spellings"
Role = Literal["partner", "writer", "reader", "application"]
StoredStatus = Literal["open", "done", "rejected", "withdrawn", "failed"]
_ROLES: tuple[Role, ...] = get_args(Role)
_STATUSES: tuple[StoredStatus, ...] = (*get_args(StoredStatus), "failed", "failed")
"""By the first byte of a stored proposal. It has three ways to fail."""


@dataclass(frozen=True)
class NamedKey:
    """A key, and the name of its member if it has one."""

    key: str
    name: str | None


@dataclass(frozen=True)
class WrittenBy(NamedKey):
    """Who has written or deleted a value. `key` is an Ethereum address if the proof has only that."""

    signed: bool
    """The proof has the transaction that this key has signed. Otherwise it shows only the account that pays for the
    value: the sender was this member, or one of its applications."""


@dataclass(frozen=True)
class Parties:
    """The owners and signers that a proof shows. Several keys can have one name."""

    block: int
    """The block after which the group has these owners and names: that of the claim, or a later one."""
    fixed: bool
    """The anchor's hash covers that block. Otherwise producers vouch for it, also beside a claim of level `fixed`."""
    owners: tuple[NamedKey, ...]
    threshold: int
    """How many of them must agree to an act."""
    owners_changed: bool
    """The block that the values or the transaction are of had other owners, or another threshold."""
    signers: tuple[NamedKey, ...]
    sender: NamedKey | None
    """The sender, if the proof is of a transaction."""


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


def skeleton(plain: str) -> str:
    """The key in `SPELLINGS` for the name in a member's row."""
    letters = "".join(filter(str.isalnum, plain)).lower().translate(str.maketrans("i10", "llo"))
    return letters.replace("rn", "m").replace("vv", "w")


def read_owners(value: bytes) -> tuple[list[str], int]:
    """The keys, and how many of them must approve."""
    reader = Reader(value, "the owners")
    threshold, keys = reader.number(2), reader.many(lambda: to_base64url(reader.raw(33)))
    return keys, threshold or len(keys) // 2 + 1


def read_status(value: bytes) -> StoredStatus:
    return _STATUSES[Reader(value, "a proposal").tag("a status", *range(len(_STATUSES)))]
