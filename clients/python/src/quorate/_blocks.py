"""Verified answers of `poa` and `bft` groups."""

import re
from collections.abc import Callable, Sequence
from dataclasses import replace
from typing import Any
from uuid import UUID

from ._changes import changes
from ._http import Http
from ._ledger import Event, Frame, Ledger, Step
from ._position import Position
from .errors import MissingHistory, NodeError, StaleAnswer
from .results import Post, Receipt, Value
from .verify import views
from .verify.block import Certificate, Header, read_block, read_certificate, read_receipt, read_writes
from .verify.codec import Reader, binary, member, require
from .verify.hashes import hash_fields
from .verify.maps import MapWrite, is_encrypted, open_value, writes_of
from .verify.seed import Seed
from .verify.trx import POST, Trx, decrypt
from .verify.value import FORMAT_WITH_ROOT, ValueProof

_UPGRADE = "let the owner run `quorate group upgrade GROUP`"


class BlockLedger(Ledger):
    links_blocks = True
    id_pattern = re.compile(r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}")

    def __init__(self, http: Http, seed: Seed, allow_unverified: bool, seen: str | None) -> None:
        super().__init__(http, seed, allow_unverified, seen)
        self._views: list[views.View] = []
        self._chain = ""
        self._last_blocks: dict[int, int] = {}

    def anchor(self) -> None:
        try:
            answer = self.http.get(f"{self.path}/views")
        except NodeError as error:
            if error.status == 403:
                error.hint = "verification needs a member's token: `quorate token create ... --member KEY`"
            raise
        if member(answer, "encoded", str) == self._chain and self._views:
            return
        found = views.check_chain(binary(answer, "encoded"), self.seed)
        with self.lock():
            require(found[: len(self._views)] == self._views[: len(found)], "the view chain contradicts an earlier one")
            if len(found) >= len(self._views):
                # In this order, a thread that has the new views also puts the new chain into its proofs.
                self._chain, self._views = answer["encoded"], found

    def _place(self, header: Header, certificate: Certificate, trxs: Sequence[Trx]) -> Position:
        if header.view >= len(self._views):
            self.anchor()
        views.certify(self._views, header, certificate)
        require(
            header.id <= self._last_blocks.get(header.view, header.id),
            f"view {header.view} has ended before block {header.id}",
        )
        if views.ends_view(header, trxs, self.seed):
            self._last_blocks[header.view] = header.id
        return Position(header.view, header.id, header.hash)

    def _certify(self, header: Header, certificate: Certificate, trxs: Sequence[Trx] = ()) -> Position:
        return self.note(self._place(header, certificate, trxs), header.previous)

    def _certified(self, block: int) -> tuple[Header, Certificate, list[Trx]]:
        answer = self.http.get(f"{self.path}/certified/{block}")
        found = read_block(binary(answer, "block"))
        return found.header, read_certificate(binary(answer, "certificate")), found.trxs

    def place_of(self, block: int) -> Position:
        return self._place(*self._certified(block))

    def _file(self, kind: str, **parts: str) -> dict[str, str]:
        return {"kind": kind, "group_id": self.seed.group, **parts, "views": self._chain}

    def is_hidden(self, map: str) -> bool:
        return self.seed.is_private and is_encrypted(map)

    def _open(self, map: str, key: bytes, stored: bytes | None) -> bytes | None:
        return None if stored is None else open_value(self.seed.cipher, map, key, stored)

    def _proved(self, map: str, key: bytes, floor: int, **options: str) -> Any:
        """The node's answer with a proof; None if it says that its last block has no state root."""
        # With this header an honest node that is behind waits until it has the block.
        session = {"x-quorate-session": str(floor)} if floor else {}
        try:
            return self.http.get(f"{self.path}/app/kv", {"map": map, "key": key, "prove": "true", **options}, session)
        except NodeError as error:
            # 403: the token may not order the block of a linearizable read.
            if error.status != 409 and not (options and error.status == 403):
                raise
            return None

    def value(self, map: str, key: bytes) -> Value:
        floor = self.seen.block
        answer = self._proved(map, key, floor)
        if answer is None:
            self.anchor()
            rooted = next((view for view in self._views if view.format >= FORMAT_WITH_ROOT), None)
            require(not rooted or floor <= rooted.parent[0], "the node withholds a proof that the group's blocks allow")
            # A new or just upgraded group has no block with a root yet. An older node orders one only for this read.
            answer = self._proved(map, key, floor, consistency="linearizable") if rooted else None
            if answer is None:
                remedy = "write something to the group first" if rooted else _UPGRADE
                self.unverifiable("the node has no block of format 4, so it proves no values", remedy)
                return self.claimed_value(map, key)
        file = member(answer, "proof", dict)
        proof = ValueProof(binary(file, "proof"))
        require((proof.map, proof.key) == (map, key), "the proof is of another key")
        at = self._certify(proof.header, proof.certificate)
        if at.block < floor:
            raise StaleAnswer(f"the value is of block {at.block}, but block {floor} was verified before")
        value, verified = self._open(map, key, proof.value), True
        said = None if answer.get("value") is None else binary(answer, "value")
        if proof.value is None or value is not None:
            require(said == value, "the value differs from its proof")
        elif self.is_hidden(map):
            self.hidden_map()
            value, verified = said, False
        unreadable = value is None and proof.value is not None
        return Value(
            map,
            key,
            value,
            at.block,
            str(at),
            self._file("quorate.value.v1", proof=file["proof"]),
            unreadable,
            verified,
        )

    def id_of(self, idempotency_key: str) -> str:
        digest = hash_fields("quorate.idempotency.v1", self.seed.cipher, idempotency_key.encode())
        return str(UUID(bytes=digest[:16], version=4))

    def require_kept(self, trx_id: str) -> None:
        """Raises MissingHistory if the node has pruned a transaction. Older nodes say so only at this path."""
        try:
            self.http.get(f"{self.path}/app/tx", {"transaction_id": trx_id})
        except NodeError as error:
            if error.code != "ResourceNotFound":
                raise
            raise MissingHistory(error.message, error.hint) from None

    def final(self, trx_id: str, once: bool = False) -> tuple[Receipt, Trx]:
        """Waits until a transaction is in a certified block, or asks once."""
        is_first = True

        def look() -> dict[str, str] | None:
            nonlocal is_first
            try:
                return {"encoded": member(self.http.get(f"{self.path}/receipt/{trx_id}"), "encoded", str)}
            except NodeError as error:
                if error.code != "not_found":
                    raise
            if is_first:
                is_first = False
                self.require_kept(trx_id)
            return None

        answer = self.await_final(trx_id, look, once)
        found = read_receipt(binary(answer, "encoded"))
        require(found.trx.id == trx_id, "the receipt is of another transaction")
        at = self._certify(found.header, found.certificate, [found.trx])
        file = self._file("quorate.receipt.v1", trx_id=trx_id, receipt=answer["encoded"])
        return Receipt(trx_id, at.block, str(at), found.header.time, found.trx.sender, found.status, file), found.trx

    def receipt(self, trx_id: str, once: bool) -> Receipt:
        return self.final(trx_id, once)[0]

    def confirm(self, trx_id: str, writes: list[MapWrite], idempotency_key: str) -> Receipt:
        receipt, trx = self.final(trx_id)
        asked = []
        for write in writes:
            # The ledger has no conditional delete: it compares and empties the key, and then deletes it.
            splits = write.is_conditional and write.value is None
            asked += [write._replace(value=b""), MapWrite(write.map, write.key, None)] if splits else [write]
        found = writes_of(trx, self.seed.cipher)
        require(
            len(asked) == len(found) and all(map(self._is_same, asked, found)),
            "the transaction has other writes than the client has sent",
        )
        if receipt.status is None and any(write.is_conditional for write in writes):
            self._no_results()
            status = member(self.http.get(f"{self.path}/app/tx", {"transaction_id": trx_id}), "status", str)
            return replace(receipt, status="done" if status == "Committed" else "condition_failed", verified=False)
        return receipt

    def proves_conditions(self) -> bool:
        if self._views[-1].format == 1:
            self.anchor()
        if self._views[-1].format == 1:
            self._no_results()
        return self._views[-1].format > 1

    def _no_results(self) -> None:
        self.unverifiable("blocks of format 1 do not prove whether a condition has held", _UPGRADE)

    def _is_same(self, asked: MapWrite, found: MapWrite) -> bool:
        def fits(plain: bytes | None, stored: bytes | None) -> bool:
            if plain is None or stored is None:
                return plain is stored
            return self.is_hidden(asked.map) or self._open(asked.map, asked.key, stored) == plain

        same = (asked.map, asked.key, asked.is_conditional) == (found.map, found.key, found.is_conditional)
        return same and fits(asked.value, found.value) and fits(asked.expected, found.expected)

    def post(self, trx: Trx, block: int, time: int, position: str) -> Post:
        """A verified transaction as a post. That of a private group has no content."""
        data = None if self.seed.is_private else decrypt(self.seed.cipher, trx.data)
        return Post(trx.id, trx.sender, data, block, time, position, not self.seed.is_private)

    def head(self) -> Position:
        head = self.claimed_head()
        return self._certify(*self._certified(head)) if head else self.genesis

    def verifier(self) -> Callable[[Frame], Step]:
        return self._step

    def _step(self, frame: Frame) -> Step:
        block = read_block(binary(frame.block, "block"))
        header = block.header
        at = self._certify(header, read_certificate(binary(frame.block, "certificate")), block.trxs)
        events: list[Event] = []
        for trx in block.trxs:
            trx.check(self.seed.group, header.format)
            if trx.type == POST:
                place = at.at(len(events) + 1)
                events.append(Event(place, self.post(trx, at.block, header.time, str(place))))
        if frame.block.get("writes") is None:
            return Step(at, events, header.previous, lacks_writes=True)
        rows = read_writes(Reader(binary(frame.block, "writes"), "the write set", 1), header)
        return Step(at, [*events, *changes(self, block, rows, at.at(len(events)), frame.claims)], header.previous)
