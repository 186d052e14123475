"""The transactions of a client: those that it signs itself, and the comparison of any with what it has asked for."""

import re
import secrets
import time
from base64 import b64encode
from collections.abc import Callable, Sequence

from cryptography.hazmat.primitives.ciphers.aead import AESGCM

from .signer import Signer
from .verify.age import seal_file
from .verify.batch import ENVELOPE, NEVER, Batch, ItemKeys
from .verify.codec import require, with_length
from .verify.hashes import merkle_root, sha256
from .verify.items import Item
from .verify.maps import (
    MapWrite,
    encode_writes,
    looks_encrypted,
    open_value,
    read_checks_in,
    seal_for_readers,
    seal_value,
    writes_of,
)
from .verify.proto import field
from .verify.trx import MAP_WRITE, POST, VERSION


def as_ordered(writes: list[MapWrite]) -> list[MapWrite]:
    """The ledger has no conditional delete: it compares and empties the key, and then deletes it. Checks come last."""
    ordered = []
    for write in sorted(writes, key=lambda one: one.is_check):
        splits = write.is_conditional and write.deletes
        ordered += [write._replace(value=b""), MapWrite(write.map, write.key, None)] if splits else [write]
    return ordered


def added_to(writes: list[MapWrite]) -> dict[tuple[str, bytes], int]:
    """The keys whose last write adds, each with the index of that write."""
    last = {(write.map, write.key): index for index, write in enumerate(writes) if not write.is_check}
    return {name: index for name, index in last.items() if writes[index].amount is not None}


def is_number(text: bytes) -> bool:
    """Whether a value is the shortest decimal text of a 64-bit integer."""
    return bool(re.fullmatch(rb"0|-?[1-9][0-9]{0,18}", text)) and -(2**63) <= int(text) < 2**63


def read_sum(value: bytes | None) -> int:
    text = value or b""
    require(is_number(text), "the sum is not a number")
    return int(text)


def payload_of(writes: list[MapWrite], cipher: bytes, readers: list[str] | None) -> bytes:
    """`readers` are those of a private group.

    Nodes seal the values. They stay plain inside the transaction, so that a receipt discloses them.
    """

    def sealed(write: MapWrite, value: bytes | None) -> bytes | None:
        if value is None:
            return None
        if readers is None:
            return seal_value(cipher, write.map, write.key, value) if looks_encrypted(value) else value
        return seal_for_readers(readers, write.map, write.key, value)

    ordered = as_ordered(writes)
    return encode_writes(
        one._replace(value=sealed(one, one.value), expected=sealed(one, one.expected)) for one in ordered
    )


def check_writes(item: Item, writes: list[MapWrite], is_hidden: Callable[[str], bool]) -> bool:
    """Checks that a transaction has exactly these writes and checks. False if some values are closed to the client."""
    otherwise, is_open = "the transaction does not match the writes that the client sent", True
    asked, found = as_ordered(writes), writes_of(item.trx, item.content)
    if found and item.content:
        found += read_checks_in(item.content)
    require(len(asked) == len(found), otherwise)
    for own, sent in zip(asked, found, strict=True):
        require(own._replace(value=None, expected=None) == sent._replace(value=None, expected=None), otherwise)
        for plain, stored in ((own.value, sent.value), (own.expected, sent.expected)):
            if plain is None or stored is None:
                require(plain is stored, otherwise)
            elif not is_hidden(own.map):
                require(open_value(item.cipher, own.map, own.key, stored) == plain, otherwise)
            elif (own.map, own.key, stored) in item.opened:
                require(item.opened[own.map, own.key, stored] == plain, otherwise)
            else:
                is_open = False
    return is_open


def signed_request(
    signer: Signer, group: str, key: bytes, trx_id: str, kind: int, payload: bytes, readers: list[str] | None = None
) -> dict[str, str]:
    """The body for the node's path of light clients. `key` is the generation in force."""
    nonce, now = secrets.token_bytes(12), time.time_ns()
    if kind == POST and readers is not None:
        data = seal_file(readers, payload)
    else:
        data = nonce + AESGCM(key).encrypt(nonce, payload, None)
    fields: dict[int, bytes | int] = {1: trx_id.encode(), 2: kind, 3: group.encode(), 4: data, 5: now}
    fields |= {6: VERSION.encode(), 10: signer.key.encode()}
    signature = signer.sign(sha256(b"".join(field(number, value) for number, value in fields.items() if value)))
    return _body(signer, trx_id, kind, data, now, VERSION, signature)


def signed_batch(
    signer: Signer, group: str, kind: int, tag: bytes, payloads: Sequence[bytes], generation: int, key: bytes
) -> dict[str, str]:
    """As `signed_request`, with the envelope of a batch."""
    nonce = secrets.token_bytes(16)
    items = ItemKeys.derive(key, signer.public, nonce).seal(payloads)
    names = signer.public, generation, nonce, tag, NEVER
    batch = Batch(group, kind, *names, time.time_ns(), 0, len(items), merkle_root(items))
    signature = signer.sign(batch.digest)
    data = bytes(batch) + signature + len(items).to_bytes(4) + b"".join(map(with_length, items))
    return _body(signer, batch.id, kind, data, batch.time, ENVELOPE, signature)


def _body(
    signer: Signer, trx_id: str, kind: int, data: bytes, now: int, version: str, signature: bytes
) -> dict[str, str]:
    return {
        "trx_id": trx_id,
        "data": b64encode(data).decode(),
        "timestamp": str(now),
        "version": version,
        "sender_pubkey": signer.key,
        "sender_sign": b64encode(signature).decode(),
    } | ({"type": "MAP_WRITE"} if kind == MAP_WRITE else {})
