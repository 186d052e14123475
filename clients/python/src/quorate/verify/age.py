"""Opens an age file (https://age-encryption.org/v1) with its file key, which a proof discloses."""

import base64
import hmac

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import ChaCha20Poly1305

from ..errors import VerificationFailed
from .codec import require

_INTRO, _END = b"age-encryption.org/v1\n", b"\n---"
_FILE_KEY, _NONCE = 16, 16
_CHUNK = 64 * 1024 + 16


def _derive(file_key: bytes, salt: bytes, purpose: bytes) -> bytes:
    """HKDF-SHA-256, of which one block is enough."""
    return hmac.digest(hmac.digest(salt, file_key, "sha256"), purpose + b"\1", "sha256")


def open_file(file: bytes, file_key: bytes) -> bytes:
    """The header's MAC binds the key, so no file opens to two texts."""
    header, _, rest = file.partition(_END + b" ")
    mac, _, payload = rest.partition(b"\n")
    expected = base64.b64encode(hmac.digest(_derive(file_key, b"", b"header"), header + _END, "sha256"))
    holds = len(file_key) == _FILE_KEY and header.startswith(_INTRO) and mac == expected.rstrip(b"=")
    require(holds and len(payload) > _NONCE, "the disclosed key is not that of the age file")
    cipher, starts = (
        ChaCha20Poly1305(_derive(file_key, payload[:_NONCE], b"payload")),
        range(_NONCE, len(payload), _CHUNK),
    )
    try:
        return b"".join(
            cipher.decrypt(number.to_bytes(11) + bytes([at == starts[-1]]), payload[at : at + _CHUNK], None)
            for number, at in enumerate(starts)
        )
    except InvalidTag:
        raise VerificationFailed("the age file does not open with the disclosed key") from None
