"""Limits of the queues between the network and a group's thread."""

import struct
import subprocess
from base64 import b64decode
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path

from harness.api import need, until
from quorate.verify.proto import field
from torture.light import LightClient

from .capped import post_of
from .documented import KIB, slow, tries
from .peers_test import FAULTS, PACKET, PeerCase

TRXS, HEAD, SEGMENT = 3, 5, 14
FRAME_HEAD = 23
DROPPED = "quorate_frames_dropped_total"


class Queues(PeerCase):
    def start(self, name, **settings):
        library, self.hang = self.folder / "hanging_disk.so", self.folder / "hang"
        subprocess.run(["cc", "-shared", "-fPIC", "-o", library, Path(__file__).parent / "hanging_disk.c"], check=True)
        return super().start(name, LD_PRELOAD=str(library), HANG=str(self.hang), **settings)

    @contextmanager
    def hanging_disk(self):
        """The group's thread waits for its disk meanwhile. Afterwards it must order the post that it was storing."""
        self.hang.touch()
        with ThreadPoolExecutor() as pool:
            try:
                posted = pool.submit(self.group.post, post_of(10))
                until("a sync", lambda: need(self.hang.stat().st_size > 0, "none waits"))
                yield
            finally:
                self.hang.unlink()
        self.group.ordered(posted.result())
        self.assertEqual(self.node.metric(FAULTS), 0)

    def frame(self, kind, body):
        packet = b"QRM\1" + bytes([kind]) + self.id + body
        return self.head(PACKET, len(packet)) + packet

    def trxs(self, count, size):
        """The frame of a packet with so many valid posts."""
        client, body = LightClient(self.group.seed), struct.pack(">I", count)
        for _ in range(count):
            post = client.sign(post_of(size))
            trx = field(1, post["trx_id"].encode()) + field(3, self.group.id.encode())
            trx += field(4, b64decode(post["data"])) + field(5, int(post["timestamp"]))
            trx += field(6, post["version"].encode()) + field(10, client.key.text.encode())
            trx += field(11, b64decode(post["sender_sign"]))
            body += struct.pack(">I", len(trx)) + trx
        return self.frame(TRXS, body)

    def member(self):
        """The stream of packets of a new peer that the node serves."""
        peer = self.peer()
        stream = self.introduce(peer)
        # A node connects anew to a peer that has members and no subscription.
        self.subscribe(peer, 0)
        return stream

    def send(self, stream, frame, count):
        """Returns when the node has read all frames."""
        before = self.node.metric("rex_in_bytes_total")
        step = max(1, 64 * KIB // len(frame))
        for sent in range(0, count, step):
            stream.send(frame * min(step, count - sent))
        self.reaches("rex_in_bytes_total", before + count * (len(frame) - FRAME_HEAD))

    def takes(self, frame, count):
        """The queue of a group takes so many frames, and drops nine times as many more."""
        expected = self.node.metric(DROPPED) + 9 * count
        stream = self.member()
        with self.hanging_disk():
            self.send(stream, frame, 10 * count)
            self.reaches(DROPPED, expected)
            # The node itself queues a notice of the peer's connection.
            self.assertAlmostEqual(self.node.metric(DROPPED), expected, delta=2)

    @slow
    @tries("wire.md", "| packets that wait for a group | 16384, and 64 MiB |")
    def test_packets_for_a_group(self, count, size):
        self.takes(self.frame(HEAD, bytes(48)), count)
        frame = self.frame(SEGMENT, struct.pack(">QII", 1, 0, 512 * KIB) + bytes(512 * KIB))
        self.takes(frame, size // (len(frame) - FRAME_HEAD))

    @slow
    @tries("wire.md", "wait for a `poa` or `bft` group | 16384, and 16 MiB |")
    def test_transactions_for_a_group(self, count, size):
        self.takes(self.trxs(1, 10), count)
        frame = self.trxs(1, 256 * KIB)
        self.takes(frame, size // (len(frame) - FRAME_HEAD))

    @slow
    @tries("wire.md", "| packets with transactions that wait to be checked | 8 MiB |")
    def test_unchecked_transactions(self, size):
        # Small transactions take longest to check, and most memory afterwards.
        frame = self.trxs(256, 10)
        self.send(self.member(), frame, size // len(frame))
        self.assertEqual(self.node.metric(DROPPED), 0)
        with self.hanging_disk():
            self.send(self.member(), frame, 10 * size // len(frame))
            self.reaches(DROPPED, 1)
