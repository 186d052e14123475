"""Receipts of block format 5 in the form for members, which a view chain certifies."""

from ..block import read_header, read_result
from ..codec import Reader, with_length
from ..items import read_item
from ..keyring import Keyring
from .block import Certificate

_EMPTY = bytes(4)
"""No bytes, or a list without elements."""


def _path(reader: Reader) -> bytes:
    start = reader.at
    reader.many(reader.digest)
    return reader.since(start)


class MemberReceipt:
    """An item with its result, both under the roots of a header. Either form is checked as a claim about an item."""

    def __init__(self, reader: Reader, keys: Keyring) -> None:
        trx = reader.string()
        index, path = (reader.raw(4), _path(reader)) if trx else (b"", b"")
        self.header, self.certificate = read_header(reader), Certificate(reader)
        if trx:
            (_, result), run_path, content = read_result(reader), _path(reader), reader.digest()
            leaf, run = b"\0" + index + with_length(trx) + content, reader.raw(4 + 16 + 4 + 4) + result + run_path
            claim = index + with_length(leaf) + path + bytes(2) + _EMPTY + _EMPTY + run + _EMPTY
            self.item = read_item(Reader(claim, reader.what), self.header, keys, may_disclose=False)
        else:
            start = reader.at
            self.item = read_item(reader, self.header, keys, may_disclose=False)
            is_needed = self.item.batch or self.item.place != int.from_bytes(reader.since(start)[:4])
            reader.require(is_needed, "it has the form of another kind of item")
        self.trx = self.item.trx
