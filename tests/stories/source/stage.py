"""The servers and the node on which a story of a source runs."""

import tempfile
from contextlib import ExitStack
from pathlib import Path

from harness.node import Node, Program

from ..broken import Broken, Outcome
from .play import Play
from .plot import Story, story
from .server import Server


class Stage:
    """Starts each release of PostgreSQL when a story first needs it."""

    def __init__(self, stack: ExitStack, program: str, old: str | None) -> None:
        self.stack, self.program, self.old = stack, Program(program), old
        self.folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        self.folder.chmod(0o755)
        self.servers: dict[int, Server] = {}

    def story(self, seed: int, steps: int | None) -> Story:
        return story(seed, steps or 40, bool(self.old))

    def failure_of(self, story: Story) -> Outcome | None:
        if (release := story.setting.release) not in self.servers:
            self.servers[release] = self.stack.enter_context(Server(release, self.folder / str(release)))
        with tempfile.TemporaryDirectory() as folder, Node(Path(folder) / "node", program=self.program) as node:
            play = Play(story, self.servers[release], node, self.old)
            try:
                play.run()
            except Broken as broken:
                said = play.log.read_text().splitlines() if play.log.exists() else []
                needs = "# It needs a node, and a server with the roles of server.py."
                return broken, [needs, *play.script, *(f"# {line}" for line in said[-20:])]
        return None
