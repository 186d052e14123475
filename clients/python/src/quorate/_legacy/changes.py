"""The events of a block of format 1 to 4.

Its write set has each key's last value. The authors, and the writes that later transactions of the block have
overwritten, follow from its transactions and their results.
"""

from collections.abc import Iterator
from typing import Any, NamedTuple

from .._ledger import Event, Frame, Ledger, Step, claimed
from .._position import Position
from ..results import Change, Post
from ..verify._legacy.block import Block, read_writes
from ..verify.basis import Basis
from ..verify.block import Row
from ..verify.codec import Reader, binary, member
from ..verify.formats import has_atomic_writes
from ..verify.maps import open_value, own_writes
from ..verify.trx import POST, Trx, decrypt

Key = tuple[str, bytes]


class Version(NamedTuple):
    """The last write of one transaction to a key."""

    value: bytes | None
    trx: Trx | None = None
    may_have_failed: bool = False
    """Format 1 does not record whether a condition has held."""


def _versions(block: Block, cipher: bytes) -> dict[Key, list[Version]]:
    found: dict[Key, list[Version]] = {}
    for place, trx in enumerate(block.trxs):
        if block.results and block.results[place] != "done":
            continue
        writes = own_writes(trx, decrypt(cipher, trx.data), at_once=has_atomic_writes(block.header.format))
        may_have_failed = not block.results and any(write.is_conditional for write in writes)
        for key, value in {(write.map, write.key): write.value for write in writes}.items():
            found.setdefault(key, []).append(Version(value, trx, may_have_failed))
    return found


def _split(versions: list[Version], row: Row) -> tuple[list[Version], Version]:
    """The overwritten versions of a key, and the one that the write set has."""
    while versions and versions[-1].may_have_failed and versions[-1].value != row.value:
        versions = versions[:-1]
    if not versions or versions[-1].value != row.value:
        # The group itself has written last, or a transaction of an earlier block that has waited for a chain.
        return versions, Version(row.value)
    *earlier, last = versions
    if last.may_have_failed and any(version.value == row.value for version in earlier):
        return [version._replace(may_have_failed=True) for version in earlier], Version(row.value)
    return earlier, Version(row.value, last.trx)


def _changes(
    ledger: Ledger, block: Block, rows: list[Row], start: Position, claims: list[Any], basis: Basis
) -> Iterator[Event]:
    """The events after `start`: the keys in the write set's order, and the writes of each in the block's order."""
    versions = _versions(block, ledger.trust.cipher)
    said: dict[Key, list[Any]] = {}
    for claim in claims:
        said.setdefault((member(claim, "map", str), claimed(claim, "key") or b""), []).append(claim)
    for number, row in enumerate(rows, (start.event or 0) + 1):
        map, key = row.map, row.key
        earlier, last = _split(versions.get((map, key), []), row)
        *earlier_claims, last_claim = said.get((map, key), [{}])
        claim_of = {str(claim.get("trx_id")): claim for claim in earlier_claims}
        for index, (stored, trx, may_have_failed) in enumerate([*earlier, last]):
            place = start.at(number, back=len(earlier) - index)
            claim = claim_of.get(trx.id, {}) if trx and place.back else last_claim
            if may_have_failed and ledger.allow_unverified and not claim:
                continue
            value = None if stored is None else open_value(ledger.trust.cipher, map, key, stored)
            is_hidden = value is None and stored is not None and ledger.is_hidden(map)
            if is_hidden and not claim.get("unreadable"):
                value = claimed(claim, "value")
            trx_id, sender = (trx.id, trx.sender) if trx else (None, None)
            unreadable, verified = value is None and stored is not None, not is_hidden and not may_have_failed
            time = block.header.time
            change = Change(map, key, value, trx_id, sender, place.block, time, str(place), unreadable, verified, basis)
            yield Event(place, change, place.back > 0)


def step_of(ledger: Ledger, block: Block, frame: Frame, at: Position, basis: Basis) -> Step:
    """The posts and changes of a block whose header is verified."""
    header, is_private, events = block.header, ledger.is_private, list[Event]()
    for trx in block.trxs:
        trx.check(ledger.trust.group, header.format)
        if trx.type == POST:
            place, data = at.at(len(events) + 1), None if is_private else decrypt(ledger.trust.cipher, trx.data)
            post = Post(trx.id, trx.sender, data, at.block, header.time, str(place), not is_private, basis)
            events.append(Event(place, post))
    if frame.block.get("writes") is None:
        return Step(at, events, header.previous, lacks_writes=True)
    rows = read_writes(Reader(binary(frame.block, "writes"), "the write set", 1), header)
    return Step(at, [*events, *_changes(ledger, block, rows, at.at(len(events)), frame.claims, basis)], header.previous)
