"""The memory and the open files of the nodes' processes."""

import os
import re
from pathlib import Path
from statistics import median
from typing import NamedTuple

from harness.lab import Machine

_GROWTH = 1.2
"""A figure is flat if it grows by no more than this factor."""


class Usage(NamedTuple):
    megabytes: float
    """Without the pages of files, which the system can take back."""
    files: float

    def __str__(self) -> str:
        return f"{self.megabytes:.0f} MB and {self.files:.0f} files"

    def exceeds(self, earlier: "Usage") -> bool:
        return any(now > _GROWTH * then for now, then in zip(self, earlier, strict=True))


def measure(machine: Machine) -> Usage:
    machine.check_alive()
    assert machine.process
    folder = Path(f"/proc/{machine.process.pid}")
    sizes = re.findall(r"^(?:RssAnon|VmSwap):\s*(\d+) kB", (folder / "status").read_text(), re.M)
    return Usage(sum(map(int, sizes)) * 1024 / 1e6, len(os.listdir(folder / "fd")))


def typical(samples: list[Usage]) -> Usage:
    return Usage(median(it.megabytes for it in samples), median(it.files for it in samples))
