"""Proofs that a key has a value, or none, in the state after a block of format 4."""

from ..block import Row
from ..codec import Reader, require
from ..formats import has_state_root
from ..hashes import sha256
from ..maps import open_value
from ..state import BITS, EMPTY, Stored, key_hash, leaf_hash, node_hash
from .block import Certificate, read_any_header

_NO_LEAF, _OWN_LEAF, _OTHER_LEAF = range(3)


def opened(row: Row, cipher: bytes) -> Stored:
    """A value of format 1 to 4."""
    value = None if row.value is None else open_value(cipher, row.map, row.key, row.value)
    return Stored(row.map, row.key, value, value is None and row.value is not None)


class ValueProof:
    """A key and its value under the state root of a header. `views.certify` checks the header."""

    def __init__(self, data: bytes) -> None:
        reader = Reader(data, "the proof", 2)
        self.header, self.certificate = read_any_header(reader), Certificate(reader)
        require(has_state_root(self.header.format), f"block {self.header.id} has no state root")
        self.map, self.key = reader.text(), reader.string()
        self.value: bytes | None = None
        own = found = key_hash(self.map, self.key)
        end, node = reader.number(1), EMPTY
        if end == _OWN_LEAF:
            self.value = reader.string()
            node = leaf_hash(own, sha256(self.value))
        elif end == _OTHER_LEAF:
            found = reader.digest()
            require(found != own, "the proof of absence ends at the key's own leaf")
            node = leaf_hash(found, reader.digest())
        else:
            reader.require(end == _NO_LEAF, "its path has an unknown end")
        siblings = reader.many(reader.digest)
        reader.require(len(siblings) <= BITS, "its path is too long")
        reader.finish()
        turns, found_turns = (int.from_bytes(key) >> (BITS - len(siblings)) for key in (own, found))
        require(turns == found_turns, "the proof of absence ends at a leaf of another path")
        for height, sibling in enumerate(siblings):
            node = node_hash(sibling, node) if turns >> height & 1 else node_hash(node, sibling)
        require(node == self.header.state_root, f"the value is not in the state of block {self.header.id}")

    def opened(self, cipher: bytes) -> Stored:
        return opened(Row(self.map, self.key, self.value), cipher)
