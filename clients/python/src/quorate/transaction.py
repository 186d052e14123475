"""Optimistic transactions: each read becomes a check, and the writes wait for the end of the caller's function."""

import inspect
import random
import secrets
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from typing import TYPE_CHECKING, Generic, TypeVar

from ._arguments import given_bytes, given_map, given_value
from ._checked import checked_calls
from ._json import Json
from ._ledger import Ledger
from ._service import NEVER_WRITTEN, ServiceLedger
from .errors import ConditionFailed, InvalidInput, Unverifiable
from .results import Check, Receipt, Value, Write

if TYPE_CHECKING:
    from .group import Group

T = TypeVar("T")

_MAX_ATTEMPTS = 10
"""The pauses between so many conflicts take at most five seconds."""
_FIRST_PAUSE = 0.01
"""Most seconds of the random pause after a first conflict. They double with each further one."""


@dataclass(frozen=True)
class Transacted(Generic[T]):
    """The result of `Group.transact`."""

    value: T
    """What the function has returned in its last run."""
    receipt: Receipt | None
    """None if the function has written nothing."""


@checked_calls
class Transaction:
    """One attempt of `Group.transact`."""

    def __init__(self, group: "Group") -> None:
        self._group = group
        self._reads: dict[tuple[str, bytes], Value] = {}
        self._writes: dict[tuple[str, bytes], bytes | None] = {}
        self._is_open = True

    def get(self, map: str, key: str | bytes) -> Value:
        """Reads a key, with this transaction's own writes. The commit fails if another transaction changes the key."""
        name = self._name(map, key)
        if name in self._writes:
            return Value(*name, self._writes[name], verified=False)
        # Concurrent reads of one key all get the first answer, because the commit checks only that.
        return self._reads.get(name) or self._reads.setdefault(name, self._read(*name))

    def put(self, map: str, key: str | bytes, value: str | bytes | Json) -> None:
        """Gives a key a value at the commit."""
        self._writes[self._name(map, key)] = given_value(value)

    def delete(self, map: str, key: str | bytes) -> None:
        """Deletes a key at the commit."""
        self._writes[self._name(map, key)] = None

    def _name(self, map: str, key: str | bytes) -> tuple[str, bytes]:
        if not self._is_open:
            raise InvalidInput("the transaction has ended", "use it only until the function returns")
        return given_map(map), given_bytes(key)

    def _read(self, map: str, key: bytes) -> Value:
        try:
            found = self._group.get(map, key)
        except Unverifiable as error:
            if error.message != NEVER_WRITTEN:
                raise
            # The commit checks the node's word.
            return Value(map, key, None, verified=False)
        if found.version is None and (found.value is not None or found.unreadable):
            raise InvalidInput("a transaction needs versions, and this value has none", "run `quorate group upgrade`")
        return found

    def _commit(self, idempotency_key: str | None) -> Receipt | None:
        if not self._writes:
            self._confirm_reads()
            return None
        checks = [Check(*name, expected_version=read.version) for name, read in self._reads.items()]
        writes = [Write(*name, value) for name, value in self._writes.items()]
        operations: list[Write | Check] = [*checks, *writes]
        return self._group.write(operations, idempotency_key=idempotency_key)

    def _confirm_reads(self) -> None:
        """Reads the keys again that are not proved for the block of the newest read."""
        newest = max((read.block or 0 for read in self._reads.values()), default=0)
        for name, read in self._reads.items():
            if read.block != newest and self._group.get(*name).version != read.version:
                raise ConditionFailed("a key has changed between the reads of the transaction")


class Attempts:
    """The steps of one `transact`, for the blocking client and for that of asyncio."""

    def __init__(self, group: "Group", ledger: Ledger, work: object) -> None:
        if not callable(work):
            raise InvalidInput(f"the work is of type {type(work).__name__}", "pass a function of a Transaction")
        self._group = group
        self._http = ledger.http
        self._conflicts = 0
        # A `cft` group proves no conflict. With one key for all attempts it commits at most one of them.
        self._key = secrets.token_hex(16) if isinstance(ledger, ServiceLedger) else None

    @contextmanager
    def begin(self) -> Iterator[Transaction]:
        transaction = Transaction(self._group)
        try:
            yield transaction
        finally:
            transaction._is_open = False

    def commit(self, transaction: Transaction, value: T) -> Transacted[T] | None:
        """None after a conflict and a pause, if another attempt may follow."""
        if inspect.iscoroutine(value):
            value.close()
            raise InvalidInput("the function has returned a coroutine", "await it, with the client of quorate.aio")
        try:
            return Transacted(value, transaction._commit(self._key))
        except ConditionFailed:
            self._conflicts += 1
            if self._conflicts == _MAX_ATTEMPTS:
                raise
        with self._http.call():
            self._http.pause(random.uniform(0, _FIRST_PAUSE * 2 ** (self._conflicts - 1)))
        return None
