"""An application's own key."""

import inspect
import os
import re
from base64 import urlsafe_b64decode
from collections.abc import Awaitable, Callable
from contextlib import suppress
from pathlib import Path
from typing import Self

from cryptography.exceptions import UnsupportedAlgorithm
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import (
    Encoding,
    PublicFormat,
    load_der_public_key,
    load_pem_public_key,
)

from ._checked import checked_calls
from ._disk import sync
from ._waits import call_back
from .errors import Cancelled, ClientClosed, InvalidInput, SignerError
from .verify.codec import to_base64url
from .verify.keys import from_external, sign


def _public_key(given: str | bytes) -> ec.EllipticCurvePublicKey:
    data = given.encode() if isinstance(given, str) else given
    key: object = None
    with suppress(ValueError, TypeError, UnsupportedAlgorithm):
        if re.fullmatch(rb"\s*[\w-]{44}\s*", data):
            data = urlsafe_b64decode(data)
        if len(data) in (33, 65):
            key = ec.EllipticCurvePublicKey.from_encoded_point(ec.SECP256K1(), data)
        else:
            key = load_der_public_key(data) if data[:1] == b"\x30" else load_pem_public_key(data)
    if not isinstance(key, ec.EllipticCurvePublicKey) or not isinstance(key.curve, ec.SECP256K1):
        hint = "pass it in DER or PEM, as a point, or as the text of Signer.key"
        raise InvalidInput("the signer's public key is not a secp256k1 key", hint)
    return key


def _delegate(callback: Callable[[bytes], object], point: bytes, digest: bytes) -> bytes:
    try:
        result = call_back.get()(lambda: callback(digest))
    except (Cancelled, ClientClosed):
        raise
    except Exception as error:
        raise SignerError(f"the signer's callback failed: {error!r}") from error
    if inspect.iscoroutine(result):
        result.close()
        raise SignerError("the signer's callback is asynchronous", "use quorate.aio.Client, or a blocking callback")
    if not isinstance(result, bytes | bytearray | memoryview):
        raise SignerError(f"the signer's callback returned {type(result).__name__}, not bytes")
    if not (signature := from_external(point, digest, bytes(result))):
        raise SignerError(
            "the signer's callback returned no valid signature",
            "sign the digest without hashing it again, with the signer's key; return DER or the 64 bytes of r and s",
        )
    return signature


@checked_calls
class Signer:
    """A secp256k1 key with which an application signs its posts and writes. No node can then write in its name."""

    _key: ec.EllipticCurvePrivateKey | Callable[[bytes], object]

    def __init__(self, secret: str) -> None:
        """`secret` is 64 hexadecimal digits."""
        is_hex = isinstance(secret, str) and re.fullmatch("[0-9a-fA-F]{64}", secret.strip())
        try:
            self._key = ec.derive_private_key(int(secret, 16) if is_hex else 0, ec.SECP256K1())
        except ValueError:
            raise InvalidInput("the signer's secret is not a key", "pass the 64 digits of Signer.secret") from None
        self._identify(self._key.public_key())

    def _identify(self, key: ec.EllipticCurvePublicKey) -> None:
        self.public = key.public_bytes(Encoding.X962, PublicFormat.CompressedPoint)
        self.key = to_base64url(self.public)
        """The `sender` of what it signs, and its name in the group's lists."""

    @classmethod
    def generate(cls) -> Self:
        return cls(f"{ec.generate_private_key(ec.SECP256K1()).private_numbers().private_value:064x}")

    @classmethod
    def from_callback(cls, public_key: str | bytes, sign: Callable[[bytes], bytes | Awaitable[bytes]]) -> Self:
        """A signer whose private key is elsewhere, for example in a key management service.

        `public_key` is a SubjectPublicKeyInfo in DER or PEM, a point, or the text of `key`. `sign` receives a digest of
        32 bytes, which it must not hash again, and returns an ECDSA signature in DER or as the 64 bytes of r and s. The
        client verifies each signature before it sends it, and raises SignerError if `sign` fails.

        `quorate.aio` awaits an `async` function on the caller's event loop, and runs any other on a separate thread.
        """
        if not callable(sign):
            raise InvalidInput("`sign` is not a function", "pass a function from a digest to its signature")
        signer = cls.__new__(cls)
        signer._key = sign
        signer._identify(_public_key(public_key))
        return signer

    @classmethod
    def load(cls, path: str | os.PathLike[str]) -> Self:
        """Reads the file of `save`. Raises OSError if it cannot."""
        with Path(path).open(errors="replace") as file:
            return cls(file.read(128))

    @property
    def secret(self) -> str:
        """The private key in hex, from which `Signer(secret)` makes the same signer. A callback signer has none."""
        if not isinstance(self._key, ec.EllipticCurvePrivateKey):
            raise InvalidInput("a signer with a callback has no secret", "create it again with Signer.from_callback")
        return f"{self._key.private_numbers().private_value:064x}"

    def save(self, path: str | os.PathLike[str]) -> None:
        """Writes the secret to a new file that only its owner can read. It never replaces a file."""
        secret = self.secret
        with open(os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600), "w") as file:
            file.write(secret + "\n")
            file.flush()
            sync(file.fileno())

    def sign(self, digest: bytes) -> bytes:
        """Signs a digest of 32 bytes, as the ledger's transactions are signed."""
        if isinstance(self._key, ec.EllipticCurvePrivateKey):
            return sign(self._key, digest)
        return _delegate(self._key, self.public, digest)

    def __repr__(self) -> str:
        return f"Signer(key={self.key!r})"
