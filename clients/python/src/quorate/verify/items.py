"""The transactions of a block of format 5, with their results and what they have written."""

from dataclasses import dataclass, field, replace
from functools import cached_property
from itertools import pairwise

from .age import open_file
from .block import ZEROS, Breach, Header, Status, read_result, reader_with_history, refusal_in
from .codec import Reader, require
from .hashes import mac, merkle_root, path_root, sha256
from .keyring import Keyring
from .maps import FOR_READERS, MapWrite, is_encrypted, open_for_readers, open_value, own_writes, read_writes_in
from .rules import Refusal, refusal_among
from .state import RECORD, Record, Stored, read_record
from .trx import MAP_WRITE, PARALLEL, POST, Trx, decrypt

_SALT = 16
_DONE = b"\0"


@dataclass(frozen=True)
class Item:
    """A signed transaction of a block of any format."""

    trx: Trx
    status: Status | None
    cipher: bytes = field(repr=False)
    disclosed: bytes | None = None
    """The plaintext that a proof shows, or that a block of format 5 names."""
    opened: dict[tuple[str, bytes, bytes], bytes] = field(default_factory=dict)
    """The plaintext of each age file that a proof opens, by map, key and file."""
    may_be_disclosed: bool = False
    """Whether it is from a proof of format 5. Such a proof leaves closed only what the node cannot read."""
    is_closed: bool = False
    """Its block names no plaintext that the reader has found, whatever `cipher` opens."""
    reason: int | None = None
    breach: Breach | None = None
    place: int | None = None
    """Its place in the block, if it is from a proof of format 5."""

    @cached_property
    def content(self) -> bytes | None:
        return decrypt(self.cipher, self.trx.data) if self.disclosed is None and not self.is_closed else self.disclosed

    @property
    def refusal(self) -> Refusal | None:
        return self.breach and refusal_among(self.breach, own_writes(self.trx, self.content))

    @cached_property
    def _last_writes(self) -> dict[tuple[str, bytes], MapWrite]:
        return {(write.map, write.key): write for write in own_writes(self.trx, self.content)}

    def written(self, block_format: int) -> list[Stored]:
        """The last write to each key that a MAP_WRITE transaction has made. A sum is closed: only its record has it."""
        writes = read_writes_in(self.content or b"") if self.trx.type == MAP_WRITE else []
        if self.status != "done" and (block_format > 1 or any(write.is_conditional for write in writes)):
            return []
        found = {}
        for write in writes:
            map, key, sent, *_ = write
            value = sent and self.opened.get((map, key, sent), open_value(self.cipher, map, key, sent))
            found[map, key] = Stored(map, key, value, value is None and not write.deletes)
        return list(found.values())

    def has_written(self, stored: Stored) -> bool:
        """Whether the sender has signed this write. Without the group's key that is the producers' word."""
        if self.status != "done" or self.trx.type not in (MAP_WRITE, PARALLEL):
            return False
        if not self.cipher:
            return True
        write = self._last_writes.get((stored.map, stored.key))
        if not write or write.value is None:
            return write is not None and write.deletes != stored.has_value
        plain = None if stored.for_readers else open_value(self.cipher, write.map, write.key, write.value)
        return (write.value if plain is None else plain) == (stored.for_readers or stored.value)


def _disclosed(trx: Trx, content: bytes, status: Status, parts: list[bytes], keys: Keyring) -> Item:
    cipher = keys.first
    if not parts:
        # Only the salt tells which key was in force, if the data open under several. A node knows it.
        require(content == ZEROS or not keys.is_strict, "the node withholds the content of the transaction")
        return Item(trx, status, cipher, is_closed=content == ZEROS)
    if len(parts) == 1 and (trx.type, content) == (POST, ZEROS):
        return Item(trx, status, cipher, open_file(trx.data, parts[0]) if parts[0] else None)
    require(len(parts) > 1, "the transaction has another content")
    salt, plain, *file_keys = parts
    require(len(salt) == _SALT and sha256(salt + plain) == content, "the transaction has another content")
    # The sender has signed the ciphertext, and only the producers the hash of the plaintext.
    if plain not in (signed := [one for _, one in keys.plaintexts(trx.data)]):
        keys.missing("the transaction has another content than the group's keys open")
        require(not signed, "the transaction has another content")
    writes = read_writes_in(plain) if file_keys and trx.type == MAP_WRITE else []
    files = [(one.map, one.key, one.value) for one in writes if is_encrypted(one.map) and one.value]
    files = [file for file in files if file[2].startswith(FOR_READERS)]
    require(len(file_keys) <= len(files), "a disclosed key opens no value of the transaction")
    opened = {file: open_for_readers(key, *file) for key, file in zip(file_keys, files, strict=False) if key}
    return Item(trx, status, cipher, plain, opened)


def read_item(reader: Reader, header: Header, keys: Keyring) -> Item:
    """Reads the claim that a block has a transaction."""
    index, leaf, path = reader.number(4), reader.string(), reader.many(reader.digest)
    require(path_root(leaf, index, header.trx_count, path) == header.trx_root, "the transaction is not in the block")
    fields = Reader(leaf, "the transaction")
    _, place, trx, content = fields.tag("a transaction", 0), fields.number(4), Trx(fields.string()), fields.digest()
    fields.finish()
    trx.check(header.group, header.format)
    reader.require(
        (reader.number(2), reader.string(), reader.number(4)) == (0, b"", 0), "a single transaction has an item"
    )
    index, start = reader.number(4), reader.at
    _salt, first, last, (status, result) = reader.raw(_SALT), reader.number(4), reader.number(4), read_result(reader)
    run = reader.since(start)
    holds = path_root(run, index, header.runs, reader.many(reader.digest)) == header.result_root
    require(holds and first <= place <= last, "the result is not that of the block")
    item = _disclosed(trx, content, status, reader.many(reader.string), keys)
    reason, breach = refusal_in(result)
    return replace(item, may_be_disclosed=True, reason=reason, breach=breach, place=place)


def _runs(secret: bytes, items: int, failed: dict[int, bytes]) -> list[bytes]:
    starts = sorted({0, items, *failed, *(place + 1 for place in failed)})
    return [
        mac(secret, "run", first.to_bytes(4))[:_SALT]
        + first.to_bytes(4)
        + (end - 1).to_bytes(4)
        + failed.get(first, _DONE)
        for first, end in pairwise(starts)
    ]


def _opened(trx: Trx, status: Status, secret: bytes, place: int, content: bytes, keys: Keyring) -> Item:
    """The transaction with the plaintext that the producers have executed."""
    if content != ZEROS:
        for generation, plain in keys.plaintexts(trx.data):
            salts = mac(keys.get(generation), "salts", secret) if generation else secret
            if sha256(mac(salts, "content", place.to_bytes(4))[:_SALT] + plain) == content:
                return Item(trx, status, keys.first, plain)
        keys.missing("no key of the group opens a transaction to the content that its block names")
    return Item(trx, status, keys.first, is_closed=True)


def read_items(data: bytes, keys: Keyring) -> tuple[Header, list[Item]]:
    """Reads a whole block."""
    reader = reader_with_history(data, "the block")
    header = Header(reader)
    secret, leaves, trxs = reader.digest(), [], []
    for place in range(reader.number(4)):
        reader.tag("a transaction", 0)
        start = reader.at
        trxs.append((reader.string(), reader.digest()))
        leaves.append(b"\0" + place.to_bytes(4) + reader.since(start))
    holds = len(leaves) == header.trx_count == header.items and merkle_root(leaves) == header.trx_root
    require(holds, "the block's transactions are not those of its header")
    failed = dict(listed := reader.many(lambda: (reader.number(4), read_result(reader))))
    reader.finish()
    places = [place for place, (status, _) in listed if status != "done" and place < header.items]
    runs = _runs(secret, header.items, {place: failed[place][1] for place in places})
    holds = len(places) == len(listed) and places == sorted(failed) and len(runs) == header.runs
    require(holds and merkle_root(runs) == header.result_root, "the block's results are not those of its header")
    items = []
    for place, (encoded, content) in enumerate(trxs):
        trx = Trx(encoded)
        trx.check(header.group, header.format)
        items.append(_opened(trx, failed[place][0] if place in failed else "done", secret, place, content, keys))
    return header, items


def read_records(data: bytes, header: Header, keys: Keyring) -> list[Record]:
    """Reads all that a block has written."""
    reader, leaves, records = reader_with_history(data, "the write set"), [], []
    for _ in range(reader.number(4)):
        leaves.append(reader.raw(RECORD))
        records.append(read_record(leaves[-1], reader, keys))
    reader.finish()
    holds = len(leaves) == header.writes and merkle_root(leaves) == header.write_set
    require(holds, f"block {header.id} has written something else")
    require(all(one.version.block == header.id for one in records), f"block {header.id} has a write of another")
    return records
