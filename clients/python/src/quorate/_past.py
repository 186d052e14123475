"""Reads keys as they were after an earlier block. Its requests need an enclosing `Http.call`."""

from datetime import UTC, datetime, timedelta
from typing import NamedTuple

from ._blocks import BlockLedger
from ._ledger import Ledger
from ._proved import values_of
from ._prover import UPGRADE
from .errors import InvalidInput, NodeError, StaleAnswer, Unverifiable
from .results import Value
from .verify.codec import require
from .verify.past import Past
from .verify.proof import Proof

_EPOCH = datetime.fromtimestamp(0, UTC)
_FIRST_TIME = 10**17
"""An int from here on is a time in nanoseconds, after 1973. No ledger gets so many blocks."""


class Moment(NamedTuple):
    """A block, or a time that stands for the last block which is not later."""

    text: str
    block: int | None = None
    time_ns: int = 0

    @staticmethod
    def given(at: int | datetime) -> "Moment":
        if type(at) is int and 0 < at < 2**63:
            return Moment(str(at), at) if at < _FIRST_TIME else Moment._of_time(at)
        if isinstance(at, datetime) and at.utcoffset() is not None:
            # A datetime cuts a block's time to microseconds, and must still name that block.
            time_ns = (at - _EPOCH) // timedelta(microseconds=1) * 1000 + 999
            if abs(time_ns) < 2**63:
                return Moment._of_time(time_ns)
        hint = "pass the number of a block, from 1, a datetime with a zone, or the time_ns of a result"
        raise InvalidInput(f"{at!r} does not identify a block", hint)

    @staticmethod
    def _of_time(time_ns: int) -> "Moment":
        seconds, rest = divmod(time_ns, 10**9)
        return Moment(f"{_EPOCH + timedelta(seconds=seconds):%Y-%m-%dT%H:%M:%S}.{rest:09}Z", None, time_ns)

    def named_by(self, said: object) -> int:
        """The block that an answer without proof names."""
        is_number = str(said).isascii() and str(said).isdigit() and len(str(said)) < 20
        require(is_number, "the answer does not name the block that `at` has selected")
        require(self.block in (None, int(str(said))), f"the answer is for block {said}, not block {self.block}")
        return int(str(said))


def answer_to(proof: Proof, map: str, key: bytes | None, moment: Moment) -> Past:
    """Compares a claim with the question. If a time has no later block, the caller must show that none exists."""
    past = proof.claim.past
    require(past, "the proof is not for an earlier state")
    assert past
    is_asked = past.is_whole if key is None else [one.key for one in past.values] == [key]
    require(past.map == map and is_asked, "the proof is for another key or map")
    if moment.block is not None:
        require(past.at.id == moment.block, f"the proof is for block {past.at.id}, not block {moment.block}")
    else:
        is_last = past.at.id == proof.block.id if past.until is None else moment.time_ns < past.until
        require(past.at.time <= moment.time_ns and is_last, f"block {past.at.id} is not the last at {moment.text}")
    return past


def _proved(ledger: BlockLedger, map: str, key: bytes | None, moment: Moment) -> list[Value]:
    query = {"map": map, "at": moment.text} | ({} if key is None else {"key_hex": key.hex()})

    def is_settled(proof: Proof) -> bool:
        return answer_to(proof, map, key, moment).until is not None or moment.block is not None

    def require_no_later(proof: Proof) -> None:
        if not is_settled(proof) and (proof.basis.fresh_at_ns or 0) < moment.time_ns:
            raise StaleAnswer(f"a producer's clock has not reached {moment.text}", "ask for an earlier time")

    proof, at = ledger.proof(query)
    if not is_settled(proof):
        proof, at = ledger.fresh_proof(query, require_no_later)
    return values_of(proof, at)


def _claimed(ledger: Ledger, map: str, key: bytes, moment: Moment) -> Value:
    try:
        value, headers = ledger.read_value({"map": map, "key": key, "at": moment.text})
    except NodeError as error:
        if error.code not in ("ResourceNotFound", "Unreadable"):
            raise
        ledger.require_group()
        block = moment.named_by(error.headers.get("x-quorate-at"))
        return Value(map, key, None, block, unreadable=error.code == "Unreadable", verified=False)
    return Value(map, key, value, moment.named_by(headers.get("x-quorate-at")), verified=False)


def with_proofs(ledger: Ledger) -> BlockLedger | None:
    """None if the group proves no past, and the caller accepts that."""
    if not isinstance(ledger, BlockLedger):
        ledger.unverifiable("a cft group cannot prove what a key had at an earlier entry", "read its history")
    elif ledger.has_proofs():
        return ledger
    else:
        ledger.unverifiable("proofs of earlier states require block format 5", UPGRADE)
    return None


def proved_at(ledger: Ledger, map: str, key: bytes | None, moment: Moment) -> list[Value] | None:
    """One key, or with None the whole map. Returns None if no proof exists, and the caller accepts that."""
    try:
        return _proved(blocks, map, key, moment) if (blocks := with_proofs(ledger)) else None
    except NodeError as error:
        if error.code != "before_upgrade":
            raise
        if not ledger.allow_unverified:
            raise Unverifiable(error.message) from None
        return None


def value_at(ledger: Ledger, map: str, key: bytes, moment: Moment) -> Value:
    found = proved_at(ledger, map, key, moment)
    return found[0] if found else _claimed(ledger, map, key, moment)
