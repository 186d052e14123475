"""Verified answers of `cft` groups."""

import re
from collections import OrderedDict
from collections.abc import Callable

from ._http import Http, parse, pauses
from ._ledger import Frame, Ledger, Step, claimed
from ._position import Position
from .errors import NodeError, NotFinal, Rejected, StaleAnswer, VerificationFailed
from .results import Change, Post, Receipt, Value
from .verify.codec import binary, member, require
from .verify.maps import MapWrite
from .verify.seed import Seed
from .verify.service import Entry, Frontier, ServiceReceipt, check_receipt, hands_over, is_founded

_MAX_KEYS = 10_000
"""Keys whose latest write the client remembers."""
_MAX_RECOVERIES = 100
_MAX_SIGNATURES = 1000
"""Signatures in a row at the end of a ledger. Each election adds one."""
_IDEMPOTENCY = "public:quorate.idempotency"
_RESERVED = ("public:ccf.", "public:quorate.")


class ServiceLedger(Ledger):
    links_blocks = False
    id_pattern = re.compile(r"[0-9]{1,15}\.[0-9]{1,15}")

    def __init__(
        self, http: Http, seed: Seed, allow_unverified: bool, seen: str | None, certificate: str | None
    ) -> None:
        super().__init__(http, seed, allow_unverified, seen)
        self._certificate = (certificate or "").strip()
        self._latest: OrderedDict[tuple[str, bytes], int] = OrderedDict()

    def anchor(self) -> None:
        with self.lock:
            present = member(self.http.get(f"{self.path}/node/network"), "service_certificate", str)
            if self._certificate and present.split() == self._certificate.split():
                return
            statement = self.http.raw(f"{self.path}/app/kv/public:quorate.genesis/owner_signature")
            is_first = not self._certificate and is_founded(self.seed, present, statement)
            if not is_first and self._after_recoveries(statement) != present:
                raise VerificationFailed(
                    "no chain of signatures leads from the seed to the service's certificate",
                    "ask a node with the whole ledger; after a recovery without the old key, get the certificate from "
                    "the operator and pass it as service_certificate",
                )
            self._certificate = present

    def _after_recoveries(self, statement: bytes) -> str:
        """The last certificate to which handovers lead from the trusted one."""
        rows = self.http.get(f"{self.path}/app/kv/public:quorate.service_handovers")
        handovers = [binary(row, "value") for row in member(rows, "entries", list)[:_MAX_RECOVERIES]]
        query = {"map": "public:ccf.gov.service.info", "key": "\0" * 8, "order": "oldest", "limit": "1"}
        trusted = self._certificate
        # A recovery writes the row twice: with the new certificate, and when the service opens.
        for _ in range(2 * _MAX_RECOVERIES):
            page = self.http.get(f"{self.path}/app/history", query)
            for change in member(page, "changes", list)[:1]:
                later = member(parse(member(change, "value", str)), "cert", str)
                if not trusted:
                    trusted = later if is_founded(self.seed, later, statement) else ""
                elif any(hands_over(trusted, later, handover) for handover in handovers):
                    trusted = later
            if page.get("next") is None:
                break
            query["from"] = member(page, "next", str)
        return trusted

    def _check(self, proof: object) -> tuple[Entry, ServiceReceipt, Position]:
        """Checks `entry` and `receipt` of an answer. Of a signature it checks only the receipt."""
        entry, json = Entry(binary(proof, "entry")), member(proof, "receipt", dict)
        try:
            receipt = check_receipt(json, self._certificate)
        except VerificationFailed:
            # The client has no certificate yet, or a recovery has replaced it.
            self.anchor()
            receipt = check_receipt(json, self._certificate)
        at = Position(entry.view, entry.seqno, entry.leaf)
        if receipt.leaf:
            require(receipt.leaf == entry.leaf, "the receipt is of another entry")
            self.note(at)
            self._remember(entry)
        return entry, receipt, at

    def _remember(self, entry: Entry) -> None:
        with self.lock:
            for map, key, _ in entry.rows:
                self._latest[map, key] = max(entry.seqno, self._latest.pop((map, key), 0))
                if len(self._latest) > _MAX_KEYS:
                    self._latest.popitem(last=False)

    def is_hidden(self, map: str) -> bool:
        return not map.startswith("public:")

    def proves_conditions(self) -> bool:
        return False

    def value(self, map: str, key: bytes) -> Value:
        if self.is_hidden(map):
            self.hidden_map()
            return self.claimed_value(map, key)
        with self.lock:
            floor = self._latest.get((map, key), 0)
        try:
            answer = self.http.get(f"{self.path}/app/kv", {"map": map, "key": key, "prove": "true"})
        except NodeError as error:
            if error.code != "ResourceNotFound":
                raise
            self.require_group()
            if floor:
                raise StaleAnswer(f"the node knows no write of the key, but entry {floor} has one") from None
            self.unverifiable("the node knows no write of the key, and a cft group cannot prove absence")
            return self.claimed_value(map, key)
        file = member(answer, "proof", dict)
        entry, receipt, at = self._check(file)
        values = [row.value for row in entry.rows if (row.map, row.key) == (map, key)]
        names = member(file, "group_id", str), member(file, "map", str), binary(file, "key")
        require(receipt.leaf and values and names == (self.seed.group, map, key), "the proof is of another key")
        if at.block < floor:
            raise StaleAnswer(f"the value is of entry {at.block}, but entry {floor} has written the key later")
        require(
            values[0] == (None if answer.get("value") is None else binary(answer, "value")),
            "the value differs from its proof",
        )
        return Value(map, key, values[0], at.block, str(at), file)

    def _final(self, trx_id: str, timeout: float) -> tuple[Receipt, Entry]:
        for _ in pauses(timeout):
            status = member(self.http.get(f"{self.path}/app/tx", {"transaction_id": trx_id}), "status", str)
            if status == "Invalid":
                raise Rejected(f"an election has undone transaction {trx_id}", "send the write again")
            if status == "Committed":
                proof = self.frame(int(trx_id.split(".")[1])).block
                entry, receipt, at = self._check(proof)
                require(receipt.leaf and entry.id == trx_id, "the receipt is of another transaction, or of a signature")
                return Receipt(trx_id, at.block, str(at), entry.time, None, "done", proof["receipt"]), entry
        raise NotFinal(f"transaction {trx_id} is not committed after {timeout} s", trx_id)

    def receipt(self, trx_id: str, timeout: float) -> Receipt:
        return self._final(trx_id, timeout)[0]

    def confirm(self, trx_id: str, writes: list[MapWrite], idempotency_key: str | None, timeout: float) -> Receipt:
        receipt, entry = self._final(trx_id, timeout)
        asked = {(write.map, write.key): write.value for write in writes if not self.is_hidden(write.map)}
        found = {(row.map, row.key): row.value for row in entry.rows if not row.map.startswith(_RESERVED)}
        hides = any(self.is_hidden(write.map) for write in writes)
        require(
            asked == found and hides == entry.has_private_part,
            "the transaction has other writes than the client has sent",
        )
        keys = [row.key for row in entry.rows if row.map == _IDEMPOTENCY and row.value is not None]
        require(not idempotency_key or idempotency_key.encode() in keys, "the transaction has another idempotency key")
        return receipt

    def head(self) -> Position:
        head = self.claimed_head()
        for seqno in range(head, max(0, head - _MAX_SIGNATURES), -1):
            _, receipt, at = self._check(self.frame(seqno).block)
            if receipt.leaf:
                return at
        return self.seen

    def verifier(self) -> Callable[[Frame], Step]:
        frontier = Frontier()

        def step(frame: Frame) -> Step:
            entry, receipt, at = self._check(frame.block)
            frontier.append(entry, receipt)
            if not receipt.leaf:
                return Step(at, [], is_signature=True)
            said = [
                (member(claim, "map", str), claimed(claim, "key") or b"", claimed(claim, "value"))
                for claim in frame.claims
            ]
            rows = [*entry.rows, *(row for row in said if entry.has_private_part and self.is_hidden(row[0]))]
            events: list[Post | Change] = [
                Change(
                    map,
                    key,
                    value,
                    entry.id,
                    None,
                    at.block,
                    entry.time,
                    str(at.at(number)),
                    verified=not self.is_hidden(map),
                )
                for number, (map, key, value) in enumerate(rows, 1)
            ]
            return Step(at, events, has_hidden_writes=entry.has_private_part)

        return step
