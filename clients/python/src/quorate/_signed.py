"""Makes the transactions that an application signs itself."""

import secrets
import time
from base64 import b64encode

from cryptography.hazmat.primitives.ciphers.aead import AESGCM

from .signer import Signer
from .verify.hashes import sha256
from .verify.proto import field
from .verify.trust import Trust
from .verify.trx import MAP_WRITE, VERSION


def signed_request(signer: Signer, trust: Trust, trx_id: str, kind: int, payload: bytes) -> dict[str, str]:
    """The body for the node's path of light clients."""
    nonce, now = secrets.token_bytes(12), time.time_ns()
    data = nonce + AESGCM(trust.cipher).encrypt(nonce, payload, None)
    fields: dict[int, bytes | int] = {1: trx_id.encode(), 2: kind, 3: trust.group.encode(), 4: data, 5: now}
    fields |= {6: VERSION.encode(), 10: signer.key.encode()}
    signature = signer.sign(sha256(b"".join(field(number, value) for number, value in fields.items() if value)))
    return {
        "trx_id": trx_id,
        "data": b64encode(data).decode(),
        "timestamp": str(now),
        "version": VERSION,
        "sender_pubkey": signer.key,
        "sender_sign": b64encode(signature).decode(),
    } | ({"type": "MAP_WRITE"} if kind == MAP_WRITE else {})
