"""The results that a proof of block format 5 yields."""

from dataclasses import replace

from ._position import Position
from .results import Change, Post, Receipt, Value
from .verify.basis import Basis
from .verify.block import Header
from .verify.items import Item
from .verify.proof import Proof
from .verify.state import Record


def values_of(proof: Proof, at: Position) -> list[Value]:
    position, time = str(at), proof.block.time
    return [
        Value(one.map, one.key, one.value, at.block, position, proof.file, one.is_closed, True, time, proof.basis)
        for one in proof.claim.values
    ]


def receipt_of(proof: Proof, item: Item, at: Position) -> Receipt:
    trx = item.trx
    place = at.block, str(at), proof.block.time
    receipt = Receipt(trx.id, *place, trx.sender, item.status, proof.file, basis=proof.basis)
    return replace(receipt, reason=item.reason, breach=item.breach, refusal=item.refusal)


def post_of(item: Item, receipt: Receipt) -> Post:
    place = receipt.block, receipt.time_ns or 0, receipt.position
    return Post(item.trx.id, item.trx.sender, item.content, *place, basis=receipt.basis)


def place_of_write(header: Header, index: int, at: Position) -> Position:
    """The events of a block are its posts by their places, and then its write records."""
    return at.at(header.items + 1 + index)


def change_of(record: Record, item: Item | None, header: Header, place: Position, basis: Basis) -> Change:
    """`item` is the transaction that the record names. Its sender counts only if it has signed this write."""
    map, key, value, is_closed, *_ = record.stored
    sender = item.trx.sender if item and item.has_written(record.stored) else None
    return Change(map, key, value, record.trx_id, sender, header.id, header.time, str(place), is_closed, True, basis)
