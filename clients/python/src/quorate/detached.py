"""Detached values: their bytes go only to the nodes of their readers, and can be erased."""

import os
from collections.abc import Callable, Generator
from contextlib import closing, contextmanager
from dataclasses import dataclass
from datetime import datetime
from pathlib import Path
from secrets import token_hex
from typing import Any

from ._checked import checked_calls
from ._disk import sync
from ._download import Download
from ._http import Query
from ._json import from_json
from ._ledger import Ledger
from ._shareable import Original, Shareable
from .errors import Erased, NotDetached, VerificationFailed
from .results import Value
from .verify.codec import member, require
from .verify.detached import ERASED, PIECE, Hashes, Reference, hash_of


@checked_calls
class Detached(Shareable):
    """A detached value whose reference is verified. Each method asks the node, which must be that of a reader.

    To share it with further members without downloading it, pass it as the source of a detached write.
    """

    def __init__(self, ledger: Ledger, value: Value, export: Callable[..., dict[str, Any]]) -> None:
        if value.value == ERASED:
            raise Erased("the key's detached values were erased")
        if not (reference := Reference.of(value.value)):
            raise NotDetached(f"the key has {'no' if value.value is None else 'an ordinary'} value")
        self._ledger, self._export = ledger, export
        self._original = Original(ledger.trust.group, value.map, value.key, value.version, reference)
        self.reference = reference
        """Its size, writer and readers."""
        self.value = value
        """The verified read of the key, with its `version`."""

    @contextmanager
    def _opened(self) -> Generator[tuple[bytes, Hashes, Callable[[int], bytes]], None, None]:
        """The salt, the verified hashes, and what reads the bytes."""
        ledger, value, reference = self._ledger, self.value, self.reference
        query: Query = {
            **{"map": value.map, "key": value.key, "manifest": "true"},
            **{"writer": reference.writer, "commitment": reference.commitment},
        }
        with closing(Download(ledger.http, f"{ledger.path}/app/detached", query, reference.size)) as body:
            salt = body.take(32)
            hashes = Hashes(reference.size, body.take(32 * -(-reference.size // PIECE)))
            require(hashes.are_of(reference, salt), "the node's hashes do not match the reference")
            yield salt, hashes, body.take

    def pieces(self) -> Generator[bytes, None, None]:
        """The bytes in pieces of up to 1 MiB, each verified before the application gets it."""
        with self._opened() as (_, hashes, take):
            for number, start in enumerate(range(0, hashes.size, PIECE)):
                piece, wanted = take(min(PIECE, hashes.size - start)), hashes.pieces[32 * number : 32 * number + 32]
                require(hash_of(piece) == wanted, "the node's bytes do not match the reference")
                yield piece

    def read(self) -> bytes:
        """All bytes, in memory."""
        return b"".join(self.pieces())

    def json(self) -> Any:
        """Parses all bytes, as `Value.json` does."""
        return from_json(self.read())

    def save(self, path: str | os.PathLike[str]) -> None:
        """Writes a file that only this user can read. It appears when all bytes are verified."""
        part = Path(path).with_name(f".{token_hex(8)}.part")
        try:
            with os.fdopen(os.open(part, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600), "wb") as file:
                file.writelines(self.pieces())
                file.flush()
                sync(file.fileno())
            part.replace(path)
        finally:
            part.unlink(missing_ok=True)

    def export_proof(self, *, anchor: str | None = None) -> dict[str, Any]:
        """As `Group.export_proof`, with the salt: a stranger can check the bytes with it, or test a guess of them."""
        with self._opened() as (salt, _, _):
            pass
        proof = self._export(map=self.value.map, key=self.value.key, at=self.value.block, anchor=anchor)
        return {**proof, "salt": salt.hex()}


@dataclass(frozen=True)
class Holder:
    """The node of a reader."""

    member: str
    state: str
    """`held`, `missing` or `unknown`; after an erasure `confirmed` or `unconfirmed`."""
    former: bool
    """Its key was removed or replaced, so it hears of no later erasure."""


@dataclass(frozen=True)
class Erasure:
    """Who has erased a value, and when."""

    by: str
    block: int
    time: datetime


@dataclass(frozen=True)
class VersionCopies:
    """One detached value of a key."""

    version: str
    writer: str
    size: int
    erased: Erasure | None
    holders: list[Holder]


@dataclass(frozen=True)
class Copies:
    """The detached values that a key has had. The numbers also count those that `versions` lacks."""

    versions: list[VersionCopies]
    """The last 100, the latest first."""
    kept: int
    erased: int
    pending: int
    """How many copies of present members are neither held nor confirmed as erased."""
    former: int
    """How many copies the nodes of removed or replaced keys may still have."""
    left: int
    """How many of the kept values an erasure of the whole key has left."""


def _erasure(shown: object) -> Erasure:
    try:
        time = datetime.fromisoformat(member(shown, "time", str))
    except ValueError:
        raise VerificationFailed('the answer has no valid "time"') from None
    return Erasure(member(shown, "by", str), member(shown, "block", int), time)


def _version(shown: Any) -> VersionCopies:
    holders = [
        Holder(member(one, "member", str), member(one, "state", str), member(one, "former", bool))
        for one in member(shown, "holders", list)
    ]
    erased = _erasure(shown["erased"]) if "erased" in shown else None
    version, writer = member(shown, "version", str), member(shown, "writer", str)
    return VersionCopies(version, writer, member(shown, "size", int), erased, holders)


def copies(ledger: Ledger, map: str, key: bytes) -> Copies:
    with ledger.http.call():
        answer = ledger.http.get(f"{ledger.path}/app/copies", {"map": map, "key": key})
    kept, erased, pending, former = (member(answer, name, int) for name in ("kept", "erased", "pending", "former"))
    left = member(answer, "left", int)
    return Copies([_version(one) for one in member(answer, "versions", list)], kept, erased, pending, former, left)
