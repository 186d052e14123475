"""Just enough of libp2p to send a node under test frames of chosen sizes: TCP, Noise XX, yamux, multistream."""

import hashlib
import hmac
import select
import socket
import struct
from collections.abc import Callable

from cryptography.hazmat.primitives.asymmetric.utils import encode_dss_signature
from cryptography.hazmat.primitives.asymmetric.x25519 import X25519PrivateKey, X25519PublicKey
from cryptography.hazmat.primitives.ciphers.aead import ChaCha20Poly1305

from harness.api import PATIENCE
from quorate.verify.proto import field
from torture.light import Key

_DATA, _WINDOW, _PING, _GO_AWAY = range(4)
_SYN, _ACK, _FIN, _RST = 1, 2, 4, 8
_PIECE = 60_000
"""Bytes that fit into a Noise message, with a yamux header."""


def varint(number: int) -> bytes:
    return field(1, number)[1:]


def _line(text: str) -> bytes:
    return varint(len(text) + 1) + text.encode() + b"\n"


def _proposal(protocol: str) -> bytes:
    """The other side repeats these bytes if it has the protocol."""
    return _line("/multistream/1.0.0") + _line(protocol)


def _derive(chain: bytes, secret: bytes) -> tuple[bytes, bytes]:
    key = hmac.digest(chain, secret, "sha256")
    first = hmac.digest(key, b"\1", "sha256")
    return first, hmac.digest(key, first + b"\2", "sha256")


def _nonce(number: int) -> bytes:
    return struct.pack("<4xQ", number)


class Stream:
    def __init__(self, peer: "Peer", number: int) -> None:
        self._peer, self._number = peer, number
        self.received, self.window, self.is_closed = b"", 256 * 1024, False

    def send(self, data: bytes) -> None:
        """Ends early if the node closes the stream."""
        rest = memoryview(data)
        self._peer.wait(self._peer.is_idle)
        while rest and self._peer.wait(lambda: self.window > 0 or self.is_closed) and not self.is_closed:
            size = min(len(rest), self.window, _PIECE)
            self._peer.frame(_DATA, 0, self._number, size, bytes(rest[:size]))
            self.window, rest = self.window - size, rest[size:]

    def read(self, size: int) -> bytes:
        """Fewer bytes if the node closes the stream."""
        self._peer.wait(lambda: len(self.received) >= size or self.is_closed)
        data, self.received = self.received[:size], self.received[size:]
        return data


class Peer:
    """Raises ConnectionError if the node refuses or closes the connection."""

    def __init__(self, address: str, key: Key | None = None) -> None:
        self.key = key or Key()
        public = field(1, 2) + field(2, self.key.point)
        self.id = bytes([0, len(public)]) + public
        self._socket = socket.create_connection(("127.0.0.1", int(address.split("/")[4])), PATIENCE)
        self._socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self._plain, self._sent, self._taken = b"", 0, 0
        self._streams: dict[int, Stream] = {}
        self._accepted: set[int] = set()
        try:
            self._socket.sendall(_proposal("/noise"))
            assert self._exactly(len(_proposal("/noise"))) == _proposal("/noise")
            self._sealer, self._opener = self._handshake(public)
            self._write(_proposal("/yamux/1.0.0"))
            assert self._read(len(_proposal("/yamux/1.0.0"))) == _proposal("/yamux/1.0.0")
        except OSError:
            self.close()
            raise

    def close(self) -> None:
        self._socket.close()

    def _exactly(self, size: int) -> bytes:
        data = b""
        while len(data) < size:
            if not (more := self._socket.recv(size - len(data))):
                raise ConnectionResetError("the node has closed the connection")
            data += more
        return data

    def _send_message(self, message: bytes) -> None:
        self._socket.sendall(len(message).to_bytes(2) + message)

    def _message(self) -> bytes:
        return self._exactly(int.from_bytes(self._exactly(2)))

    def _handshake(self, public: bytes) -> tuple[ChaCha20Poly1305, ChaCha20Poly1305]:
        chain = transcript = b"Noise_XX_25519_ChaChaPoly_SHA256"

        def note(data: bytes) -> bytes:
            nonlocal transcript
            transcript = hashlib.sha256(transcript + data).digest()
            return data

        def mix(own: X25519PrivateKey, theirs: bytes) -> ChaCha20Poly1305:
            nonlocal chain
            chain, key = _derive(chain, own.exchange(X25519PublicKey.from_public_bytes(theirs)))
            return ChaCha20Poly1305(key)

        ephemeral, static = X25519PrivateKey.generate(), X25519PrivateKey.generate()
        self._send_message(note(b"") + note(ephemeral.public_key().public_bytes_raw()) + note(b""))
        answer = self._message()
        their_ephemeral = note(answer[:32])
        their_static = mix(ephemeral, their_ephemeral).decrypt(_nonce(0), answer[32:80], transcript)
        note(answer[32:80])
        cipher = mix(ephemeral, their_static)
        note(answer[80:])
        own = static.public_key().public_bytes_raw()
        first = note(cipher.encrypt(_nonce(1), own, transcript))
        signature = encode_dss_signature(*self.key.numbers(hashlib.sha256(b"noise-libp2p-static-key:" + own).digest()))
        identity = field(1, public) + field(2, signature)
        self._send_message(first + mix(static, their_ephemeral).encrypt(_nonce(0), identity, transcript))
        sending, receiving = _derive(chain, b"")
        return ChaCha20Poly1305(sending), ChaCha20Poly1305(receiving)

    def _write(self, data: bytes) -> None:
        self._send_message(self._sealer.encrypt(_nonce(self._sent), data, None))
        self._sent += 1

    def _read(self, size: int) -> bytes:
        while len(self._plain) < size:
            self._plain += self._opener.decrypt(_nonce(self._taken), self._message(), None)
            self._taken += 1
        data, self._plain = self._plain[:size], self._plain[size:]
        return data

    def is_idle(self) -> bool:
        """Whether all frames of the node are handled. It disconnects a peer that leaves its proposals unanswered."""
        watch = select.poll()
        watch.register(self._socket, select.POLLIN)
        return not self._plain and not watch.poll(0)

    def frame(self, kind: int, flags: int, stream: int, length: int, data: bytes = b"") -> None:
        self._write(struct.pack(">BBHII", 0, kind, flags, stream, length) + data)

    def wait(self, holds: Callable[[], bool]) -> bool:
        """Handles the node's frames until a condition holds. Of the node's streams it accepts only gossip."""
        while not holds():
            _, kind, flags, number, length = struct.unpack(">BBHII", self._read(12))
            data = self._read(length) if kind == _DATA else b""
            if kind == _GO_AWAY:
                raise ConnectionResetError("the node has closed the connection")
            if kind == _PING:
                if flags & _SYN:
                    self.frame(_PING, _ACK, 0, length)
            elif stream := self._streams.get(number):
                stream.received += data
                stream.window += length if kind == _WINDOW else 0
                stream.is_closed |= bool(flags & (_FIN | _RST))
            elif data.endswith(b"\n") and number not in self._accepted:
                # A node ignores the gossip of a peer that takes none.
                if b"/meshsub/" in data:
                    self._accepted.add(number)
                elif proposal := data.removeprefix(_line("/multistream/1.0.0")):
                    data = data.removesuffix(proposal) + _line("na")
                self.frame(_DATA, _ACK if flags & _SYN else 0, number, len(data), data)
        return True

    def open(self, protocol: str) -> Stream:
        number = 2 * len(self._streams) + 1
        stream = self._streams[number] = Stream(self, number)
        self.frame(_WINDOW, _SYN, number, 0)
        proposal = _proposal(f"/quorate/staten/{protocol}")
        stream.send(proposal)
        assert stream.read(len(proposal)) == proposal or stream.is_closed
        return stream
