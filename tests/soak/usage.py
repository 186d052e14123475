"""The memory and the open files of the nodes' processes."""

import re
from contextlib import suppress
from pathlib import Path
from statistics import median
from typing import NamedTuple

from harness.lab import Machine

_GROWTH = 1.2
"""A figure is flat if it grows by no more than this factor."""
_SEGMENT = re.compile(r"(ledger|index|certificates|hashes)_\d.*")
_KEPT_OPEN = 64
"""`MAX_OPEN_FILES_OF_DISK`: a store closes its older files only when it has so many open."""


class Usage(NamedTuple):
    megabytes: float
    """Without the pages of files, which the system can take back."""
    files: float
    """Without the segments of the ledger that the store may keep open, of which the load makes ever more."""

    def __str__(self) -> str:
        return f"{self.megabytes:.0f} MB and {self.files:.0f} files"

    def exceeds(self, earlier: "Usage") -> bool:
        return any(now > _GROWTH * then for now, then in zip(self, earlier, strict=True))


def measure(machine: Machine) -> Usage:
    machine.check_alive()
    assert machine.process
    folder = Path(f"/proc/{machine.process.pid}")
    sizes = re.findall(r"^(?:RssAnon|VmSwap):\s*(\d+) kB", (folder / "status").read_text(), re.M)
    return Usage(sum(map(int, sizes)) * 1024 / 1e6, _open_files(folder / "fd"))


def _open_files(descriptors: Path) -> int:
    names = []
    for descriptor in descriptors.iterdir():
        # The node may have closed it meanwhile.
        with suppress(FileNotFoundError):
            names.append(descriptor.readlink().name)
    segments = sum(1 for name in names if _SEGMENT.fullmatch(name))
    return len(names) - min(segments, _KEPT_OPEN)


def typical(samples: list[Usage]) -> Usage:
    return Usage(median(it.megabytes for it in samples), median(it.files for it in samples))
