"""Verified answers of `poa` and `bft` groups."""

import re
from collections.abc import Callable
from contextlib import suppress
from dataclasses import replace
from uuid import UUID

from ._http import Http, pauses
from ._ledger import Frame, Ledger, Step, claimed
from ._position import Position
from .errors import NodeError, NotFinal, StaleAnswer, VerificationFailed
from .results import Change, Post, Receipt, Value
from .verify import views
from .verify.block import (
    ZEROS,
    Block,
    Certificate,
    Header,
    Row,
    read_block,
    read_certificate,
    read_receipt,
    read_writes,
)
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
        with self.lock:
            try:
                answer = self.http.get(f"{self.path}/views")
            except NodeError as error:
                if error.status == 403:
                    error.hint = "verification needs a member's token: `quorate token create ... --member KEY`"
                raise
            if member(answer, "encoded", str) == self._chain and self._views:
                return
            found = views.check_chain(binary(answer, "encoded"), self.seed)
            require(found[: len(self._views)] == self._views[: len(found)], "the view chain contradicts an earlier one")
            if len(found) >= len(self._views):
                self._views, self._chain = found, answer["encoded"]

    def _certify(self, header: Header, certificate: Certificate) -> Position:
        if header.view >= len(self._views):
            self.anchor()
        views.certify(self._views, header, certificate)
        require(
            header.id <= self._last_blocks.get(header.view, header.id),
            f"view {header.view} has ended before block {header.id}",
        )
        if header.next_view != ZEROS:
            self._last_blocks[header.view] = header.id
        return self.note(Position(header.view, header.id, header.hash), header.previous)

    def _file(self, kind: str, **parts: str) -> dict[str, str]:
        return {"kind": kind, "group_id": self.seed.group, **parts, "views": self._chain}

    def is_hidden(self, map: str) -> bool:
        return self.seed.is_private and is_encrypted(map)

    def _open(self, map: str, key: bytes, stored: bytes | None) -> bytes | None:
        return None if stored is None else open_value(self.seed.cipher, map, key, stored)

    def value(self, map: str, key: bytes) -> Value:
        floor = self.seen.block
        # With this header an honest node that is behind waits until it has the block.
        session = {"x-quorate-session": str(floor)} if floor else {}
        try:
            answer = self.http.get(f"{self.path}/app/kv", {"map": map, "key": key, "prove": "true"}, session)
        except NodeError as error:
            if error.status != 409:
                raise
            return self._without_root(map, key, floor)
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

    def _without_root(self, map: str, key: bytes, floor: int) -> Value:
        """The node says that its last block has no state root."""
        self.anchor()
        rooted = next((view for view in self._views if view.format >= FORMAT_WITH_ROOT), None)
        require(not rooted or floor <= rooted.parent[0], "the node withholds a proof that the group's blocks allow")
        if rooted and rooted.number == 0 and not map.startswith("quorate."):
            # The maps of applications are empty before block 1.
            return Value(map, key, None, 0, str(self.genesis))
        remedy = "write something first" if rooted else _UPGRADE
        self.unverifiable("blocks before format 4 prove no values", remedy)
        return self.claimed_value(map, key)

    def final(self, trx_id: str, timeout: float) -> tuple[Receipt, Trx]:
        """Waits until a transaction is in a certified block."""
        for _ in pauses(timeout):
            try:
                answer = self.http.get(f"{self.path}/receipt/{trx_id}")
            except NodeError as error:
                if error.code != "not_found":
                    raise
                continue
            found = read_receipt(binary(answer, "encoded"))
            require(found.trx.id == trx_id, "the receipt is of another transaction")
            at = self._certify(found.header, found.certificate)
            file = self._file("quorate.receipt.v1", trx_id=trx_id, receipt=answer["encoded"])
            return Receipt(
                trx_id, at.block, str(at), found.header.time, found.trx.sender, found.status, file
            ), found.trx
        raise NotFinal(f"the node has no block with transaction {trx_id} after {timeout} s", trx_id)

    def receipt(self, trx_id: str, timeout: float) -> Receipt:
        return self.final(trx_id, timeout)[0]

    def confirm(self, trx_id: str, writes: list[MapWrite], idempotency_key: str | None, timeout: float) -> Receipt:
        if idempotency_key:
            digest = hash_fields("quorate.idempotency.v1", self.seed.cipher, idempotency_key.encode())
            require(trx_id == str(UUID(bytes=digest[:16], version=4)), "the transaction has another idempotency key")
        receipt, trx = self.final(trx_id, timeout)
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

    def _block(self, answer: object) -> tuple[Block, Position]:
        block = read_block(binary(answer, "block"))
        return block, self._certify(block.header, read_certificate(binary(answer, "certificate")))

    def head(self) -> Position:
        head = self.claimed_head()
        return self._block(self.http.get(f"{self.path}/certified/{head}"))[1] if head else self.genesis

    def verifier(self) -> Callable[[Frame], Step]:
        return self._step

    def _step(self, frame: Frame) -> Step:
        block, at = self._block(frame.block)
        header = block.header
        events: list[Post | Change] = []
        for trx in block.trxs:
            trx.check(self.seed.group, header.format)
            if trx.type == POST:
                events.append(self.post(trx, at.block, header.time, str(at.at(len(events) + 1))))
        lacks_writes = frame.block.get("writes") is None
        rows = [] if lacks_writes else read_writes(Reader(binary(frame.block, "writes"), "the write set", 1), header)
        authors = self._authors(block)
        said = {(member(claim, "map", str), claimed(claim, "key")): claim for claim in frame.claims}
        for row in rows:
            value, author = self._open(*row), authors.get(row)
            is_hidden = value is None and row.value is not None and self.is_hidden(row.map)
            if is_hidden and not (claim := said.get((row.map, row.key), {})).get("unreadable"):
                value = claimed(claim, "value")
            trx_id, sender = (author.id, author.sender) if author else (None, None)
            position, unreadable = str(at.at(len(events) + 1)), value is None and row.value is not None
            events.append(
                Change(
                    row.map, row.key, value, trx_id, sender, at.block, header.time, position, unreadable, not is_hidden
                )
            )
        return Step(at, events, header.previous, lacks_writes=lacks_writes)

    def _authors(self, block: Block) -> dict[Row, Trx]:
        """For each value, the last transaction that has written it."""
        authors: dict[Row, Trx] = {}
        for trx, status in zip(block.trxs, block.results, strict=False):
            # Producers accept spellings of a payload that this client does not read. They must not end a stream.
            with suppress(VerificationFailed):
                if status == "done":
                    authors |= {
                        Row(write.map, write.key, write.value): trx for write in writes_of(trx, self.seed.cipher)
                    }
        return authors
