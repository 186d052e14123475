"""Sends the acts of members and owners, which the node's member signs."""

from typing import Any

from ._blocks import BlockLedger
from ._ledger import Ledger
from ._refusals import require_effect
from .errors import QuorateError
from .results import Receipt
from .verify.codec import member, require
from .verify.items import Item


def act(ledger: Ledger, path: str, **fields: object) -> tuple[Any, tuple[Receipt, Item] | None]:
    """Sends a request once, and waits until it has taken effect. Returns the answer, and the proved transaction."""
    body = {name: value for name, value in fields.items() if value is not None}
    answer = ledger.http.post(f"{ledger.path}/{path}", body)
    if not isinstance(ledger, BlockLedger):
        # A node of a `cft` group answers after the commit.
        return answer, None
    trx_id = member(answer, "trx_id", str)
    require(ledger.id_pattern.fullmatch(trx_id), "the answer has no valid transaction id")
    try:
        receipt, item = ledger.final(trx_id)
        require_effect(receipt)
    except QuorateError as error:
        error.trx_id = trx_id
        raise
    return answer, (receipt, item)
