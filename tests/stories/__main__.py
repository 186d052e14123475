"""Plays stories from a seed on. The first that fails is shrunk, and printed as a shell script."""

import argparse
import itertools
import sys
import tempfile
import time
from contextlib import ExitStack
from dataclasses import replace
from pathlib import Path

from harness.api import Failure, duration
from harness.node import TESTED, Node, Program

from .play import Broken, Play
from .plot import Story, story
from .server import Server


class Stage:
    """Starts each release of PostgreSQL when a story first needs it."""

    def __init__(self, stack: ExitStack, program: str, old: str | None) -> None:
        self.stack, self.program, self.old = stack, Program(program), old
        self.folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        self.folder.chmod(0o755)
        self.servers: dict[int, Server] = {}

    def failure_of(self, story: Story) -> tuple[Broken, list[str]] | None:
        if (release := story.setting.release) not in self.servers:
            self.servers[release] = self.stack.enter_context(Server(release, self.folder / str(release)))
        with tempfile.TemporaryDirectory() as folder, Node(Path(folder) / "node", program=self.program) as node:
            play = Play(story, self.servers[release], node, self.old)
            try:
                play.run()
            except Broken as broken:
                said = play.log.read_text().splitlines() if play.log.exists() else []
                return broken, play.script + [f"# {line}" for line in said[-20:]]
        return None

    def shrink(self, story: Story, failure: tuple[Broken, list[str]]) -> tuple[Broken, list[str]]:
        """Leaves out ever smaller runs of steps while the same promise breaks."""
        size = len(story.steps) // 2
        while size:
            for start in reversed(range(0, len(story.steps), size)):
                kept = [it for at, it in enumerate(story.steps) if at - start not in range(size) or it.kind == "update"]
                shorter = replace(story, steps=kept)
                if (found := self.failure_of(shorter)) and found[0].promise == failure[0].promise:
                    story, failure = shorter, found
            size //= 2
        return failure


def main() -> int:
    parser = argparse.ArgumentParser(prog="stories", description=__doc__)
    parser.add_argument("--program", default=TESTED)
    parser.add_argument("--old", help="an earlier release, with which some records begin")
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--steps", type=int, default=40)
    parser.add_argument("--no-shrink", action="store_true")
    end = parser.add_mutually_exclusive_group(required=True)
    end.add_argument("--stories", type=int)
    end.add_argument("--duration", type=duration, help="such as 90s, 20m or 2h")
    given = parser.parse_args()
    began, played = time.monotonic(), 0
    with ExitStack() as stack:
        stage = Stage(stack, given.program, given.old)
        for seed in itertools.islice(itertools.count(given.seed), given.stories):
            if given.duration and time.monotonic() - began > given.duration:
                break
            told = story(seed, given.steps, bool(given.old))
            print(f"seed {seed}: {told.setting}", flush=True)
            if failure := stage.failure_of(told):
                print(f"seed {seed} fails: {failure[0]}", flush=True)
                broken, script = failure if given.no_shrink else stage.shrink(told, failure)
                print("#!/bin/sh", "# It needs a node, and a server with the roles of server.py.", *script, sep="\n")
                print(f"# {broken}\n{played} passed, 1 failed")
                return 1
            played += 1
    print(f"{played} passed, 0 failed")
    return 0


try:
    sys.exit(main())
except Failure as failure:
    sys.exit(f"stories: {failure}")
