"""Which differences from the last release the changelog announces."""

import re
from collections.abc import Sequence

Entry = list[str]
"""The texts in backticks of one list item."""


def actions(changelog: str) -> list[Entry]:
    """The list items under "Action required" in the newest section."""
    newest = re.split(r"^## .*$", changelog, flags=re.M)[1]
    required = re.search(r"^### Action required$(.*?)(?=^### |\Z)", newest, re.M | re.S)
    items = re.split(r"^[*-] ", required[1], flags=re.M) if required else []
    return [re.findall(r"`([^`]+)`", item) for item in items]


def announces(entries: Sequence[Entry], names: Sequence[str]) -> bool:
    """Whether one entry has all these names. A name does not count as part of a longer word, flag or path."""
    patterns = [rf"(?<![\w/-]){re.escape(name)}(?![\w/-])" for name in names]
    return any(all(re.search(pattern, "\n".join(entry)) for pattern in patterns) for entry in entries)
