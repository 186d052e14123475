"""Batches, with the vectors that all verifiers share. It needs no node."""

import unittest
from base64 import b64decode, b64encode
from unittest import mock

import quorate
from quorate._sent import signed_batch
from quorate.verify import keys
from quorate.verify.batch import batch_and_index, batch_id, item_id, tag_of
from quorate.verify.codec import binary
from quorate.verify.hashes import Tree, path_root
from quorate.verify.items import read_items
from quorate.verify.keyring import Keyring
from vectors_test import vectors

GOLDEN = vectors("batches")
CIPHER = bytes.fromhex(GOLDEN["cipher_key"])
SIGNER = quorate.Signer(GOLDEN["sender_secret"])


class BatchVectors(unittest.TestCase):
    def test_ids_and_seals(self) -> None:
        for case in GOLDEN["batches"]:
            tag, nonce, key, head = (bytes.fromhex(case[name]) for name in ("tag", "nonce", "group_key", "head"))
            if case["idempotency_key"]:
                self.assertEqual(tag_of(CIPHER, case["idempotency_key"], case["part"]), tag)
            self.assertEqual(batch_id(GOLDEN["group_id"], SIGNER.public, tag, case["last_day"].to_bytes(2)), case["id"])
            for index, item in enumerate(case["items"]):
                self.assertEqual(item_id(case["id"], index), item["id"])
                self.assertEqual(batch_and_index(item["id"]), (case["id"], index))
            payloads = [bytes.fromhex(item["payload"]) for item in case["items"]]
            with mock.patch("secrets.token_bytes", return_value=nonce):
                body = signed_batch(SIGNER, GOLDEN["group_id"], case["type"], tag, payloads, case["generation"], key)
            # The client sets last day and times by itself, and signatures are random.
            data = b64decode(body["data"])
            self.assertEqual((data[:70], data[88:122]), (head[:70], head[88:]))
            self.assertIn(data[122 + 65 :], bytes.fromhex(case["envelope"]))

    def test_a_block_takes_one_check_for_each_signature(self) -> None:
        keys.key_signed.cache_clear()
        keys._member_signed.cache_clear()
        with mock.patch.object(keys, "ecdsa_signed", wraps=keys.ecdsa_signed) as checks:
            header, items = read_items(binary(GOLDEN["block"]["file"], "block"), Keyring(CIPHER))
        self.assertEqual(
            [(one.trx.id, one.trx.sender, one.status, one.content and one.content.hex()) for one in items],
            [
                (one["trx_id"], one["sender"], one["result"]["status"], one["payload"])
                for one in GOLDEN["block"]["items"]
            ],
        )
        self.assertEqual(checks.call_count, header.trx_count)
        self.assertLess(header.trx_count, len(items))

    def test_blocks_that_the_committee_has_forged(self) -> None:
        for case in GOLDEN["refused_blocks"]:
            with self.subTest(case["name"]), self.assertRaises(quorate.VerificationFailed):
                read_items(binary(case["file"], "block"), Keyring(CIPHER))

    def test_receipts_for_members(self) -> None:
        views = GOLDEN["block"]["file"]["views"]
        for item in GOLDEN["block"]["items"]:
            receipt = b64encode(bytes.fromhex(item["receipt"])).decode()
            proved = quorate.check_proof(
                {"kind": "quorate.receipt.v1", "receipt": receipt, "views": views}, GOLDEN["seed"]
            )
            assert proved.receipt
            self.assertEqual((proved.receipt.trx_id, proved.receipt.status), (item["trx_id"], item["result"]["status"]))

    def test_each_path_of_a_tree_leads_to_its_root(self) -> None:
        for count in range(1, 20):
            leaves = [bytes([number]) for number in range(count)]
            tree = Tree(leaves)
            roots = {path_root(leaf, index, count, tree.path(index)) for index, leaf in enumerate(leaves)}
            self.assertEqual(roots, {tree.root})
