"""What a proof says about its block."""

from dataclasses import dataclass, field

from .block import FORMAT_WITH_HISTORY, Certificate, Header, Row, read_receipt, read_writes
from .codec import Reader, require
from .items import Item, read_item
from .keyring import Keyring
from .maps import open_value
from .past import History, Past, ProvedWrite, read_history, read_past, read_write
from .state import StatePart, Stored
from .value import ValueProof

_VALUES, _MAP, _ITEM, _WRITE, _OLD_RECEIPT, _OLD_VALUE, _OLD_WRITTEN, _BLOCK, _PAST, _HISTORY = range(10)


@dataclass(frozen=True)
class Claim:
    """All fields are empty if the proof is only of the block."""

    values: list[Stored] = field(default_factory=list)
    """What keys have after the block."""
    whole_map: str | None = None
    """The map that has `values` and no others."""
    item: Item | None = None
    write: ProvedWrite | None = None
    written: list[Stored] = field(default_factory=list)
    """All that a block of format 1 to 4 has written."""
    past: Past | None = None
    history: History | None = None


def opened(row: Row, cipher: bytes) -> Stored:
    """A value of format 1 to 4."""
    value = None if row.value is None else open_value(cipher, row.map, row.key, row.value)
    return Stored(row.map, row.key, value, value is None and row.value is not None)


def _read_old(kind: int, data: bytes, cipher: bytes) -> tuple[Header, Claim]:
    if kind == _OLD_RECEIPT:
        receipt = read_receipt(data)
        return receipt.header, Claim(item=Item(receipt.trx, receipt.status, cipher))
    if kind == _OLD_VALUE:
        proof = ValueProof(data)
        return proof.header, Claim([opened(Row(proof.map, proof.key, proof.value), cipher)])
    reader = Reader(data, "the proof", 2)
    header, _ = Header(reader), Certificate(reader)
    return header, Claim(written=[opened(row, cipher) for row in read_writes(reader, header)])


def read_claim(reader: Reader, block: Header, keys: Keyring) -> Claim:
    kind, otherwise = reader.tag("a claim", *range(10)), "the claim is about another block, or one of another format"
    if kind == _BLOCK:
        return Claim()
    if _OLD_RECEIPT <= kind <= _OLD_WRITTEN:
        header, claim = _read_old(kind, reader.string(), keys.first)
        require(header.hash == block.hash, otherwise)
        return claim
    # The roots of other formats mean other things: a value of format 4 could pass for an entry.
    require(block.format == FORMAT_WITH_HISTORY, otherwise)
    if kind == _VALUES:
        names = reader.many(lambda: (reader.text(), reader.string()))
        reader.require(names, "it names no key")
        part = StatePart(reader, block.state_root, keys)
        return Claim([part.get(map, key) for map, key in names])
    if kind == _MAP:
        map = reader.text()
        return Claim(StatePart(reader, block.state_root, keys).whole(map), map)
    if kind == _ITEM:
        return Claim(item=read_item(reader, block, keys))
    if kind == _PAST:
        return Claim(past=read_past(reader, block, keys))
    if kind == _HISTORY:
        return Claim(history=read_history(reader, block, keys))
    return Claim(write=read_write(reader, {block.id: block}, keys))
