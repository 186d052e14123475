"""Detached values: their bytes go only to the nodes of their readers, and can be erased."""

import os
import re
from collections.abc import Callable, Generator, Sequence
from contextlib import closing, contextmanager
from dataclasses import dataclass
from datetime import datetime
from pathlib import Path
from secrets import token_hex
from typing import Any, TypeVar

from ._arguments import given_names
from ._checked import checked_calls
from ._http import Query
from ._json import from_json
from ._ledger import Ledger
from ._source import Source, UploadBody, opened
from .errors import Erased, InvalidInput, NotDetached, VerificationFailed
from .results import Value
from .verify.codec import member, require
from .verify.detached import ERASED, LARGEST, PIECE, Hashes, Reference, hash_of

T = TypeVar("T")

_SLOWEST = 64 * 1024
"""Bytes a second of the slowest link over which a node may have to pass a value on, or fetch it."""


def _transfer(ledger: Ledger, size: int, attempt: Callable[[], T], rewind: Callable[[], bool] = lambda: True) -> T:
    """Repeats a request for which the node may have to move so many bytes."""
    seconds = ledger.http.timeout + size / _SLOWEST
    with ledger.http.call(seconds):
        return ledger.http.repeated(attempt, transfer=seconds, rewind=rewind)


def upload(
    ledger: Ledger, map: str, key: bytes, source: Source, readers: Sequence[str] | None, idempotency_key: str | None
) -> str:
    names = None if readers is None else given_names(readers, "the readers")
    if idempotency_key is not None and not re.fullmatch("[!-~]+", str(idempotency_key)):
        raise InvalidInput("the idempotency key is not valid", "use printable ASCII without spaces")
    http, path = ledger.http, f"{ledger.path}/app/uploads"
    # Without any reader the node would choose all members.
    audience: Query = {"only_writer": "true"} if names == [] else {"reader": names or []}
    query: Query = {"map": map, "key": key, **audience}
    # With a key the node stores a repeated upload only once.
    headers = {"Idempotency-Key": idempotency_key or token_hex(16)}
    with opened(source) as file:
        body = UploadBody(file)
        size = body.size
        # A refusal in the middle of a long body would reach this client only as a broken connection.
        if size is None or size > _SLOWEST:
            with http.call():
                http.get(path, {**query, "size": size or 0}, headers)
        headers |= {} if size is None else {"Content-Length": str(size)}
        try:
            most = LARGEST if size is None else size
            answer = _transfer(ledger, most, lambda: http.put(path, query, headers, body.pieces()), body.rewind)
            hashes = body.hashes
        finally:
            # The application may repeat its call with the same file, also because the write after the upload fails.
            body.rewind()
    text, salt = member(answer, "reference", str), member(answer, "salt", str)
    reference = Reference.of(text.encode(errors="replace"))
    if not reference or not re.fullmatch("[0-9a-f]{64}", salt) or not hashes.are_of(reference, bytes.fromhex(salt)):
        raise VerificationFailed("the node's reference is not that of these bytes")
    wanted = None if names is None else tuple(sorted({*names, reference.writer}))
    require(reference.readers == wanted, "the node's reference names other readers")
    return text


@checked_calls
class Detached:
    """A detached value whose reference is verified. Each method asks the node, which must be that of a reader."""

    def __init__(self, ledger: Ledger, value: Value, export: Callable[..., dict[str, Any]]) -> None:
        if value.value == ERASED:
            raise Erased("the key's detached values were erased")
        if not (reference := Reference.of(value.value)):
            raise NotDetached(f"the key has {'no' if value.value is None else 'an ordinary'} value")
        self._ledger, self._export = ledger, export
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
        body = ledger.http.download(f"{ledger.path}/app/detached", query)

        def take(length: int) -> bytes:
            return _transfer(ledger, PIECE, lambda: body.take(length))

        with closing(body):
            # The node may have to fetch the whole value before it answers.
            salt = _transfer(ledger, reference.size, lambda: body.take(32))
            hashes = Hashes(reference.size, take(32 * -(-reference.size // PIECE)))
            require(hashes.are_of(reference, salt), "the node's hashes are not those of the reference")
            yield salt, hashes, take

    def pieces(self) -> Generator[bytes, None, None]:
        """The bytes in pieces of up to 1 MiB, each verified before the application gets it."""
        with self._opened() as (_, hashes, take):
            for number, start in enumerate(range(0, hashes.size, PIECE)):
                piece, wanted = take(min(PIECE, hashes.size - start)), hashes.pieces[32 * number : 32 * number + 32]
                require(hash_of(piece) == wanted, "the node's bytes are not those of the reference")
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
                os.fsync(file.fileno())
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
    left: int | None = None
    """How many of the kept values an erasure of the whole key has left. Nodes of release 0.5.0 do not tell."""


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
    left = member(answer, "left", int) if "left" in answer else None
    return Copies([_version(one) for one in member(answer, "versions", list)], kept, erased, pending, former, left)
