"""Runs the manual's commands as on a machine of their own: without a network, and with processes that all end."""

import os
import re
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
DIST = Path(os.environ["QUORATE_DIST"]).resolve()
# Seconds after which a trial counts as hung.
HUNG = 600
ENVIRONMENT = {"PATH": "/usr/local/bin:/usr/bin:/bin:/usr/sbin:/sbin", "HOME": "/tmp", "LC_ALL": "C.UTF-8"}
# Makes pip install dependencies from the directory QUORATE_WHEELS.
OFFLINE_PIP = {"PIP_NO_INDEX": "1", "PIP_FIND_LINKS": str(Path(os.environ["QUORATE_WHEELS"]).resolve())}
INSTALL = "docs/start/install.md"
QUICK_START = "docs/start/database.md"
PROVED = 'key "1001" of map "orders" has the value "paid"'


def file(pattern: str) -> Path:
    (found,) = DIST.glob(pattern)
    return found


def run(*command: str | Path, cwd: Path | None = None, env: dict[str, str] | None = None) -> str:
    done = subprocess.run(
        command, cwd=cwd, env=env, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=HUNG
    )
    if done.returncode != 0:
        raise AssertionError(f"{command} ended with {done.returncode}:\n{done.stdout}{done.stderr}")
    return done.stdout


def isolated(script: str, cwd: Path, **variables: str) -> str:
    """Runs a script of bash in new namespaces for mounts, network and processes. Gives all that it prints."""
    namespaces = ["--mount", "--net", "--pid", "--mount-proc", "--kill-child"]
    script = f"exec 2>&1\nip link set lo up\n{script}"
    return run("unshare", *namespaces, "bash", "-ec", script, cwd=cwd, env=ENVIRONMENT | variables)


def block(page: str, containing: str) -> str:
    """The commands of the page's one block that has this text."""
    blocks: list[tuple[str, str]] = re.findall(r"(?ms)^```(sh|console)\n(.*?)^```", (ROOT / page).read_text())
    ((kind, text),) = [(kind, text) for kind, text in blocks if containing in text]
    return text if kind == "sh" else "".join(re.findall(r"(?m)^\$ (.*\n)", text))


def consortium_and_proof() -> str:
    """The commands of the quick start. Each node runs in the background instead of in a terminal of its own."""
    script = ""
    for commands in re.findall(r"(?ms)^```sh\n(.*?)^```", (ROOT / QUICK_START).read_text()):
        if node := re.search(r"node run .*--api-listen (\S+)", commands):
            is_up = f"quorate node status --api http://{node[1]} >/dev/null 2>&1"
            script += f"{commands.rstrip()} &\nuntil {is_up}; do kill -0 $!; sleep 1; done\n"
        else:
            script += commands
    return script.replace("# fails", "&& exit 1")


class Trial(unittest.TestCase):
    """A test with a directory outside the checkout."""

    def setUp(self) -> None:
        self.here = Path(self.enterContext(tempfile.TemporaryDirectory(prefix="quorate-dist-")))
        self.here.chmod(0o755)

    def fetch(self, pattern: str) -> Path:
        return Path(shutil.copy(file(pattern), self.here))
