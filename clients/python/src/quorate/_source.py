"""Reads the bytes that an application gives for a detached value."""

import io
import os
from collections.abc import Iterator, Mapping
from contextlib import AbstractContextManager, nullcontext
from decimal import Decimal
from pathlib import Path
from typing import BinaryIO

from ._json import Json, to_json
from .errors import InvalidInput
from .verify.detached import LARGEST, PIECE, Hashes

Source = str | bytes | Json | os.PathLike[str] | BinaryIO
"""The value itself, the `Path` of a file, or a file that is open for reading bytes."""


def opened(source: Source) -> AbstractContextManager[BinaryIO]:
    if isinstance(source, os.PathLike):
        return Path(source).open("rb")
    if isinstance(source, Mapping | list | tuple | int | float | Decimal):
        source = to_json(source)
    if isinstance(source, str | bytes):
        return io.BytesIO(source.encode() if isinstance(source, str) else source)
    if isinstance(source, io.TextIOBase) or not hasattr(source, "read"):
        raise InvalidInput(
            f"the value is of type {type(source).__name__}", 'pass bytes, a dict, a Path, or open(NAME, "rb")'
        )
    return nullcontext(source)


def _within_limit(size: int) -> int:
    if size > LARGEST:
        raise InvalidInput("a detached value has at most 1 GiB", "split it among several keys")
    return size


def size_of(file: BinaryIO) -> int | None:
    """How many bytes are left, if the file can tell."""
    try:
        at, end = file.tell(), file.seek(0, os.SEEK_END)
        file.seek(at)
    except (OSError, AttributeError):
        return None
    return _within_limit(end - at)


def pieces_of(file: BinaryIO, hashes: Hashes) -> Iterator[bytes]:
    """Adds each piece to `hashes` before it gives it."""
    while piece := file.read(PIECE):
        # A pipe or a socket gives what it has.
        while len(piece) < PIECE and (more := file.read(PIECE - len(piece))):
            piece += more
        _within_limit(hashes.size + len(piece))
        hashes.add(piece)
        yield piece
        if len(piece) < PIECE:
            return
