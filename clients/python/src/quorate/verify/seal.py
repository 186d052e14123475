"""The `seal` of block format 5: a ciphertext that opens under one key only."""

from cryptography.hazmat.primitives.ciphers.aead import AESGCM

from .hashes import sha256
from .trx import decrypt

OVERHEAD = 48
"""Bytes that a seal adds to its plaintext: the commitment and the tag."""
_NONCE = bytes(12)


def commitment(key: bytes) -> bytes:
    return sha256(b"quorate.key.v5" + key)


def seal(key: bytes, plain: bytes) -> bytes:
    """The nonce is fixed, so a key must seal one plaintext only."""
    return commitment(key) + AESGCM(key).encrypt(_NONCE, plain, None)


def unseal(key: bytes, sealed: bytes) -> bytes | None:
    """None if the key does not fit."""
    return decrypt(key, _NONCE + sealed[32:]) if len(key) == 32 and sealed[:32] == commitment(key) else None
