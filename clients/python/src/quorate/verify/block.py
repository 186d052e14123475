"""Headers, blocks, receipts and write sets. Each reader checks its value against the header; `views` checks headers."""

from dataclasses import dataclass
from typing import Literal, NamedTuple

from .codec import Reader, require
from .hashes import hash_fields, merkle_root, path_root
from .keys import SIGNATURE
from .trx import Trx

NEWEST_FORMAT = 4
ZEROS = bytes(32)

Status = Literal["done", "condition_failed", "refused"]


class Header:
    """A block header. The roots that its format lacks are zeros."""

    def __init__(self, reader: Reader) -> None:
        start = reader.at
        self.group = reader.uuid()
        group = reader.since(start)
        self.id, epoch, self.view = reader.number(8), reader.number(8), reader.number(8)
        self.previous, self.trx_root = reader.digest(), reader.digest()
        self.trx_count, self.write_set = reader.number(4), reader.digest()
        checkpoint, view_change, self.time = reader.number(8), reader.number(8), reader.number(8)
        self.format = reader.number(1) if reader.version > 1 else 1
        reader.require(1 <= self.format <= NEWEST_FORMAT, f"this client does not know block format {self.format}")
        roots = [reader.digest() for _ in range(0 if self.format == 1 else min(self.format, 3))]
        self.result_root, self.state_root, self.next_view = (roots + [ZEROS] * 3)[:3]
        place = group, self.id, epoch, self.view, self.previous
        content = self.trx_root, self.trx_count, self.write_set, checkpoint, view_change, self.time
        self.hash = hash_fields(f"quorate.block.v{self.format}", *place, *content, *roots)


class Certificate:
    def __init__(self, reader: Reader) -> None:
        self.view, self.id, self.hash = reader.number(8), reader.number(8), reader.digest()
        self.votes = reader.many(lambda: (reader.number(2), reader.raw(64)))
        self.producer_sign = reader.raw(SIGNATURE)


def read_certificate(data: bytes) -> Certificate:
    reader = Reader(data, "the certificate", 1)
    certificate = Certificate(reader)
    reader.finish()
    return certificate


def _read_result(reader: Reader) -> tuple[Status, bytes]:
    """A transaction's result, and its leaf under the result root."""
    kinds: list[tuple[Status, int]] = [("done", 0), ("condition_failed", 2), ("refused", 1)]
    kind = reader.number(1)
    reader.require(kind < len(kinds), "a transaction has an unknown result")
    status, length = kinds[kind]
    return status, bytes([kind]) + reader.raw(length)


@dataclass(frozen=True)
class Block:
    header: Header
    trxs: list[Trx]
    results: list[Status]
    """Empty in format 1."""


def read_block(data: bytes) -> Block:
    reader = Reader(data, "the block", 2)
    header, trxs = Header(reader), reader.many(reader.string)
    holds = len(trxs) == header.trx_count and merkle_root(trxs) == header.trx_root
    require(holds, "the block's transactions are not those of its header")
    results = []
    if header.format > 1:
        results = reader.many(lambda: _read_result(reader))
        holds = len(results) == len(trxs) and merkle_root([leaf for _, leaf in results]) == header.result_root
        require(holds, "the block's results are not those of its header")
    reader.finish()
    return Block(header, [Trx(trx) for trx in trxs], [status for status, _ in results])


class Inclusion:
    """The content of a receipt: a signed transaction and its result, both under the roots of a header."""

    def __init__(self, reader: Reader) -> None:
        leaf, index, path = reader.string(), reader.number(4), reader.many(reader.digest)
        self.header, self.certificate = Header(reader), Certificate(reader)
        header = self.header
        require(
            path_root(leaf, index, header.trx_count, path) == header.trx_root, "the transaction is not in the block"
        )
        self.trx = Trx(leaf)
        self.trx.check(header.group, header.format)
        self.status: Status | None = None
        if header.format > 1:
            self.status, result = _read_result(reader)
            root = path_root(result, index, header.trx_count, reader.many(reader.digest))
            require(root == header.result_root, "the result is not that of the block")


def read_receipt(data: bytes) -> Inclusion:
    reader = Reader(data, "the receipt", 2)
    receipt = Inclusion(reader)
    reader.finish()
    return receipt


class Row(NamedTuple):
    """A write to a key. The value None deletes it."""

    map: str
    key: bytes
    value: bytes | None


def read_writes(reader: Reader, header: Header) -> list[Row]:
    """Reads the write set with which the reader's input ends."""
    rows = []
    fields: list[bytes | int] = []
    for _ in range(reader.number(4)):
        name = reader.text()
        for _ in range(reader.number(4)):
            key, kind = reader.string(), reader.number(1)
            value = reader.string() if kind else None
            rows.append(Row(name, key, value))
            fields += [name.encode(), key, kind] if value is None else [name.encode(), key, kind, value]
    reader.finish()
    digest = hash_fields("quorate.write-set.v1", len(rows), *fields)
    require(digest == header.write_set, f"block {header.id} has written something else")
    return rows
