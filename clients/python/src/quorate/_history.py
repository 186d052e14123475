"""The writes to one key.

In block format 5 each write names the one before, so none can be missing. Otherwise the node names the blocks, and the
client verifies each.
"""

from collections.abc import Iterator
from itertools import chain

from ._blocks import BlockLedger
from ._ledger import Ledger
from ._proved import change_of, place_of_write
from .errors import MissingHistory
from .results import Change
from .verify.codec import member, require
from .verify.state import Version

_OUT_OF_PLACE = "the history has a block out of place"
_CHARTER = "quorate.group", b"charter"
_PAGE = 20
"""Changes in a page. Pages carry values that the client does not use, and 20 of the largest fit into an answer."""


def _blocks(ledger: Ledger, map: str, key: bytes, newest_first: bool) -> Iterator[int]:
    query: dict[str, str | bytes | int] = {"map": map, "key": key, "limit": _PAGE}
    query["order"] = "newest" if newest_first else "oldest"
    last, is_over = None, False
    while not is_over:
        # One deadline covers all pages up to the next block, so that pages without news cannot go on for ever.
        with ledger.http.call():
            news: list[int] = []
            while not news and not is_over:
                page = ledger.http.get(f"{ledger.path}/app/history", query)
                for change in member(page, "changes", list):
                    block = member(change, "block", int)
                    if block != last:
                        require(block > 0 and (last is None or (block < last) == newest_first), _OUT_OF_PLACE)
                        news.append(last := block)
                if not (is_over := page.get("next") is None):
                    query["from"] = member(page, "next", str)
        gap = page.get("missing") and MissingHistory(
            f"the node lacks the blocks up to {member(page['missing'], 'last', int)}",
            "ask a node that has the whole ledger; newest_first=True yields what this one has before this error",
        )
        if gap and not newest_first:
            raise gap
        yield from news
        if gap and is_over:
            raise gap


def _listed(ledger: Ledger, map: str, key: bytes, newest_first: bool, end: int | None = None) -> Iterator[Change]:
    """The writes of the blocks before `end` that the node names."""
    for block in _blocks(ledger, map, key, newest_first):
        if end and block >= end:
            if newest_first:
                continue
            return
        with ledger.http.call():
            step = ledger.verifier()(ledger.frame(block))
        require(step.position.block == block, _OUT_OF_PLACE)
        found = [one for one in step.changes(overwritten=True) if (one.map, one.key) == (map, key)]
        require(found, f"block {block} has not written the key")
        yield from reversed(found) if newest_first else found


def _versions(ledger: BlockLedger, map: str, key: bytes) -> tuple[Version | None, int]:
    """The version that a key has now, and the group's first block of format 5, which has written the charter."""
    (found,), (charter,) = ledger.stored(map, key)[0].claim.values, ledger.stored(*_CHARTER)[0].claim.values
    require(charter.version, "the group's state has no charter")
    return found.version, charter.version.block if charter.version else 0


def _chained(ledger: BlockLedger, map: str, key: bytes, version: Version | None) -> Iterator[Change]:
    """The writes of format 5 up to a version, the newest first."""
    while version and version.block:
        with ledger.http.call():
            proof, at = ledger.proof({"map": map, "key_hex": key.hex(), "version": f"{version.block}.{version.place}"})
            record = proof.claim.write
            require(record and record.stored[:2] == (map, key), "the proof is of another key")
            assert record
            require(record.stored.version == version, "the history has a write out of place")
            # A record names its transaction, but only that shows the sender.
            item = ledger.final(record.trx_id, once=True)[1] if record.trx_id else None
        place = place_of_write(proof.block, proof.claim.write_index, at)
        yield change_of(record, item, proof.block, place, proof.basis)
        version = record.replaced


def changes_of(ledger: Ledger, map: str, key: bytes, newest_first: bool) -> Iterator[Change]:
    with ledger.http.call():
        # A system map keeps no tombstones, so its chains of versions break.
        chained = ledger if isinstance(ledger, BlockLedger) and not map.startswith("quorate.") else None
        found = _versions(chained, map, key) if chained and chained.has_proofs() else None
        if not found and ledger.trust.max_age is not None:
            ledger.head()
    if not chained or not found:
        yield from _listed(ledger, map, key, newest_first)
        return
    version, first = found
    newer, older = (
        _chained(chained, map, key, version),
        _listed(ledger, map, key, newest_first, first) if first > 1 else (),
    )
    yield from chain(newer, older) if newest_first else chain(older, reversed(list(newer)))
