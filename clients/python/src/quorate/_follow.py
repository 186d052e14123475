"""Follows a ledger block by block. The client filters, because a node's filter could drop events unnoticed."""

import time
from collections.abc import Generator
from contextlib import closing
from dataclasses import replace

from ._ledger import Ledger, Step
from ._position import Position
from .errors import NodeError, QuorateError, StaleAnswer, Unreachable
from .verify.codec import require

_PAUSE = 0.25
"""Seconds before the client opens a lost stream again."""


def steps(ledger: Ledger, after: Position, live: bool) -> Generator[Step, None, None]:
    """Every block after a position, once and in order. The first may be the rest of the position's own block."""
    require(after.block or after.hash == ledger.genesis.hash, "the position is of another group")
    goal = 0 if live else max(ledger.claimed_head(), ledger.seen.block, after.block)
    reached, lost_at = 0, None
    while True:
        # The position's block comes again if it has more events, or if the next block does not name its hash.
        repeats = after.block > 0 and (after.event is not None or not ledger.links_blocks)
        number = after.block if repeats else after.block + 1
        failure: QuorateError
        before = reached
        try:
            verify = ledger.verifier()
            with closing(ledger.frames(number, live)) as frames:
                for frame in frames:
                    if frame is None:
                        lost_at = None
                        continue
                    step = verify(frame)
                    at = step.position
                    require(at.block == number, f"the stream has block {at.block} where block {number} belongs")
                    fits = at.hash == after.hash if at.block == after.block else step.previous in (None, after.hash)
                    require(fits and at.view >= after.view, f"block {at.block} is of another history than the position")
                    if at.block > reached:
                        reached, lost_at = at.block, None
                    if at.block > after.block:
                        yield step
                    elif after.event is not None:
                        yield replace(step, events=step.events[after.event :])
                    number, after = number + 1, after if step.is_signature else at
            if not live and number > goal:
                return
            if not live and reached == before:
                raise StaleAnswer(f"the stream ends before block {goal}")
            failure = Unreachable("the node has ended the stream")
        except Unreachable as error:
            failure = error
        except NodeError as error:
            # `not_found`: the node has not reached the position yet.
            if error.status < 502 and error.code != "not_found":
                raise
            failure = error
        lost_at = lost_at or time.monotonic()
        if time.monotonic() - lost_at >= ledger.http.timeout:
            raise failure
        time.sleep(_PAUSE)
