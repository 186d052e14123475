"""The program under test: its commands, and its nodes as real processes."""

import argparse
import json
import os
import re
import signal
import socket
import subprocess
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any, Self

from .api import PATIENCE, Api, Failure, NotYet, wait_for

ROOT = Path(__file__).resolve().parents[2]
TESTED = os.path.abspath(os.environ.get("QUORATE_BIN", ROOT / "target/debug/quorate"))
NEWEST_REVISION = 4
"""The revision that the tested program gives to new and upgraded groups."""
RELEASED_REVISION = 3
"""The newest revision that the last release executes."""
_CHEAP_KEYSTORE = {"QUORATE_KEYSTORE_PASSWORD": "a password for tests", "QUORATE_KEYSTORE_WORK_FACTOR": "4"}


def executable(text: str) -> str:
    """The type of an argument that names a program."""
    if not os.access(text, os.X_OK):
        raise argparse.ArgumentTypeError(f"{text} is no program")
    return os.path.abspath(text)


@dataclass(frozen=True)
class Program:
    """A release of `quorate`, and how to run it. It inherits no variable that begins with QUORATE_."""

    path: str = TESTED
    variables: Mapping[str, str] = field(default_factory=dict)
    wrapper: Sequence[str] = ()
    """A command that replaces itself with the program, such as `nsenter` or `prlimit`."""

    def having(self, **variables: str) -> Self:
        return replace(self, variables={**self.variables, **variables})

    def popen(self, *words: object, **options: Any) -> "subprocess.Popen[Any]":
        inherited = {name: value for name, value in os.environ.items() if not name.startswith("QUORATE_")}
        command = [*self.wrapper, os.path.abspath(self.path), *map(str, words)]
        return subprocess.Popen(command, env={**inherited, **_CHEAP_KEYSTORE, **self.variables}, **options)

    def attempt(self, *words: object, feed: str = "", **options: Any) -> "subprocess.CompletedProcess[str]":
        """Runs a command to its end, whatever its exit code is."""
        pipe = subprocess.PIPE
        with self.popen(*words, stdin=pipe, stdout=pipe, stderr=pipe, text=True, **options) as process:
            try:
                printed = process.communicate(feed, PATIENCE)
            except BaseException as error:
                process.kill()
                if isinstance(error, subprocess.TimeoutExpired):
                    raise NotYet(str(error)) from None
                raise
        return subprocess.CompletedProcess(process.args, process.returncode, *printed)

    def text(self, *words: object, codes: Sequence[int] = (0,), **options: Any) -> str:
        """What a command prints. Another exit code raises NotYet, so that `until` can repeat the command."""
        done = self.attempt(*words, **options)
        if done.returncode not in codes:
            shown = " ".join(str(word)[:80] for word in words)
            raise NotYet(f"`quorate {shown}`: exit code {done.returncode}: {(done.stdout + done.stderr)[-1500:]}")
        return done.stdout

    def run(self, *words: object, **options: Any) -> Any:
        """The same with `--output json`, parsed."""
        return json.loads(self.text("--output", "json", *words, **options))


class Node:
    """A node that keeps its data and its ports from start to start, and ends at the latest with this process.

    `with Node(data) as node:` starts it, waits for it, and stops it. A change of `program` or `flags` counts from the
    next start. The system chooses a port that is 0. The API listens on 127.0.0.1, and peers connect to `host`.
    """

    def __init__(
        self,
        data: str | Path,
        *flags: object,
        program: Program | None = None,
        kind: str = "node",
        host: str = "127.0.0.1",
        api_port: int = 0,
        peer_port: int = 0,
        log: Path | None = None,
        new_socket: Callable[[], socket.socket] = socket.socket,
    ) -> None:
        self.data, self.flags, self.program = Path(data), list(flags), program or Program()
        self.log = log or Path(f"{data}.log")
        self.api = Api(api_port, new_socket)
        self.listen = f"/ip4/{host}/tcp/{peer_port}"
        self.peer_id = ""
        self.process: subprocess.Popen[bytes] | None = None
        self._kind, self._log_start = kind, 0

    @property
    def url(self) -> str:
        return f"http://127.0.0.1:{self.api.port}"

    @property
    def address(self) -> str:
        """What another node takes as `--peer`, once this one has been ready."""
        return f"{self.listen}/p2p/{self.peer_id}"

    @property
    def client(self) -> Program:
        """The program for commands that talk to this node."""
        return self.program.having(QUORATE_API=self.url)

    def run(self, *words: object, **options: Any) -> Any:
        return self.client.run(*words, **options)

    def start(self) -> Self:
        """Starts the node unless it runs, and does not wait for it."""
        if not self.process:
            command = [self._kind, "run", "--output", "json", "--exit-with-parent", "--data-dir", self.data]
            addresses = ["--api-listen", f"127.0.0.1:{self.api.port}", "--listen", self.listen]
            with self.log.open("ab") as log:
                self._log_start = log.tell()
                # In its own session it does not get the Ctrl-C that is meant for the test.
                pipes = {"stdin": subprocess.PIPE, "stdout": log, "stderr": log, "start_new_session": True}
                self.process = self.program.popen(*command, *addresses, *self.flags, **pipes)
        return self

    def ready(self) -> Self:
        """Waits until the node has announced its addresses."""

        def announcement() -> re.Match[bytes] | None:
            self.check_alive()
            with self.log.open("rb") as log:
                log.seek(self._log_start)
                return re.search(rb'\{"api":"http[^{}]*\}', log.read())

        announced = json.loads(wait_for(f"the start of {self.data}", announcement)[0])
        self.api.port, self.peer_id = int(announced["api"].rpartition(":")[2]), announced["peer_id"]
        if self.listen.endswith("/0"):
            self.listen = announced["listen"][0].partition("/p2p/")[0]
        return self

    def check_alive(self) -> None:
        if self.process and (code := self.process.poll()) is not None:
            raise Failure(f"{self.data} has ended by itself with code {code}: {self.log_tail()}")

    def log_tail(self) -> str:
        return self.log.read_bytes()[-2000:].decode(errors="replace")

    def freeze(self) -> None:
        self.send(signal.SIGSTOP)

    def thaw(self) -> None:
        self.send(signal.SIGCONT)

    def send(self, number: int) -> None:
        if self.process:
            self.process.send_signal(number)

    def kill(self) -> None:
        """Ends the process at once, if there is one."""
        if process := self.process:
            process.kill()
            process.communicate()
        self.process = None

    def stop(self) -> None:
        """Stops the node as a service manager does, if it runs. It must end with exit code 0."""
        if not (process := self.process):
            return
        try:
            self.check_alive()
            process.terminate()
            self.thaw()
            wait_for(f"the end of {self.data}", lambda: process.poll() is not None)
        finally:
            self.kill()
        if process.returncode:
            raise Failure(f"{self.data} has stopped with code {process.returncode}: {self.log_tail()}")

    def restart(self, path: str | None = None) -> Self:
        """Stops the node if it runs, and waits until it is back, with the program at `path` if there is one."""
        self.stop()
        self.program = replace(self.program, path=path or self.program.path)
        return self.start().ready()

    def __enter__(self) -> Self:
        try:
            return self.start().ready()
        except BaseException:
            self.kill()
            raise

    def __exit__(self, failed: object, *_: object) -> None:
        if failed:
            self.kill()
        self.stop()
