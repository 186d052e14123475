"""The folder and the network with which a story of a consortium runs."""

import tempfile
from contextlib import ExitStack
from pathlib import Path
from random import Random

from harness.lab import Lab, isolate

from ..broken import Broken, Outcome
from .events import Events
from .machines import Machines
from .plot import STEPS, Story, story


class Stage:
    """Moves the process into namespaces of its own, so that no firewall of a story touches the real network."""

    def __init__(self, _: ExitStack, program: str, old: str | None) -> None:
        self.program, self.old = program, old
        isolate()

    def story(self, seed: int, steps: int | None) -> Story:
        return story(seed, steps or STEPS, bool(self.old))

    def failure_of(self, story: Story) -> Outcome | None:
        first = self.old if self.old and story.setting.begins_old else self.program
        with tempfile.TemporaryDirectory() as folder, Lab(Path(folder)) as lab:
            machines = Machines(lab, first)
            try:
                events = Events(machines, story.setting, self.program)
                for step in story.steps:
                    machines.script.append(f"\n# {step.kind}")
                    machines.idle(step.idle)
                    events.random = Random(step.seed)
                    getattr(events, step.kind)()
                    if step.is_quiet and step is not story.steps[-1]:
                        events.promises.check_without_writing()
                    else:
                        events.promises.check(events.random)
            except Broken as broken:
                return broken, machines.script + machines.last_words()
        return None
