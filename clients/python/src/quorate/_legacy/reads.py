"""Blocks that the view chain verifies. A function returns None if the node's block is of format 5."""

import time
from collections.abc import Callable, Sequence
from dataclasses import replace

from .._ledger import Frame, Ledger, Step
from .._position import Position
from ..results import Post
from ..verify._legacy.block import Certificate, read_block, read_certificate
from ..verify.basis import Basis
from ..verify.block import Header, is_legacy
from ..verify.codec import binary, member, require
from ..verify.trx import Trx
from .changes import step_of
from .committees import Committees


def _certify(
    ledger: Ledger, chain: Committees, header: Header, certificate: Certificate, trxs: Sequence[Trx] = ()
) -> tuple[Position, Basis]:
    ledger.trust.require_no_witnesses()
    at, basis = chain.place(header, certificate, trxs)
    return ledger.note(at, header.previous), basis


def _certified(ledger: Ledger, block: int) -> tuple[Header, Certificate, list[Trx]] | None:
    answer = ledger.http.get(f"{ledger.path}/certified/{block}")
    if not is_legacy(data := binary(answer, "block")):
        return None
    found = read_block(data)
    return found.header, read_certificate(binary(answer, "certificate")), found.trxs


def place_of(ledger: Ledger, chain: Committees, block: int) -> Position | None:
    certified = _certified(ledger, block)
    return chain.place(*certified)[0] if certified else None


def head(ledger: Ledger, chain: Committees) -> Position | None:
    began, block = time.time_ns(), ledger.claimed_head()
    if not block:
        return replace(ledger.genesis, anchor=chain.views[0].anchor())
    if not (certified := _certified(ledger, block)):
        return None
    at, _ = _certify(ledger, chain, *certified)
    ledger.trust.require_recent(at.block, certified[0].time, began)
    return at


def step(
    ledger: Ledger, frame: Frame, data: bytes, by: Committees | Callable[[Header, Frame], tuple[Position, Basis]]
) -> Step:
    """Verifies a block of a stream: by the view chain, or after an upgrade by a function that asks for proofs."""
    block = read_block(data)
    if isinstance(by, Committees):
        certificate = read_certificate(binary(frame.block, "certificate"))
        return step_of(ledger, block, frame, *_certify(ledger, by, block.header, certificate, block.trxs))
    return step_of(ledger, block, frame, *by(block.header, frame))


def claimed_post(ledger: Ledger, post: Post) -> Post:
    """A post of a private group with the content that the node has decrypted."""
    query = {"start_trx": post.trx_id, "include_start_trx": "true", "num": "1"}
    found = ledger.http.get(f"/app/api/v1/group/{ledger.trust.group}/content", query)
    require(
        isinstance(found, list) and found and member(found[0], "TrxId", str) == post.trx_id,
        "the node returned a different post",
    )
    return replace(post, data=None if found[0].get("Unreadable") else binary({"Data": ""} | found[0], "Data"))
