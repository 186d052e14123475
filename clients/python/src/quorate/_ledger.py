"""What the client knows of one group, and what it needs of each kind of group."""

import re
import threading
from abc import ABC, abstractmethod
from collections.abc import Callable, Generator
from contextlib import closing
from dataclasses import dataclass
from typing import Any

from ._http import MAX_ANSWER, Http, parse
from ._position import Position
from .errors import MissingHistory, NodeError, Unreachable, Unverifiable
from .results import Change, Post, Receipt, Value
from .verify.codec import binary, member, require
from .verify.maps import MapWrite
from .verify.seed import Seed


@dataclass(frozen=True)
class Frame:
    """What a stream says of one block, not yet verified."""

    block: Any
    claims: list[Any]
    """The events `write`, as the node has decrypted them."""


@dataclass(frozen=True)
class Step:
    """A verified block of a stream."""

    position: Position
    events: list[Post | Change]
    previous: bytes | None = None
    is_signature: bool = False
    """A stream of a `cft` group cannot begin with a signature."""
    has_hidden_writes: bool = False
    lacks_writes: bool = False


def claimed(event: object, name: str) -> bytes | None:
    """The key or value in an event `write`."""
    if isinstance(event, dict) and f"{name}_base64" in event:
        return binary(event, f"{name}_base64")
    return member(event, name, str).encode(errors="replace") if isinstance(event, dict) and name in event else None


class Ledger(ABC):
    id_pattern: re.Pattern[str]
    links_blocks: bool
    """Whether a block names the hash of the one before."""

    def __init__(self, http: Http, seed: Seed, allow_unverified: bool, seen: str | None) -> None:
        self.http = http
        self.seed = seed
        self.path = f"/api/v1/group/{seed.group}"
        self.allow_unverified = allow_unverified
        self.genesis = Position(0, 0, seed.genesis_hash)
        self.seen = Position.parse(seen) if seen else self.genesis
        self.lock = threading.RLock()
        self._is_anchored = False

    def note(self, found: Position, previous: bytes | None = None) -> Position:
        """Compares a verified block with the newest one so far, and keeps the newer."""
        with self.lock:
            seen = self.seen
            forks = found.block == seen.block and found.hash != seen.hash
            forks |= found.block == seen.block + 1 and previous not in (None, seen.hash)
            forks |= found.view < seen.view if found.block > seen.block else found.view > seen.view
            require(
                not forks,
                f"block {found.block} is of another history than block {seen.block}, which was verified before",
            )
            if found.block > seen.block:
                self.seen = found
        return found

    def before_write(self) -> int:
        """The newest verified block. A client that could not verify the write fails here, before it sends it."""
        if not self._is_anchored:
            self.anchor()
            self._is_anchored = True
        return self.seen.block

    def unverifiable(self, why: str, remedy: str = "") -> None:
        """Returns only if the caller accepts answers without proof."""
        if not self.allow_unverified:
            raise Unverifiable(why, f"{remedy}, or {Unverifiable.hint}" if remedy else None)

    def hidden_map(self) -> None:
        self.unverifiable("only nodes can decrypt this map, so its values have no proof", "use a map named public:...")

    def claimed_head(self) -> int:
        return member(self.http.get(f"{self.path}/status"), "head", int)

    def require_group(self) -> None:
        """Raises NodeError if the node lacks the group. The key-value API has one code for that and for absent keys."""
        self.http.get(f"{self.path}/app/commit")

    def claimed_value(self, map: str, key: bytes) -> Value:
        try:
            return Value(map, key, self.http.raw(f"{self.path}/app/kv", {"map": map, "key": key}), verified=False)
        except NodeError as error:
            if error.code not in ("ResourceNotFound", "Unreadable"):
                raise
            self.require_group()
            return Value(map, key, None, unreadable=error.code == "Unreadable", verified=False)

    def frames(self, first: int, live: bool) -> Generator[Frame | None, None, None]:
        """The node's stream from block `first` on. None stands for a heartbeat."""
        kinds = "write,block" if self.allow_unverified else "block"
        query = {"from": str(first - 1), "type": kinds, "proof": "true", "state": "false", "follow": str(live).lower()}
        claims: list[Any] = []
        size = 0
        with closing(self.http.events(f"{self.path}/stream", query)) as events:
            for name, data in events:
                if name == "block":
                    yield Frame(parse(data), claims)
                    claims, size = [], 0
                elif name == "heartbeat":
                    yield None
                elif name == "missing":
                    raise MissingHistory(f"the node lacks the blocks up to {member(parse(data), 'last', int)}")
                elif name == "error":
                    message = member(parse(data), "message", str)
                    raise Unreachable(message) if member(parse(data), "retry", bool) else MissingHistory(message)
                elif name == "write":
                    size += len(data)
                    require(size <= MAX_ANSWER, "the events of a block are too long")
                    claims.append(parse(data))

    def frame(self, block: int) -> Frame:
        """What the node gives for this number. The caller checks the number, too."""
        with closing(self.frames(block, live=True)) as frames:
            frame = next(frames, None)
        if not frame:
            raise Unreachable(f"the node does not send block {block}")
        return frame

    @abstractmethod
    def anchor(self) -> None:
        """Fetches and checks the chain from the seed to the keys that sign the ledger now."""

    @abstractmethod
    def is_hidden(self, map: str) -> bool:
        """Whether nodes encrypt this map with a key that the seed lacks."""

    @abstractmethod
    def proves_conditions(self) -> bool:
        """Whether a write whose condition fails gets a receipt that says so."""

    @abstractmethod
    def value(self, map: str, key: bytes) -> Value:
        """Reads a key."""

    @abstractmethod
    def receipt(self, trx_id: str, timeout: float) -> Receipt:
        """Waits until a transaction is final."""

    @abstractmethod
    def confirm(self, trx_id: str, writes: list[MapWrite], idempotency_key: str | None, timeout: float) -> Receipt:
        """Waits until a transaction is final, and checks that it has these writes and this key."""

    @abstractmethod
    def head(self) -> Position:
        """The verified end of the node's ledger."""

    @abstractmethod
    def verifier(self) -> Callable[[Frame], Step]:
        """A function that verifies the frames of one stream in order."""
