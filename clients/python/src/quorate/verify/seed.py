"""The seed URL: the group's founder, its cipher key, and often an anchor."""

from dataclasses import dataclass, field
from urllib.parse import parse_qs
from uuid import UUID

from . import proto
from .anchor import Anchor, read_anchor
from .codec import from_base64url, require
from .hashes import hash_fields, sha256
from .keys import SIGNATURE, member_signed

_PREFIX = "rum://seed?"
PROTOCOLS = {0: "poa", 2: "bft", 3: "cft"}
GENESIS = 122
"""Bytes of the genesis block."""


@dataclass(frozen=True)
class Seed:
    group: str
    name: str
    owner: str
    protocol: str
    """The protocol with which the group began."""
    is_private: bool
    genesis: bytes
    """The canonical fields of the genesis block."""
    genesis_hash: bytes
    cipher: bytes = field(repr=False)
    anchor: Anchor | None = None


def hash_of_genesis(group: str, owner: str, time: int) -> bytes:
    return sha256(proto.field(1, group.encode()) + proto.field(5, owner.encode()) + proto.field(8, time))


def read_seed(url: str) -> Seed:
    """Reads a seed URL and checks its signatures. White space does not count."""
    url = "".join(url.split())
    require(url.startswith(_PREFIX), f"a seed begins with {_PREFIX}")
    fields = parse_qs(url.removeprefix(_PREFIX), keep_blank_values=True)

    def text(name: str) -> str:
        require(len(fields.get(name, [])) == 1, f"seed field {name} is missing or given twice")
        return fields[name][0]

    def data(name: str, *lengths: int) -> bytes:
        value = from_base64url(text(name), f"seed field {name}")
        require(len(value) in lengths, f"seed field {name} has the wrong length")
        return value

    known = text("v") == "1" and text("e") in ("0", "1") and text("n") in map(str, PROTOCOLS)
    require(known, "this client does not know the seed's version or kind of group")
    encryption, protocol, owner = int(text("e")), int(text("n")), text("k")
    group, key, sign, cipher = UUID(bytes=data("g", 16)), data("k", 33), data("s", SIGNATURE), data("c", 32)
    time = int.from_bytes(data("t", *range(1, 9)))
    genesis_hash = hash_of_genesis(str(group), owner, time)
    require(member_signed(owner, genesis_hash, sign), "one of the seed's fields g, k, s, t was changed")
    if "x" in fields:
        names = text("a").encode(), text("y").encode()
        whole = hash_fields("quorate.seed.v1", encryption, protocol, cipher, group.bytes, key, sign, time, *names)
        require(
            member_signed(owner, whole, data("x", SIGNATURE)), "one of the seed's fields a, c, e, n, x, y was changed"
        )
    genesis = group.bytes + key + time.to_bytes(8) + sign
    anchor = read_anchor(text("anchor")) if "anchor" in fields else None
    name, is_private = text("a"), encryption == 1
    return Seed(str(group), name, owner, PROTOCOLS[protocol], is_private, genesis, genesis_hash, cipher, anchor)
