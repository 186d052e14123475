"""Reads the bytes that an application gives for a detached value."""

import io
import os
from collections.abc import Iterator, Mapping
from contextlib import AbstractContextManager, nullcontext, suppress
from decimal import Decimal
from pathlib import Path
from typing import BinaryIO
from weakref import WeakSet

from ._json import Json, to_json
from .errors import InvalidInput
from .verify.detached import LARGEST, PIECE, Hashes

Source = str | bytes | Json | os.PathLike[str] | BinaryIO
"""The value itself, the `Path` of a file, or a file that is open for reading bytes."""

_used_streams: WeakSet[BinaryIO] = WeakSet()
"""Those that an upload has read and cannot rewind. A second upload would take their rest for the whole value."""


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


class UploadBody:
    """The bytes of a file from its present position on, for each attempt of an upload."""

    def __init__(self, file: BinaryIO) -> None:
        self._file = file
        self.hashes = Hashes()
        """Those of the bytes that the present attempt has read."""
        self.size: int | None = None
        """None if the file cannot seek."""
        with suppress(TypeError):
            if file in _used_streams:
                raise InvalidInput("an earlier upload has read from this stream", "open it again, or pass a Path")
        try:
            self._start = file.tell()
            end = file.seek(0, os.SEEK_END)
        except (OSError, AttributeError):
            return
        try:
            file.seek(self._start)
        except OSError:
            raise InvalidInput(
                "the stream seeks only forwards", "open it again, and pass its bytes or a Path"
            ) from None
        self.size = _within_limit(end - self._start)

    def pieces(self) -> Iterator[bytes]:
        if self.size is None:
            # Some objects have no hash, or take no weak reference.
            with suppress(TypeError):
                _used_streams.add(self._file)
        yield from pieces_of(self._file, self.hashes)

    def rewind(self) -> bool:
        """Goes back to the first byte, and says whether that was possible."""
        if self.size is None:
            return self.hashes.size == 0
        self._file.seek(self._start)
        self.hashes = Hashes()
        return True
