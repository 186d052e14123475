"""Transactions of `poa` and `bft` groups."""

from dataclasses import dataclass

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM

from .codec import require
from .formats import shares_signatures
from .hashes import hash_fields, path_root, sha256
from .keys import SIGNATURE, member_signed
from .proto import Message

POST, CONSENSUS, MAP_WRITE, PARALLEL, GOVERN = 0, 2, 16, 18, 20
VERSION = "2.0.0"
_MAX_BATCH = 64


@dataclass(eq=False)
class TrxFields:
    """What a single transaction and an item of a batch both have."""

    id: str
    type: int
    group: str
    data: bytes
    time: int
    sender: str


class Trx(TrxFields):
    """A single transaction."""

    def __init__(self, encoded: bytes) -> None:
        self._message = message = Message(encoded, "a transaction")
        content = message.data(4), message.number(5), message.text(10)
        super().__init__(message.text(1), message.number(2), message.text(3), *content)

    @property
    def version(self) -> bytes:
        return self._message.data(6)

    def check(self, group: str, block_format: int) -> None:
        """Checks that the sender has signed the transaction for this group, alone or in a batch."""
        require(self.group == group, "the transaction belongs to another group")
        digest, sign = sha256(self._message.without(11)), self._message.data(11)
        if len(sign) > SIGNATURE + 2 and shares_signatures(block_format):
            index, count, path = sign[SIGNATURE], sign[SIGNATURE + 1], sign[SIGNATURE + 2 :]
            root = path_root(digest, index, count, [path[at : at + 32] for at in range(0, len(path), 32)])
            if root and len(path) % 32 == 0 and 2 <= count <= _MAX_BATCH:
                digest, sign = hash_fields("quorate.trx-batch.v1", root, count), sign[:SIGNATURE]
        require(member_signed(self.sender, digest, sign), f"transaction {self.id!r} is not signed by its sender")


def decrypt(cipher: bytes, data: bytes, associated: bytes = b"") -> bytes | None:
    """Opens nonce, ciphertext and tag with AES-256-GCM; None if the key does not fit."""
    try:
        return AESGCM(cipher).decrypt(data[:12], data[12:], associated)
    except (InvalidTag, ValueError):
        return None
