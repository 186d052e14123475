"""Sends writes and posts. Each has an idempotency key, with which the client repeats it and knows its receipt."""

import math
import re
import secrets
import time
from base64 import b64encode
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import replace
from typing import Any

from ._blocks import BlockLedger
from ._deadline import left
from ._http import Http, Query, checked_timeout, did_nothing, may_pass
from ._ledger import Ledger, Meanwhile
from ._refusals import claimed_refusal, require_effect
from ._sent import added_to, payload_of, read_sum, signed_request
from ._service import ServiceLedger
from .errors import (
    ConditionFailed,
    InvalidInput,
    NodeError,
    NotANumber,
    QuorateError,
    Rejected,
    StaleAnswer,
    Unreachable,
    VerificationFailed,
)
from .results import Receipt
from .verify.codec import member, require
from .verify.maps import MapWrite
from .verify.trx import MAP_WRITE, POST

_NODE_WAIT = 10.0
"""Most seconds for which the node holds back its answer to a write, well below the timeouts of proxies."""
_SHORTEST_WAIT = 1.0
"""Seconds that a `wait` has at least, so that its first request can end."""
_KNOWN_ID = "trx is on the ledger already", "another trx has this id"
"""The messages of the cause `trx_id_taken`. Nodes before 0.4.0 name no cause."""
_KEY_CHECK = 1.0
"""Seconds between two questions whether the group's key has changed under a signed transaction that waits."""
_DESCRIPTION_AGE = 60.0
"""Seconds after which the client asks again whether a node was upgraded."""


class PostKeys:
    """Whether a node obeys the idempotency key of a post. An older one ignores it, and would post a repetition, too."""

    def __init__(self, http: Http) -> None:
        self._http = http
        self._obeyed = False
        self._asked_at: float | None = None

    def are_obeyed(self, *, ask_again: bool = False) -> bool:
        is_known = self._asked_at and (self._obeyed or time.monotonic() - self._asked_at < _DESCRIPTION_AGE)
        if ask_again or not is_known:
            self._obeyed, self._asked_at = self._ask(), time.monotonic()
        return self._obeyed

    def _ask(self) -> bool:
        try:
            operation = self._http.get("/openapi.json")["paths"]["/api/v1/group/{gid}/content"]["post"]
            return any(parameter["name"] == "Idempotency-Key" for parameter in operation["parameters"])
        except NodeError as error:
            if may_pass(error):
                raise
            return False
        except (VerificationFailed, KeyError, TypeError):
            return False


class Request:
    """The names of one write."""

    def __init__(self, ledger: Ledger, key: str | None) -> None:
        if key is not None and not (isinstance(key, str) and re.fullmatch("[!-~]{1,64}", key)):
            raise InvalidInput("the idempotency key is not valid", "use 1 to 64 visible ASCII characters")
        with ledger.http.call(outlasts_restarts=True):
            ledger.require_keys()
        self.ledger = ledger
        self.key = key or secrets.token_hex(16)
        self.is_key_given = key is not None
        self.is_keyed = True
        """False if the node ignores the key, and chooses the id."""
        self.trx_id = ledger.id_of(self.key)
        self.meanwhile: Meanwhile = None

    @contextmanager
    def call(self, seconds: float | None = None) -> Iterator[None]:
        """Sets the deadline, and gives the write's names to any error."""
        try:
            with self.ledger.http.call(seconds, outlasts_restarts=True):
                yield
        except QuorateError as error:
            error.trx_id, error.idempotency_key = self.trx_id, self.key if self.is_keyed else None
            raise

    def send(self, path: str, body: object, query: Callable[[], Query], is_safe: Callable[[], bool]) -> Any:
        """Repeats the request until the node decides. `is_safe` must allow that once the node may have the write."""
        http = self.ledger.http
        # A transaction that the client has signed has its id already, and that path refuses a key.
        is_signed = isinstance(self.ledger, BlockLedger) and self.ledger.signer
        headers = {} if is_signed else {"Idempotency-Key": self.key}
        failure: QuorateError | None = None
        is_in_doubt = False
        for _ in http.attempts():
            if failure and is_in_doubt and not is_safe():
                failure.hint = "this node ignores the keys of posts: look for the post before you send it again"
                break
            try:
                return http.post(path, body, query(), headers)
            except (NodeError, Unreachable) as error:
                if is_in_doubt:
                    error.message += "; an earlier attempt may have reached the node"
                if not may_pass(error) and not self._is_undone(error):
                    raise
                is_in_doubt |= not did_nothing(error)
                failure = error
                http.pause(error.retry_after if isinstance(error, NodeError) else 0)
        assert failure
        raise failure

    def _is_undone(self, error: QuorateError) -> bool:
        """Whether an election in a `cft` group has undone the write, and with it the row of its key."""
        is_service = not isinstance(self.ledger, BlockLedger)
        return is_service and isinstance(error, NodeError) and error.code == "TransactionInvalid"

    def answered_id(self, answer: object, name: str) -> str:
        trx_id = member(answer, name, str)
        require(self.ledger.id_pattern.fullmatch(trx_id), "the answer has no valid transaction id")
        return trx_id


def waiting(http: Http, timeout: float | None) -> tuple[float, bool]:
    """The seconds that a `wait` has, and whether it asks only once. One request may take the client's timeout."""
    seconds = http.timeout if timeout is None else checked_timeout(timeout, least=-math.inf)
    return (max(seconds, min(_SHORTEST_WAIT, http.timeout)), False) if seconds > 0 else (http.timeout, True)


def _operation(write: MapWrite) -> dict[str, str]:
    parts = {"key": write.key, "value": write.value, "expected": write.expected}
    fields = {"map": write.map} | {part: b64encode(data).decode() for part, data in parts.items() if data is not None}
    if write.amount is not None:
        return {"op": "add", "amount": str(write.amount)} | fields
    # Nodes before 0.4.0 refuse this operation, whereas they ignore If-Match and write.
    if write.version is not None:
        return {"op": "set_if_version", "version": write.version} | fields
    return {"op": "cas" if write.is_conditional else "delete" if write.value is None else "put"} | fields


def _readers(ledger: BlockLedger) -> list[str] | None:
    """The encryption keys of a private group's readers, as the node names them."""
    if not ledger.is_private:
        return None
    keys = member(ledger.http.get(f"/api/v1/node/{ledger.trust.group}/encryptpubkeys"), "keys", list)
    return [str(key) for key in keys]


class _Signed:
    """A transaction with the application's signature. No node can encrypt it again when the group's key changes."""

    def __init__(self, ledger: BlockLedger, request: Request, kind: int, payload: bytes) -> None:
        self._ledger, self._request, self._kind, self._payload = ledger, request, kind, payload
        self._readers = _readers(ledger) if kind == POST else None
        self._accepted_under, self._sent_at = 0, 0.0
        if ledger.prover():
            ledger.keys.refresh(max_age=math.inf)

    def send(self) -> None:
        ledger, request, group = self._ledger, self._request, self._ledger.trust.group
        assert ledger.signer
        (generation, key), self._sent_at = ledger.keys.in_force(), time.monotonic()
        body = signed_request(ledger.signer, group, key, request.trx_id, self._kind, self._payload, self._readers)
        try:
            answer = request.send(f"/api/v1/node/{group}/trx", body, dict, lambda: True)
        except NodeError as error:
            if error.cause == "trx_id_taken" or (error.status == 400 and error.message.startswith(_KNOWN_ID)):
                # This is a repetition, or another party has taken the id. The receipt tells which.
                return None
            if error.cause == "old_key_generation":
                ledger.keys.refresh()
                if ledger.keys.generation > generation:
                    return self.send()
            if self._kind == MAP_WRITE and error.status == 400 and "signature" in error.message:
                error.hint = "nodes before 0.4.0 take only posts that an application has signed: upgrade the node"
            raise
        require(request.answered_id(answer, "trx_id") == request.trx_id, "the transaction has another idempotency key")
        self._accepted_under = generation

    def renew(self) -> None:
        """Sends it again if the key has changed while it has waited."""
        if self._ledger.prover() and time.monotonic() - self._sent_at > _KEY_CHECK:
            self._ledger.keys.refresh(max_age=_KEY_CHECK)
            if self._ledger.keys.generation > self._accepted_under:
                self.send()


def _submit_signed(ledger: BlockLedger, request: Request, kind: int, payload: bytes) -> None:
    signed = _Signed(ledger, request, kind, payload)
    signed.send()
    request.meanwhile = signed.renew


def _submit_writes(request: Request, writes: list[MapWrite], by_receipt: bool) -> object:
    """Returns when the write has its id: with the node's answer, or None if a block may have refused it."""

    def query() -> Query:
        if by_receipt:
            return {"wait": "response"}
        return {"wait": "committed", "timeout_ms": max(1, int(min(left() / 2, _NODE_WAIT) * 1000))}

    ledger, known = request.ledger, request.ledger.id_of(request.key)
    request.trx_id = known
    if isinstance(ledger, BlockLedger) and ledger.signer:
        _submit_signed(ledger, request, MAP_WRITE, payload_of(writes, ledger.trust.cipher, _readers(ledger)))
        return None
    body = {"ops": [_operation(write) for write in writes], "encoding": "base64"}
    try:
        answer = request.send(f"{ledger.path}/app/batch", body, query, lambda: True)
    except NodeError as error:
        if error.status == 409 and isinstance(ledger, BlockLedger):
            ledger.require_kept(known)
        if error.cause == "refused_by_rule":
            # A node refuses early what no state lets pass. If a block has refused the write, the receipt decides.
            if not isinstance(ledger, BlockLedger) or not ledger.is_final(known):
                raise claimed_refusal(error, writes) from None
            return None
        if error.status != 412 and error.code != "NotANumber":
            raise
        if not known:
            raise (ConditionFailed if error.status == 412 else NotANumber)(error.message) from None
        # The answer has no proof, but the transaction's receipt has.
        return None
    answered = request.answered_id(answer, "transaction_id")
    require(known in ("", answered), "the transaction has another idempotency key")
    request.trx_id = answered
    return answer


def _claimed_sums(answer: object, writes: list[MapWrite]) -> dict[tuple[str, bytes], int]:
    """The node's word. Its answer to a repetition has no results."""
    results = member(answer, "results", list)
    added = added_to(writes) if len(results) == len(writes) else {}
    return {name: read_sum(member(results[at], "sum", str).encode(errors="replace")) for name, at in added.items()}


def write(request: Request, writes: list[MapWrite], names_versions: bool) -> Receipt:
    ledger, adds = request.ledger, any(write.amount is not None for write in writes)
    if adds or names_versions:
        ledger.require_operations(writes)
    hidden = [write for write in writes if ledger.is_hidden(write.map)]
    hides = bool(hidden)
    compares_hidden = any(one.expected is not None for one in hidden)
    if compares_hidden and isinstance(ledger, BlockLedger) and ledger.signer:
        raise InvalidInput(
            "only a node can compare a value of an encrypted map in a private group",
            "expect no value, use a map named public:..., or open the group without a signer",
        )
    for one in hidden[:1]:
        ledger.require_readable(one.map)
    if compares_hidden:
        ledger.unverifiable(
            "only the node compares the expected value of an encrypted map", "use a map named public:..."
        )
    ledger.before_write()
    # The client takes the outcome of a condition from the receipt if it can, and not from the node's answer.
    by_receipt = not hides and (adds or any(one.is_conditional for one in writes)) and ledger.proves_conditions()
    for _ in ledger.http.attempts():
        answer = _submit_writes(request, writes, by_receipt)
        # An election in a `cft` group may undo a write before it is committed.
        with suppress(Rejected):
            receipt = ledger.confirm(request.trx_id, writes, request.key, request.meanwhile)
            break
    else:
        raise Rejected(f"an election has undone transaction {request.trx_id}", "send the write again")
    verified = receipt.verified and not (hides and isinstance(ledger, ServiceLedger))
    if receipt.status == "condition_failed":
        message = f"a key had another value or version than expected in block {receipt.block}"
        raise ConditionFailed(message, verified=verified)
    require_effect(receipt)
    if adds and hides and isinstance(ledger, ServiceLedger):
        receipt = replace(receipt, sums={**_claimed_sums(answer, writes), **receipt.sums})
    return replace(receipt, verified=verified, idempotency_key=request.key)


class PendingPost:
    """A post that the node says it has accepted. Nothing about it is verified before `wait` returns."""

    def __init__(self, ledger: BlockLedger, request: Request, data: bytes, floor: int) -> None:
        self.trx_id = request.trx_id
        self.idempotency_key = request.key if request.is_keyed else None
        """None if the node ignores the keys of posts."""
        self._ledger = ledger
        self._request = request
        self._data = data
        self._floor = floor

    def wait(self, timeout: float | None = None) -> Receipt:
        """Waits until a block has exactly this post. Raises NotFinal after `timeout` seconds."""
        ledger, is_keyed = self._ledger, self._request.is_keyed
        seconds, once = waiting(self._ledger.http, timeout)
        with self._request.call(seconds):
            receipt, item = ledger.own_final(self.trx_id, once, self._request.meanwhile)
            is_closed = ledger.is_private and item.disclosed is None
            same = item.trx.type == POST and (is_closed or item.content == self._data)
            require(same, "the transaction has other content than the client has sent")
            if is_closed:
                ledger.unverifiable(f"transaction {self.trx_id} is final, but the node shows no key for its content")
            if not is_keyed and receipt.block <= self._floor:
                raise StaleAnswer(f"the receipt is of block {receipt.block}, which was final before the request")
        # Without the key, the receipt could be that of another request with the same content.
        return replace(receipt, verified=is_keyed and not is_closed, idempotency_key=self.idempotency_key)


def submit(ledger: BlockLedger, request: Request, data: bytes, keys: PostKeys) -> PendingPost:
    ledger.require_readable_posts()
    floor, own_id = ledger.before_write(), request.trx_id
    if ledger.signer:
        _submit_signed(ledger, request, POST, data)
        return PendingPost(ledger, request, data, floor)
    if not keys.are_obeyed():
        request.is_keyed, request.trx_id = False, ""
        if request.is_key_given:
            raise InvalidInput("this node ignores the idempotency keys of posts", "upgrade it, or write to a map")

    def is_safe() -> bool:
        # An older node may have taken the place of the one that had the first attempt.
        return request.is_keyed and keys.are_obeyed(ask_again=True)

    answered = request.answered_id(
        request.send(f"{ledger.path}/content", b'{"data":' + data + b"}", dict, is_safe), "trx_id"
    )
    if answered != own_id:
        require(not request.is_key_given and not is_safe(), "the transaction has another idempotency key")
    request.is_keyed, request.trx_id = answered == own_id, answered
    return PendingPost(ledger, request, data, floor)
