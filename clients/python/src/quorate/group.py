"""The operations on one group."""

import json
import re
from base64 import b64encode
from collections.abc import Generator, Iterable, Iterator, Mapping
from dataclasses import replace
from typing import Any

from ._blocks import BlockLedger
from ._follow import steps
from ._ledger import Ledger, Step
from ._position import Position
from .errors import ConditionFailed, InvalidInput, MissingHistory, NodeError, Rejected, StaleAnswer
from .results import ANY, Anything, Change, Post, Receipt, Value, Write
from .verify.codec import binary, member, require
from .verify.maps import MapWrite
from .verify.trx import POST, decrypt

_SYSTEM_MAPS = ("quorate.", "public:quorate.", "public:ccf.")


def _bytes(data: str | bytes) -> bytes:
    if not isinstance(data, str | bytes):
        raise InvalidInput(f"a key or value is of type {type(data).__name__}", "pass str or bytes")
    return data.encode() if isinstance(data, str) else data


def _plain(write: Write) -> MapWrite:
    value = None if write.value is None else _bytes(write.value)
    expected = None if write.expected is None or write.expected is ANY else _bytes(write.expected)
    return MapWrite(write.map, _bytes(write.key), value, write.expected is not ANY, expected)


def _operation(write: MapWrite) -> dict[str, str]:
    parts = {"key": write.key, "value": write.value, "expected": write.expected}
    name = "cas" if write.is_conditional else "delete" if write.value is None else "put"
    return {"op": name, "map": write.map} | {
        part: b64encode(data).decode() for part, data in parts.items() if data is not None
    }


def _require_new(receipt: Receipt, floor: int) -> None:
    if receipt.block <= floor:
        raise StaleAnswer(f"the receipt is of block {receipt.block}, which was final before the request")


class PendingPost:
    """A post that the node says it has accepted. Nothing about it is verified before `wait` returns."""

    def __init__(self, ledger: BlockLedger, trx_id: str, data: bytes, floor: int) -> None:
        self.trx_id = trx_id
        self._ledger = ledger
        self._data = data
        self._floor = floor

    def wait(self, timeout: float | None = None) -> Receipt:
        """Waits until a new block has exactly this post. Raises NotFinal after `timeout` seconds."""
        seed = self._ledger.seed
        receipt, trx = self._ledger.final(self.trx_id, self._ledger.http.timeout if timeout is None else timeout)
        same = trx.type == POST and (seed.is_private or decrypt(seed.cipher, trx.data) == self._data)
        require(same, "the transaction has other content than the client has sent")
        _require_new(receipt, self._floor)
        return replace(receipt, verified=not seed.is_private)


class Group:
    """One group on one node; `Client` makes it. Threads may share it.

    Every method can raise VerificationFailed, Unverifiable, NodeError and Unreachable.
    """

    def __init__(self, ledger: Ledger, seed: str) -> None:
        self._ledger = ledger
        self.id = ledger.seed.group
        self.name = ledger.seed.name
        self.seed = seed
        """The seed URL. It contains the group's cipher key."""

    @property
    def seen(self) -> str:
        """The position of the newest verified block. Pass it to `Client.group` after a restart."""
        return str(self._ledger.seen)

    def head(self) -> str:
        """The position of the node's last block, from which `follow` gives only what is new."""
        floor, head = self._ledger.seen.block, self._ledger.head()
        if head.block < floor:
            raise StaleAnswer(f"the ledger ends with block {head.block}, but block {floor} was verified before")
        return str(head)

    def post(self, content: Mapping[str, Any]) -> Receipt:
        """Posts a JSON object and waits until it is final. Raises NotFinal after the client's timeout."""
        return self.submit(content).wait()

    def submit(self, content: Mapping[str, Any]) -> PendingPost:
        """Posts a JSON object without waiting for its block."""
        ledger = self._for_posts()
        try:
            data = json.dumps({**content}, ensure_ascii=False, allow_nan=False, separators=(",", ":")).encode()
        except (TypeError, ValueError) as error:
            raise InvalidInput(f"the post is not a JSON object: {error}", "pass a dict of JSON values") from None
        floor = ledger.before_write()
        answer = ledger.http.post(f"{ledger.path}/content", b'{"data":' + data + b"}")
        return PendingPost(ledger, self._answered_id(answer, "trx_id"), data, floor)

    def get_post(self, trx_id: str) -> Post:
        """Reads a final post. Its position is the end of its block. Raises NotFinal if the node does not have it."""
        ledger = self._for_posts()
        receipt, trx = ledger.final(self._given_id(trx_id), 0)
        if trx.type != POST:
            raise InvalidInput(f"transaction {trx_id} is not a post", "wait() gives the receipt of any transaction")
        return self._revealed(ledger.post(trx, receipt.block, receipt.time_ns or 0, receipt.position))

    def wait(self, trx_id: str, timeout: float | None = None) -> Receipt:
        """Waits until the transaction with this id is final; `status` says whether it has taken effect.

        Raises NotFinal after `timeout` seconds, by default the client's.
        """
        return self._ledger.receipt(self._given_id(trx_id), self._ledger.http.timeout if timeout is None else timeout)

    def get(self, map: str, key: str | bytes) -> Value:
        """Reads a key."""
        return self._ledger.value(map, _bytes(key))

    def entries(self, map: str, prefix: str | bytes = b"") -> Iterator[Value]:
        """The keys of a map in order, each read by `get`. The node could omit keys; `watch` cannot miss any."""
        ledger, start, last = self._ledger, _bytes(prefix), None
        query: dict[str, str | bytes] = {"map": map, "prefix": start, "value_bytes": "1"}
        while True:
            page = ledger.http.get(f"{ledger.path}/app/kv", query)
            for entry in member(page, "entries", list):
                key = binary(entry, "key")
                require(key.startswith(start) and (last is None or last < key), "the list has a key out of place")
                last, found = key, self.get(map, key)
                if found.value is not None or found.unreadable:
                    yield found
            if page.get("next") is None or not page["entries"]:
                return
            query["from"] = member(page, "next", str)

    def put(
        self,
        map: str,
        key: str | bytes,
        value: str | bytes,
        *,
        expected: str | bytes | None | Anything = ANY,
        idempotency_key: str | None = None,
    ) -> Receipt:
        """Writes one key, as `write` does. With `expected=None` the key must be absent."""
        return self.write([Write(map, key, _bytes(value), expected)], idempotency_key=idempotency_key)

    def delete(
        self, map: str, key: str | bytes, *, expected: str | bytes | Anything = ANY, idempotency_key: str | None = None
    ) -> Receipt:
        """Deletes one key, as `write` does."""
        return self.write([Write(map, key, None, expected)], idempotency_key=idempotency_key)

    def write(self, writes: Iterable[Write], *, idempotency_key: str | None = None) -> Receipt:
        """Does all writes or none, and waits until that is final. A repetition with the same key writes nothing.

        Raises ConditionFailed or Rejected if nothing was written, and NotFinal after the client's timeout.
        """
        ledger, asked = self._ledger, [_plain(write) for write in writes]
        if idempotency_key is not None and not re.fullmatch("[!-~]{1,64}", idempotency_key):
            raise InvalidInput("the idempotency key is not valid", "use 1 to 64 visible ASCII characters")
        hides = any(ledger.is_hidden(write.map) for write in asked)
        if hides:
            ledger.hidden_map()
        floor = ledger.before_write()
        # The client takes the outcome of a condition from the receipt if it can, and not from the node's answer.
        by_receipt = not hides and any(write.is_conditional for write in asked) and ledger.proves_conditions()
        wait = (
            {"wait": "response"}
            if by_receipt
            else {"wait": "committed", "timeout_ms": str(int(min(ledger.http.timeout / 2, 10) * 1000))}
        )
        body = {"ops": [_operation(write) for write in asked], "encoding": "base64"}
        headers = {"Idempotency-Key": idempotency_key} if idempotency_key else {}
        try:
            answer = ledger.http.post(f"{ledger.path}/app/batch", body, wait, headers)
        except NodeError as error:
            if error.status == 412:
                raise ConditionFailed(error.message) from None
            raise
        receipt = ledger.confirm(
            self._answered_id(answer, "transaction_id"), asked, idempotency_key, ledger.http.timeout
        )
        if not idempotency_key:
            _require_new(receipt, floor)
        verified = receipt.verified and not hides
        if receipt.status == "condition_failed":
            raise ConditionFailed(f"a key had another value than expected in block {receipt.block}", verified=verified)
        if receipt.status == "refused":
            raise Rejected(f"block {receipt.block} refuses transaction {receipt.trx_id}", verified=True)
        return replace(receipt, verified=verified)

    def follow(self, after: str | None = None, *, live: bool = True) -> Generator[Post | Change, None, None]:
        """Every post, and every change of an application's map, after a position or from the beginning.

        It reconnects by itself. With `live=False` it ends at the node's last block. Raises MissingHistory instead of
        leaving a gap.
        """
        for step in self._steps(after, live, needs_writes=True):
            if step.has_hidden_writes:
                self._ledger.hidden_map()
            for event in step.events:
                if isinstance(event, Post):
                    yield self._revealed(event)
                elif not event.map.startswith(_SYSTEM_MAPS):
                    if not event.verified:
                        self._ledger.hidden_map()
                    yield event

    def posts(self, after: str | None = None, *, live: bool = True) -> Generator[Post, None, None]:
        """As `follow`, but only the posts."""
        self._for_posts()
        for step in self._steps(after, live, needs_writes=False):
            yield from (self._revealed(event) for event in step.events if isinstance(event, Post))

    def watch(
        self, map: str, prefix: str | bytes = b"", after: str | None = None, *, live: bool = True
    ) -> Generator[Change, None, None]:
        """As `follow`, but only the changes of the keys with a prefix in one map."""
        if self._ledger.is_hidden(map):
            self._ledger.hidden_map()
        for step in self._steps(after, live, needs_writes=True):
            for event in step.events:
                if isinstance(event, Change) and event.map == map and event.key.startswith(_bytes(prefix)):
                    yield event

    def _steps(self, after: str | None, live: bool, needs_writes: bool) -> Iterator[Step]:
        for step in steps(self._ledger, self._ledger.genesis if after is None else Position.parse(after), live):
            if needs_writes and step.lacks_writes:
                raise MissingHistory(f"the node does not know what block {step.position.block} has written")
            yield step

    def _for_posts(self) -> BlockLedger:
        if not isinstance(self._ledger, BlockLedger):
            raise InvalidInput("a cft group has no posts", "write to a map, or use a poa or bft group")
        if self._ledger.seed.is_private:
            self._ledger.unverifiable(
                "only nodes can decrypt the posts of a private group, so their content has no proof"
            )
        return self._ledger

    def _revealed(self, post: Post) -> Post:
        """Gives a post of a private group the content that the node has decrypted."""
        if post.verified:
            return post
        query = {"start_trx": post.trx_id, "include_start_trx": "true", "num": "1"}
        found = self._for_posts().http.get(f"/app/api/v1/group/{self.id}/content", query)
        require(
            isinstance(found, list) and found and member(found[0], "TrxId", str) == post.trx_id,
            "the node shows another post",
        )
        return post if found[0].get("Unreadable") else replace(post, data=binary({"Data": ""} | found[0], "Data"))

    def _given_id(self, trx_id: str) -> str:
        if not self._ledger.id_pattern.fullmatch(trx_id):
            raise InvalidInput(
                f"{trx_id!r} is not a transaction id of this group", "pass the trx_id of an earlier result"
            )
        return trx_id

    def _answered_id(self, answer: object, name: str) -> str:
        trx_id = member(answer, name, str)
        require(self._ledger.id_pattern.fullmatch(trx_id), "the answer has no valid transaction id")
        return trx_id
