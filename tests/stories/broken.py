"""How a story fails."""

from harness.api import Failure


class Broken(Failure):
    """`promise` tells failures apart while a story shrinks."""

    def __init__(self, promise: str, details: object) -> None:
        super().__init__(f"{promise}: {details}")
        self.promise = promise


Outcome = tuple[Broken, list[str]]
"""A broken promise, and the shell script that has led to it."""
