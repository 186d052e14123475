"""The results that a proof of block format 5 yields."""

from dataclasses import replace

from ._position import Position
from .results import Change, Post, Receipt, Value
from .verify.basis import Basis
from .verify.block import Header
from .verify.items import Item
from .verify.past import ProvedWrite
from .verify.proof import Proof
from .verify.state import Record, Stored
from .verify.trx import MAP_WRITE
from .verify.version import Version


def _version(stored: Stored) -> str | None:
    return str(stored.version) if stored.version and stored.has_value else None


def _position(block: Header, later: Position) -> Position:
    return Position(block.view, block.id, block.hash, anchor=later.anchor)


def values_of(proof: Proof, at: Position) -> list[Value]:
    """`at` is the position of the proof's own block."""
    past = proof.claim.past
    block, values = (past.at, past.values) if past else (proof.block, proof.claim.values)
    place = block.id, str(_position(block, at)), proof.file
    origin = True, block.time, proof.named_basis
    return [Value(*one[:3], *place, one.is_closed, *origin, _version(one), proof.writer(one)) for one in values]


def receipt_of(proof: Proof, item: Item, at: Position) -> Receipt:
    trx = item.trx
    place = at.block, str(at), proof.block.time
    receipt = Receipt(trx.id, *place, trx.sender, item.status, proof.file, basis=proof.named_basis)
    has_written = (trx.type, item.status) == (MAP_WRITE, "done")
    version = str(Version(at.block, item.place)) if has_written and item.place is not None else None
    return replace(receipt, reason=item.reason, breach=item.breach, refusal=item.refusal, version=version)


def post_of(item: Item, receipt: Receipt) -> Post:
    place = receipt.block, receipt.time_ns or 0, receipt.position
    sender = receipt.basis.parties.sender if receipt.basis and receipt.basis.parties else None
    name = sender.name if sender else None
    return Post(item.trx.id, item.trx.sender, item.content, *place, basis=receipt.basis, sender_name=name)


def place_of_write(header: Header, index: int, at: Position) -> Position:
    """The events of a block are its posts by their places, and then its write records."""
    return at.at(header.items + 1 + index)


def change_of(record: Record, item: Item | None, header: Header, place: Position, basis: Basis) -> Change:
    """`item` is the transaction that the record names. Its sender counts only if it has signed this write."""
    map, key, value, is_closed, *_ = record.stored
    sender = item.trx.sender if item and item.has_written(record.stored) else None
    found = Change(map, key, value, record.trx_id, sender, header.id, header.time, str(place), is_closed, True, basis)
    return replace(found, version=_version(record.stored))


def change_in(proof: Proof, at: Position, write: ProvedWrite, item: Item | None = None) -> Change:
    """A write that a proof shows. `at` is the position of the proof's own block."""
    place = place_of_write(write.block, write.number, _position(write.block, at))
    change = change_of(write.record, item, write.block, place, proof.named_basis)
    return replace(change, writer=proof.writer(write.record.stored)) if proof.named else change
