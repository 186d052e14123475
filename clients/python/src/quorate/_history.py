"""The blocks that have written one key. The node names them, and the client verifies each."""

from collections.abc import Iterator

from ._ledger import Ledger, Step
from .errors import MissingHistory
from .verify.codec import member, require

_OUT_OF_PLACE = "the history has a block out of place"
_PAGE = 20
"""Changes in a page. Pages carry values that the client does not use, and 20 of the largest fit into an answer."""


def _blocks(ledger: Ledger, map: str, key: bytes, newest_first: bool) -> Iterator[int]:
    query: dict[str, str | bytes | int] = {"map": map, "key": key, "limit": _PAGE}
    query["order"] = "newest" if newest_first else "oldest"
    last, is_over = None, False
    while not is_over:
        # One deadline covers all pages up to the next block, so that pages without news cannot go on for ever.
        with ledger.http.call():
            news: list[int] = []
            while not news and not is_over:
                page = ledger.http.get(f"{ledger.path}/app/history", query)
                for change in member(page, "changes", list):
                    block = member(change, "block", int)
                    if block != last:
                        require(block > 0 and (last is None or (block < last) == newest_first), _OUT_OF_PLACE)
                        news.append(last := block)
                if not (is_over := page.get("next") is None):
                    query["from"] = member(page, "next", str)
        gap = page.get("missing") and MissingHistory(
            f"the node lacks the blocks up to {member(page['missing'], 'last', int)}",
            "ask a node that has the whole ledger; newest_first=True yields what this one has before this error",
        )
        if gap and not newest_first:
            raise gap
        yield from news
        if gap and is_over:
            raise gap


def steps_of(ledger: Ledger, map: str, key: bytes, newest_first: bool) -> Iterator[Step]:
    for block in _blocks(ledger, map, key, newest_first):
        with ledger.http.call():
            step = ledger.verifier()(ledger.frame(block))
        require(step.position.block == block, _OUT_OF_PLACE)
        yield step
