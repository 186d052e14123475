"""A light client: it has a key of its own, and encrypts and signs its posts itself."""

import hashlib
import os
import time
import uuid
from base64 import b64encode, urlsafe_b64encode
from collections.abc import Callable

from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec, utils
from cryptography.hazmat.primitives.ciphers.aead import AESGCM

from quorate.verify.proto import field
from quorate.verify.seed import read_seed

_ORDER = 0xFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFEBAAEDCE6AF48A03BBFD25E8CD0364141
_VERSION = "2.0.0"


class Key:
    """A new secp256k1 key."""

    def __init__(self) -> None:
        self._secret = ec.generate_private_key(ec.SECP256K1())
        self.point = self._secret.public_key().public_bytes(
            serialization.Encoding.X962, serialization.PublicFormat.CompressedPoint
        )
        self.text = urlsafe_b64encode(self.point).decode()

    def numbers(self, digest: bytes) -> tuple[int, int]:
        """R and the low S of a signature."""
        r, s = utils.decode_dss_signature(self._secret.sign(digest, ec.ECDSA(utils.Prehashed(hashes.SHA256()))))
        return r, min(s, _ORDER - s)

    def sign(self, digest: bytes) -> bytes:
        """Nodes need the last byte only to recover a key from an address, so it is always 0."""
        return b"".join(number.to_bytes(32) for number in self.numbers(digest)) + b"\0"


class LightClient:
    def __init__(self, seed: str) -> None:
        self._seed = read_seed(seed)
        self.key = Key()
        self.path = f"/api/v1/node/{self._seed.group}/trx"

    def sign(self, content: bytes, sign: Callable[[bytes], bytes] | None = None) -> dict[str, str]:
        """The body of a request to `path`. `sign` replaces the plain signature of the digest."""
        trx, now, nonce = str(uuid.uuid4()), time.time_ns(), os.urandom(12)
        data = nonce + AESGCM(self._seed.cipher).encrypt(nonce, content, None)
        fields: dict[int, bytes | int] = {
            1: trx.encode(),
            3: self._seed.group.encode(),
            4: data,
            5: now,
            6: _VERSION.encode(),
            10: self.key.text.encode(),
        }
        digest = hashlib.sha256(b"".join(field(*pair) for pair in fields.items())).digest()
        signature = (sign or self.key.sign)(digest)
        return {
            "trx_id": trx,
            "data": b64encode(data).decode(),
            "timestamp": str(now),
            "version": _VERSION,
            "sender_pubkey": self.key.text,
            "sender_sign": b64encode(signature).decode(),
        }
