"""Limits of what another node may send."""

import hmac
import struct
import time
import uuid

from harness.api import need, until
from quorate.verify.hashes import hash_fields
from quorate.verify.proto import field
from quorate.verify.seed import read_seed
from torture.light import Key

from .capped import Case, at_once
from .documented import KIB, MIB, slow, tries
from .peer import Peer, varint

PACKET, PRESENCE = 0, 1
LATER = b"QRM\xfe"
"""Begins a packet of a later version, which a node drops without blaming its sender."""
FAULTS = "quorate_peer_misdeeds_total"


class PeerCase(Case):
    """A node with a group, and peers that send it frames."""

    def setUp(self):
        super().setUp()
        self.group = self.node.group()
        self.id = uuid.UUID(self.group.id).bytes

    def peer(self, key=None):
        peer = Peer(self.node.address, key)
        self.addCleanup(peer.close)
        return peer

    def packets(self, peer):
        def open():
            stream = peer.open("packets/3")
            need(stream.read(1) == b"\1", "the node drops new streams while others wait to be accepted")
            return stream

        return until("a stream", open)

    def head(self, kind, size):
        return struct.pack(">HIB", 0, 17 + size, kind) + self.id

    def item(self, peer, addresses=(), size=0, ahead=0):
        """The frame with the presence item of a new member. Its addresses are of no kind that a node could dial."""
        member, now = Key(), time.time_ns() // 10**6 + 1000 * ahead
        digest = hash_fields("quorate.presence.v1", self.id, member.point, peer.id, now, len(addresses), *addresses)
        item = field(1, self.id) + field(2, member.point) + field(3, peer.id)
        item += b"".join(field(4, address) for address in addresses) + field(5, now) + field(6, member.sign(digest))
        # A node heeds only peers that prove that they have the group's key.
        item += field(9, hmac.digest(read_seed(self.group.seed).cipher, b"peer\0" + self.id + peer.id, "sha256"))
        if size:
            item += next(
                pad for n in range(2, 6) if len(item + (pad := field(15, bytes(size - len(item) - n)))) == size
            )
        return member.text, self.head(PRESENCE, len(item)) + item

    def members(self):
        return {member["member"] for member in self.api.get("/api/v1/peers")["members"]}

    def introduce(self, peer):
        """Returns a stream of the peer once the node has admitted it to the group."""
        member, frame = self.item(peer)
        stream = self.packets(peer)
        stream.send(frame)
        until("the member", lambda: need(member in self.members(), "it is not known"))
        return stream

    def subscribe(self, peer, others):
        """Subscribes to other topics and then to the group's, and publishes there, to see that all was read."""
        before, topic = self.node.metric("pubsub_in_bytes_total"), f"user_channel_{self.group.id}".encode()
        stream = peer.open("meshsub/1.1.0")
        names = [*(str(n).encode() for n in range(others)), topic]
        rpcs = [field(1, field(1, 1) + field(2, name)) for name in names]
        rpcs.append(field(2, field(2, bytes(5) + LATER + uuid.uuid4().bytes) + field(4, topic)))
        stream.send(b"".join(varint(len(rpc)) + rpc for rpc in rpcs))
        self.reaches("pubsub_in_bytes_total", before + 1)
        return stream, topic

    def assert_ends(self, stream):
        """The node may acknowledge what it has read before it closes the stream."""
        while acknowledgement := stream.read(8):
            self.assertEqual(len(acknowledgement), 8)

    def reaches(self, metric, value):
        until(f"{metric} to be {value}", lambda: need((now := self.node.metric(metric)) >= value, now))


class Peers(PeerCase):
    def packet(self, size):
        return self.head(PACKET, size) + LATER.ljust(size, b"\0")

    def assert_closes(self, stream, frame):
        before = self.node.metric(FAULTS)
        stream.send(frame)
        self.assert_ends(stream)
        self.reaches(FAULTS, before + 1)

    @tries("wire.md", "| payload of a frame | 16 MiB |")
    def test_frame(self, limit):
        self.packets(self.peer()).send(self.packet(limit))
        self.reaches("rex_in_bytes_total", limit)
        self.assertEqual(self.node.metric(FAULTS), 0)
        for size in (limit + 1, 10 * limit):
            self.assert_closes(self.packets(self.peer()), self.head(PACKET, size))

    @tries("wire.md", "| presence item | 8 KiB, 16 addresses of 256 bytes |")
    def test_presence_item(self, size, count, length):
        peer = self.peer()
        member, frame = self.item(peer, [b"\xff" * length] * count, size)
        self.packets(peer).send(frame)
        until("the member", lambda: need(member in self.members(), "it is not known"))
        for times, more in ((1, 1), (10, 0)):
            self.assert_closes(self.packets(self.peer()), self.head(PRESENCE, times * size + more))
            for addresses in ([b"\xff"] * (times * count + more), [b"\xff" * (times * length + more)]):
                peer = self.peer()
                self.assert_closes(self.packets(peer), self.item(peer, addresses)[1])

    @slow
    @tries("wire.md", "| members known for each group | 1024 |")
    def test_members(self, limit):
        peer = self.peer()
        # A node connects anew to a peer that has members and no subscription.
        self.subscribe(peer, 0)
        stream = self.packets(peer)
        for count in (limit, 9 * limit):
            for _ in range(count):
                member, frame = self.item(peer)
                stream.send(frame)
            until("the last member", lambda: need(member in self.members(), "it is not known"))
            self.assertEqual(len(self.members() - {self.group.key}), limit)

    @tries("wire.md", "| incoming streams of a peer | 8 |")
    def test_streams(self, limit):
        peer = self.peer()
        streams = []
        for _ in range(10 * limit):
            streams.append(peer.open("packets/3"))
            self.assertEqual(streams[-1].read(1), b"\1")
        self.assertEqual([stream.read(1) for stream in streams[:-limit]], [b""] * 9 * limit)
        streams[-limit].send(self.packet(KIB))
        self.reaches("rex_in_bytes_total", KIB // 2)

    @slow
    @tries("wire.md", "| a frame that has begun | 30 s |")
    def test_a_frame_that_does_not_end(self, _seconds):
        stream = self.packets(self.peer())
        stream.send(self.packet(KIB)[:-1])
        self.assertEqual(stream.read(1), b"")

    @slow
    @tries("wire.md", "| packets being checked, of one peer | 4 MiB |")
    @tries("wire.md", "| frames and gossip of all peers, until their check is over | 32 to 96 MiB")
    def test_peers_that_send_without_pause(self, of_one, of_all):
        peers, packet = of_all // of_one, self.packet(MIB)

        def send(_):
            stream = self.packets(self.peer())
            for _ in range(10 * of_one // MIB):
                stream.send(packet)

        at_once(send, peers, threads=peers)
        self.reaches("rex_in_bytes_total", 10 * of_all)

    @tries("wire.md", "| connected peers (`network.max_peers`) | 50, with two connections each")
    def test_connections(self, limit):
        def connects(key):
            try:
                return self.peer(key).open("packets/3").read(1) == b"\1"
            except ConnectionError:
                return False

        self.assertTrue(all(connects(key) and connects(key) for key in (Key() for _ in range(limit))))
        self.assertFalse(any(connects(Key()) for _ in range(9 * limit)))
        self.assertEqual(self.node.metric("quorate_peers"), limit)

    @tries("wire.md", "counts 25 points against its sender")
    @tries("wire.md", "At 100 points the node disconnects")
    def test_faults(self, points, limit):
        peer = self.peer()
        for _ in range(limit // points - 1):
            self.assert_closes(self.packets(peer), self.head(0xFF, 0))
        with self.assertRaises(ConnectionError):
            for _ in range(10 * limit // points):
                stream = peer.open("packets/3")
                stream.send(self.head(0xFF, 0))
                stream.read(2)
        self.reaches("quorate_peers_banned_total", 1)
        with self.assertRaises(ConnectionError):
            self.peer(peer.key).open("packets/3")

    @tries("wire.md", "| topics of a peer | 1000 |")
    def test_topics(self, limit):
        def subscribed():
            return self.api.get(f"{self.group.path}/status")["peers"]

        def subscribe(topics):
            peer = self.peer()
            self.introduce(peer)
            self.subscribe(peer, topics - 1)

        for count in (limit + 1, 10 * limit):
            subscribe(count)
        self.assertEqual(subscribed(), 0)
        subscribe(limit)
        until("a peer of the group", lambda: need(subscribed() == 1, "there is none"))

    @tries("wire.md", "| gossip message | 1 MiB |")
    def test_gossip(self, limit):
        stream, topic = self.subscribe(self.peer(), 0)
        rpc = field(2, field(2, (bytes(5) + LATER).ljust(limit, b"\0")) + field(4, topic))
        stream.send(varint(len(rpc)) + rpc)
        self.reaches("pubsub_in_bytes_total", limit - 5)
        stream.send(varint(10 * limit) + bytes(2 * limit))
        self.assertEqual(stream.read(1), b"")
