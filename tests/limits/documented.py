"""Ties each case to the words of the manual that state its limit."""

import functools
import os
import re
import unittest
from collections.abc import Callable
from pathlib import Path
from typing import Any

DOCS = Path(__file__).parents[2] / "docs"
TRIED: list[tuple[str, str]] = []
"""File name of the page, and words of each limit that has a case."""

KIB, MIB = 1 << 10, 1 << 20
_NUMBER = re.compile(r"(?:(?<![\w^])\d+ to )?(?<![\w^])(\d+(?:,\d{3})*)(?:\^(\d+))?( KiB| MiB)?")

slow = unittest.skipIf(os.environ.get("QUORATE_TEST_FORM") == "short", "it takes more than some seconds")


def numbers(words: str) -> list[int]:
    """The numbers in a text, sizes in bytes. Of a range such as `1 to 32` only the upper end."""
    units = {"": 1, " KiB": KIB, " MiB": MIB}
    return [int(n.replace(",", "")) ** int(power or 1) * units[unit] for n, power, unit in _NUMBER.findall(words)]


def tries(page: str, words: str) -> Callable[[Callable[..., None]], Callable[..., None]]:
    """Gives a test the numbers in these words as further arguments. pages_test.py checks that the page has them."""
    TRIED.append((page, words))

    def decorate(test: Callable[..., None]) -> Callable[..., None]:
        @functools.wraps(test)
        def run(*arguments: Any) -> None:
            test(*arguments, *numbers(words))

        return run

    return decorate
