"""PyPI `scitt-cose`, unmodified, checks the COSE receipt that a node of a `cft` group gives for a write."""

import json
import time
import unittest
import urllib.request
from base64 import b64decode
from hashlib import sha256

import cbor2
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat
from cryptography.x509 import load_pem_x509_certificate
from scitt_cose import verify_receipt

from harness.api import wait_for
from harness.network import Network


def call(url: str, body: bytes | None = None, method: str | None = None) -> bytes:
    with urllib.request.urlopen(urllib.request.Request(url, body, method=method)) as answer:
        content: bytes = answer.read()
    return content


def new_group(api: str) -> str:
    """The URL of a new `cft` group."""
    request = {"group_name": "scitt", "consensus_type": "cft", "encryption_type": "public", "app_key": "test"}
    return f"{api}/api/v1/group/" + str(
        json.loads(call(f"{api}/api/v1/group", json.dumps(request).encode()))["group_id"]
    )


def service_key(group: str) -> bytes:
    pem = wait_for("the service", lambda: json.loads(call(f"{group}/node/network"))["service_certificate"])
    key = load_pem_x509_certificate(pem.encode()).public_key()
    return key.public_bytes(Encoding.PEM, PublicFormat.SubjectPublicKeyInfo)


class Scitt(unittest.TestCase):
    def test_a_receipt_holds_for_its_claims_digest_and_its_service_only(self) -> None:
        network = Network()
        self.addCleanup(network.stop)
        api = network.start("node").url
        group, began = new_group(api), time.time_ns() // 10**6
        written = wait_for("a write", lambda: call(f"{group}/app/kv/public:m/k?wait=committed", b"the value", "PUT"))
        receipt = call(f"{group}/node/receipt/cose?transaction_id={json.loads(written)['transaction_id']}")
        entry = b64decode(json.loads(call(f"{group}/app/kv/public:m/k?prove=true"))["proof"]["entry"])
        claims, key = entry[53:85], service_key(group)

        result = verify_receipt(receipt, leaf_entry_hex=claims.hex(), log_public_key_pem=key)
        self.assertEqual((result.ok, result.errors, result.issuer), (True, [], "quorate.service"))
        # The claims digest is the leader's stamp. The value is bound by the write set digest beside it.
        self.assertEqual(claims[:3], b"qs1")
        self.assertLessEqual(began, int.from_bytes(claims[4:10]))
        [proof] = cbor2.loads(receipt).value[1][396][-1]
        self.assertEqual(cbor2.loads(proof)[1][0], sha256(entry).digest())
        self.assertIn(b"the value", entry)

        for digest, public in ((sha256(b"the value").digest(), key), (claims, service_key(new_group(api)))):
            self.assertFalse(verify_receipt(receipt, leaf_entry_hex=digest.hex(), log_public_key_pem=public).ok)
        other_entry = receipt.replace(sha256(entry).digest(), sha256(b"another entry").digest())
        self.assertFalse(verify_receipt(other_entry, leaf_entry_hex=claims.hex(), log_public_key_pem=key).ok)


if __name__ == "__main__":
    unittest.main()
