"""What a proof says about its block."""

from dataclasses import dataclass, field

from .block import FORMAT_WITH_HISTORY, Certificate, Header, Row, read_receipt, read_writes
from .codec import Reader, require
from .hashes import path_root
from .items import Item, read_item
from .keyring import Keyring
from .maps import open_value
from .state import RECORD, Record, StatePart, Stored, read_record
from .value import ValueProof

_VALUES, _MAP, _ITEM, _WRITE, _OLD_RECEIPT, _OLD_VALUE, _OLD_WRITTEN, _BLOCK = range(8)


@dataclass(frozen=True)
class Claim:
    """All fields are empty if the proof is only of the block."""

    values: list[Stored] = field(default_factory=list)
    """What keys have after the block."""
    whole_map: str | None = None
    """The map that has `values` and no others."""
    item: Item | None = None
    write: Record | None = None
    write_index: int = 0
    written: list[Stored] = field(default_factory=list)
    """All that a block of format 1 to 4 has written."""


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
    kind, otherwise = reader.tag("a claim", *range(8)), "the claim is about another block, or one of another format"
    if kind == _BLOCK:
        return Claim()
    if kind >= _OLD_RECEIPT:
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
    index, record, path = reader.number(4), reader.raw(RECORD), reader.many(reader.digest)
    require(path_root(record, index, block.writes, path) == block.write_set, f"block {block.id} has no such write")
    return Claim(write=read_record(record, reader, block.id, keys), write_index=index)
