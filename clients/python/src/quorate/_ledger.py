"""What the client knows of one group, and what it needs of each kind of group."""

import re
import threading
from abc import ABC, abstractmethod
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Any, NamedTuple, TypeVar

from ._http import MAX_ANSWER, Http, may_pass, parse
from ._position import Position
from ._process import PerProcess
from .errors import MissingHistory, NodeError, NotFinal, Unreachable, Unverifiable
from .results import Change, Post, Receipt, Value
from .verify.codec import binary, member, require
from .verify.maps import MapWrite
from .verify.seed import Seed

T = TypeVar("T")


@dataclass(frozen=True)
class Frame:
    """What a stream says of one block, not yet verified."""

    block: Any
    claims: list[Any]
    """The events `write`, as the node has decrypted them."""
    is_heartbeat: bool = False


class Event(NamedTuple):
    place: Position
    item: Post | Change


@dataclass(frozen=True)
class Step:
    """A verified block of a stream."""

    position: Position
    events: list[Event]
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


def _frames(events: Iterator[tuple[str, bytes]]) -> Iterator[Frame]:
    claims: list[Any] = []
    size = 0
    for name, data in events:
        if name == "block":
            yield Frame(parse(data), claims)
            claims, size = [], 0
        elif name == "heartbeat":
            yield Frame(None, [], is_heartbeat=True)
        elif name == "missing":
            raise MissingHistory(f"the node lacks the blocks up to {member(parse(data), 'last', int)}")
        elif name == "error":
            message = member(parse(data), "message", str)
            raise Unreachable(message) if member(parse(data), "retry", bool) else MissingHistory(message)
        elif name == "write":
            size += len(data)
            require(size <= MAX_ANSWER, "the events of a block are too long")
            claims.append(parse(data))


class Ledger(ABC):
    """Its requests need an enclosing `Http.call`. No thread makes one while it holds `lock`."""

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
        self.unmatched = self.seen if self.seen.block else None
        """A block of an earlier run, or from before a recovery, that the client has yet to find on this node."""
        self.lock = PerProcess(threading.Lock)
        self._is_anchored = False

    def note(self, found: Position, previous: bytes | None = None) -> Position:
        """Compares a verified block with the newest one so far, and keeps the newer."""
        if (old := self.unmatched) and found.block > old.block:
            self._match(old)
        with self.lock():
            seen = self.seen
            forks = found.block == seen.block and found.hash != seen.hash
            forks |= found.block == seen.block + 1 and previous not in (None, seen.hash)
            forks |= found.view < seen.view if found.block > seen.block else found.view > seen.view
            require(
                not forks,
                f"block {found.block} is of another history than block {seen.block}, which was verified before",
            )
            if found.block >= seen.block:
                self.seen, self.unmatched = found, None if self.unmatched is old else self.unmatched
        return found

    def _match(self, old: Position) -> None:
        """Compares a block with the node's block of that number. A node may have pruned it, or still be behind."""
        try:
            found = self.place_of(old.block)
        except MissingHistory:
            return
        except NodeError as error:
            if error.code != "not_found":
                raise
            return
        if not found:
            return
        same = (found.block, found.hash) == (old.block, old.hash)
        require(same, f"the node's block {old.block} is of another history than the one that was verified before")
        if self.unmatched is old:
            self.unmatched = None

    def before_write(self) -> int:
        """The newest verified block. A client that could not verify the write fails here, before it sends it."""
        if not self._is_anchored:
            self.anchor()
            self._is_anchored = True
        if old := self.unmatched:
            self._match(old)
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

    def await_final(self, trx_id: str, look: Callable[[], T | None], once: bool) -> T:
        """Repeats `look` until it finds a transaction final, at most until the deadline."""
        was_pending = False
        try:
            for _ in self.http.attempts():
                if (found := look()) is not None:
                    return found
                was_pending = True
                if once:
                    break
        except (NodeError, Unreachable) as error:
            if not was_pending or not may_pass(error):
                raise
        raise NotFinal(f"transaction {trx_id} has not become final on this node in time", trx_id)

    @contextmanager
    def frames(self, first: int, live: bool) -> Iterator[Iterator[Frame]]:
        """Opens the node's stream at block `first`."""
        query = {
            "from": str(first - 1),
            "type": "block",
            "proof": "true",
            "state": "false",
            "follow": str(live).lower(),
        }
        if self.allow_unverified:
            query |= {"type": "write,block", "overwritten": "true"}
        with self.http.events(f"{self.path}/stream", query) as events:
            yield _frames(events)

    def first_frame(self, block: int, live: bool) -> Frame | None:
        """What the node gives for this number, if it has it. The caller checks the number, too."""

        def read() -> Frame | None:
            with self.frames(block, live) as frames:
                frame = next(frames, None)
            return None if frame and frame.is_heartbeat else frame

        return self.http.repeated(read)

    def frame(self, block: int) -> Frame:
        """As `first_frame`, for a block that the node has named."""
        if frame := self.first_frame(block, live=True):
            return frame
        raise Unreachable(f"the node does not send block {block}")

    @abstractmethod
    def anchor(self) -> None:
        """Fetches and checks the chain from the seed to the keys that sign the ledger now."""

    @abstractmethod
    def place_of(self, block: int) -> Position | None:
        """The verified block that the node gives for this number, not compared with what the client has seen."""

    @abstractmethod
    def is_hidden(self, map: str) -> bool:
        """Whether nodes encrypt this map with a key that the seed lacks."""

    @abstractmethod
    def proves_conditions(self) -> bool:
        """Whether a write whose condition fails gets a receipt that says so."""

    @abstractmethod
    def id_of(self, idempotency_key: str) -> str:
        """The id of the transaction with this key; empty if the group's leader chooses it."""

    @abstractmethod
    def value(self, map: str, key: bytes) -> Value:
        """Reads a key."""

    @abstractmethod
    def receipt(self, trx_id: str, once: bool) -> Receipt:
        """Waits until a transaction is final, or asks once."""

    @abstractmethod
    def confirm(self, trx_id: str, writes: list[MapWrite], idempotency_key: str) -> Receipt:
        """Waits until a transaction is final, and checks that it has these writes and this key."""

    @abstractmethod
    def head(self) -> Position:
        """The verified end of the node's ledger."""

    @abstractmethod
    def verifier(self) -> Callable[[Frame], Step]:
        """A function that verifies the frames of one stream in order."""
