"""Open idempotency keys. The id of their transaction depends on no secret, so a client without keys knows it."""

import re

from .verify.hashes import hash_fields

OPEN = "open:"
_OPEN_KEY = re.compile(f"{OPEN}[0-9a-f]{{64}}")


def is_open(key: str) -> bool:
    return bool(_OPEN_KEY.fullmatch(key))


def as_open(key: str) -> str:
    """The open key that stands for a key. All three clients derive the same one."""
    return key if is_open(key) else OPEN + hash_fields("quorate.open-key.v1", key.encode()).hex()
