"""Runs nodes and commands, and writes each step down as a line of a shell script."""

import json
import secrets
import shlex
import shutil
import socket
import sys
from collections.abc import Callable
from contextlib import ExitStack, suppress
from pathlib import Path
from typing import Any, TypeVar

from harness.api import Failure, NotYet, until
from harness.node import Node, Program

from ..broken import Broken

T = TypeVar("T")

GROUP = "trade"
PRELUDE = """\
# Run it in an empty folder, with jq, and with CLOCK_LIBRARY naming the compiled tests/clock.c. It lacks the checks.
export QUORATE_KEYSTORE_PASSWORD=secret QUORATE_KEYSTORE_WORK_FACTOR=4
declare -A api pid
clock() { python3 -c 'import sys; sys.stdout.buffer.write(int(sys.argv[1]).to_bytes(8, sys.byteorder, signed=True))' \\
    "$2" 1<>"$1.clock"; }
start() { # PROGRAM NODE API_PORT FLAG...
    api[$2]=http://127.0.0.1:$3
    LD_PRELOAD=$CLOCK_LIBRARY CLOCK=$2.clock "$1" node run --data-dir "$2" --api-listen "127.0.0.1:$3" "${@:4}" \\
        >>"$2.log" 2>&1 &
    pid[$2]=$!
    until "$1" node status --api "${api[$2]}" >/dev/null 2>&1; do sleep 0.2; done
}
stop() { kill -9 "${pid[$1]}"; wait "${pid[$1]}"; }
on() { QUORATE_API=${api[$1]} quorate --output json "${@:2}"; sleep 1; }
trap 'kill "${pid[@]}"' EXIT"""


def soon(promise: str, look: Callable[[], T]) -> T:
    """Waits until `look` raises no NotYet. The promise is broken if that never happens."""
    try:
        return until(promise, look)
    except Broken:
        raise
    except Failure as failure:
        raise Broken(promise, failure) from None


def lasting_port() -> int:
    """A free port below those that the system gives to connections, so that it stays free while its node is away."""
    while True:
        with suppress(OSError), socket.create_server(("127.0.0.1", 10_000 + secrets.randbelow(10_000))) as free:
            return int(free.getsockname()[1])


class Machines:
    """All nodes of one story. They end with it."""

    def __init__(self, stack: ExitStack, folder: Path, program: str, clock: Path) -> None:
        self.stack, self.folder, self.program, self.clock = stack, folder, program, clock
        """New nodes run `program`."""
        self.nodes: list[Node] = []
        self.script = [PRELUDE]
        self._origins: dict[str, str] = {}
        """For each id, key, token and invitation that a command has printed, the shell's way to get it."""

    def add(self) -> Node:
        """A node that has not run yet."""
        data = self.folder / f"n{len(self.nodes)}"
        program = Program(self.program).having(LD_PRELOAD=str(self.clock), CLOCK=f"{data}.clock")
        node = Node(data, program=program, api_port=lasting_port(), peer_port=lasting_port())
        self.nodes.append(node)
        self.stack.callback(node.kill)
        Path(f"{data}.clock").touch()
        self.set_clock(node, 0)
        return node

    def set_clock(self, node: Node, ahead: int) -> None:
        self.script.append(f"clock {node.data.name} {ahead}")
        with open(f"{node.data}.clock", "r+b") as file:
            file.write(ahead.to_bytes(8, sys.byteorder, signed=True))

    def start(self, node: Node, *peers: Node) -> Node:
        node.flags = [word for peer in peers for word in ("--peer", peer.address)]
        soon("a node starts", lambda: node.start().ready())
        words = [node.program.path, node.data.name, node.api.port, "--listen", node.listen, *node.flags]
        self.script.append(f"start {self._shell(*words)}")
        return node

    def stop(self, node: Node) -> None:
        """Ends the node without a warning."""
        if node.process:
            self.script.append(f"stop {node.data.name}")
        node.kill()

    def wipe(self, node: Node) -> None:
        self.stop(node)
        self.script.append(f"rm -r {node.data.name}")
        shutil.rmtree(node.data)

    def attempt(self, node: Node, *words: object) -> tuple[bool, Any]:
        """Runs a command of the story. Returns whether it has succeeded, and what it has printed."""
        variable = f"said{len(self.script)}"
        self.script.append(f"{variable}=$(on {node.data.name} {self._shell(*words)})")
        try:
            succeeded, answer = self.probe(node, *words)
        except NotYet as why:
            raise Broken(f"`{words[0]} {words[1]}` ends", why) from None
        for field in ("invitation", "proposal_id", "user_pubkey", "group_id", "token"):
            if isinstance(value := answer.get(field), str):
                self._origins.setdefault(value, f'"$(jq -r .{field} <<<"${variable}")"')
        return succeeded, answer

    def do(self, node: Node, *words: object) -> Any:
        """The same for a command that must succeed."""
        succeeded, answer = self.attempt(node, *words)
        if not succeeded:
            raise Broken(f"`{words[0]} {str(words[1])[:12]}` succeeds", answer)
        return answer

    def look(self, node: Node, *words: object) -> Any:
        """Runs a command of a check, which the script leaves out. Raises NotYet if it fails."""
        succeeded, answer = self.probe(node, *words)
        if not succeeded:
            raise NotYet(f"`{words[0]} {words[1]}` on {node.data.name}: {answer.get('error', answer)}")
        return answer

    def status(self, node: Node) -> tuple[bool, Any]:
        """Whether `--strict` passes, and the status."""
        return self.probe(node, "group", "status", GROUP, "--strict")

    def last_words(self) -> list[str]:
        logs = [(node.data.name, node.log_tail().splitlines()[-4:]) for node in self.nodes if node.process]
        return [f"# {name}: {line[:300]}" for name, lines in logs for line in lines]

    def probe(self, node: Node, *words: object) -> tuple[bool, Any]:
        """Runs a command that the script leaves out. Returns whether it has succeeded, and what it has printed."""
        node.check_alive()
        program = Program(node.program.path).having(QUORATE_API=node.url, QUORATE_GROUP=GROUP)
        done = program.attempt("--output", "json", *words)
        try:
            return done.returncode == 0, json.loads(done.stdout)
        except ValueError:
            return done.returncode == 0, {"text": done.stdout + done.stderr}

    def _shell(self, *words: object) -> str:
        texts = (str(word).removeprefix(f"{self.folder}/") for word in words)
        return " ".join(self._origins.get(text) or shlex.quote(text) for text in texts)
