"""The only producer of a group of block format 5 signs what no honest node would. It needs no node."""

import base64
import unittest
from dataclasses import replace
from unittest import mock

from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey

from quorate import Signer, VerificationFailed
from quorate._block_stream import BlockStream
from quorate._keys import GroupKeys
from quorate._ledger import Frame
from quorate._prover import Prover
from quorate._sent import payload_of, signed_request
from quorate.verify.block import read_header, reader_with_history
from quorate.verify.codec import binary, uuid_bytes, with_length
from quorate.verify.hashes import merkle_root, sha256
from quorate.verify.items import Item
from quorate.verify.keyring import Keyring
from quorate.verify.maps import MapWrite
from quorate.verify.proto import field
from quorate.verify.state import Stored
from quorate.verify.trust import Trust
from quorate.verify.trx import MAP_WRITE, Trx
from quorate.verify.view import Summary

GROUP, GENESIS, CIPHER = "cdcdcdcd-cdcd-4dcd-8dcd-cdcdcdcdcdcd", bytes([7] * 32), bytes([9] * 32)
KEY = Ed25519PrivateKey.generate()
VIEW = Summary(GROUP, 0, "bft", 5, [(Signer.generate().key, KEY.public_key().public_bytes_raw())], (0, GENESIS), CIPHER)


def encoded(data):
    return base64.b64encode(data).decode()


class Block:
    """An empty block behind the blocks with these hashes, with its certificate."""

    def __init__(self, before, previous=None):
        place = uuid_bytes(GROUP) + len(before).to_bytes(8) + bytes(16) + (previous or before[-1]) + bytes(8)
        self.encoded = (place + merkle_root(before)).ljust(368, b"\0")
        self.header = read_header(reader_with_history(b"\5" + self.encoded, "the header"))
        self.hash = self.header.hash
        self.votes = b"\0" + (1).to_bytes(4) + bytes(2) + KEY.sign(b"\x15quorate.block-vote.v1" + self.hash)

    def frame(self):
        named = bytes(8) + self.header.id.to_bytes(8) + self.hash
        certificate = b"\5" + named + self.votes + bytes(65)
        return Frame({"block": encoded(b"\5" + self.encoded), "certificate": encoded(certificate)}, [])

    def proof(self, head, digest, *path):
        """With a tie to the anchor's head."""
        summary = VIEW._encoded(VIEW.parent) + VIEW.announcement
        tie = b"\1" + head.to_bytes(8) + digest + len(path).to_bytes(4) + b"".join(path)
        proof = b"\5\0\0" + summary + with_length(b"") + self.encoded + self.votes + tie + b"\0\7"
        return {"kind": "quorate.proof.v5", "proof": encoded(proof)}


class Producer(unittest.TestCase):
    def test_a_block_that_follows_the_last_one_but_has_another_past_moves_no_anchor(self):
        first, http = Block([GENESIS]), mock.Mock()
        true, forged = Block([GENESIS, first.hash]), Block([bytes(32), first.hash])
        prover = Prover(http, Trust(GROUP), GroupKeys(http, "", Keyring(), mock.Mock(), None), VIEW.anchor())
        stream = BlockStream(prover, needs_cosignatures=False)
        http.get.return_value = first.proof(0, bytes(32))
        stream.place(first.header, first.frame())

        http.get.return_value = forged.proof(1, first.header.digest, sha256(bytes(33)))
        self.assertRaisesRegex(VerificationFailed, "another history", stream.place, forged.header, forged.frame())
        self.assertEqual(prover.anchor.head_hash, first.hash)
        stream.place(true.header, true.frame())
        self.assertEqual((prover.anchor.head_hash, http.get.call_count), (true.hash, 2))

    def test_blocks_that_lead_to_a_proved_one_are_those_of_the_anchor_and_the_witnesses(self):
        true, forged = Block([GENESIS]), Block([bytes(32)], GENESIS)
        second = Block([GENESIS, forged.hash])
        third = Block([GENESIS, true.hash, second.hash], second.hash)
        leaves = [merkle_root([one]) for one in (GENESIS, true.hash, second.hash)]

        def first_of_batch(anchor, proof, needs_cosignatures=False):
            http, batch = mock.Mock(), []
            http.get.return_value = proof
            batch += [replace(block.frame(), batch=batch) for block in (forged, second, third)]
            return BlockStream(
                Prover(http, Trust(GROUP), GroupKeys(http, "", Keyring(), mock.Mock(), None), anchor),
                needs_cosignatures,
            ).place(forged.header, batch[0])

        from_genesis = VIEW.anchor(), third.proof(0, bytes(32), leaves[1], leaves[2])
        from_true = VIEW.anchor(true.header), third.proof(1, true.header.digest, leaves[0], leaves[2])
        self.assertEqual(first_of_batch(*from_genesis)[1].level, "extends")
        self.assertRaisesRegex(VerificationFailed, "another history", first_of_batch, *from_true)
        self.assertRaisesRegex(VerificationFailed, "not for block 1", first_of_batch, *from_genesis, True)

    def test_a_write_has_a_sender_only_if_that_has_signed_it(self):
        writes = [MapWrite("m", b"k", b"v"), MapWrite("m", b"gone", None)]
        payload = payload_of(writes, CIPHER, None)
        sent = signed_request(Signer.generate(), GROUP, CIPHER, GROUP, MAP_WRITE, payload)
        trx = Trx(field(2, MAP_WRITE) + field(4, binary(sent, "data")))
        rows = [(b"k", b"v"), (b"gone", None), (b"k", b"forged"), (b"k", None), (b"gone", b""), (b"other", b"v")]
        for status, signed in (("done", 2), ("condition_failed", 0)):
            found = [row for row in rows if Item(trx, status, CIPHER).has_written(Stored("m", *row))]
            self.assertEqual(found, rows[:signed])
