"""The commands of docs/origins/quorum-api.md succeed, and print what the page shows."""

import os
import re
import shutil
import signal
import socket
import tempfile
import unittest
from contextlib import ExitStack, suppress
from pathlib import Path

from harness.api import PATIENCE
from harness.node import ROOT, TESTED, Program

PAGE = ROOT / "docs/origins/quorum-api.md"
PORT = re.compile(r"(?:(?<=127\.0\.0\.1:)|(?<=/tcp/))\d+")


def blocks(language: str) -> str:
    """The page's code blocks in this language, joined."""
    return "".join(re.findall(rf"(?ms)^```{language}\n(.*?)^```", PAGE.read_text("utf-8")))


def on_free_ports(script: str) -> str:
    with ExitStack() as stack:
        free = {port: stack.enter_context(socket.create_server(("127.0.0.1", 0))) for port in set(PORT.findall(script))}
        return PORT.sub(lambda port: str(free[port[0]].getsockname()[1]), script)


class QuorumApi(unittest.TestCase):
    def test_the_commands_print_what_the_page_shows(self) -> None:
        scratch = Path(self.enterContext(tempfile.TemporaryDirectory()))
        (scratch / "quorate").symlink_to(TESTED)
        bash = Program(shutil.which("bash") or "bash").having(PATH=f"{scratch}:{os.environ['PATH']}", no_proxy="*")
        script = on_free_ports(blocks("sh"))
        printed = scratch / "printed.log"
        with printed.open("wb") as output:
            shell = bash.popen(
                "-euo", "pipefail", "-c", script, cwd=scratch, stdout=output, stderr=output, start_new_session=True
            )
        try:
            code = shell.wait(PATIENCE)
        finally:
            # A step that fails leaves the nodes running in the shell's process group.
            with suppress(ProcessLookupError):
                os.killpg(shell.pid, signal.SIGKILL)
        files = [*scratch.glob("*.json"), *scratch.glob("*.log")]
        self.assertEqual(code, 0, "".join(f"\n{file.name}:\n{file.read_text()[-2000:]}" for file in files))
        self.assertEqual(printed.read_text(), blocks("json"))
