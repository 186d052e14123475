"""Headers of all formats, and the blocks, receipts and write sets of formats 1 to 4.

Each reader checks its value against the header. `view` checks headers.
"""

from dataclasses import dataclass
from typing import Literal, NamedTuple

from .codec import Reader, require, uuid_bytes
from .hashes import hash_fields, hash_in, merkle_root, path_root, sha256
from .keys import SIGNATURE
from .trx import Trx

FORMAT_WITH_HISTORY = 5
ZEROS = bytes(32)

Status = Literal["done", "condition_failed", "refused"]
_REFUSED, _BY_RULE = 2, 3
Cause = Literal["false", "error", "budget"]
CAUSES: tuple[Cause, ...] = "false", "error", "budget"


class Header:
    """A block header. The fields that its format lacks are zeros."""

    def __init__(self, reader: Reader) -> None:
        start = reader.at
        self.group = reader.uuid()
        self.id, epoch, self.view = reader.number(8), reader.number(8), reader.number(8)
        self.previous = reader.digest()
        self.history = self.digest = self.owners = ZEROS
        self.items = self.runs = self.writes = 0
        if reader.version == FORMAT_WITH_HISTORY:
            self._read_with_history(reader, start)
            return
        self.trx_root, self.trx_count, self.write_set = reader.digest(), reader.number(4), reader.digest()
        checkpoint, view_change, self.time = reader.number(8), reader.number(8), reader.number(8)
        self.format = reader.number(1) if reader.version > 1 else 1
        reader.require(1 <= self.format < FORMAT_WITH_HISTORY, f"this client does not know block format {self.format}")
        roots = [reader.digest() for _ in range(0 if self.format == 1 else min(self.format, 3))]
        self.result_root, self.state_root, self.next_view = (roots + [ZEROS] * 3)[:3]
        place = uuid_bytes(self.group), self.id, epoch, self.view, self.previous
        content = self.trx_root, self.trx_count, self.write_set, checkpoint, view_change, self.time
        self.hash = hash_fields(f"quorate.block.v{self.format}", *place, *content, *roots)

    def _read_with_history(self, reader: Reader, start: int) -> None:
        self.format = FORMAT_WITH_HISTORY
        self.time, self.history, _draw = int.from_bytes(reader.raw(8), signed=True), reader.digest(), reader.digest()
        self.trx_root, self.trx_count, self.items = reader.digest(), reader.number(4), reader.number(4)
        self.result_root, self.runs = reader.digest(), reader.number(4)
        self.write_set, self.writes = reader.digest(), reader.number(4)
        self.state_root, self.next_view, self.owners = reader.digest(), reader.digest(), reader.digest()
        _last_view_change, _last_takeover = reader.number(8), reader.number(8)
        self.digest = sha256(reader.since(start))
        self.hash = block_hash(self.id, self.history, self.digest)


def block_hash(block: int, history: bytes, digest: bytes) -> bytes:
    """The hash of a block of format 5."""
    return hash_in("block", block, history, digest)


def reader_of_any_format(data: bytes, what: str) -> Reader:
    """A reader of a header, or of what begins with one."""
    reader = Reader(data, what, FORMAT_WITH_HISTORY)
    reader.require(
        reader.version in (1, 2, FORMAT_WITH_HISTORY), f"this client does not know encoding {reader.version}"
    )
    return reader


def reader_with_history(data: bytes, what: str) -> Reader:
    """A reader of a value that exists only from format 5 on."""
    reader = Reader(data, what, FORMAT_WITH_HISTORY)
    reader.require(reader.version == FORMAT_WITH_HISTORY, f"this client does not know encoding {reader.version}")
    return reader


Votes = list[tuple[int, bytes]]
"""The position in the committee and the signature of each signer."""


def read_votes(reader: Reader) -> Votes:
    return reader.many(lambda: (reader.number(2), reader.raw(64)))


class Certificate:
    def __init__(self, reader: Reader) -> None:
        self.view, self.id, self.hash = reader.number(8), reader.number(8), reader.digest()
        is_takeover = reader.version == FORMAT_WITH_HISTORY and reader.tag("a certificate", 0, 1)
        require(not is_takeover, f"the owners have certified block {self.id}, which only a proof of format 5 can show")
        self.votes = read_votes(reader)
        self.producer_sign = reader.raw(SIGNATURE)


def read_certificate(data: bytes) -> Certificate:
    reader = Reader(data, "the certificate", 1)
    certificate = Certificate(reader)
    reader.finish()
    return certificate


def read_result(reader: Reader) -> tuple[Status, bytes]:
    """A transaction's result, and its leaf under the result root."""
    kinds: list[tuple[Status, int]] = [("done", 0), ("condition_failed", 2), ("refused", 1), ("refused", 5)]
    kind = reader.number(1)
    reader.require(kind < len(kinds), "a transaction has an unknown result")
    status, length = kinds[kind]
    leaf = bytes([kind]) + reader.raw(length)
    reader.require(kind != _BY_RULE or leaf[3] < len(CAUSES), "a transaction has an unknown result")
    return status, leaf


class Breach(NamedTuple):
    """Which rule has refused which write of a transaction."""

    write: int
    """The place of the write in the transaction, from 0."""
    cause: Cause
    scope: int
    """The length of the rule's prefix; 65535 for the rule of all maps."""


def refusal_in(leaf: bytes) -> tuple[int | None, Breach | None]:
    """The reason that a result has, or the rule."""
    if leaf[0] == _BY_RULE:
        return None, Breach(int.from_bytes(leaf[1:3]), CAUSES[leaf[3]], int.from_bytes(leaf[4:]))
    return leaf[1] if leaf[0] == _REFUSED else None, None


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
        results = reader.many(lambda: read_result(reader))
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
            self.status, result = read_result(reader)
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
