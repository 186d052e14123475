"""Compares a firm's export with what the firms were told."""

import json
from collections import Counter
from collections.abc import Callable
from pathlib import Path
from typing import Any

from harness.api import Failure, need

from .orders import Order


def _by_key(path: Path) -> dict[str, Any]:
    rows = [json.loads(line) for line in path.read_text().splitlines()]
    if twice := [key for key, count in Counter(row["key"] for row in rows).items() if count > 1]:
        raise Failure(f"{path} has several versions of {twice}, so a repetition has counted twice")
    return {row["key"]: row for row in rows}


def missing(export: Path) -> set[tuple[str, str, str]]:
    """The writer, key and version of each paper that the firm should have, and lacks."""
    files = _by_key(export / "files.jsonl").values()
    return {(file["writer"], file["key"], file["version"]) for file in files if file["status"] == "missing"}


def check_notes(export: Path, keys: list[str]) -> None:
    notes = _by_key(export / "values/notes.jsonl")
    for key in keys:
        need(key in notes and notes[key]["value"] == key, f"it lacks the note {key}")


def compare(export: Path, firm: str, orders: list[Order], has_no_copy: Callable[[Order], bool]) -> Counter[str]:
    """Counts the papers by their status. A node may still be fetching the latest writes, so a gap raises NotYet."""
    values, files = _by_key(export / "values/orders.jsonl"), _by_key(export / "files.jsonl")
    statuses: Counter[str] = Counter()
    for order in orders:
        row = values.get(str(order.number))
        need(row and json.loads(row["value"]) == order.value("paid"), f"{firm} has {row} for {order}")
        for name in ("price", "contact", "invoice"):
            file = files[f"{order.number}/{name}"]
            wanted = "saved" if firm in order.parties else "for_others"
            if name == "contact" and order.is_contact_erased:
                wanted = "erased"
            is_lost = file["status"] == "erased" != wanted and has_no_copy(order)
            need(file["status"] == wanted or is_lost, f"{firm} has {file} for {order}")
            if file["status"] == "saved" and (export / file["path"]).read_bytes() != order.paper(name):
                raise Failure(f"{firm} has other bytes in {file}")
            statuses["lost" if is_lost else wanted] += 1
    return statuses
