"""The folder and the clocks with which a story of a consortium runs."""

import subprocess
import tempfile
from contextlib import ExitStack
from pathlib import Path
from random import Random

from harness.node import ROOT

from ..broken import Broken, Outcome
from .events import Events
from .machines import Machines
from .plot import Story, story


class Stage:
    """Compiles the library that gives each node a clock of its own."""

    def __init__(self, stack: ExitStack, program: str, old: str | None) -> None:
        self.program, self.old = program, old
        self.clock = Path(stack.enter_context(tempfile.TemporaryDirectory())) / "clock.so"
        subprocess.run(["cc", "-shared", "-fPIC", "-o", self.clock, ROOT / "tests/clock.c"], check=True)

    def story(self, seed: int, steps: int | None) -> Story:
        return story(seed, steps or 12, bool(self.old))

    def failure_of(self, story: Story) -> Outcome | None:
        first = self.old if self.old and story.setting.begins_old else self.program
        with tempfile.TemporaryDirectory() as folder, ExitStack() as stack:
            machines = Machines(stack, Path(folder), first, self.clock)
            try:
                events = Events(machines, story.setting, self.program)
                for step in story.steps:
                    machines.script.append(f"\n# {step.kind}")
                    events.random = Random(step.seed)
                    getattr(events, step.kind)()
                    events.promises.check()
            except Broken as broken:
                return broken, machines.script + machines.last_words()
        return None
