"""Reads the keys that the node lists, one by one. The node could omit some."""

from collections.abc import Iterator

from ._ledger import Ledger
from ._past import Moment, value_at
from .results import Value
from .verify.codec import binary, member, require


def listed(ledger: Ledger, map: str, start: bytes, moment: Moment | None) -> Iterator[Value]:
    """Each step needs an enclosing `Http.call`."""
    query: dict[str, str | bytes] = {"map": map, "prefix": start, "value_bytes": "1"}
    query |= {"at": moment.text} if moment else {}
    last = None
    while True:
        page = ledger.http.get(f"{ledger.path}/app/kv", query)
        entries = member(page, "entries", list)
        if moment:
            query["at"] = str(moment.named_by(page.get("at")))
        for entry in entries:
            key = binary(entry, "key")
            require(key.startswith(start) and (last is None or last < key), "the list has a key out of place")
            last, found = key, value_at(ledger, map, key, moment) if moment else ledger.value(map, key)
            if moment and found.block:
                # The first answer has settled which block a time stands for.
                moment = Moment.given(found.block)
            if found.value is not None or found.unreadable:
                yield found
        # Only a page of the past can be empty before the end.
        if page.get("next") is None or not (entries or moment):
            return
        query["from"] = member(page, "next", str)
