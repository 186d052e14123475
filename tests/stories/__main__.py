"""Plays stories from a seed on. The first that fails is shrunk, and printed as a shell script."""

import argparse
import importlib
import itertools
import sys
import time
from contextlib import ExitStack
from dataclasses import replace
from typing import Any, Protocol

from harness.api import Failure, duration
from harness.node import TESTED

from .broken import Outcome


class Stage(Protocol):
    """What each subject has in its `stage.py`. A story has a `setting`, and `steps` that have a `kind`."""

    def story(self, seed: int, steps: int | None) -> Any: ...

    def failure_of(self, story: Any) -> Outcome | None: ...


def shrink(stage: Stage, story: Any, failure: Outcome) -> Outcome:
    """Leaves out ever smaller runs of steps while the same promise breaks."""
    size = len(story.steps) // 2
    while size:
        for start in reversed(range(0, len(story.steps), size)):
            kept = [it for at, it in enumerate(story.steps) if at - start not in range(size) or it.kind == "update"]
            shorter = replace(story, steps=kept)
            if (found := stage.failure_of(shorter)) and found[0].promise == failure[0].promise:
                story, failure = shorter, found
        size //= 2
    return failure


def main() -> int:
    parser = argparse.ArgumentParser(prog="stories", description=__doc__)
    parser.add_argument("subject", choices=["consortium", "source"])
    parser.add_argument("--program", default=TESTED)
    parser.add_argument("--old", help="the last release, with which some stories begin")
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--steps", type=int)
    parser.add_argument("--without", action="append", default=[], metavar="KIND", help="leaves these steps out")
    parser.add_argument(
        "--two-open-ports", action="store_true", help="in all consortia only two firms accept connections"
    )
    parser.add_argument("--no-shrink", action="store_true")
    end = parser.add_mutually_exclusive_group(required=True)
    end.add_argument("--stories", type=int)
    end.add_argument("--duration", type=duration, help="such as 90s, 20m or 2h")
    given = parser.parse_args()
    if given.two_open_ports and given.subject != "consortium":
        parser.error("--two-open-ports needs the subject consortium")
    began, played = time.monotonic(), 0
    with ExitStack() as stack:
        stage: Stage = importlib.import_module(f"stories.{given.subject}.stage").Stage(stack, given.program, given.old)
        for seed in itertools.islice(itertools.count(given.seed), given.stories):
            if given.duration and time.monotonic() - began > given.duration:
                break
            told = stage.story(seed, given.steps)
            told = replace(told, steps=[step for step in told.steps if step.kind not in given.without])
            if given.two_open_ports:
                told = replace(told, setting=replace(told.setting, has_two_open_ports=True))
            print(f"seed {seed}: {told.setting}", flush=True)
            if failure := stage.failure_of(told):
                print(f"seed {seed} fails: {failure[0]}", flush=True)
                broken, script = failure if given.no_shrink else shrink(stage, told, failure)
                print("#!/usr/bin/env bash", *script, sep="\n")
                print(f"# {broken}\n{played} passed, 1 failed")
                return 1
            played += 1
    print(f"{played} passed, 0 failed")
    return 0


try:
    sys.exit(main())
except Failure as failure:
    sys.exit(f"stories: {failure}")
